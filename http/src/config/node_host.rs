//! What the API needs from the host of its node.

use std::fmt::Debug;
use std::path::Path;

use muster_api::cluster::hosts::SharedSettings;
use muster_control::AgentVersion;
use muster_problems::Installation;

/// The files of the host. Errors are messages for the operator.
pub trait NodeHost: Debug + Send + Sync {
    /// Returns the settings that must be equal on all hosts. It blocks.
    ///
    /// # Errors
    /// If `ossec.conf` is unreadable.
    fn shared_settings(&self) -> Result<SharedSettings, String>;

    /// Checks that a new `ossec.conf`, or else the present one, leaves the agents to the node. It blocks.
    ///
    /// # Errors
    /// With the blocks that undo the setup.
    fn check_setup(&self, new: Option<&[u8]>) -> Result<(), String>;

    /// Returns the version of the installed manager, as of a few seconds ago.
    fn manager_version(&self) -> Option<AgentVersion>;

    /// Returns how this node was installed.
    fn installation(&self) -> Installation;

    /// Returns whether the nodes are those of `docker compose up` in a clone, whose console has hints for newcomers.
    fn is_quick_start(&self) -> bool;

    /// Returns the path of the node's configuration file.
    fn config_file(&self) -> &Path;

    /// Returns the names and contents of files that describe the host and the configuration, without secrets. It blocks.
    fn diagnostics(&self) -> Vec<(&'static str, String)>;

    /// Records that the user of the Wazuh dashboard has logged in at this node.
    fn note_dashboard_login(&self);
}
