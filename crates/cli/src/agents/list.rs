//! `muster agents list`

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use muster_api::wazuh::agents::Agent;

use super::label;
use super::selection::SelectionArgs;
use crate::client::CommonArgs;
use crate::output::{Column, ListOutput, cell};

const COLUMNS: [Column<Agent>; 9] = [
    ("ID", |agent| cell(&agent.id)),
    ("NAME", |agent| cell(&agent.name)),
    ("ADDRESS", |agent| cell(&agent.ip)),
    ("STATUS", |agent| cell(&agent.status)),
    ("NODE", |agent| cell(&agent.node_name)),
    ("VERSION", |agent| cell(&agent.version)),
    ("SYSTEM", |agent| cell(&agent.os.as_ref().and_then(|os| os.name.as_ref()))),
    ("GROUPS", |agent| cell(&agent.group)),
    ("LABELS", label::cell_of),
];

/// Arguments of `muster agents list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    /// Only agents whose name or address contains this text, ignoring case.
    #[arg(long, value_name = "TEXT", conflicts_with = "agents", value_parser = NonEmptyStringValueParser::new())]
    search: Option<String>,
    /// Maximum number of agents, counted after --sort. Default: all.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Also show the labels that the agents report.
    #[arg(long)]
    show_labels: bool,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

pub(super) async fn run(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let (mut selection, mut output) = (args.selection.resolved(&mut client).await?, args.common.output.clone());
    output.limit = args.limit.map(|limit| limit as usize);
    selection.enough = output.limit.filter(|_| output.sort.is_empty()).map(|limit| limit + 1);
    selection.search.extend(args.search.clone());
    let (fields, mut agents) = (args.show_labels.then_some("all"), Vec::new());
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
    let columns = &COLUMNS[..COLUMNS.len() - usize::from(!args.show_labels)];
    output.print(agents, columns, |agent| cell(&agent.id))
}
