//! `muster groups list`: the groups with their rules, maintenance windows and versions.

use std::collections::BTreeMap;

use muster_api::groups::rule::ListGroupRules;
use muster_api::groups::staging::{GroupStagingSummary, ListGroupStaging};
use muster_api::groups::windows::ListMaintenanceWindows;
use muster_api::wazuh::groups::{Group, ListGroups};

use crate::client::{ListArgs, items};
use crate::output::{Column, cell};

#[derive(Default)]
struct Details {
    rule: String,
    windows: String,
    staging: Option<GroupStagingSummary>,
}

const COLUMNS: [Column<(Group, Details)>; 7] = [
    ("NAME", |(group, _)| cell(&group.name)),
    ("AGENTS", |(group, _)| cell(&group.count)),
    ("AGENT.CONF", |(group, _)| cell(&group.config_sum)),
    ("VERSION", |(_, details)| cell(&details.staging.as_ref().map(version))),
    ("STAGING", |(_, it)| cell(&it.staging.as_ref().map(|it| if it.required { "required" } else { "optional" }))),
    ("WINDOW", |(_, details)| cell(&details.windows)),
    ("RULE", |(_, details)| cell(&details.rule)),
];

/// Columns of the table. Only CSV has the checksum.
const SHOWN: [&str; 6] = ["NAME", "AGENTS", "VERSION", "STAGING", "WINDOW", "RULE"];

pub(super) async fn run(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let groups = items::read_list(&mut client, ListGroups::request()).await?;
    let mut details = BTreeMap::<Option<String>, Details>::new();
    if args.output.uses_columns() {
        for it in client.send(ListGroupRules::request()).await?.rules {
            details.entry(Some(it.group)).or_default().rule = it.rule;
        }
        for it in client.send(ListMaintenanceWindows::request()).await?.groups {
            details.entry(Some(it.group)).or_default().windows = format!("{} {}", it.windows.join("; "), it.time_zone);
        }
        for it in client.send(ListGroupStaging::request()).await?.groups {
            details.entry(Some(it.group.clone())).or_default().staging.replace(it);
        }
    }
    let rows = groups.into_iter().map(|group| {
        let details = details.remove(&group.value.name).unwrap_or_default();
        group.map(|group| (group, details))
    });
    args.output.print_columns(rows.collect(), (&COLUMNS[..], &SHOWN[..]), |(group, _)| cell(&group.name))
}

fn version(staging: &GroupStagingSummary) -> String {
    let staged = staging.staged_version.map(|version| format!(", rolling out {version}"));
    format!("{}{}", staging.current_version, staged.unwrap_or_default())
}
