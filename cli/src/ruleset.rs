//! `muster ruleset`: the rules, decoders and lists of the cluster.

pub(crate) mod folder;
pub(crate) mod plan;
mod pull;
mod push;
pub(crate) mod status;

use clap::Subcommand;

use crate::failure::Failure;

/// Commands for the ruleset.
#[derive(Debug, Subcommand)]
pub enum RulesetCommand {
    /// Sends the rules, decoders and lists of a directory to all hosts, or none of them.
    ///
    /// One host tries the files first. If its wazuh-analysisd refuses them, nothing changes, and the command ends with
    /// the messages of wazuh-analysisd and exit code 65.
    Push(push::PushArgs),
    /// Writes the rules, decoders and lists of the cluster to a directory.
    Pull(pull::PullArgs),
    /// Lists the files, and whether each host has loaded them.
    Status(status::StatusArgs),
}

/// Runs a command.
pub async fn run(command: &RulesetCommand) -> Result<(), Failure> {
    match command {
        RulesetCommand::Push(args) => push::run(args).await,
        RulesetCommand::Pull(args) => pull::run(args).await.map_err(Failure::of_request),
        RulesetCommand::Status(args) => status::run(args).await.map_err(Failure::of_request),
    }
}
