//! Command line of `muster cluster`.

use std::time::Duration;

use clap::{Args, Subcommand};
use muster_api::cluster::RemovalQuery;
use muster_net::host::host_and_port;

use super::host::{LogsArgs, NodeArgs, PutConfigArgs};
use super::impact::ImpactArgs;
use super::join_tokens::TokensCommand;
use crate::client::CommonArgs;
use crate::input::duration;
use crate::output::OutputArgs;
use crate::terminal::ConfirmArgs;

/// Shows, adds, replaces and removes the nodes of a running cluster.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Shows the nodes, and how many node failures the cluster can tolerate.
    ///
    /// The leader and the followers are voters, and the cluster needs a majority of them (a quorum). Learners have a
    /// copy of the data, but do not vote. LAG is the number of log entries that a node is behind the leader.
    /// `muster nodes` is short for this command.
    #[command(alias = "nodes")]
    Status(CommonArgs),
    /// Shows the impact of a host failure.
    ///
    /// Checks whether losing a host would affect the quorum, detection, log collectors, notifications, the dashboard,
    /// backups or the CA key. It also samples agents to check their failover settings. The command is read-only. The
    /// exit code is 2 if any impact is critical, unless the cluster has only ever had one node.
    Impact(ImpactArgs),
    /// Adds a node as a learner (a non-voting member), and waits for it to catch up.
    ///
    /// Start the node with cluster.join = true first. It does not vote until you promote it.
    Add(AddArgs),
    /// Promotes a learner to voter once it has caught up.
    Promote(PromoteArgs),
    /// Replaces a running or failed node with a new node.
    ///
    /// Adds the new node, waits for it to catch up, and then swaps it for the old node in one step.
    Replace(ReplaceArgs),
    /// Changes a node's peer address, which the other nodes connect to.
    ///
    /// The node must already be running at the new address, with its own data directory. It keeps its id and its vote.
    SetAddress(SetAddressArgs),
    /// Moves all agents off a node.
    ///
    /// The command waits until the last agent has left. It fails if stopping the host would then cause an outage. To let
    /// the node accept agents again, run it with --undo.
    Drain(DrainArgs),
    /// Waits until all nodes are up and their agents have reconnected.
    ///
    /// Run it each time you restart or upgrade a node. The command gives each agent up to three minutes to reconnect,
    /// and fails if more than a third of all agents have not reconnected.
    Wait(WaitArgs),
    /// Performs a rolling restart, and waits for the agents to reconnect.
    ///
    /// Each node reloads its configuration and its binary. If you press Ctrl-C, the restart continues in the
    /// background.
    Restart(RestartArgs),
    /// Spreads the agents evenly over the nodes.
    ///
    /// Use it after nodes have restarted. It moves only agents that find another node within 5 s: those behind a load
    /// balancer, and those with the settings in deploy/agent-ossec.conf. With Wazuh's default settings, an agent would be
    /// offline for 50 s and could drop log lines.
    Rebalance(RebalanceArgs),
    /// Removes a node permanently.
    ///
    /// The node stops, and the cluster never accepts its id or its data again. You can also block an id that never
    /// joined, for example if its certificate was lost. Removing a member also replaces the signing key, so all users
    /// have to log in again.
    Remove(RemoveArgs),
    /// Lists and revokes join tokens. To create a token, run `muster host token`.
    #[command(subcommand)]
    Tokens(TokensCommand),
    /// Transfers leadership to another voter, for example before maintenance.
    TransferLeader(TransferArgs),
    /// Rotates the key that signs login tokens.
    ///
    /// Use it if a disk or an old backup was stolen. All tokens become invalid, so all users have to log in again.
    ReplaceSigningKey(CommonArgs),
    /// Shows recent log lines from a node and its Wazuh manager, newest first.
    Logs(LogsArgs),
    /// Shows which Wazuh daemons are running on a node's host.
    Daemons(NodeArgs),
    /// Shows statistics for a node and its Wazuh manager, counted since startup.
    Stats(NodeArgs),
    /// Checks the configuration of all nodes and their managers.
    CheckConfig(CommonArgs),
    /// Prints ossec.conf from a node's Wazuh manager.
    ShowConfig(NodeArgs<OutputArgs>),
    /// Replaces ossec.conf on a node's Wazuh manager. Requires the `[upstream]` section in that node's muster.toml.
    PutConfig(PutConfigArgs),
    /// Checks that all nodes saved by `muster login` hold the same data.
    Compare(CommonArgs),
}

/// Parses the id or the name of a node.
pub(super) fn node(text: &str) -> Result<String, String> {
    let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let is_node = is_word && !text.trim_matches('0').is_empty();
    if is_node { Ok(text.to_owned()) } else { Err("expected a node name, or an id of at least 1".to_owned()) }
}

/// Timeout of the commands that wait for one node.
#[derive(Debug, Args)]
pub(crate) struct NodeWaitArgs {
    /// How long to wait before failing. Run the command again to keep waiting.
    #[arg(long, value_parser = duration::parse, default_value = "24h", value_name = "TIME")]
    pub(super) timeout: Duration,
}

/// Arguments of `muster cluster add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// Id of the new node, as in its node.id. Do not reuse an id that this cluster has ever used.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) node: u64,
    /// Address that the other nodes use to reach the new node's peers.listen port.
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port)]
    pub(super) peer_address: String,
    #[command(flatten)]
    pub(super) wait: NodeWaitArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster set-address`.
#[derive(Debug, Args)]
pub struct SetAddressArgs {
    /// Id or name of the node.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) node: String,
    /// New address that the other nodes use to reach this node's peers.listen port.
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port)]
    pub(super) peer_address: String,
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
    /// Id of the new node. Do not reuse an id that this cluster has ever used.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) new: u64,
    /// Address that the other nodes use to reach the new node's peers.listen port.
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port)]
    pub(super) peer_address: String,
    #[command(flatten)]
    pub(super) spool: SpoolArgs,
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
    /// Show how many agents would go offline and for how long, and change nothing.
    #[arg(long, conflicts_with = "undo")]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) wait: NodeWaitArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster wait`.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// How long to wait before failing.
    #[arg(long, value_parser = duration::parse, default_value = "30m", value_name = "TIME")]
    pub(super) timeout: Duration,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster restart`.
#[derive(Debug, Args)]
pub struct RestartArgs {
    /// Restart only this node, by id or name.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) node: Option<String>,
    /// Restart the Wazuh managers first, one at a time, so that they reload ossec.conf. Nothing restarts if a manager
    /// rejects its configuration.
    #[arg(long)]
    pub(super) managers: bool,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) wait: WaitArgs,
}

/// Arguments of `muster cluster rebalance`.
#[derive(Debug, Args)]
pub struct RebalanceArgs {
    /// Show how many agents would leave each node, without moving them.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// Arguments of `muster cluster remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Id or name of the node to remove, or an unused node id to block.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) node: String,
    #[command(flatten)]
    pub(super) spool: SpoolArgs,
    #[command(flatten)]
    pub(super) confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// What a removal does about the node's spool.
#[derive(Debug, Args)]
pub(super) struct SpoolArgs {
    /// Remove the node although events may wait in its spool. Required if the node has a manager and is down.
    #[arg(long)]
    discard_events: bool,
}

impl SpoolArgs {
    /// Returns the conditions for the removal of a node.
    pub(super) fn removal(&self, set_at: Option<u64>) -> RemovalQuery {
        RemovalQuery { set_at, discard_events: self.discard_events }
    }
}

/// Arguments of `muster cluster transfer-leader`.
#[derive(Debug, Args)]
pub struct TransferArgs {
    /// Id or name of the new leader. Default: the most up-to-date voter.
    #[arg(long, value_name = "NODE", value_parser = node)]
    pub(super) to: Option<String>,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}
