//! State of an agent's process. It is lost when the process ends.

use std::time::Duration;

use serde_json::Value;

use super::event_queue::EventQueue;
use super::task::Package;
use crate::release::Release;
use crate::stats::Session;

/// Cause of a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Task of the manager.
    Task,
    /// Local operator of the agent.
    Operator,
    /// Package from the manager. The next process has this version.
    Upgrade(Release),
}

/// Attempts for one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Attempts {
    /// Number of failed attempts in a row.
    pub(super) failed: u32,
    /// Time of the next attempt.
    pub(super) due: Duration,
}

impl Attempts {
    /// Plans the first attempt.
    pub(super) fn at(due: Duration) -> Self {
        Self { failed: 0, due }
    }
}

/// Group files that the agent has to download.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GroupFiles {
    /// Text with which the agent requests them.
    pub(super) token: String,
    /// Their SHA-256, in hexadecimal digits.
    pub(super) hash: String,
}

/// One process of an agent, from its start to the next restart.
#[derive(Debug, Default)]
pub(super) struct Process {
    /// Cause of the restart that started this process. The restart is complete after the first accepted startup.
    pub(super) cause: Option<Cause>,
    /// Time when the process started, on the agent's clock.
    pub(super) started_at: u64,
    /// Whether the first startup was accepted.
    pub(super) is_announced: bool,
    /// Session of the agent, from an accepted startup until its identity is refused.
    pub(super) session: Option<Session>,
    /// Whether the next control message is a notify message, and not a startup.
    pub(super) is_registered: bool,
    /// Control messages.
    pub(super) control: Attempts,
    /// Groups of the agent, from the response to the startup.
    pub(super) groups: Value,
    /// Description of the cluster, from the same response.
    pub(super) cluster: Value,
    /// Hash of the settings in the same response.
    pub(super) settings_hash: String,
    /// Whether the agent has requested the settings again because their hash had changed. It does so once.
    pub(super) has_refreshed_settings: bool,
    /// Time of the first response that called the agent unknown.
    pub(super) unknown_since: Option<Duration>,
    /// Requests for a new key. Until there is one, the agent sends nothing else.
    pub(super) enrollment: Option<Attempts>,
    /// Whether the manager refused a new key for good. The agent then sends nothing until its next start.
    pub(super) is_barred: bool,
    /// Whether the agent has its group files. Before that, it collects no events and accepts no tasks.
    pub(super) is_configured: bool,
    /// Whether the process has rejected the group files that it has. They do not count for `is_configured`.
    pub(super) has_rejected_files: bool,
    /// End of the last reload. During a reload, the agent accepts no tasks.
    pub(super) reload_ends: Duration,
    /// Group files that are missing.
    pub(super) files: Option<(GroupFiles, Attempts)>,
    /// Package that is missing.
    pub(super) package: Option<(Package, Attempts)>,
    /// Events for the manager.
    pub(super) events: EventQueue,
    /// Time of the next regular event.
    pub(super) event_due: Option<Duration>,
    /// Time and cause of the next restart.
    pub(super) restart: Option<(Duration, Cause)>,
}
