//! `muster agents list`

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_api::ApiTimestamp;
use muster_api::wazuh::about::GetApiInfo;
use muster_api::wazuh::agents::Agent;

use super::label;
use super::selection::SelectionArgs;
use crate::client::CommonArgs;
use crate::output::{Column, ListOutput, cell};

const COLUMNS: [Column<Agent>; 8] = [
    ("ID", |agent| cell(&agent.id)),
    ("NAME", |agent| cell(&agent.name)),
    ("ADDRESS", |agent| cell(&agent.ip)),
    ("STATUS", |agent| cell(&agent.status)),
    ("NODE", |agent| cell(&agent.node_name)),
    ("VERSION", |agent| cell(&agent.version)),
    ("SYSTEM", |agent| cell(&agent.os.as_ref().and_then(|os| os.name.as_ref()))),
    ("GROUPS", |agent| cell(&agent.group)),
];

const LABELS: Column<Agent> = ("LABELS", label::cell_of);

/// Columns of a list that asks for offline agents.
const OFFLINE: [Column<Agent>; 2] = [
    ("SINCE", |agent| cell(&agent.offline_since.map(ApiTimestamp::to_short_text))),
    ("REASON", |agent| cell(&agent.offline_reason)),
];

/// Columns that a table leaves out, to make room for [`OFFLINE`].
const NOT_WITH_OFFLINE: [&str; 3] = ["VERSION", "SYSTEM", "GROUPS"];

/// Arguments of `muster agents list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    /// Only agents whose name or address contains this text, ignoring case.
    #[arg(long, value_name = "TEXT", conflicts_with = "agents", value_parser = NonEmptyStringValueParser::new())]
    search: Option<String>,
    /// Only agents whose operating system contains this text, such as windows or ubuntu.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    os: Option<String>,
    /// Only agents with this Wazuh version, such as 4.14.7, or 4.14 for all its patch releases.
    #[arg(long, value_name = "VERSION", value_parser = version_condition)]
    version: Option<String>,
    /// Only agents that run an older Wazuh version than the manager.
    #[arg(long)]
    outdated: bool,
    /// Maximum number of agents to list, applied after --sort. Default: all.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Also show the labels that the agents report.
    #[arg(long)]
    show_labels: bool,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Converts a version, or its first numbers, into a query.
fn version_condition(text: &str) -> Result<String, &'static str> {
    let version = text.trim().trim_start_matches("Wazuh ").trim_start_matches('v');
    match version.split('.').map(str::parse).collect::<Result<Vec<u32>, _>>().map(|numbers| numbers.len()) {
        Ok(3) => Ok(format!("version={version}")),
        Ok(1 | 2) => Ok(format!("version~v{version}.")),
        _ => Err("expected a version such as 4.14.7 or 4.14"),
    }
}

pub(super) async fn run(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let (mut selection, mut output) = (args.selection.resolved(&mut client).await?, args.common.output.clone());
    output.limit = args.limit.map(|limit| limit as usize);
    selection.enough = output.limit.filter(|_| output.sort.is_empty()).map(|limit| limit + 1);
    selection.search.extend(args.search.clone());
    let os = args.os.as_ref().map(|text| format!("(os.name~`{0}`,os.platform~`{0}`)", text.replace('`', "``")));
    selection.further.extend(os.into_iter().chain(args.version.clone()));
    if args.outdated {
        selection.further.push(format!("version<{}", client.send(GetApiInfo::request()).await?.data.api_version));
    }
    let shows_offline = selection.asks_for_offline();
    let (fields, mut agents) = ((args.show_labels || shows_offline).then_some("all"), Vec::new());
    // A script that asks for web-1 must not get web-10, so only a table falls back to a search.
    if output.is_table()
        && let Some(search) = selection.as_search(&mut client).await?
    {
        agents = search.read_fields(&mut client, fields).await?;
    }
    if agents.is_empty() {
        agents = selection.read_fields(&mut client, fields).await?;
    } else {
        eprintln!("no agent has exactly this name; showing partial matches");
    }
    if let Some(limit) = output.limit.filter(|limit| agents.len() > *limit) {
        eprintln!("more agents match; showing the first {limit}");
    }
    let mut columns = COLUMNS.to_vec();
    columns.extend(args.show_labels.then_some(LABELS));
    columns.extend(OFFLINE.into_iter().filter(|_| shows_offline));
    let is_shown = |header: &&str| !(shows_offline && NOT_WITH_OFFLINE.contains(header));
    let shown: Vec<&str> = columns.iter().map(|(header, _)| *header).filter(is_shown).collect();
    output.print_columns(agents, (&columns, &shown), |agent| cell(&agent.id))
}
