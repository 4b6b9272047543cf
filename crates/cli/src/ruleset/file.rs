//! `muster ruleset show`, `put` and `remove`: single files of the ruleset.

use std::path::PathBuf;

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use muster_api::ruleset::{EditAction, GetRulesetFile};
use muster_control::{RulesetFiles, RulesetPath};
use serde_json::json;

use super::plan::Parts;
use super::{push, status};
use crate::client::{Client, ClusterArgs, CommonArgs};
use crate::failure::{Exit, Failure};
use crate::input::{limited_file, suggestion};
use crate::output::{OutputArgs, print_content};
use crate::terminal::ConfirmArgs;

/// Arguments of `muster ruleset show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Path in the ruleset, for example rules/local_rules.xml.
    #[arg(value_name = "PATH")]
    path: String,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

/// Arguments of `muster ruleset put`.
#[derive(Debug, Args)]
pub struct PutArgs {
    /// Path in the ruleset, for example rules/local_rules.xml.
    #[arg(value_name = "PATH")]
    path: RulesetPath,
    /// Local file to upload. `-` reads standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster ruleset remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Path in the ruleset, for example rules/local_rules.xml.
    #[arg(value_name = "PATH")]
    path: String,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = log_in(&args.common.cluster, &args.path).await?;
    print_content(args.common.output.format, &args.path, &client.bytes(GetRulesetFile::request(&args.path)).await?)
}

pub(super) async fn put(args: &PutArgs) -> Result<(), Failure> {
    let content = read(args).map_err(|error| Failure::new(Exit::Data, error))?;
    let mut parts = Parts::default();
    parts.write(EditAction::Replace, &args.path, &content);
    let mut client = args.common.cluster.log_in().await.map_err(Failure::of_request)?;
    push::apply(&mut client, &parts.requests, json!({ "path": args.path.as_str() }), args.common.output).await
}

pub(super) async fn remove(args: &RemoveArgs) -> Result<(), Failure> {
    let mut client = log_in(&args.common.cluster, &args.path).await.map_err(Failure::of_request)?;
    let effect = format!("remove {} from all hosts", args.path);
    if !args.confirm.proceeds(&effect, args.common.output).map_err(Failure::of_request)? {
        return Ok(());
    }
    let mut parts = Parts::default();
    parts.add(EditAction::Delete, &args.path, None);
    push::apply(&mut client, &parts.requests, json!({ "path": args.path }), args.common.output).await
}

fn read(args: &PutArgs) -> anyhow::Result<Vec<u8>> {
    let (name, limit) = (args.file.display(), RulesetFiles::FILE_BYTES_LIMIT);
    let content = limited_file::read(&args.file, limit).with_context(|| format!("cannot read {name}"))?;
    ensure!(content.len() <= limit, "{name} is larger than {} MiB: split it", limit >> 20);
    ensure!(!content.is_empty(), "{name} is empty; `muster ruleset remove` removes a file");
    Ok(content)
}

/// Logs in, and checks that the ruleset has a file.
async fn log_in(cluster: &ClusterArgs, path: &str) -> anyhow::Result<Client> {
    let mut client = cluster.log_in().await?;
    let known: Vec<String> = status::read(&mut client).await?.files.into_iter().map(|file| file.path).collect();
    if known.iter().any(|known| known == path) {
        Ok(client)
    } else {
        Err(anyhow!(suggestion::unknown("file", path, &known)))
    }
}
