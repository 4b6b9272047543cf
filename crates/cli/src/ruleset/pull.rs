//! `muster ruleset pull`: writes the ruleset of the cluster to a directory.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use cap_std::ambient_authority;
use cap_std::fs::Dir;
use clap::Args;
use muster_api::ruleset::GetRulesetFile;
use muster_control::secrets::masked_line;
use muster_control::{RulesetFile, RulesetPath};
use serde_json::json;

use super::folder::leads_outside;
use super::status;
use crate::client::CommonArgs;

/// Arguments of `muster ruleset pull`.
#[derive(Debug, Args)]
pub struct PullArgs {
    /// Target directory for the folders rules, decoders and lists. It is created if necessary, and other files in it
    /// are kept.
    directory: PathBuf,
    /// Overwrite local files that differ from the cluster, instead of failing.
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Downloads all files that differ, and then writes them.
///
/// # Errors
/// Fails if the cluster is unreachable, if a file cannot be written or would be replaced, or if a link leads out of
/// the directory.
pub(super) async fn run(args: &PullArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let (files, mut downloads) = (status::read(&mut client).await?.files, Vec::new());
    let root = args.directory.display();
    let directory = fs::create_dir_all(&args.directory)
        .and_then(|()| Dir::open_ambient_dir(&args.directory, ambient_authority()))
        .with_context(|| format!("cannot write {root}"))?;
    for file in &files {
        let path: RulesetPath = file.path.parse()?;
        let (target, present) = (args.directory.join(path.as_str()), directory.read(path.as_str()));
        ensure!(
            !present.as_ref().is_err_and(leads_outside),
            "nothing was written: a link on the way to {} leads out of {root}; remove the link",
            target.display()
        );
        if present.is_ok_and(|content| RulesetFile::checksum_of(&content) == file.sha256) {
            continue;
        }
        let is_free = args.overwrite || directory.symlink_metadata(path.as_str()).is_err();
        ensure!(is_free, "nothing was written: {} differs from the cluster, --overwrite replaces it", target.display());
        let content = client.bytes(GetRulesetFile::request(path.as_str())).await?;
        if RulesetFile::checksum_of(&content) != file.sha256 {
            ensure!(masked_line(&content).is_some(), "nothing was written: {path} has changed, try again");
            let action = path.kind().update_action().as_str();
            bail!("nothing was written: {path} holds a secret, which only users with {action} can read");
        }
        downloads.push((path, content));
    }
    for (path, content) in &downloads {
        let path = Path::new(path.as_str());
        let written = path.parent().map_or(Ok(()), |folder| directory.create_dir_all(folder));
        let written = written.and_then(|()| directory.write(path, content));
        written.with_context(|| format!("cannot write {}", args.directory.join(path).display()))?;
    }
    let (written, unchanged) = (downloads.len(), files.len() - downloads.len());
    let text = format!("files: {written} written, {unchanged} unchanged\n");
    args.common.output.print(&json!({ "written": written, "unchanged": unchanged }), &text)
}
