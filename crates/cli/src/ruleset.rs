//! `muster ruleset`: the rules, decoders and lists of the cluster.

mod file;
pub(crate) mod folder;
pub(crate) mod plan;
mod pull;
pub(crate) mod push;
pub(crate) mod status;

use anyhow::ensure;
use clap::Subcommand;
use muster_api::wazuh::cluster::ReloadNodes;

use crate::client::{CommonArgs, items};
use crate::failure::Failure;
use crate::output::OutputArgs;

/// Commands for the ruleset.
#[derive(Debug, Subcommand)]
pub enum RulesetCommand {
    /// Deploys the rules, decoders and lists in a directory to all hosts as one change.
    ///
    /// One host validates the files first. If its wazuh-analysisd rejects them, nothing changes, and the command prints
    /// the wazuh-analysisd messages and exits with code 65.
    Push(push::PushArgs),
    /// Writes the rules, decoders and lists of the cluster to a directory.
    Pull(pull::PullArgs),
    /// Lists the ruleset files, and shows whether each host has loaded them.
    Status(CommonArgs<OutputArgs>),
    /// Prints one file.
    Show(file::ShowArgs),
    /// Adds or replaces one file on all hosts, after one host has validated it.
    Put(file::PutArgs),
    /// Removes one file from all hosts, after one host has validated the result.
    Remove(file::RemoveArgs),
    /// Reloads the ruleset on all hosts.
    Reload(CommonArgs),
}

/// Runs a command.
pub async fn run(command: &RulesetCommand) -> Result<(), Failure> {
    match command {
        RulesetCommand::Push(args) => push::run(args).await,
        RulesetCommand::Pull(args) => pull::run(args).await.map_err(Failure::of_request),
        RulesetCommand::Status(args) => status::run(args).await.map_err(Failure::of_request),
        RulesetCommand::Show(args) => file::show(args).await.map_err(Failure::of_request),
        RulesetCommand::Put(args) => file::put(args).await,
        RulesetCommand::Remove(args) => file::remove(args).await,
        RulesetCommand::Reload(args) => reload(args).await.map_err(Failure::of_request),
    }
}

async fn reload(args: &CommonArgs) -> anyhow::Result<()> {
    let result = args.cluster.log_in().await?.send(ReloadNodes::request().at_most_once()).await?.data;
    let reloaded = result.affected_items.iter().map(|node| format!("{}: {}\n", node.name, node.msg));
    let failed = result.failed_items.iter().map(|failure| {
        let advice = failure.error.remediation.as_ref().map(|advice| format!(". {advice}"));
        format!("{}{}\n", items::describe(failure), advice.unwrap_or_default())
    });
    args.output.print(&result, &reloaded.chain(failed).collect::<String>())?;
    ensure!(result.failed_items.is_empty(), "the reload failed for {} of the nodes", result.total_failed_items);
    Ok(())
}
