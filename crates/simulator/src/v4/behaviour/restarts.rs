//! Queue of restarts (`docs/internals/agent-protocol.md`, section 4.7).

use std::collections::VecDeque;
use std::time::Duration;

use crate::release::Release;
use crate::stats::Count;

/// Cause of a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// `com restart`: format R5.
    Request,
    /// `restart-wazuh0` from `ar.conf`: format R1.
    Execd,
    /// `restart-ossec0` from `ar.conf`, in text format: format R2.
    ExecdText,
    /// `restart-wazuh` or the name of the script: formats R3 and R4.
    Direct,
    /// Local operator of the agent.
    Operator,
    /// New group files, before version 4.14.
    Files,
    /// Package from the manager. The next process has this version.
    Upgrade(Release),
}

impl Cause {
    /// Returns the counter for restarts in this format, if the manager requested the restart.
    pub(super) fn received(self) -> Option<Count> {
        match self {
            Self::Request => Some(Count::RestartsByRequest),
            Self::Execd => Some(Count::RestartsByExecd),
            Self::ExecdText => Some(Count::RestartsByText),
            Self::Direct => Some(Count::RestartsDirect),
            Self::Operator | Self::Files | Self::Upgrade(_) => None,
        }
    }
}

/// Queue of accepted restarts. They run one after the other, because of the control script's lock.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    waiting: VecDeque<Cause>,
    /// Earliest time of the next restart.
    due: Duration,
}

impl Restarts {
    /// Adds a restart to the queue.
    pub(super) fn push(&mut self, cause: Cause, earliest: Duration) {
        self.waiting.push_back(cause);
        self.hold(earliest);
    }

    /// Delays all restarts until this time.
    pub(super) fn hold(&mut self, until: Duration) {
        self.due = self.due.max(until);
    }

    /// Returns the time of the next restart.
    pub(super) fn next_due(&self) -> Option<Duration> {
        (!self.waiting.is_empty()).then_some(self.due)
    }

    /// Removes and returns the next restart if it is due.
    pub(super) fn pop(&mut self, now: Duration) -> Option<Cause> {
        if now < self.due { None } else { self.waiting.pop_front() }
    }
}
