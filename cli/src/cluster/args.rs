//! Command line of `muster cluster`.

use std::time::Duration;

use clap::{Args, Subcommand};
use muster_net::host::host_and_port;

use super::host::{DaemonsArgs, LogsArgs, PutConfigArgs, ShowConfigArgs};
use crate::client::CommonArgs;
use crate::input::duration;
use crate::terminal::ConfirmArgs;

/// Shows, adds, replaces and removes the nodes of a running cluster.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Shows all nodes: role, number of missing log entries, number of agents, version.
    Status(CommonArgs),
    /// Adds a node that was started with cluster.join = true, and waits until it has caught up. The node has no vote
    /// yet.
    Add(AddArgs),
    /// Waits until a node has caught up, and gives it a vote.
    Promote(PromoteArgs),
    /// Replaces a node, running or not, by a new node. Adds the new node, waits until it has caught up, and exchanges
    /// both in one step.
    Replace(ReplaceArgs),
    /// Moves the agents of a node to other nodes, and waits until it has none. The node accepts agents again after
    /// --undo.
    Drain(DrainArgs),
    /// Waits until all nodes run, and the agents of nodes that restarted are connected again. Use it after each node that
    /// you restart or upgrade. Agents that do not connect within three minutes count as gone. If these are more than a
    /// third of all agents, the command fails.
    Wait(WaitArgs),
    /// Restarts all nodes, one after the other, and waits until their agents are connected again. Each node reads its
    /// configuration and its program again. Ctrl-C ends only the wait.
    Restart(RestartArgs),
    /// Moves agents from nodes with too many to the others, for example after nodes restarted. Agents that know only one
    /// node stay. An agent that moves is offline for about 1 s with tuned settings, and for 50 s with default settings.
    Rebalance(RebalanceArgs),
    /// Removes a node permanently. The node stops, and the cluster never accepts its id or its data again. An id that
    /// never joined is blocked, for example because its certificate was lost. The removal of a member also replaces the
    /// signing key, so all users have to log in again.
    Remove(RemoveArgs),
    /// Transfers the leadership to another node, for example before the leader is stopped or disconnected.
    TransferLeader(TransferArgs),
    /// Replaces the key that signs the tokens of the API, for example after a disk or an old backup was stolen. All
    /// tokens become invalid, so all users have to log in again.
    ReplaceSigningKey(CommonArgs),
    /// Lists the last log lines of a node and of its manager, newest first.
    Logs(LogsArgs),
    /// Shows which daemons of the manager run on the host of a node.
    Daemons(DaemonsArgs),
    /// Shows what a node has received from agents since its start, and the statistics of its upstream manager.
    Stats(DaemonsArgs),
    /// Checks the configuration of all nodes and their managers.
    CheckConfig(CommonArgs),
    /// Prints ossec.conf of the manager of a node.
    ShowConfig(ShowConfigArgs),
    /// Replaces ossec.conf of the manager of a node. The node needs an upstream manager.
    PutConfig(PutConfigArgs),
    /// Checks that the nodes of `muster login` have the same state.
    Compare(CommonArgs),
}

/// Parses the id or the name of a node.
pub(super) fn node(text: &str) -> Result<String, String> {
    let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let is_node = is_word && !text.trim_matches('0').is_empty();
    if is_node { Ok(text.to_owned()) } else { Err("expected an id from 1, or a name".to_owned()) }
}

/// Timeout of the commands that wait for one node.
#[derive(Debug, Args)]
pub(crate) struct NodeWaitArgs {
    /// Time after which the command stops waiting and fails. Run it again to continue.
    #[arg(long, value_parser = duration::parse, default_value = "24h", value_name = "TIME")]
    pub(super) timeout: Duration,
}

/// Arguments of `muster cluster add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// Id of the new node, as in its node.id. It must never have been used in this cluster.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) node: u64,
    /// Address at which all other nodes reach the peers.listen of the new node.
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port)]
    pub(super) peer_address: String,
    #[command(flatten)]
    pub(super) wait: NodeWaitArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster promote`.
#[derive(Debug, Args)]
pub struct PromoteArgs {
    /// Id or name of the node.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) node: String,
    #[command(flatten)]
    pub(super) wait: NodeWaitArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster replace`.
#[derive(Debug, Args)]
pub struct ReplaceArgs {
    /// Id or name of the node to remove.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) old: String,
    /// Id of the new node. It must never have been used in this cluster.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) new: u64,
    /// Address at which all other nodes reach the peers.listen of the new node.
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port)]
    pub(super) peer_address: String,
    #[command(flatten)]
    pub(super) confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) wait: NodeWaitArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster drain`.
#[derive(Debug, Args)]
pub struct DrainArgs {
    /// Id or name of the node.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) node: String,
    /// Let the node accept agents again.
    #[arg(long)]
    pub(super) undo: bool,
    #[command(flatten)]
    pub(super) wait: NodeWaitArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster wait`.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// Time after which the command fails.
    #[arg(long, value_parser = duration::parse, default_value = "30m", value_name = "TIME")]
    pub(super) timeout: Duration,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster restart`.
#[derive(Debug, Args)]
pub struct RestartArgs {
    /// Id or name of the only node to restart.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) node: Option<String>,
    /// Restart the Wazuh managers first, one after the other, so that they read ossec.conf again. Nothing restarts if a
    /// manager rejects its configuration.
    #[arg(long)]
    pub(super) managers: bool,
    /// Do not ask for a confirmation at a terminal.
    #[arg(short = 'y', long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) wait: WaitArgs,
}

/// Arguments of `muster cluster rebalance`.
#[derive(Debug, Args)]
pub struct RebalanceArgs {
    /// Show how many agents would move from which nodes, and move none.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Id or name of the node to remove, or id to block.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) node: String,
    #[command(flatten)]
    pub(super) confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster transfer-leader`.
#[derive(Debug, Args)]
pub struct TransferArgs {
    /// Id or name of the new leader. Default: the voter with the most log entries.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) to: Option<String>,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}
