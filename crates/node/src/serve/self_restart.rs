//! Restarts a node without a service manager: the process remains, and executes the program again.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use muster_http::RestartHandler;
use tokio_util::sync::CancellationToken;

use super::files::Files;
use crate::config::Config;
use crate::failure::{Exit, Failure};

/// Restarts the node, unless it could not start with its current configuration.
#[derive(Debug)]
pub(super) struct CheckedRestart {
    /// Path of the configuration file.
    pub(super) config: PathBuf,
    /// Token that is cancelled to restart the node.
    pub(super) restart_requested: CancellationToken,
}

impl RestartHandler for CheckedRestart {
    fn restart(&self) -> Result<(), String> {
        if self.restart_requested.is_cancelled() {
            return Ok(()); // the node is stopping, and then the process restarts
        }
        let read = Config::load(&self.config).map_err(Failure::from).and_then(|config| Files::read(&config));
        if let Err(failure) = read {
            tracing::error!(%failure, "restart refused, the node could not start with its current configuration");
            return Err("the node could not start with its current configuration, see its log".to_owned());
        }
        self.restart_requested.cancel();
        Ok(())
    }
}

/// Replaces this process with the program, with the same arguments. Returns only if this fails.
///
/// The function searches for the program by its name again, because a newer file may have replaced the running one.
pub(super) fn start() -> Failure {
    let mut arguments = std::env::args_os();
    let program = arguments.next().unwrap_or_default();
    // This process has taken the socket that the variable names.
    let error = Command::new(program).env_remove("LISTEN_FDNAMES").args(arguments).exec();
    Failure::new(Exit::Other, anyhow::Error::new(error).context("cannot restart the program"))
}
