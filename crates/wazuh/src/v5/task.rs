//! Commands for agents (`docs/internals/agent-protocol-5.md`, section 6).

use std::fmt;
use std::net::IpAddr;

use muster_control::{AgentId, AgentName};
use serde_json::{Value, json};

use super::digest::sha256_hex;

/// Id of a task. An agent carries out each id once, and remembers it for 24 hours.
///
/// There is no acknowledgement. Therefore a task must be offered with the same id until there is proof that the agent
/// has carried it out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TaskId(String);

impl TaskId {
    /// Returns the id for a task with this name. All nodes return the same id for the same name.
    pub fn of(name: &str) -> Self {
        let digits = sha256_hex([name.as_bytes()]);
        Self([&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..32]].join("-"))
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One command in the response to a notify message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// Id of the command for this agent.
    pub id: TaskId,
    /// What the agent has to do.
    pub action: Action,
}

/// What an agent has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Restart all its processes.
    Restart,
    /// Read its configuration again.
    Reload,
    /// Run a program for active responses.
    Respond(Response),
    /// Install another version.
    Upgrade(Package),
}

/// An active response. Agents from version 5.0 on have other programs than earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// Name of the program: `block-ip` or `disable-account`, or one that the operator installed.
    pub executable: String,
    /// Time after which the agent undoes it, in seconds. With `None`, it stays.
    pub undo_after: Option<u32>,
    /// Further arguments for the program.
    pub arguments: Option<String>,
    /// Address to block.
    pub source: Option<IpAddr>,
    /// Account to disable.
    pub user: Option<String>,
    /// Id and name of the agent.
    pub agent: (AgentId, AgentName),
}

/// An upgrade package that the agent downloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Package {
    /// Name of the file for `/download`.
    pub file: String,
    /// SHA-1 of the file, in hexadecimal digits.
    pub sha1: String,
    /// Program in the package that installs it.
    pub installer: String,
    /// Version in the package.
    pub version: String,
}

impl Task {
    /// Returns the JSON of the task.
    pub fn to_json(&self) -> Value {
        let (kind, payload) = match &self.action {
            Action::Restart => ("agent_restart", json!({})),
            Action::Reload => ("agent_reload", json!({})),
            Action::Respond(response) => ("active_response", response.to_json()),
            Action::Upgrade(package) => ("remote_upgrade", package.to_json()),
        };
        json!({ "task_id": self.id.to_string(), "task_type": kind, "payload": payload })
    }
}

impl Response {
    fn to_json(&self) -> Value {
        let (id, name) = &self.agent;
        let mut document = json!({
            "wazuh": {
                "active_response": {
                    "name": self.executable,
                    "executable": self.executable,
                    "type": if self.undo_after.is_some() { "stateful" } else { "stateless" },
                    "stateful_timeout": self.undo_after,
                    "extra_arguments": self.arguments,
                    "location": "local",
                    "agent_id": null,
                },
                "agent": { "id": id.to_string(), "name": name.as_str() },
            },
        });
        if let Some(address) = self.source {
            document["source"] = json!({ "ip": address.to_string() });
        }
        if let Some(user) = &self.user {
            document["user"] = json!({ "name": user });
        }
        document
    }
}

impl Package {
    fn to_json(&self) -> Value {
        json!({
            "wpk_file": self.file,
            "wpk_sha1": self.sha1,
            "installer": self.installer,
            "wpk_version": self.version,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trap_16_task_id_is_stable_and_unique_per_command() {
        assert_eq!(TaskId::of("restart 1 of 001"), TaskId::of("restart 1 of 001"));
        assert_ne!(TaskId::of("restart 1 of 001"), TaskId::of("restart 2 of 001"));
        let lengths: Vec<_> = TaskId::of("").to_string().split('-').map(str::len).collect();
        assert_eq!(lengths, [8, 4, 4, 4, 12]);
    }
}
