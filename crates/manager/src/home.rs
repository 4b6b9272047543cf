//! The directory of a Wazuh manager, and the paths in it.

use std::path::{Path, PathBuf};

/// The directory of a Wazuh manager, usually `/var/ossec`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home(PathBuf);

impl Home {
    /// Returns the manager in this directory. It reads nothing.
    pub fn new(path: PathBuf) -> Self {
        Self(path)
    }

    /// Returns the directory.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns a path in the directory.
    pub fn join(&self, relative: impl AsRef<Path>) -> PathBuf {
        self.0.join(relative)
    }

    /// Returns the socket on which analysisd reads events.
    pub fn events_socket(&self) -> PathBuf {
        self.join("queue/sockets/queue")
    }

    /// Returns the directory of the sockets to which analysisd writes messages for agents.
    pub fn alerts_dir(&self) -> PathBuf {
        self.join("queue/alerts")
    }

    /// Returns the directory in which analysisd writes alerts.
    pub fn alert_logs(&self) -> PathBuf {
        self.join("logs/alerts")
    }

    /// Returns the socket of wazuh-db.
    pub fn database_socket(&self) -> PathBuf {
        self.join("queue/db/wdb")
    }

    /// Returns the list of agents with their keys.
    pub fn client_keys(&self) -> PathBuf {
        self.join("etc/client.keys")
    }

    /// Returns the directory that has a folder for each group.
    pub fn groups_dir(&self) -> PathBuf {
        self.join("etc/shared")
    }

    /// Returns the list of active responses, which analysisd writes.
    pub fn ar_conf(&self) -> PathBuf {
        self.join("etc/shared/ar.conf")
    }
}
