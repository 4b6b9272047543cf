//! `muster agents list`

use clap::Args;

use super::selection::SelectionArgs;
use crate::client::{Client, ClusterArgs};
use crate::output::{Column, OutputArgs, print_list};

const COLUMNS: [Column; 8] = [
    ("ID", "/id"),
    ("NAME", "/name"),
    ("ADDRESS", "/ip"),
    ("STATUS", "/status"),
    ("NODE", "/node_name"),
    ("VERSION", "/version"),
    ("SYSTEM", "/os/name"),
    ("GROUPS", "/group"),
];

/// Arguments of `muster agents list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn run(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let agents = args.selection.read(&mut client).await?;
    print_list(&agents, args.output.format, &COLUMNS, "id")?;
    let unknown = args.selection.unknown_groups(&mut client, &agents).await;
    if !unknown.is_empty() {
        eprintln!("muster: warning: no such group: {}", unknown.join(", "));
    }
    Ok(())
}
