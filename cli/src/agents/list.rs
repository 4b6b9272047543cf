//! `muster agents list`

use clap::Args;
use muster_api::wazuh::agents::Agent;

use super::label;
use super::selection::SelectionArgs;
use crate::client::ClusterArgs;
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
    /// Also show the labels that the agents report.
    #[arg(long)]
    show_labels: bool,
    #[command(flatten)]
    output: ListOutput,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn run(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let selection = args.selection.resolved(&mut client).await?;
    let agents = selection.read_fields(&mut client, args.show_labels.then_some("all")).await?;
    let columns = &COLUMNS[..COLUMNS.len() - usize::from(!args.show_labels)];
    args.output.print(agents, columns, |agent| cell(&agent.id))
}
