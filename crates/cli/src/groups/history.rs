//! `muster groups history`, `diff` and `purge-history`: the versions of the files of a group.

use clap::Args;
use muster_api::groups::versions::{
    DiffOmission, DiffQuery, GetGroupDiff, GroupFileDiff, GroupVersion, ListGroupVersions, PurgeGroupHistory,
};
use muster_api::query::PageQuery;
use muster_api::received_field;
use serde_json::json;

use super::manage::group;
use crate::client::{CommonArgs, MAX_LIMIT};
use crate::commands::staged::explain;
use crate::output::{Column, ListOutput, cell};
use crate::terminal::ConfirmArgs;

const COLUMNS: [Column<GroupVersion>; 7] = [
    ("VERSION", |version| cell(&version.version)),
    ("STATE", |version| cell(&version.state)),
    ("AT", |version| cell(&version.at)),
    ("USER", |version| cell(&version.author)),
    ("COMMAND", |version| cell(&version.command)),
    ("CONFIRMED", |version| cell(&version.confirmed)),
    ("MESSAGE", |version| cell(&remarks(version))),
];

/// Arguments of `muster groups history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Arguments of `muster groups diff`.
#[derive(Debug, Args)]
pub struct DiffArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// Number of the version, from `muster groups history`.
    #[arg(value_name = "VERSION")]
    number: u32,
    /// Version to compare with. Default: the version that was current before VERSION.
    #[arg(long, value_name = "VERSION")]
    against: Option<u32>,
    /// Show secrets instead of *****, if you may change the group.
    #[arg(long)]
    with_secrets: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster groups purge-history`.
#[derive(Debug, Args)]
pub struct PurgeArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) async fn list(args: &HistoryArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    let request = ListGroupVersions::request(&args.group, &PageQuery::first(MAX_LIMIT));
    let response = client.send(request.keep_json()).await?;
    args.common
        .output
        .print(received_field!(response, versions).into_items(), &COLUMNS, |version| cell(&version.version))
}

pub(super) async fn diff(args: &DiffArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    let query = DiffQuery { against: args.against, mask: !args.with_secrets };
    let request = GetGroupDiff::request(&args.group, args.number, &query);
    let response = client.send(request.keep_json()).await?;
    if !response.value.has_base {
        eprintln!("no version before {} is stored, so all its files are shown as new", args.number);
    }
    args.common.output.print(&response, &differences(&response.value.changes))
}

pub(super) async fn purge(args: &PurgeArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    if !args
        .confirm
        .proceeds(&format!("permanently delete all earlier versions of {}", args.group), args.common.output)?
    {
        return Ok(());
    }
    client.send_once(PurgeGroupHistory::request(&args.group)).await?;
    eprintln!("data directories and backups may still contain these versions: rotate any secrets that were in them");
    args.common.output.print(&json!({ "purged": args.group }), &format!("purged: {}\n", args.group))
}

/// Returns the changed lines of all files, or one line for a file whose lines the cluster has not compared.
pub(super) fn differences(changes: &[GroupFileDiff]) -> String {
    let difference = |file: &GroupFileDiff| {
        let reason = match (&file.diff, &file.omitted) {
            (Some(lines), _) if !lines.is_empty() => return lines.clone(),
            (Some(_), _) if file.old_bytes.is_some() && file.new_bytes.is_some() => "only secrets differ",
            (Some(_), _) => "empty",
            (None, Some(DiffOmission::Binary)) => "not UTF-8 text",
            (None, _) => "too large to compare",
        };
        let (old, new) = (file.old_bytes.unwrap_or(0), file.new_bytes.unwrap_or(0));
        format!("{}: {}, from {old} to {new} bytes ({reason})\n", file.path, file.change)
    };
    changes.iter().map(difference).collect()
}

/// Returns the message of a version, with its origin and the cause of its rollback.
fn remarks(version: &GroupVersion) -> Option<String> {
    let restored = version.restores.map(|restored| format!("(restores {restored})"));
    let cause = version.stopped_by.as_ref().map(|cause| format!("({})", explain(cause)));
    let parts: Vec<String> = [version.message.clone(), restored, cause].into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_lines_is_still_named() {
        let changes = json!([
            { "path": "a", "change": "changed", "diff": "-old\n+new\n" },
            { "path": "b", "change": "added", "new_bytes": 0, "diff": "" },
            { "path": "c", "change": "removed", "old_bytes": 7, "omitted": "binary" },
        ]);
        let expected =
            "-old\n+new\nb: added, from 0 to 0 bytes (empty)\nc: removed, from 7 to 0 bytes (not UTF-8 text)\n";
        assert_eq!(differences(&serde_json::from_value::<Vec<GroupFileDiff>>(changes).unwrap()), expected);
    }
}
