//! Definition of the command line. The doc comments are the `--help` texts.

pub(crate) mod completion;
#[cfg(test)]
mod deploy_tests;

use clap::{CommandFactory, Parser, Subcommand};
use muster_cli::CommonArgs;
use muster_cli::agents::AgentsCommand;
use muster_cli::audit::AuditArgs;
use muster_cli::cluster::ClusterCommand;
use muster_cli::cluster::debug::DebugArgs;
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
use muster_simulator::drill::DrillArgs;

use crate::certs::CertsCommand;
use crate::container::ContainerCommand;
use crate::dev::DevArgs;
use crate::health::HealthArgs;
use crate::host::HostCommand;
use crate::manager::ManagerCommand;
use crate::notify::NotifyCommand;
use crate::serve::ServeArgs;
use crate::serve::kept_socket::socket_keeper::KeeperArgs;
use crate::snapshot::SnapshotCommand;
use crate::usage;
use completion::{CompletionArgs, ManPagesArgs};

/// A Raft-replicated control plane for Wazuh 4.x agents.
#[derive(Debug, Parser)]
#[command(
    name = "muster",
    version,
    arg_required_else_help = true,
    after_help = "\
Try it:     muster dev --agents 30
Connect:    muster login URL --ca FILE
More help:  muster COMMAND --help
Exit codes: 0 success, 1 failure, 64 usage error or not logged in, 69 cluster unavailable"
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
    /// Runs one node.
    ///
    /// SIGTERM or SIGINT stops the node. Exit codes: 0 normal stop, 64 usage or configuration error, 65 unusable data
    /// directory, 69 port unavailable, 70 consensus failure, 74 disk error, 75 certificate expired or not yet valid, 77
    /// removed from the cluster, 130 or 143 stopped immediately by a second signal.
    Serve(ServeArgs),
    /// Holds the socket for active responses while the node is stopped. `muster serve` runs this.
    #[command(hide = true)]
    KeepSocket(KeeperArgs),
    /// Runs a three-node cluster on this machine.
    ///
    /// Each node is a separate process. Node 1 uses port 55000 for the API, 1514 for agents, 1515 for enrollment and
    /// 1516 for cluster traffic. Add 10 to each port for node 2, and 20 for node 3. The data, certificates, logs and
    /// the wazuh user's password are stored in --dir, and reused at the next start. Ctrl-C stops the cluster.
    Dev(DevArgs),
    /// Creates TLS certificates.
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Saves, inspects and restores snapshots of the cluster.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Exits with 0 if the node on this machine is ready.
    Health(HealthArgs),
    /// Writes an archive with diagnostics from all reachable nodes.
    ///
    /// The archive has each node's status, problems, metrics, recent log, version and configuration. It contains no
    /// secrets, but it does name hosts, users and agents. On a node's host, run this command as root: it then needs no
    /// login and no quorum, and works even if the node does not start. On any other machine, log in as an
    /// administrator.
    Debug(DebugArgs),
    /// Runs simulated agents that speak the real protocol.
    Simulate(Box<SimulateArgs>),
    /// Tests the failover of a running cluster, and gives a verdict.
    ///
    /// The drill enrolls temporary simulated agents, moves them between the nodes and restarts them, while a node fails.
    /// It then compares what the cluster reports with what the agents saw. It shows its plan first, sends no command to
    /// a real agent, and removes its own agents afterwards. It also runs against a Wazuh cluster. See
    /// docs/operations/drill.md.
    ///
    /// Exit codes: 0 PASS, 2 FAIL, 1 INCONCLUSIVE or not started.
    Drill(Box<DrillArgs>),
    /// Shows node status, and manages the cluster's nodes.
    ///
    /// You can run these commands against any node's API. The leader makes one change at a time. Changes are
    /// idempotent, so you can repeat a command if its response was lost. See docs/operations/nodes.md for the
    /// procedures.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Shows and changes the security settings.
    #[command(subcommand)]
    Security(SecurityCommand),
    /// Logs in to a cluster, and saves the login for later use.
    ///
    /// The node addresses, the certificate and a token are saved in muster/login.toml under XDG_CONFIG_HOME or
    /// ~/.config. The password is not saved. Each command renews the token, for up to 12 hours after the login. Once
    /// the token has expired, commands read --password-file again, or ask for the password. If you logged in with
    /// --sso, commands fail until you log in again.
    ///
    /// For several clusters, give each login a name with --context: see `muster contexts --help`.
    Login(LoginArgs),
    /// Revokes and deletes the stored login.
    Logout(LogoutArgs),
    /// Shows the current user or API key, and the cluster.
    Whoami(CommonArgs),
    /// Switches between several clusters.
    ///
    /// A context is a named login. `muster login URL --ca FILE --context NAME` creates a context, and
    /// `muster logout --context NAME` removes it. Commands choose the context in this order: --context, the environment
    /// variable MUSTER_CONTEXT, the context selected with `muster contexts use`, and the context named "default".
    /// Commands with --ca ignore contexts.
    #[command(subcommand)]
    Contexts(ContextsCommand),
    /// Lists, inspects, restarts, upgrades and removes agents.
    #[command(subcommand)]
    Agents(Box<AgentsCommand>),
    /// Shows, pauses, cancels and retries rollouts to agents.
    #[command(subcommand)]
    Commands(CommandsCommand),
    /// Manages agent groups and their configuration.
    #[command(subcommand)]
    Groups(GroupsCommand),
    /// Manages the rules, decoders and lists of all managers.
    #[command(subcommand)]
    Ruleset(RulesetCommand),
    /// Exports, compares and applies configuration as code.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Sets up and checks the Wazuh manager on this host.
    #[command(subcommand)]
    Manager(ManagerCommand),
    /// Creates, joins or leaves a cluster on this host.
    #[command(subcommand)]
    Host(HostCommand),
    /// Sets up, backs up and restores nodes in containers.
    #[command(subcommand)]
    Container(ContainerCommand),
    /// Manages API users.
    #[command(subcommand)]
    Users(UsersCommand),
    /// Manages API keys for scripts.
    #[command(subcommand)]
    ApiKeys(ApiKeysCommand),
    /// Manages roles, which grant policies to users.
    #[command(subcommand)]
    Roles(RolesCommand),
    /// Manages policies, which allow or deny actions.
    #[command(subcommand)]
    Policies(PoliciesCommand),
    /// Maps single sign-on and run_as logins to roles.
    #[command(subcommand)]
    RoleMappings(MappingsCommand),
    /// Shows who changed what, and verifies the audit log.
    Audit(Box<AuditArgs>),
    /// Streams changes in the cluster until Ctrl-C.
    Events(EventsArgs),
    /// Lists what needs attention, most serious first.
    Problems(ProblemsArgs),
    /// Shows agent counts, rollouts and failovers over time.
    History(HistoryArgs),
    /// Tests notification receivers, and lists what was sent.
    #[command(subcommand)]
    Notify(NotifyCommand),
    /// Imports agents and their keys from a Wazuh manager.
    ///
    /// The agents keep their ids, names, addresses and keys, and need no changes. The cluster must be running. Stop the
    /// manager first, because its data must not change during the import. The command does not modify the manager's
    /// files.
    ///
    /// First, the command reads all files and compares them with the cluster. If it finds a damaged file or a conflict,
    /// it stops without writing anything. Otherwise it sends the data, and the cluster applies all of it in one step.
    /// An import that is interrupted before this step has no effect. A second run with the same files changes nothing.
    ///
    /// Pass all files in one run, because a later run adds no data to agents that already exist. Group files are
    /// compared on every run.
    ///
    /// The report on standard output lists conflicts and skipped data, and gives the reason for each. Progress appears
    /// on standard error. The exit code is 65 if a file is damaged, or if its agents conflict with agents already in
    /// the cluster.
    Import(ImportArgs),
    /// Exports agents and group files for a Wazuh manager.
    ///
    /// The files are in Wazuh's own formats. Stop the manager, copy them to its etc/client.keys and etc/shared, and
    /// start it again. client.keys contains ids, names, addresses and keys. Agents report all other data again after
    /// they connect. See docs/operations/migration.md for all steps.
    Export(ExportArgs),
    /// Prints a shell completion script.
    ///
    /// Bash, zsh and fish also complete the names of agents, groups and nodes.
    Completion(CompletionArgs),
    /// Writes man pages.
    ManPages(ManPagesArgs),
}

/// Returns the definition of all commands and options. The reference of the command line is generated from it.
pub fn command_line() -> clap::Command {
    usage::with_sections(Cli::command().mut_subcommands(usage::with_aliases))
}
