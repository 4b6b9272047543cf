//! Settings for the rollout of a staged version.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::{Millis, Timestamp, VersionRefusal, levels};
use crate::command::{FailureThreshold, Offline, RolloutPlan};
use crate::maintenance_window::WindowMode;

/// Steps and checks of the rollout of a staged version. It has no points in time, so a group can store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StagingPlan {
    /// See [`RolloutPlan::canaries`].
    #[n(0)]
    pub canaries: u32,
    /// Largest number of agents that have the version and have not confirmed it yet.
    #[n(1)]
    pub max_in_flight: u32,
    /// Failures that roll the version back.
    #[n(2)]
    pub stop_after: FailureThreshold,
    /// Time for which an agent must stay connected after it has reported the new checksum.
    #[n(3)]
    pub soak: Millis,
    /// Time in which an agent must report the new checksum, or return after a disconnect.
    #[n(4)]
    pub report_within: Millis,
    /// Time from the start of the rollout to its deadline.
    #[n(5)]
    pub finish_within: Millis,
}
levels! { struct StagingPlan { V0_3: canaries, max_in_flight, stop_after, soak, report_within, finish_within } }

impl StagingPlan {
    /// Values for the settings that a user leaves out.
    pub const DEFAULT: Self = Self {
        canaries: 1,
        max_in_flight: 100,
        stop_after: FailureThreshold::Percent(5),
        soak: Millis::from_secs(60),
        report_within: Millis::from_secs(300),
        finish_within: Millis::from_secs(7 * 86_400),
    };

    /// Checks the range of each value.
    ///
    /// # Errors
    /// If a value is out of range. The text of the refusal states the ranges.
    pub fn check(&self) -> Result<(), VersionRefusal> {
        let is_within = |time: Millis, least: u64, most: u64| (least * 1_000..=most * 1_000).contains(&time.get());
        let is_valid = self.max_in_flight > 0
            && matches!(self.stop_after, FailureThreshold::Count(1..) | FailureThreshold::Percent(0..=100))
            && is_within(self.soak, 0, 86_400)
            && is_within(self.report_within, 1, 3_600)
            && is_within(self.finish_within, 1, 90 * 86_400);
        if is_valid { Ok(()) } else { Err(VersionRefusal::InvalidPlan) }
    }

    /// Checks whether a bad version can reach more agents of a group than with the other plan.
    pub(crate) fn is_weaker_than(&self, other: &Self, members: usize) -> bool {
        self.at_least(other, members) != *self
    }

    /// Replaces each value that is weaker than that of the other plan, for a group with this number of members.
    #[must_use]
    pub fn at_least(self, other: &Self, members: usize) -> Self {
        let stops_later = self.stop_after.failures_of(members) > other.stop_after.failures_of(members);
        Self {
            // Fewer canaries prove less, and more of them get a version that nobody has tried.
            canaries: if other.canaries > 0 { other.canaries } else { self.canaries },
            max_in_flight: self.max_in_flight.min(other.max_in_flight),
            stop_after: if stops_later { other.stop_after } else { self.stop_after },
            soak: self.soak.max(other.soak),
            ..self
        }
    }
}

/// Audit records contain this text, so it must not change.
impl fmt::Display for StagingPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "canaries {}, in flight {}, soak {} ms, ", self.canaries, self.max_in_flight, self.soak.get())?;
        match self.stop_after {
            FailureThreshold::Count(count) => write!(f, "stop after {count}"),
            FailureThreshold::Percent(percent) => write!(f, "stop after {percent} %"),
        }
    }
}

/// A plan, with the settings that concern one rollout only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StagingRequest {
    /// Steps and checks.
    #[n(0)]
    pub plan: StagingPlan,
    /// Earliest time for the first release.
    #[n(1)]
    pub not_before: Option<Timestamp>,
    /// Whether agents get the version also outside their maintenance windows.
    #[n(2)]
    pub ignores_windows: bool,
}
levels! { struct StagingRequest { V0_3: plan, not_before, ignores_windows } }

impl StagingRequest {
    /// Returns the plan of a command that is issued now.
    pub fn rollout_plan(&self, now: Timestamp) -> RolloutPlan {
        RolloutPlan {
            max_in_flight: Some(self.plan.max_in_flight),
            stop_after: Some(self.plan.stop_after),
            canaries: self.plan.canaries,
            not_before: self.not_before,
            deadline: self.not_before.unwrap_or(now).max(now).plus(self.plan.finish_within),
            offline: Offline::Wait,
            windows: Some(if self.ignores_windows { WindowMode::Override } else { WindowMode::ExtendDeadline }),
        }
    }
}

impl From<StagingPlan> for StagingRequest {
    fn from(plan: StagingPlan) -> Self {
        Self { plan, not_before: None, ignores_windows: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: StagingPlan = StagingPlan::DEFAULT;

    #[test]
    fn values_out_of_range_are_refused() {
        assert_eq!(PLAN.check(), Ok(()));
        assert_eq!(StagingPlan { canaries: 0, soak: Millis::new(0), ..PLAN }.check(), Ok(()));
        for plan in [
            StagingPlan { max_in_flight: 0, ..PLAN },
            StagingPlan { stop_after: FailureThreshold::Count(0), ..PLAN },
            StagingPlan { stop_after: FailureThreshold::Percent(101), ..PLAN },
            StagingPlan { soak: Millis::new(86_400_001), ..PLAN },
            StagingPlan { report_within: Millis::new(999), ..PLAN },
            StagingPlan { report_within: Millis::new(3_600_001), ..PLAN },
            StagingPlan { finish_within: Millis::new(0), ..PLAN },
            StagingPlan { finish_within: Millis::from_secs(91 * 86_400), ..PLAN },
        ] {
            assert_eq!(plan.check(), Err(VersionRefusal::InvalidPlan), "{plan:?}");
        }
    }

    #[test]
    fn thresholds_are_compared_by_their_failures() {
        let five = StagingPlan { stop_after: FailureThreshold::Count(5), ..PLAN };
        assert!(!five.is_weaker_than(&PLAN, 100) && !PLAN.is_weaker_than(&five, 100));
        assert!(five.is_weaker_than(&PLAN, 80) && PLAN.is_weaker_than(&five, 101));
    }
}
