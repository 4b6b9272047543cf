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
    /// The export is a consistent snapshot. It contains no users, passwords, keys or tokens. Files of groups are
    /// written as they are, except those with a private key or with credentials of a cloud module: muster-config.toml
    /// lists them under exclude. Other secrets in files are not recognized.
    ///
    /// In the directory of an earlier export, it replaces the files that differ, and removes those below groups/ and
    /// ruleset/ that the cluster does not have. Hidden files, backups, excluded files and all others stay.
    Export(write::ExportArgs),
    /// Shows what `muster config apply` would change.
    ///
    /// The exit code is 0 without changes, 2 with changes, and 65 if the files are invalid or the cluster would refuse
    /// them. Differences in line endings, byte order mark or UTF-16 encoding are ignored.
    Diff(plan::DiffArgs),
    /// Applies a directory to the cluster atomically.
    ///
    /// It shows the plan and asks for confirmation. It fails if the configuration of the cluster has changed since the
    /// plan. If the ruleset changes, one host validates it first, and the whole plan waits for the result. New files of
    /// a group that requires staging start a rollout, for which the command waits. If it is rolled back, the other
    /// changes stay, and the exit code is 65.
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
