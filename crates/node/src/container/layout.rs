//! The paths in the container. `entrypoint.sh` knows some of them too.

use std::path::PathBuf;
use std::process::Stdio;

use clap::Args;
use muster_manager::Home;
use tokio::process::Command;

/// Name of the configuration file.
pub(super) const CONFIG: &str = "muster.toml";

/// The paths in the container.
#[derive(Debug, Args)]
pub(crate) struct Layout {
    /// Root of the container's file system.
    #[arg(long, value_name = "DIRECTORY", default_value = "/", hide = true)]
    root: PathBuf,
}

impl Layout {
    /// Returns the manager.
    pub(super) fn home(&self) -> Home {
        Home::new(self.root.join("var/ossec"))
    }

    /// Returns the mounted directory with the files of the operator. Only root may be able to read it.
    pub(super) fn source(&self) -> PathBuf {
        self.root.join("etc/muster-source")
    }

    /// Returns the directory that the node reads. It is not in `/etc`, where each start would raise integrity alerts.
    pub(super) fn runtime(&self) -> PathBuf {
        self.root.join("run/muster")
    }

    /// Returns the configuration with the settings of the manager.
    pub(super) fn config(&self) -> PathBuf {
        self.runtime().join(CONFIG)
    }

    /// Returns the file that lets the manager start.
    pub(super) fn started(&self) -> PathBuf {
        self.runtime().join(".started")
    }

    /// Returns the volume of the node.
    pub(super) fn volume(&self) -> PathBuf {
        self.root.join("var/lib/muster")
    }
}

/// Returns a command for this program. It uses the name of the call, because the executable of the process is the loader.
pub(super) fn muster() -> Command {
    let mut command = Command::new(std::env::args_os().next().unwrap_or_default());
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}
