//! Loss of an agent's identity, and its enrollment (`docs/internals/agent-protocol-5.md`, sections 1.8 and 2).

use std::sync::Arc;

use muster_wazuh::v4::ClientKeyLine;

use super::behaviour::HttpsBehaviour;
use super::process::Attempts;
use crate::stats::Count;

/// Time for which an agent that is called unknown keeps its key, in [delay units](crate::AgentTimings::delay_unit).
/// With default settings, this is 30 s.
const KEEPS_KEY_FOR: u32 = 30;

/// Delay after the first failed enrollment, in pauses. It grows by the same time after each further one.
const RETRY_DELAY: u32 = 5;

/// Longest delay between two enrollments, in pauses.
const LONGEST_DELAY: u32 = 60;

/// Result of an enrollment.
#[derive(Debug)]
pub(super) enum Enrolled {
    /// The agent has a new identity.
    As(ClientKeyLine),
    /// The agent tries again later.
    NotYet,
    /// The manager refused the agent for good.
    Never,
}

impl HttpsBehaviour {
    /// Handles a response that calls the agent unknown. The node may only be late, so the agent keeps its key for a
    /// while.
    pub(super) fn called_unknown(&mut self) {
        let since = *self.process.unknown_since.get_or_insert(self.now);
        let is_certain = self.now >= since + self.config.timings.delay_unit() * KEEPS_KEY_FOR;
        if is_certain && self.config.enroller.is_some() && self.process.enrollment.is_none() {
            self.process.session = None;
            self.process.is_registered = false;
            self.process.enrollment = Some(Attempts::at(self.now));
        }
    }

    /// Handles the result of an enrollment.
    pub(super) fn enrolled(&mut self, result: Enrolled) {
        let Some(attempts) = self.process.enrollment.take() else { return };
        let delay_unit = self.config.timings.delay_unit();
        match result {
            Enrolled::As(identity) => {
                self.stats.add(Count::Reenrolled);
                self.identity = Arc::new(identity);
                self.process.unknown_since = None;
                self.process.control = Attempts::at(self.now + self.config.timings.enroll_delay);
            }
            Enrolled::NotYet => {
                self.stats.add(Count::EnrollmentFailures);
                let failed = attempts.failed + 1;
                let delay = delay_unit * (RETRY_DELAY * failed).min(LONGEST_DELAY);
                self.process.enrollment = Some(Attempts { failed, due: self.now + delay });
            }
            Enrolled::Never => {
                self.stats.add(Count::EnrollmentFailures);
                self.process.is_barred = true;
            }
        }
    }
}
