//! `muster config`: the configuration of a cluster as a directory of files.

mod directory;
mod plan;
mod write;

use clap::Subcommand;

use crate::failure::Failure;

/// Commands for the configuration as files.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Writes groups, policies, roles, retention policies and the ruleset to a directory.
    ///
    /// The export is a consistent snapshot. It contains no users, passwords, keys or tokens. Group files that contain a
    /// private key or a cloud module's credentials are skipped, and listed under exclude in muster-config.toml. All
    /// other group files are exported unchanged, even if they contain other secrets.
    ///
    /// If the directory contains an earlier export, the command overwrites files that differ, and deletes files under
    /// groups/ and ruleset/ that are not in the cluster. It keeps hidden files, backups, excluded files and everything
    /// else.
    Export(write::ExportArgs),
    /// Shows what `muster config apply` would change.
    ///
    /// The exit code is 0 if there are no changes, 2 if there are changes, and 65 if the files are invalid or the
    /// cluster would refuse them. Differences in line endings, byte order mark or UTF-16 encoding are ignored.
    Diff(plan::DiffArgs),
    /// Applies the configuration in a directory to the cluster atomically.
    ///
    /// Shows the plan and asks for confirmation. The command fails if the cluster's configuration has changed since the
    /// plan was made. If the ruleset changes, nothing is applied until one host has validated it. If a group requires
    /// staging, changing its files starts a rollout, and the command waits for it. If that rollout is rolled back, the
    /// other changes remain applied, and the exit code is 65.
    Apply(plan::ApplyArgs),
}

/// Runs a command.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, if the files have mistakes, or if `diff` finds changes.
pub async fn run(command: &ConfigCommand) -> Result<(), Failure> {
    match command {
        ConfigCommand::Export(args) => write::run(args).await.map_err(Failure::of_request),
        ConfigCommand::Diff(args) => plan::diff(args).await,
        ConfigCommand::Apply(args) => plan::apply(args).await,
    }
}
