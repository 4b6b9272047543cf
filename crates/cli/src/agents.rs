//! `muster agents`: shows and manages agents.

mod add_command;
mod change;
mod group_files;
mod label;
mod list;
mod listing;
mod migration;
mod reference;
mod registration;
mod retention;
mod rollout;
mod runtime;
mod selection;
mod share;
mod show;
mod tokens;
mod warnings;
mod watch;

use clap::Subcommand;
use muster_api::commands::NewCommandKind;

use crate::output::{ListOutput, OutputArgs, ResultOutput};
use selection::AgentArgs;

/// Lists, inspects, restarts, upgrades and removes agents.
#[derive(Debug, Subcommand)]
pub enum AgentsCommand {
    /// Lists or searches agents.
    ///
    /// If no agent has the given name, the table shows the agents whose name or address contains it. The other output
    /// formats need exact names, or --search.
    List(list::ListArgs),
    /// Shows an agent with its history, and explains its status.
    Show(AgentArgs<OutputArgs>),
    /// Lists the labels that agents report, most frequent first.
    Labels(label::LabelsArgs),
    /// Prints a command that installs a Wazuh agent on a machine, enrolls it, and connects it to the cluster.
    AddCommand(add_command::AddCommandArgs),
    /// Restarts agents, and shows the progress. If you press Ctrl-C, the rollout continues in the background.
    Restart(rollout::RolloutArgs),
    /// Tells agents to reconnect, and shows the progress. If you press Ctrl-C, the rollout continues in the background.
    Reconnect(rollout::RolloutArgs),
    /// Upgrades agents, and shows the progress. If you press Ctrl-C, the rollout continues in the background.
    Upgrade(rollout::UpgradeArgs),
    /// Upgrades agents with a custom package.
    UpgradeCustom(change::CustomUpgradeArgs),
    /// Migrates agents from 4.x to Wazuh 5.x (experimental), and shows the progress. If you press Ctrl-C, the rollout
    /// continues in the background.
    ///
    /// Agents that cannot be migrated are skipped. Use --dry-run to see which agents are skipped, and why. By default,
    /// there are 5 canaries, and the rollout stops when 5% of the agents have failed.
    Migrate(migration::MigrateArgs),
    /// Removes agents from the cluster. A removed agent must enroll again to connect.
    Remove(change::RemoveArgs),
    /// Adds agents to a group, removes them from a group, or moves them.
    Assign(change::AssignArgs),
    /// Runs an active response on agents. Agents do not report whether it succeeded.
    Respond(change::RespondArgs),
    /// Shows an agent's merged configuration and shared files, and which group and version each part comes from.
    Files(AgentArgs<ResultOutput>),
    /// Reads a section of the running configuration from a connected agent.
    Config(runtime::ConfigArgs),
    /// Reads the statistics of a connected agent.
    Stats(runtime::StatsArgs),
    /// Lists the commands issued to an agent and their results, newest first.
    Deliveries(AgentArgs<ListOutput>),
    /// Registers an agent manually, and prints its key.
    Register(registration::RegisterArgs),
    /// Prints an agent's key, which you can import with manage_agents -i.
    Key(AgentArgs<ResultOutput>),
    /// Renames an agent.
    Rename(registration::RenameArgs),
    /// Allows reinstalled agents to re-enroll and keep their ids, groups and history.
    Approve(registration::ApproveArgs),
    /// Manages the retention policies that remove stale agents.
    #[command(subcommand)]
    Retention(retention::RetentionCommand),
    /// Creates, lists and revokes enrollment tokens for Wazuh 5.x agents (experimental).
    #[command(subcommand)]
    Tokens(tokens::TokensCommand),
    /// Shows when agents connect and disconnect, until Ctrl-C.
    Watch(watch::WatchArgs),
}

/// Runs `muster agents`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, or if an operation failed for an agent.
pub async fn run(command: &AgentsCommand) -> anyhow::Result<()> {
    match command {
        AgentsCommand::List(args) => list::run(args).await,
        AgentsCommand::Show(args) => show::run(args).await,
        AgentsCommand::Labels(args) => label::list(args).await,
        AgentsCommand::AddCommand(args) => add_command::run(args).await,
        AgentsCommand::Restart(args) => rollout::start(NewCommandKind::Restart, args, None).await,
        AgentsCommand::Reconnect(args) => rollout::start(NewCommandKind::Reconnect, args, None).await,
        AgentsCommand::Upgrade(args) => rollout::upgrade(args).await,
        AgentsCommand::UpgradeCustom(args) => change::upgrade_custom(args).await,
        AgentsCommand::Migrate(args) => migration::run(args).await,
        AgentsCommand::Remove(args) => change::remove(args).await,
        AgentsCommand::Assign(args) => change::assign(args).await,
        AgentsCommand::Respond(args) => change::respond(args).await,
        AgentsCommand::Files(args) => group_files::run(args).await,
        AgentsCommand::Config(args) => runtime::config(args).await,
        AgentsCommand::Stats(args) => runtime::stats(args).await,
        AgentsCommand::Deliveries(args) => runtime::deliveries(args).await,
        AgentsCommand::Register(args) => registration::register(args).await,
        AgentsCommand::Key(args) => registration::key(args).await,
        AgentsCommand::Rename(args) => registration::rename(args).await,
        AgentsCommand::Approve(args) => registration::approve(args).await,
        AgentsCommand::Retention(command) => retention::run(command).await,
        AgentsCommand::Tokens(command) => tokens::run(command).await,
        AgentsCommand::Watch(args) => watch::run(args).await,
    }
}
