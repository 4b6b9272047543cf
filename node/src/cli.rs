//! Definition of the command line. The doc comments are the `--help` texts.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use muster_cli::agents::AgentsCommand;
use muster_cli::audit::AuditArgs;
use muster_cli::cluster::ClusterCommand;
use muster_cli::commands::CommandsCommand;
use muster_cli::events::EventsArgs;
use muster_cli::export::ExportArgs;
use muster_cli::groups::GroupsCommand;
use muster_cli::import::ImportArgs;
use muster_cli::input::duration;
use muster_cli::login::LoginArgs;
use muster_cli::problems::ProblemsArgs;
use muster_cli::ruleset::RulesetCommand;
use muster_cli::security::SecurityCommand;
use muster_cli::users::UsersCommand;
use muster_net::host::certificate_host;
use muster_simulator::SimulateArgs;

use crate::completion::{CompletionArgs, ManPagesArgs};
use crate::dev::LAST_BASE_PORT;
use crate::manager::ManagerCommand;
use crate::notify::NotifyCommand;
use crate::snapshot::SnapshotCommand;

/// A Raft-replicated control plane for Wazuh 4.x agents.
///
/// Unmodified agents can enroll with any node and connect to any node. Clients of the Wazuh 4.x REST API can send
/// requests to any node. A node acknowledges a change only after a majority of the nodes has stored it.
#[derive(Debug, Parser)]
#[command(
    name = "muster",
    version,
    arg_required_else_help = true,
    after_help = "\
Try muster:
  muster dev                           start three nodes on this machine, with data in .muster/
  muster simulate --help               start simulated agents that use the real protocol

Run a cluster:
  muster certs authority --help        create certificates for the nodes of a cluster
  muster serve --config muster.toml    run one node; deploy/muster.example.toml explains every key
  muster cluster --help                add, replace and remove nodes of a running cluster
  muster manager setup --help          prepare a Wazuh manager for a node on its host
  muster import --help                 import agents of a Wazuh manager; see docs/operations/migration.md

Daily work:
  muster login URL --ca FILE           store the addresses and a token for the other commands
  muster agents --help                 list, explain, restart and upgrade agents; see docs/guide/command-line.md

Exit codes of commands for agents, groups, users and the like: 0 success, 1 refused or failed for some agents, 64 usage or
no login, 69 no node can answer.
Exit codes of serve: 0 normal stop, 64 usage or configuration, 65 data directory, 69 port, 70 consensus, 74 disk,
77 removed from the cluster, 130 and 143 stopped at once by a second signal. Exit code of import: 65 a file is damaged,
or its agents conflict with agents of the cluster. Exit code of groups check: 65 agents would reject the file."
)]
pub(crate) struct Cli {
    /// Command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Commands of the program.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Runs one node until SIGTERM or SIGINT.
    Serve(ServeArgs),
    /// Runs a local cluster of three nodes on loopback addresses.
    ///
    /// Each node is a process. Node 1 serves the API on port 55000, agents on 1514, enrollment on 1515 and other nodes on
    /// 1516. The ports of node 2 are 10 higher, and the ports of node 3 are 20 higher. The directory contains the data,
    /// certificates, logs and the password of the user wazuh. The next start continues with this data. Ctrl-C stops the
    /// cluster.
    Dev(DevArgs),
    /// Creates TLS certificates for nodes, agents and clients.
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Saves the state of a cluster, checks a saved state, and starts a new cluster from it.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Checks whether the node on this machine is ready. The exit code is 0 if it is ready.
    Health(HealthArgs),
    /// Runs simulated agents that use the real agent protocol.
    Simulate(Box<SimulateArgs>),
    /// Shows, adds, replaces and removes the nodes of a running cluster.
    ///
    /// Each command sends a request to the API of any node. The leader makes one change at a time. A change that was made
    /// already has no further effect, so you can repeat a command if its response was lost. See docs/operations/nodes.md for the
    /// procedures.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Shows and changes the security settings of a running cluster.
    #[command(subcommand)]
    Security(SecurityCommand),
    /// Stores the addresses of a cluster and a token, so that other commands need no options.
    ///
    /// The file muster/login.toml in the configuration directory of the user (XDG_CONFIG_HOME, or ~/.config) contains the
    /// addresses of the nodes, the certificate and a token, but no password. Each command renews the token, for up to 12
    /// hours after the login. If the token has expired, commands read --password-file again, or ask for the password.
    Login(LoginArgs),
    /// Ends the login of `muster login` on all nodes, and deletes its file. Other logins of the user stay valid.
    Logout,
    /// Lists, explains, restarts, upgrades and removes agents.
    #[command(subcommand)]
    Agents(Box<AgentsCommand>),
    /// Shows, pauses, resumes and cancels commands to agents.
    #[command(subcommand)]
    Commands(CommandsCommand),
    /// Lists and changes groups of agents, and checks their files.
    #[command(subcommand)]
    Groups(GroupsCommand),
    /// Shows and changes the rules, decoders and lists of all managers.
    #[command(subcommand)]
    Ruleset(RulesetCommand),
    /// Prepares and checks the Wazuh manager on this host: see docs/operations/manager-host.md.
    #[command(subcommand)]
    Manager(ManagerCommand),
    /// Shows and changes the users of the API.
    #[command(subcommand)]
    Users(UsersCommand),
    /// Shows who changed what and who logged in, newest first. Checks the audit log, and sets how long it stays.
    Audit(Box<AuditArgs>),
    /// Shows changes of the cluster as they happen, until Ctrl-C.
    Events(EventsArgs),
    /// Lists what needs attention, most serious first: lost nodes, files that agents reject, stopped commands, and agents
    /// with a problem.
    Problems(ProblemsArgs),
    /// Tests the receivers of notifications, and lists what was sent.
    #[command(subcommand)]
    Notify(NotifyCommand),
    /// Imports the agents of a Wazuh manager with their ids and keys.
    ///
    /// The agents keep their ids, names, addresses and keys, and need no changes. The cluster must be running. Stop the
    /// manager first, because its data must not change during the import. The import writes nothing to the manager's
    /// files.
    ///
    /// First, the command reads all files and compares them with the cluster. A damaged file or a conflict stops it before
    /// it writes anything. Then it sends the data, and the cluster applies all of it in one step. An import that is
    /// interrupted before this step has no effect. A second run with the same files changes nothing.
    ///
    /// Pass all files in one run. A later run does not add data to agents that exist already. It does compare group files.
    ///
    /// The report on standard output lists conflicts and skipped data with the reasons. Progress appears on standard error.
    Import(ImportArgs),
    /// Exports the agents and the files of groups for a Wazuh manager.
    ///
    /// Writes them in the formats of a Wazuh manager. Copy the result to etc/client.keys and etc/shared of a stopped
    /// manager, and start the manager. client.keys contains ids, names, addresses and keys. Agents report all other data
    /// again after they connect. See docs/operations/migration.md for all steps.
    Export(ExportArgs),
    /// Prints the completion for a shell.
    Completion(CompletionArgs),
    /// Writes man pages.
    ManPages(ManPagesArgs),
}

/// Arguments of `muster serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Configuration file. deploy/muster.example.toml explains every key.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Check the configuration, print it with all defaults, and exit.
    #[arg(long)]
    pub(crate) check: bool,
    /// Stop the node also when its standard input closes. A parent process can use this to stop the node when it exits.
    #[arg(long)]
    pub(crate) stop_with_stdin: bool,
}

/// Arguments of `muster dev`.
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Directory for the data of the cluster.
    #[arg(long, value_name = "DIRECTORY", default_value = ".muster")]
    pub(crate) dir: PathBuf,
    /// First of the ports to use instead of the default ports: API on PORT, agents on PORT+4, enrollment on PORT+5,
    /// other nodes on PORT+6. The ports of nodes 2 and 3 are 10 and 20 higher. An existing cluster keeps its ports.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=i64::from(LAST_BASE_PORT)))]
    pub(crate) base_port: Option<u16>,
    /// Restart a node when its process ends.
    #[arg(long)]
    pub(crate) restart: bool,
}

/// Commands that create certificates.
#[derive(Debug, Subcommand)]
pub(crate) enum CertsCommand {
    /// Creates the certificate authority of a cluster. Copy ca.pem to every node, and store ca.key elsewhere.
    Authority(AuthorityArgs),
    /// Creates the certificate of one node: node-ID.pem and node-ID.key. The authority in the directory signs it.
    Node(NodeArgs),
    /// Creates a self-signed certificate for agents and clients, which all nodes can use: server.pem and server.key.
    Server(ServerArgs),
}

/// Arguments of `muster health`.
#[derive(Debug, Args)]
pub(crate) struct HealthArgs {
    /// Configuration file of the node.
    #[arg(long, value_name = "FILE", default_value = "/etc/muster/muster.toml")]
    pub(crate) config: PathBuf,
    /// Also wait until the agents of other nodes that restarted are connected again, at most for this time. Use it
    /// before you restart the next node. Agents that do not connect within three minutes count as gone. The wait ends
    /// earlier if the node is not ready for 15 seconds.
    #[arg(long, value_parser = duration::parse, value_name = "TIME")]
    pub(crate) await_agents: Option<Duration>,
}

/// Arguments of `muster certs server`.
#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// Host names or IP addresses that agents and clients use for a node, comma separated. The option can be repeated.
    #[arg(long = "host", value_name = "HOST", required = true, value_delimiter = ',', value_parser = certificate_host)]
    pub(crate) hosts: Vec<String>,
    /// Directory for the new files.
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub(crate) dir: PathBuf,
}

/// Arguments of `muster certs authority`.
#[derive(Debug, Args)]
pub(crate) struct AuthorityArgs {
    /// Id of the cluster, as in `cluster.id`.
    #[arg(long)]
    pub(crate) cluster: muster_raft::ClusterId,
    /// Directory for the new files.
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub(crate) dir: PathBuf,
}

/// Arguments of `muster certs node`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Id of the cluster, as in `cluster.id`.
    #[arg(long)]
    pub(crate) cluster: muster_raft::ClusterId,
    /// Id of the node, as in `node.id`.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) node: u64,
    /// Host names or IP addresses that other nodes use for this node, comma separated. The option can be repeated.
    #[arg(long = "host", value_name = "HOST", required = true, value_delimiter = ',', value_parser = certificate_host)]
    pub(crate) hosts: Vec<String>,
    /// Directory with the files of the authority. The new files are written there too.
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub(crate) dir: PathBuf,
}
