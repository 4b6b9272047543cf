//! `muster manager`: prepares and checks the Wazuh manager on this host.

mod check;
pub(crate) mod config_file;
pub(crate) mod enrollment;
mod history;
mod host;
pub(crate) mod indexer;
mod interruption;
mod manager_api;
pub(crate) mod notes;
pub(crate) mod passwords;
mod permissions;
mod planning;
mod preview;
mod remoted;
pub(crate) mod safe_input;
pub(crate) mod settings_copy;
mod setup;
pub(crate) mod steps;
mod upgrades;

use clap::Subcommand;

use crate::failure::{Exit, Failure};
use check::CheckArgs;
use host::HostArgs;
use setup::SetupArgs;

/// Commands for the manager.
#[derive(Debug, Subcommand)]
pub(crate) enum ManagerCommand {
    /// Configures the manager and the node so that muster replaces remoted, authd and clusterd.
    ///
    /// Run it as root; `muster host init` and `join` run it for you. It shows all changes, and asks before it writes
    /// them. The node adopts the manager's settings for agents, enrollment and the API, unless muster.toml already
    /// sets them. The manager's own API moves to
    /// another port on 127.0.0.1, and its default passwords are replaced. A second run changes nothing.
    ///
    /// It does not start or stop any service. The original files are saved in the manager's backup/muster-setup.
    Setup(SetupArgs),
    /// Checks the manager's settings and muster's connections to it, and suggests a fix for each failure.
    ///
    /// Run it as root. It changes nothing, and also works while muster or the manager is stopped. The exit code is 0 only
    /// if all tests pass.
    Check(CheckArgs),
    /// Stops the manager's unused remoted while the node is down, for the service muster-remoted.
    #[command(hide = true)]
    WatchRemoted(HostArgs),
}

/// Runs a command.
pub(crate) async fn run(command: &ManagerCommand) -> Result<(), Failure> {
    match command {
        ManagerCommand::Setup(args) => setup::run(args),
        ManagerCommand::Check(args) => check::run(args).await,
        ManagerCommand::WatchRemoted(args) => {
            remoted::watch(args).await.map_err(|error| Failure::new(Exit::Other, error))
        }
    }
}
