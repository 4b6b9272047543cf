//! `muster groups changes` and `undo`: the last changes of group files and memberships.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::{ArgGroup, Args};
use muster_api::groups::text_diff::unified_diff;
use muster_api::groups::versions::{DiffQuery, GetGroupDiff, ListGroupVersions, VersionState};
use muster_api::groups::{GetPreviousGroupFile, GroupChange, GroupChangesQuery, ListGroupChanges, UndoGroupChange};
use muster_api::query::PageQuery;
use muster_api::wazuh::groups::GetGroupFile;
use muster_api::{ApiTimestamp, Received, received_field};
use muster_control::secrets::masked;
use serde_json::json;

use super::manage::{count_agents, group};
use crate::client::{Client, CommonArgs, MAX_LIMIT, UNEXPECTED_RESPONSE, names};
use crate::output::{Column, ListOutput, agents, cell};
use crate::terminal::{ConfirmArgs, confirm_unless};

/// Time after which a difference is shown with more lines than necessary.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

const COLUMNS: [Column<GroupChange>; 5] = [
    ("CHANGE", |change| cell(&change.index)),
    ("AT", |change| cell(&change.at)),
    ("USER", |change| cell(&change.user)),
    ("UNDO", |change| cell(if change.undoable { "yes" } else { "no" })),
    ("WHAT", |change| cell(&description(change))),
];

/// Arguments of `muster groups changes`.
#[derive(Debug, Args)]
pub struct ChangesArgs {
    /// Only changes to this group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: Option<String>,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Arguments of `muster groups undo`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("which").required(true).multiple(true))]
pub struct UndoArgs {
    /// Name of the group. Its latest change is undone.
    #[arg(value_name = "GROUP", value_parser = group, group = "which")]
    group: Option<String>,
    /// Number of the change, from `muster groups changes`. Use this option in scripts to avoid undoing a newer change
    /// by accident.
    #[arg(long, value_name = "NUMBER", group = "which")]
    change: Option<u64>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) async fn changes(args: &ChangesArgs) -> anyhow::Result<()> {
    let changes = read(&mut args.common.cluster.log_in().await?, args.group.as_ref()).await?;
    args.common.output.print(changes, &COLUMNS, |change| cell(&change.index))
}

pub(super) async fn undo(args: &UndoArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let mut changes = read(&mut client, args.group.as_ref()).await?.into_iter().map(|change| change.value);
    let change = changes.find(|change| args.change.is_none_or(|index| index == change.index));
    let change = change.context("nothing to undo: `muster groups changes` lists the changes that are still stored")?;
    if let (Some(group), None) = (&args.group, args.change) {
        check_is_latest(&mut client, group, &change).await?;
    }
    let index = change.index;
    ensure!(change.undoable, "change {index} cannot be undone: the earlier content of a file is not stored");
    let (diff, count) = preview(&mut client, &change).await?;
    let author = change.user.as_ref().map(|user| format!(" by {user}")).unwrap_or_default();
    let shown = format!("change {index}{author} at {}: {}\n{diff}", change.at, description(&change));
    let effect = format!("undo change {index} for {}", agents(count));
    let mut result = json!({ "dry_run": args.confirm.dry_run, "change": change, "diff": diff, "agents": count });
    if args.confirm.dry_run {
        return args.common.output.print(&result, &format!("would {effect}\n{shown}"));
    }
    eprint!("{shown}");
    confirm_unless(args.confirm.yes, &effect)?;
    // The cluster leaves out what has changed again meanwhile.
    let done = client.send_once(UndoGroupChange::request(index)).await?;
    result["message"] = json!(done.message);
    args.common.output.print(&result, &format!("{}\n", done.message))
}

/// Checks that an undo of `change` reverts the newest version of the group, unless that version is older. The list of changes
/// lacks added and deleted files, so its first entry may be an earlier change, or only a part of the latest one.
async fn check_is_latest(client: &mut Client, group: &str, change: &GroupChange) -> anyhow::Result<()> {
    let versions = client.send(ListGroupVersions::request(group, &PageQuery::first(MAX_LIMIT))).await?.versions;
    let Some(current) = versions.iter().find(|version| version.state == VersionState::Current) else { return Ok(()) };
    let (number, changed_at) = (current.version, Some(change.at.timestamp()));
    let is_later = current.at.map(ApiTimestamp::timestamp) > changed_at;
    // The files of a staged version change when its rollout ends.
    let is_same =
        !change.files.is_empty() && current.ended_at.or(current.at).map(ApiTimestamp::timestamp) == changed_at;
    if !is_later && !is_same {
        return Ok(());
    }
    let diff = client.send(GetGroupDiff::request(group, number, &DiffQuery { against: None, mask: true })).await?;
    let left_out = diff.changes.iter().find(|file| !change.files.contains(&format!("{group}/{}", file.path)));
    if let Some(file) = left_out.filter(|_| diff.has_base) {
        bail!(
            "an undo would not revert {} in version {number} of {group}: use `muster groups restore` with an earlier \
             version, or --change with a number from `muster groups changes`",
            file.path
        );
    }
    Ok(())
}

/// Reads the changes, newest first.
async fn read(client: &mut Client, group: Option<&String>) -> anyhow::Result<Vec<Received<GroupChange>>> {
    names::check_groups(client, group.cloned().as_slice()).await?;
    let request =
        ListGroupChanges::request(&GroupChangesQuery { group: group.cloned(), page: PageQuery::first(MAX_LIMIT) });
    let response = client.send(request.keep_json()).await?;
    Ok(received_field!(response, changes).into_items())
}

/// Returns what an undo does, and the number of agents that it reaches. An agent counts once for each changed group.
async fn preview(client: &mut Client, change: &GroupChange) -> anyhow::Result<(String, usize)> {
    if change.files.is_empty() {
        let leaves = change.joined.iter().map(|group| format!("-group {group}\n"));
        return Ok((
            leaves.chain(change.left.iter().map(|group| format!("+group {group}\n"))).collect(),
            change.agents,
        ));
    }
    let (mut diff, mut groups) = (String::new(), Vec::new());
    for file in &change.files {
        let (group, path) = file.split_once('/').context(UNEXPECTED_RESPONSE)?;
        let present = client.bytes(GetGroupFile::request(group, path).with_parameter("raw", true)).await?;
        let earlier = client.bytes(GetPreviousGroupFile::request(change.index, group, path)).await?;
        diff += &difference(file, &present, &earlier);
        groups.push(group.to_owned());
    }
    groups.dedup();
    Ok((diff, count_agents(client, &groups).await?))
}

/// Returns the unified difference from the present content of a file to the earlier one, without secrets.
fn difference(file: &str, present: &[u8], earlier: &[u8]) -> String {
    let [old, new] = [present, earlier].map(|content| masked(content).unwrap_or_else(|| content.to_vec()));
    if old == new && present != earlier {
        return format!("{file}: only secrets differ\n");
    }
    let (Ok(old), Ok(new)) = (std::str::from_utf8(&old), std::str::from_utf8(&new)) else {
        return format!(
            "{file} is not UTF-8 text: {} bytes now, {} bytes after the undo\n",
            present.len(),
            earlier.len()
        );
    };
    let (old_name, new_name) = (format!("{file} (now)"), format!("{file} (after the undo)"));
    unified_diff((&old_name, old), (&new_name, new), Instant::now() + DIFF_TIMEOUT)
}

/// Returns what a change did, such as `3 agents joined web, and left db`.
fn description(change: &GroupChange) -> String {
    if !change.files.is_empty() {
        return format!("replaced {}", change.files.join(", "));
    }
    let moves =
        [("joined", &change.joined), ("left", &change.left)].into_iter().filter(|(_, groups)| !groups.is_empty());
    let moves: Vec<String> = moves.map(|(verb, groups)| format!("{verb} {}", groups.join(", "))).collect();
    let what = if moves.is_empty() { "had their groups reordered".to_owned() } else { moves.join(", and ") };
    format!("{} {what}", agents(change.agents))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_leads_to_the_earlier_content() {
        let expected = "--- web/a (now)\n+++ web/a (after the undo)\n@@ -1,2 +1,2 @@\n same\n-new\n+old\n";
        assert_eq!(difference("web/a", b"same\nnew\n", b"same\nold\n"), expected);
        assert_eq!(difference("web/a", b"token=a", b"token=b"), "web/a: only secrets differ\n");
        assert_eq!(difference("web/a", b"\xff", b""), "web/a is not UTF-8 text: 1 bytes now, 0 bytes after the undo\n");
    }
}
