//! Definition of the command line. The doc comments are the `--help` texts.

use clap::{CommandFactory, Parser, Subcommand};
use muster_cli::CommonArgs;
use muster_cli::agents::AgentsCommand;
use muster_cli::audit::AuditArgs;
use muster_cli::cluster::ClusterCommand;
use muster_cli::commands::CommandsCommand;
use muster_cli::config::ConfigCommand;
use muster_cli::events::EventsArgs;
use muster_cli::export::ExportArgs;
use muster_cli::groups::GroupsCommand;
use muster_cli::history::HistoryArgs;
use muster_cli::import::ImportArgs;
use muster_cli::login::contexts::ContextsCommand;
use muster_cli::login::{LoginArgs, LogoutArgs};
use muster_cli::problems::ProblemsArgs;
use muster_cli::ruleset::RulesetCommand;
use muster_cli::security::SecurityCommand;
use muster_cli::security::api_keys::ApiKeysCommand;
use muster_cli::security::mappings::MappingsCommand;
use muster_cli::security::policies::PoliciesCommand;
use muster_cli::security::roles::RolesCommand;
use muster_cli::security::users::UsersCommand;
use muster_simulator::SimulateArgs;

use crate::certs::CertsCommand;
use crate::completion::{CompletionArgs, ManPagesArgs};
use crate::container::ContainerCommand;
use crate::dev::DevArgs;
use crate::health::HealthArgs;
use crate::host::HostCommand;
use crate::manager::ManagerCommand;
use crate::notify::NotifyCommand;
use crate::serve::ServeArgs;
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
or its agents conflict with agents of the cluster. Exit code of groups check: 65 agents would reject the file.
Exit codes of config diff: 2 there are changes, 65 the files have mistakes."
)]
pub(crate) struct Cli {
    /// Command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Do not fit tables to the width of the terminal.
    #[arg(long, global = true, display_order = 900)]
    pub(crate) wide: bool,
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
    /// After --sso, they fail until you log in again.
    ///
    /// For several clusters, give each login a name with --context: see `muster contexts --help`.
    Login(LoginArgs),
    /// Ends the login of `muster login` on all nodes, and deletes its file. Other logins of the user stay valid.
    Logout(LogoutArgs),
    /// Shows the user, its roles, and the cluster that commands use.
    Whoami(CommonArgs),
    /// Lists the logins at several clusters, and selects one.
    ///
    /// `muster login URL --ca FILE --context NAME` creates a context, and `muster logout --context NAME` removes it. A
    /// command uses the first of these: --context, the environment variable MUSTER_CONTEXT, the context of `muster
    /// contexts use`, and the context default. With --ca, it uses none.
    #[command(subcommand)]
    Contexts(ContextsCommand),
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
    /// Exports the configuration as files, compares a directory with the cluster, and applies it.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Prepares and checks the Wazuh manager on this host: see docs/operations/manager-host.md.
    #[command(subcommand)]
    Manager(ManagerCommand),
    /// Creates a cluster on this host, joins one, or leaves it.
    #[command(subcommand)]
    Host(HostCommand),
    /// Runs a node inside the container of a Wazuh manager: see docs/operations/containers.md.
    #[command(subcommand)]
    Container(ContainerCommand),
    /// Shows and changes the users of the API.
    #[command(subcommand)]
    Users(UsersCommand),
    /// Creates, lists and revokes API keys for scripts: see docs/operations/api-keys.md.
    #[command(subcommand)]
    ApiKeys(ApiKeysCommand),
    /// Shows and changes roles, which give policies to users.
    #[command(subcommand)]
    Roles(RolesCommand),
    /// Shows and changes policies, which allow or deny actions.
    #[command(subcommand)]
    Policies(PoliciesCommand),
    /// Shows and changes the rules that give roles to a run_as login.
    #[command(subcommand)]
    RoleMappings(MappingsCommand),
    /// Shows who changed what and who logged in, newest first. Checks the audit log, and sets how long it stays.
    Audit(Box<AuditArgs>),
    /// Shows changes of the cluster as they happen, until Ctrl-C.
    Events(EventsArgs),
    /// Lists what needs attention, most serious first: lost nodes, files that agents reject, stopped commands, and agents
    /// with a problem.
    Problems(ProblemsArgs),
    /// Shows active agents, events and restarts over time, with rollouts and failovers.
    History(HistoryArgs),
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
    /// Prints the completion for a shell. Bash, zsh and fish also complete the names of agents, groups and nodes.
    Completion(CompletionArgs),
    /// Writes man pages.
    ManPages(ManPagesArgs),
}

/// Returns the definition of all commands and options. The reference of the command line is generated from it.
pub fn command_line() -> clap::Command {
    Cli::command()
}
