//! `muster ruleset pull`: writes the ruleset of the cluster to a directory.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::Args;
use muster_api::ruleset::GetRulesetFile;
use muster_control::{RulesetFile, RulesetPath};
use serde_json::json;

use super::status;
use crate::client::ClusterArgs;
use crate::output::ResultOutput;

/// Arguments of `muster ruleset pull`.
#[derive(Debug, Args)]
pub struct PullArgs {
    /// Directory that gets the folders rules, decoders and lists. It is created if necessary. Its other files stay.
    directory: PathBuf,
    /// Replace files of the directory that have another content. Without it, such a file stops the command.
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    output: ResultOutput,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Downloads all files that differ, and then writes them.
///
/// # Errors
/// Fails if the cluster is unreachable, or if a file cannot be written or would be replaced.
pub(super) async fn run(args: &PullArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let (files, mut downloads) = (status::read(&mut client).await?.files, Vec::new());
    for file in &files {
        let path: RulesetPath = file.path.parse()?; // so that it stays in the directory
        let target = args.directory.join(path.as_str());
        if fs::read(&target).is_ok_and(|content| RulesetFile::checksum_of(&content) == file.sha256) {
            continue;
        }
        let is_free = args.overwrite || target.symlink_metadata().is_err();
        ensure!(is_free, "nothing was written: {} differs from the cluster, --overwrite replaces it", target.display());
        let content = client.bytes(GetRulesetFile::request(path.as_str())).await?;
        ensure!(
            RulesetFile::checksum_of(&content) == file.sha256,
            "nothing was written: {path} has changed, try again"
        );
        downloads.push((target, content));
    }
    for (target, content) in &downloads {
        let folder = target.parent().unwrap_or(&args.directory);
        let written = fs::create_dir_all(folder).and_then(|()| fs::write(target, content));
        written.with_context(|| format!("cannot write {}", target.display()))?;
    }
    let (written, unchanged) = (downloads.len(), files.len() - downloads.len());
    let text = format!("files: {written} written, {unchanged} unchanged\n");
    args.output.print(&json!({ "written": written, "unchanged": unchanged }), &text)
}
