//! Upgrades in the form of Wazuh tasks: one task for each agent (`docs/internals/wazuh-api.md`, sections 2.11 and 2.12).

use muster_api::wazuh::upgrades::UpgradeCommand;
use muster_control::{AgentId, CommandHead, Control, Delivery, Reason, Stage, StopCause, Timestamp, Upgrade};

use crate::routes::agents::row::node_name;

/// Wazuh module that upgrade tasks belong to.
pub(crate) const MODULE: &str = "upgrade_module";

/// An upgrade of one agent.
#[derive(Clone, Copy)]
pub(crate) struct Task<'a> {
    /// Unique id of the task.
    pub(crate) id: u64,
    /// The agent. It may have been removed since the upgrade.
    pub(crate) agent: AgentId,
    /// The node that owns the agent, or owned it last.
    pub(crate) node: Option<&'a str>,
    head: &'a CommandHead,
    delivery: &'a Delivery,
}

/// Progress of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Nothing was sent to the agent yet.
    Pending,
    /// The agent receives or installs the package.
    Begun,
    /// The agent runs the new version.
    Done,
    /// The upgrade failed.
    Failed,
    /// The upgrade was cancelled, or the agent was removed.
    Cancelled,
    /// The agent did not connect, or did not report a result.
    Timeout,
}

impl<'a> Task<'a> {
    /// Returns all stored tasks, in order of their ids.
    pub(crate) fn all(control: &'a Control) -> impl Iterator<Item = Self> {
        let numbered = control.commands().filter_map(|command| command.head.first_task().map(|first| (command, first)));
        numbered.flat_map(|(command, first)| {
            let tasks = command.deliveries.iter().zip(first..);
            tasks.map(|((agent, delivery), id)| {
                let record = control.agents().get(*agent);
                let node = record.and_then(|record| node_name(record, control));
                Self { id, agent: *agent, node, head: &command.head, delivery }
            })
        })
    }

    /// Returns the number of stored tasks.
    pub(crate) fn count(control: &Control) -> usize {
        let upgrades = control.commands().filter(|command| command.head.first_task().is_some());
        upgrades.map(|command| command.deliveries.len()).sum()
    }

    /// Returns the kind of the upgrade.
    pub(crate) fn command(&self) -> UpgradeCommand {
        match self.head.upgrade() {
            Some(Upgrade::File(_)) => UpgradeCommand::UpgradeCustom,
            Some(Upgrade::Release(_)) | None => UpgradeCommand::Upgrade,
        }
    }

    /// Returns the progress of the task.
    pub(crate) fn progress(&self) -> Progress {
        match self.delivery.stage {
            Stage::Queued if self.delivery.reason == Some(Reason::TransferringPackage) => Progress::Begun,
            Stage::Queued | Stage::Held => Progress::Pending,
            Stage::Sent | Stage::Acknowledged => Progress::Begun,
            Stage::Confirmed | Stage::Written => Progress::Done,
            Stage::Failed => Progress::Failed,
            Stage::Cancelled => Progress::Cancelled,
            Stage::Unproven | Stage::Expired => Progress::Timeout,
        }
    }

    /// Returns the reason why the task failed, if it did.
    pub(crate) fn error(&self) -> Option<&'a str> {
        match self.delivery.reason.as_ref()? {
            Reason::UpgradeFailed(text) | Reason::Refused(text) => Some(text.as_str()),
            Reason::NoEvidence => Some("The agent received the command to install the package, but reported no result"),
            Reason::NotSentInTime => Some("The agent did not connect before the deadline"),
            Reason::NotConnected => Some("The agent was not connected when the package was to be sent"),
            Reason::AgentRemoved => Some("The agent was removed"),
            Reason::Stopped(StopCause::Cancelled) => Some("The command was cancelled"),
            Reason::Stopped(StopCause::Failures | StopCause::Canary) => Some("The command was stopped by failures"),
            Reason::Started
            | Reason::ShutdownThenStartup
            | Reason::NewProcess
            | Reason::Reconnected
            | Reason::Unwritten
            | Reason::NotReceived
            | Reason::NotReturned
            | Reason::NoReplyExpected
            | Reason::TransferringPackage
            | Reason::Upgraded => None,
            // Only staged versions have these, and they are no tasks.
            Reason::Soaked
            | Reason::DaemonsAnswered
            | Reason::DaemonsSilent(_)
            | Reason::FilesRejected(_)
            | Reason::Disappeared
            | Reason::LeftGroup
            | Reason::Unaffected
            | Reason::WindowsConflict
            | Reason::Stopped(StopCause::Deadline | StopCause::Unproven)
            | Reason::Stopped(StopCause::TooFewConfirmed | StopCause::Superseded) => None,
        }
    }

    /// Returns the time at which the upgrade was requested.
    pub(crate) fn created_at(&self) -> Timestamp {
        self.head.issued_at
    }

    /// Returns the time of the last change.
    pub(crate) fn updated_at(&self) -> Timestamp {
        self.delivery.since
    }
}

impl Progress {
    #[cfg(test)]
    pub(crate) const ALL: [Self; 6] =
        [Self::Pending, Self::Begun, Self::Done, Self::Failed, Self::Cancelled, Self::Timeout];

    /// Returns the status for lists of tasks.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Begun => "In progress",
            Self::Done => "Done",
            Self::Failed => "Failed",
            Self::Cancelled => "Cancelled",
            Self::Timeout => "Timeout",
        }
    }

    /// Returns the status for upgrade results.
    pub(crate) const fn of_upgrade(self) -> &'static str {
        match self {
            Self::Pending => "In queue",
            Self::Begun => "Updating",
            Self::Done => "Updated",
            Self::Failed => "Error",
            Self::Cancelled => "The upgrade was cancelled before the agent received the command to install it",
            Self::Timeout => "The upgrade did not end in time. Check the version of the agent",
        }
    }
}
