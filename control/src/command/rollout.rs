//! Rollouts: commands that are sent in steps, with a start time, a limit for open deliveries, and a failure threshold.

use imbl::OrdSet;
use minicbor::{Decode, Encode};

use crate::base::{AgentId, Refusal, Timestamp, levels};
use crate::command::Canaries;
use crate::maintenance_window::WindowMode;

/// Settings of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RolloutPlan {
    /// Largest number of deliveries that are released and have not ended. `None` releases all of them.
    #[n(0)]
    pub max_in_flight: Option<u32>,
    /// Failures that stop the command.
    #[n(1)]
    pub stop_after: Option<FailureThreshold>,
    /// Number of agents that go first. The others wait until all canaries have ended. If one of them fails, the command
    /// stops. A staged version or an upgrade has this many for each kind of agent: see [`Canaries`].
    #[n(2)]
    pub canaries: u32,
    /// Earliest time for the first release.
    #[n(3)]
    pub not_before: Option<Timestamp>,
    /// Time at which unsent deliveries expire.
    #[n(4)]
    pub deadline: Timestamp,
    /// Handling of offline agents.
    #[n(5)]
    pub offline: Offline,
    /// Handling of maintenance windows. Without it, agents wait for them, and the deadline is fixed.
    #[n(6)]
    pub windows: Option<WindowMode>,
}
levels! { struct RolloutPlan {
    FIRST: max_in_flight, stop_after, canaries, not_before, deadline, offline;
    V0_3: windows
} }

impl RolloutPlan {
    /// Returns an error if the plan leaves no time to send anything.
    pub(crate) fn check_deadline(&self, now: Timestamp) -> Result<(), Refusal> {
        if self.deadline > self.not_before.unwrap_or(now).max(now) { Ok(()) } else { Err(Refusal::NoTimeToSend) }
    }

    /// Returns the largest number of deliveries to release at once when the command is issued. `all` is the number of
    /// its deliveries.
    pub(crate) fn first_step_size(&self, all: usize, now: Timestamp) -> usize {
        if self.not_before.is_some_and(|begin| begin > now) {
            return 0;
        }
        let canaries = Some(self.canaries).filter(|canaries| *canaries > 0);
        let most = canaries.into_iter().chain(self.max_in_flight).min();
        most.map_or(all, |most| all.min(most as usize))
    }
}

/// Handling of agents that are offline at their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Offline {
    /// Their deliveries fail at once, also if the agent disconnects before the send. The command selects active agents
    /// only. An agent that lost its node is not disconnected yet, so the rollout waits for it until it is.
    #[n(0)]
    Fail,
    /// Other agents go first. The agent gets its turn when it connects, until the deadline. It gets another turn if it
    /// disconnects before the send.
    #[n(1)]
    Wait,
}
levels! { enum Offline { FIRST: Fail, Wait } }

/// Failures that stop a command: see [`Stage::is_failure`](crate::Stage::is_failure).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum FailureThreshold {
    /// Number of failed deliveries.
    #[n(0)]
    Count(#[n(0)] u32),
    /// Percentage of all deliveries of the command.
    #[n(1)]
    Percent(#[n(0)] u8),
}
levels! { enum FailureThreshold { FIRST: Count(a), Percent(a) } }

impl FailureThreshold {
    /// Checks whether `failures` of `all` deliveries reach the threshold. Zero failures never do.
    pub(crate) fn is_reached(self, failures: u32, all: usize) -> bool {
        u64::from(failures) >= self.failures_of(all)
    }

    /// Returns the smallest number of failures among `all` deliveries that reaches the threshold.
    pub(crate) fn failures_of(self, all: usize) -> u64 {
        let failures = match self {
            Self::Count(count) => u64::from(count),
            Self::Percent(percent) => (u64::from(percent) * all as u64).div_ceil(100),
        };
        failures.max(1)
    }
}

/// Plan and progress of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Rollout {
    /// Settings of the rollout.
    #[n(0)]
    pub plan: RolloutPlan,
    /// Number of released deliveries. It does not include deliveries whose agent disconnected before the send, or was
    /// removed before the end.
    #[n(1)]
    pub released: u32,
    /// Number of deliveries that failed because the agent was offline, at its turn or before the send.
    #[n(2)]
    pub absent: u32,
}

impl Rollout {
    pub(crate) const fn new(plan: RolloutPlan) -> Self {
        Self { plan, released: 0, absent: 0 }
    }

    /// Takes one delivery out of `released`, because the delivery was withdrawn and has tested nothing.
    pub(crate) fn take_back(&mut self) {
        self.released = self.released.saturating_sub(1);
    }

    /// Checks whether another delivery can be released while `in_flight` deliveries are open. `by_kind` is
    /// [`CommandHead::canaries`](crate::CommandHead::canaries).
    pub(crate) fn has_capacity(&self, in_flight: u32, by_kind: Option<&Canaries>) -> bool {
        let are_first = self.plan.canaries > 0 && self.released == self.plan.canaries;
        let waits_for_canaries = in_flight > 0 && by_kind.map_or(are_first, Canaries::are_due);
        self.plan.max_in_flight.is_none_or(|most| in_flight < most) && !waits_for_canaries
    }

    /// Returns whether only canaries have been released.
    pub(crate) const fn is_with_canaries(&self) -> bool {
        self.released <= self.plan.canaries
    }
}

/// State of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum RolloutState {
    /// Deliveries are released.
    #[default]
    #[n(0)]
    Running,
    /// No deliveries are released until the command is resumed.
    #[n(1)]
    Paused,
    /// All unsent deliveries were cancelled.
    #[n(2)]
    Stopped(#[n(0)] StopCause),
}

/// Reason why a command was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum StopCause {
    /// The failures reached the threshold.
    #[n(0)]
    Failures,
    /// A canary failed.
    #[n(1)]
    Canary,
    /// A user cancelled the command.
    #[n(2)]
    Cancelled,
    /// The deadline of a configuration passed before all connected agents had their turn.
    #[n(3)]
    Deadline,
    /// No agent confirmed a configuration.
    #[n(4)]
    Unproven,
    /// Some agents confirmed a configuration, but the members that have not had their turn outnumber these agents.
    #[n(5)]
    TooFewConfirmed,
    /// The next change of the group has taken over a configuration that only waited for absent members.
    #[n(6)]
    Superseded,
}

/// Position in a rollout's held deliveries, so that no step scans an agent twice. Snapshots do not store the cursor: without the
/// cursor, the search finds the same agent, only more slowly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RolloutCursor {
    /// Last agent that was checked. Held deliveries up to it belong to awaited agents, or to agents in `connected`.
    pub(crate) looked_at: Option<AgentId>,
    /// Awaited agents that have connected.
    pub(crate) connected: OrdSet<AgentId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(max_in_flight: Option<u32>, canaries: u32) -> RolloutPlan {
        let deadline = Timestamp::from_millis(1);
        RolloutPlan {
            max_in_flight,
            stop_after: None,
            canaries,
            not_before: None,
            deadline,
            offline: Offline::Fail,
            windows: None,
        }
    }

    #[test]
    fn failure_percentage_rounds_to_at_least_one_failure() {
        for (percent, all, reached) in [(10, 100, 10), (10, 5, 1), (1, 3, 1), (50, 3, 2), (100, 7, 7), (0, 7, 1)] {
            let threshold = FailureThreshold::Percent(percent);
            assert!(threshold.is_reached(reached, all), "{percent} % of {all}");
            assert!(!threshold.is_reached(reached - 1, all), "{percent} % of {all}");
        }
        assert!(FailureThreshold::Count(5).is_reached(5, 1000) && !FailureThreshold::Count(5).is_reached(4, 4));
    }

    #[test]
    fn first_step_respects_canaries_and_max_in_flight() {
        let now = Timestamp::from_millis(0);
        let first = |max_in_flight, canaries| plan(max_in_flight, canaries).first_step_size(9, now);
        assert_eq!((first(None, 0), first(Some(5), 0), first(Some(5), 2), first(Some(1), 2)), (9, 5, 2, 1));
        assert_eq!((first(None, 3), first(Some(50), 0)), (3, 9));
        assert_eq!(
            RolloutPlan { not_before: Some(Timestamp::from_millis(1)), ..plan(None, 0) }.first_step_size(9, now),
            0
        );
    }

    #[test]
    fn nothing_is_released_before_all_canaries_end() {
        let after =
            |released, in_flight| Rollout { released, ..Rollout::new(plan(Some(5), 2)) }.has_capacity(in_flight, None);
        assert!(after(0, 0) && after(1, 1) && !after(2, 1) && after(2, 0) && after(3, 1) && !after(7, 5));
        assert!(Rollout { released: 9, ..Rollout::new(plan(None, 0)) }.has_capacity(9, None));
        assert!(!Rollout::new(plan(Some(0), 2)).has_capacity(0, None));
    }
}
