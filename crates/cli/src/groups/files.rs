//! `muster groups show`, `put-file`, `remove-file` and `restore`: the files of a group.

use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use clap::Args;
use muster_api::client::is_unavailable;
use muster_api::groups::versions::{GetGroupVersion, GetGroupVersionFile, VersionFile};
use muster_api::groups::{PutFileQuery, PutGroupFile, RemoveGroupFile};
use muster_api::received_field;
use muster_api::wazuh::groups::{GetGroupFile, GroupFile, ListGroupFiles};
use muster_control::secrets::{MASK, masked_line};
use muster_control::{FilePath, GroupFiles};
use serde_json::json;

use super::change::{ChangeArgs, NewFiles};
use super::manage::{count_agents, group};
use crate::client::{Client, CommonArgs, items};
use crate::input::{UsageError, limited_file, suggestion};
use crate::output::{Column, ListOutput, agents, cell, print_content};
use crate::terminal::confirm_unless;

/// Largest file that a cluster accepts, in bytes.
const MAX_FILE: usize = GroupFiles::FILE_BYTES_LIMIT;

const FILES: [Column<GroupFile>; 2] = [("FILE", |file| cell(&file.filename)), ("HASH", |file| cell(&file.hash))];

const VERSION_FILES: [Column<VersionFile>; 2] =
    [("FILE", |file| cell(&file.path)), ("BYTES", |file| cell(&file.bytes))];

/// Arguments of `muster groups show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// File to print, for example agent.conf. Default: list the files.
    #[arg(value_name = "FILE")]
    file: Option<String>,
    /// Version number, from `muster groups history`. Default: the current version.
    #[arg(long = "version", value_name = "VERSION")]
    number: Option<u32>,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Arguments of `muster groups put-file`.
#[derive(Debug, Args)]
pub struct PutArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// Path in the group, for example policies/web.yml.
    #[arg(value_name = "PATH")]
    path: FilePath,
    /// Local file to upload. `-` reads standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster groups remove-file`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// Path in the group.
    #[arg(value_name = "PATH")]
    path: String,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster groups restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// Number of the version, from `muster groups history`.
    #[arg(value_name = "VERSION")]
    number: u32,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    if let Some(number) = args.number {
        return show_version(&mut client, args, number).await;
    }
    let Some(file) = &args.file else {
        let files = items::read_list(&mut client, ListGroupFiles::request(&args.group)).await?;
        return args.common.output.print(files, &FILES, |file| cell(&file.filename));
    };
    match client.bytes(GetGroupFile::request(&args.group, file).with_parameter("raw", true)).await {
        Ok(content) => print_with_warning(args, file, &content),
        Err(error) if is_unavailable(&error) => Err(error),
        Err(error) => check_file(&mut client, &args.group, file).await.and(Err(error)),
    }
}

async fn show_version(client: &mut Client, args: &ShowArgs, number: u32) -> anyhow::Result<()> {
    let version = client.send(GetGroupVersion::request(&args.group, number).keep_json()).await?;
    let Some(file) = &args.file else {
        let files = received_field!(version, files).into_items();
        return args.common.output.print(files, &VERSION_FILES, |file| cell(&file.path));
    };
    let known: Vec<String> = version.value.files.into_iter().map(|file| file.path).collect();
    ensure!(known.contains(file), suggestion::unknown(&format!("file in version {number}"), file, &known));
    let content = client.bytes(GetGroupVersionFile::request(&args.group, number, file)).await?;
    print_with_warning(args, file, &content)
}

/// Prints a file, with a warning if it is masked: the output may be redirected to a copy.
fn print_with_warning(args: &ShowArgs, file: &str, content: &[u8]) -> anyhow::Result<()> {
    if masked_line(content).is_some() {
        eprintln!("warning: {file} has {MASK} in place of credentials: you need group:update_config to see them");
    }
    print_content(args.common.output.format(), file, content)
}

pub(super) async fn put(args: &PutArgs) -> anyhow::Result<()> {
    let PutArgs { group, path, file, .. } = args;
    if path.is_agent_conf() {
        return Err(UsageError("use `muster groups configure` for agent.conf".to_owned()).into());
    }
    let content = limited_file::read(file, MAX_FILE).with_context(|| format!("cannot read {}", file.display()))?;
    ensure!(content.len() <= MAX_FILE, "{} is larger than {} MiB", file.display(), MAX_FILE >> 20);
    let mut client = args.common.cluster.log_in().await?;
    let count = count_agents(&mut client, std::slice::from_ref(group)).await?;
    if !args.change.is_plain(&mut client, group).await? {
        let files = NewFiles::Write(path.to_string(), content);
        return args.change.run(&mut client, group, files, args.common.output).await;
    }
    if count > 1 {
        confirm_unless(args.change.confirm.yes, &format!("write {group}/{path}, which affects {}", agents(count)))?;
    }
    let request = PutGroupFile::request(group, path, &PutFileQuery::default());
    client.send_once(request.with_body("application/octet-stream", content)).await?;
    let result = json!({ "group": group, "path": path.to_string(), "agents": count });
    args.common.output.print(&result, &format!("written: {group}/{path}\n"))
}

pub(super) async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let RemoveArgs { group, path, .. } = args;
    let mut client = args.common.cluster.log_in().await?;
    let count = count_agents(&mut client, std::slice::from_ref(group)).await?;
    check_file(&mut client, group, path).await?;
    if !args.change.is_plain(&mut client, group).await? {
        return args.change.run(&mut client, group, NewFiles::Remove(path.clone()), args.common.output).await;
    }
    confirm_unless(args.change.confirm.yes, &format!("remove {group}/{path}, which affects {}", agents(count)))?;
    client.send_once(RemoveGroupFile::request(group, path)).await?;
    let result = json!({ "group": group, "path": path, "agents": count });
    args.common.output.print(&result, &format!("removed: {group}/{path}\n"))
}

pub(super) async fn restore(args: &RestoreArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    args.change.run(&mut client, &args.group, NewFiles::Restore(args.number), args.common.output).await
}

/// Checks that a group has a file.
async fn check_file(client: &mut Client, group: &str, path: &str) -> anyhow::Result<()> {
    let files = items::read_list(client, ListGroupFiles::request(group)).await?;
    let known: Vec<String> = files.into_iter().filter_map(|file| file.value.filename).collect();
    if !known.iter().any(|known| known == path) {
        bail!(suggestion::unknown(&format!("file in {group}"), path, &known));
    }
    Ok(())
}
