//! The command that installs, enrolls and configures an agent on a machine.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::query::GROUP_NAME;

operations! {
    /// Returns a command that installs a Wazuh 4.x agent, enrolls it, and sets all nodes as its servers.
    GetAddCommand: GET "/v1/agents/add-command" query AddCommandQuery -> AddCommand {
        actions: &["agent:create"],
    };
}

/// Parameters of [`GetAddCommand`].
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddCommandQuery {
    /// Operating system of the new agent.
    pub system: System,
    /// Groups of the new agent, at most 128.
    #[serde(default)]
    #[schemars(inner(pattern(GROUP_NAME)))]
    pub groups: Vec<String>,
    /// Name of the new agent. Default: the host name.
    pub name: Option<String>,
    /// Addresses at which the agent reaches the cluster, at most 32: `HOST` or `HOST:PORT`. Default: the floating addresses, or all nodes.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// Put the enrollment password into the command. It needs `cluster:update_config`.
    #[serde(default)]
    pub include_password: bool,
}

keywords! {
    /// Family of operating systems.
    System {
        /// Debian and Ubuntu.
        Debian = "debian",
        /// Distributions with RPM.
        Rhel = "rhel",
        /// macOS.
        Macos = "macos",
        /// Windows.
        Windows = "windows",
    }
}

/// A command that adds the machine on which it runs, and the values in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AddCommand {
    /// Text for a POSIX shell, or on Windows for PowerShell. It has several lines.
    pub command: String,
    /// Version that the command installs if the machine has no agent.
    pub version: String,
    /// Servers of the agent.
    pub servers: Vec<AgentServer>,
    /// How the command gets the enrollment password.
    pub password: PasswordSource,
    /// Whether the caller may set `include_password`. This needs `cluster:update_config` for the node.
    pub may_include_password: bool,
    /// What the operator should know before the command runs.
    pub warnings: Vec<String>,
}

/// Address and ports at which agents reach a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentServer {
    /// Host name or IP address.
    pub address: String,
    /// Port of the secure channel.
    pub port: u16,
    /// `tcp` or `udp`.
    pub protocol: String,
    /// Port for enrollment.
    pub enrollment_port: u16,
    /// Whether the agent checks the certificate of this server when it enrolls.
    pub verified: bool,
}

keywords! {
    /// How a command gets the enrollment password.
    PasswordSource {
        /// Agents enroll without a password.
        NotNeeded = "not_needed",
        /// The command asks for it, unless the agent has a password file.
        Prompt = "prompt",
        /// The command contains it.
        Included = "included",
    }
}
