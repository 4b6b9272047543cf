//! Commands of `muster cluster` for the host of a node: its log, its daemons, and the configuration of its manager.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use clap::Args;
use muster_api::Received;
use muster_api::client::is_unavailable;
use muster_api::cluster::diagnostics::{Diagnostics, LOG_FILE};
use muster_api::cluster::{ClusterMember, GetCluster};
use muster_api::wazuh::cluster::{
    GetNodeConfiguration, GetNodeDaemonStatistics, GetNodeStatus, ListNodeLogs, SetNodeConfiguration, ValidateNodes,
};
use muster_api::wazuh::manager::LogLine;
use serde_json::json;

use super::args::node;
use crate::client::local_node::{LOCAL_ANSWER, LocalNodeArgs};
use crate::client::{Client, CommonArgs, items, names};
use crate::input::limited_file;
use crate::output::{Column, Format, ListOutput, OutputArgs, ResultOutput, aligned, cell, print_content, structured};
use crate::terminal::ConfirmArgs;

/// Largest ossec.conf, in bytes.
const MAX_CONFIG: usize = 10 << 20;

const LINES: [Column<LogLine>; 4] = [
    ("AT", |line| cell(&line.timestamp)),
    ("LEVEL", |line| cell(&line.level)),
    ("TAG", |line| cell(&line.tag)),
    ("MESSAGE", |line| cell(&line.description)),
];

/// Arguments of `muster cluster logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Id or name of the node.
    #[arg(long, value_name = "NODE", value_parser = node)]
    node: String,
    /// Only lines of this level.
    #[arg(long, value_parser = ["critical", "error", "warning", "info", "debug"])]
    level: Option<String>,
    /// Maximum number of lines.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=500))]
    limit: u32,
    #[command(flatten)]
    local: LocalNodeArgs,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Arguments of a command that reads from one node.
#[derive(Debug, Args)]
pub struct NodeArgs<O: Args = ResultOutput> {
    /// Id or name of the node.
    #[arg(long, value_name = "NODE", value_parser = node)]
    node: String,
    #[command(flatten)]
    common: CommonArgs<O>,
}

/// Arguments of `muster cluster put-config`.
#[derive(Debug, Args)]
pub struct PutConfigArgs {
    /// Id or name of the node.
    #[arg(long, value_name = "NODE", value_parser = node)]
    node: String,
    /// New ossec.conf. `-` reads standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Returns the name of the node that the other commands of `muster cluster` select with this word.
async fn name(client: &mut Client, node: &str) -> anyhow::Result<String> {
    let cluster = names::unless_refused(client.send(GetCluster::request()).await)?;
    name_among(&cluster.map(|cluster| cluster.members).unwrap_or_default(), node)
}

fn name_among(members: &[ClusterMember], node: &str) -> anyhow::Result<String> {
    if members.is_empty() {
        return Ok(node.to_owned()); // the user may read no node
    }
    let member = names::member(members, node)?;
    Ok(member.registered.as_ref().context("the node has not started yet")?.name.clone())
}

pub(super) async fn logs(args: &LogsArgs) -> anyhow::Result<()> {
    args.common.output.print(log_lines(args).await?, &LINES, |line| cell(&line.description))
}

async fn log_lines(args: &LogsArgs) -> anyhow::Result<Vec<Received<LogLine>>> {
    let cluster = &args.common.cluster;
    let request = |name: String| {
        let request = ListNodeLogs::request(name).with_parameter("limit", args.limit);
        request.with_optional_parameter("level", args.level.as_ref()).keep_json()
    };
    let mut response = match cluster.log_in().await {
        Ok(mut client) => {
            let name = name(&mut client, &args.node).await?;
            client.send(request(name)).await?
        }
        Err(error) => {
            let view = if is_unavailable(&error) { cluster.read_stale(GetCluster::request()).await } else { None };
            let Some(view) = view else {
                return local_lines(args, &args.local.without_quorum(cluster).await.ok_or(error)?);
            };
            eprintln!("{LOCAL_ANSWER}");
            cluster.read_stale(request(name_among(&view.members, &args.node)?)).await.ok_or(error)?
        }
    };
    // The lines of the node are useful also if those of its manager are missing.
    if !response.value.data.affected_items.is_empty() {
        for failure in response.value.data.failed_items.drain(..) {
            eprintln!("warning: {}", items::describe(&failure));
        }
    }
    items::affected_with_json(response)
}

/// Returns the lines that the node on this host has collected. They do not include those of the manager.
fn local_lines(args: &LogsArgs, diagnostics: &Diagnostics) -> anyhow::Result<Vec<Received<LogLine>>> {
    eprintln!("{LOCAL_ANSWER}");
    let node = diagnostics.nodes.iter().find(|node| node.name == args.node || node.node_id.to_string() == args.node);
    let node = node.with_context(|| format!("the cluster has no node {}", args.node))?;
    let log = node
        .files
        .get(LOG_FILE)
        .with_context(|| format!("cannot read the log of {}: {}", node.name, cell(&node.error)))?;
    let mut lines: Vec<Received<LogLine>> = log.lines().rev().map(serde_json::from_str).collect::<Result<_, _>>()?;
    lines.retain(|line| args.level.is_none() || line.value.level == args.level);
    lines.truncate(args.limit as usize);
    Ok(lines)
}

pub(super) async fn daemons(args: &NodeArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let request = GetNodeStatus::request(name(&mut client, &args.node).await?);
    let response = client.send(request).await?;
    eprintln!("{}", cell(&response.message));
    let daemons = items::affected(response)?.pop().map(|daemons| daemons.0).unwrap_or_default();
    let daemons: BTreeMap<_, _> = daemons.into_iter().collect();
    let rows = daemons.iter().map(|(name, state)| [cell(name), cell(state)]);
    let rows: Vec<_> = std::iter::once(["DAEMON", "STATE"].map(str::to_owned)).chain(rows).collect();
    args.common.output.print(&daemons, &aligned(&rows))
}

/// Daemons that do not run have no statistics. They are no error: a node without a manager has only those of remoted.
pub(super) async fn statistics(args: &NodeArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let request = GetNodeDaemonStatistics::request(name(&mut client, &args.node).await?);
    let response = client.send(request).await?;
    let daemons =
        if response.data.affected_items.is_empty() { items::affected(response)? } else { response.data.affected_items };
    args.common.output.print(&daemons, &structured(&daemons, Format::Yaml)?)
}

pub(super) async fn show_config(args: &NodeArgs<OutputArgs>) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let request = GetNodeConfiguration::request(name(&mut client, &args.node).await?).with_parameter("raw", true);
    print_content(args.common.output.format, "ossec.conf", &client.bytes(request).await?)
}

pub(super) async fn put_config(args: &PutConfigArgs) -> anyhow::Result<()> {
    let file = args.file.display();
    let content = limited_file::read(&args.file, MAX_CONFIG).with_context(|| format!("cannot read {file}"))?;
    ensure!((1..=MAX_CONFIG).contains(&content.len()), "{file} is empty, or larger than {} MiB", MAX_CONFIG >> 20);
    let mut client = args.common.cluster.log_in().await?;
    let node = name(&mut client, &args.node).await?;
    if !args.confirm.proceeds(&format!("replace the manager's ossec.conf on {node}"), args.common.output)? {
        return Ok(());
    }
    let request = SetNodeConfiguration::request(&node).with_body("application/octet-stream", content).at_most_once();
    if let Some(failure) = client.send(request).await?.data.failed_items.first() {
        let next_step = failure.error.remediation.as_ref().map(|text| format!(". {text}")).unwrap_or_default();
        bail!("{}{next_step}", items::describe(failure));
    }
    let text = format!("written: ossec.conf of {node}; `muster cluster restart --managers` applies it\n");
    args.common.output.print(&json!({ "node": node, "path": "ossec.conf" }), &text)
}

pub(super) async fn check_config(args: &CommonArgs) -> anyhow::Result<()> {
    let request = ValidateNodes::request().with_parameter("wait_for_complete", true);
    let checked = args.cluster.log_in().await?.send(request).await?.data;
    let valid = checked.affected_items.iter().map(|node| format!("{}: {}\n", node.name, node.status));
    let failed = checked.failed_items.iter().map(|failure| items::describe(failure) + "\n");
    args.output.print(&checked, &valid.chain(failed).collect::<String>())?;
    ensure!(checked.failed_items.is_empty(), "the check failed for {} of the nodes", checked.total_failed_items);
    Ok(())
}
