//! `muster manager`: prepares and checks the Wazuh manager on this host.

mod check;
mod config_file;
mod host;
mod manager_api;
mod passwords;
mod planning;
mod preview;
mod setup;

use clap::Subcommand;

use crate::failure::Failure;
use check::CheckArgs;
use setup::SetupArgs;

/// Commands for the manager.
#[derive(Debug, Subcommand)]
pub(crate) enum ManagerCommand {
    /// Changes the files of the manager and of the node, so that muster replaces remoted, authd and clusterd.
    ///
    /// Run it as root. It shows all changes and asks before it writes any. The node gets the settings of the manager for
    /// agents, enrollment and the API. Keys that its configuration has already stay. The manager's own API moves to
    /// another port on 127.0.0.1, and its default passwords are replaced. A second run changes nothing.
    ///
    /// The command starts and stops nothing. Copies of the files are in backup/muster-setup of the manager.
    Setup(SetupArgs),
    /// Tests the settings of the manager and each interface to it, and names the fix for each fault.
    ///
    /// Run it as root. It changes nothing, and also works while muster or the manager is stopped. The exit code is 0 only
    /// if all tests pass.
    Check(CheckArgs),
}

/// Runs a command.
pub(crate) async fn run(command: &ManagerCommand) -> Result<(), Failure> {
    match command {
        ManagerCommand::Setup(args) => setup::run(args),
        ManagerCommand::Check(args) => check::run(args).await,
    }
}
