//! Tasks in responses of nodes, and the memory of an agent for them (`docs/internals/agent-protocol-5.md`, section 6).

use std::collections::VecDeque;
use std::time::Duration;

use serde_json::Value;

/// Time for which an agent remembers a task: 24 hours.
const REMEMBERED_FOR: Duration = Duration::from_secs(86_400);

/// Largest number of remembered tasks.
const MAX_REMEMBERED: usize = 4_096;

/// A task.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Task {
    /// Id of the task.
    pub(super) id: String,
    /// What the agent has to do.
    pub(super) action: Action,
}

/// What an agent has to do.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    /// Run a program for active responses with this document.
    Respond(Value),
    /// Read the configuration again.
    Reload,
    /// Install a package.
    Upgrade(Package),
    /// Restart.
    Restart,
}

/// Upgrade package.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Package {
    /// Name for the download.
    pub(super) file: String,
    /// Expected SHA-1, in hexadecimal digits.
    pub(super) sha1: String,
    /// Version in the package.
    pub(super) version: String,
}

impl Task {
    /// Parses a task. Returns `None` if the agent does not know its type.
    pub(super) fn parse(task: &Value) -> Option<Self> {
        let payload = &task["payload"];
        let text = |name: &str| payload[name].as_str().unwrap_or_default().to_owned();
        let action = match task["task_type"].as_str()? {
            "active_response" => Action::Respond(payload.clone()),
            "agent_reload" => Action::Reload,
            "remote_upgrade" => {
                let [file, sha1, version] = ["wpk_file", "wpk_sha1", "wpk_version"].map(text);
                Action::Upgrade(Package { file, sha1, version })
            }
            "agent_restart" => Action::Restart,
            _ => return None,
        };
        Some(Self { id: task["task_id"].as_str()?.to_owned(), action })
    }
}

impl Action {
    /// Returns the rank of the effect. An upgrade replaces a restart and a reload, and a restart replaces a reload.
    pub(super) fn rank(&self) -> usize {
        match self {
            Self::Respond(_) => 0,
            Self::Reload => 1,
            Self::Restart => 2,
            Self::Upgrade(_) => 3,
        }
    }
}

/// Ids of the tasks that an agent has accepted, oldest first. They remain after a restart.
#[derive(Debug, Default)]
pub(super) struct TaskMemory(VecDeque<(Duration, String)>);

impl TaskMemory {
    /// Remembers a task. Returns whether it is new.
    pub(super) fn accept(&mut self, id: &str, now: Duration) -> bool {
        while self.0.front().is_some_and(|(at, _)| now.saturating_sub(*at) > REMEMBERED_FOR) {
            self.0.pop_front();
        }
        if self.0.iter().any(|(_, known)| known == id) {
            return false;
        }
        if self.0.len() == MAX_REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back((now, id.to_owned()));
        true
    }
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v5;
    use muster_wazuh::v5::TaskId;

    use super::*;

    #[test]
    fn an_agent_reads_the_tasks_of_a_node() {
        let package = v5::Package {
            file: "a.wpk".to_owned(),
            sha1: "00ff".to_owned(),
            installer: "upgrade.sh".to_owned(),
            version: "v5.0.1".to_owned(),
        };
        let own = Package { file: "a.wpk".to_owned(), sha1: "00ff".to_owned(), version: "v5.0.1".to_owned() };
        for (sent, read) in [
            (v5::Action::Restart, Action::Restart),
            (v5::Action::Reload, Action::Reload),
            (v5::Action::Upgrade(package), Action::Upgrade(own)),
        ] {
            let id = TaskId::of("a task");
            let task = v5::Task { id: id.clone(), action: sent };
            assert_eq!(Task::parse(&task.to_json()), Some(Task { id: id.to_string(), action: read }));
        }
        assert_eq!(Task::parse(&serde_json::json!({ "task_id": "1", "task_type": "dance", "payload": {} })), None);
    }

    #[test]
    fn a_task_is_accepted_once_a_day() {
        let (mut memory, day) = (TaskMemory::default(), REMEMBERED_FOR);
        assert!(memory.accept("a", Duration::ZERO) && !memory.accept("a", day) && memory.accept("b", day));
        assert!(memory.accept("a", day * 2) && !memory.accept("b", day * 2));
    }
}
