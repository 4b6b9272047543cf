//! Timers of the state machine.

use imbl::OrdSet;

use crate::base::{AgentId, ChangeId, CommandId, NodeId, Timestamp};

/// Timers in the order in which they are due. They are derived and rebuilt from a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timers(OrdSet<(Timestamp, Timer)>);

/// Action that is due at a certain time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The lease of a node expires.
    Lease(NodeId),
    /// The unsent deliveries of a command expire.
    SendBefore(CommandId),
    /// The head of an agent's queue can be sent again, or its time for evidence ends.
    DeliveryQueue(AgentId),
    /// A rollout starts.
    Begin(CommandId),
    /// An incomplete import expires.
    Import(ChangeId),
    /// An agent that lost its node is not expected any more. [`Agents`](crate::Agents) has these timers.
    Return(AgentId),
    /// The retention policies are checked.
    Retention,
    /// An agent without a connection sent no request for too long. [`Agents`](crate::Agents) has these timers.
    PollTimeout(AgentId),
    /// The host that tries a change of the ruleset has no more time.
    RulesetTrial,
    /// The time of an agent to confirm a staged version ends.
    Configuration(AgentId),
    /// Changed rules of groups are applied to the next agents.
    GroupRules,
    /// The maintenance windows of a group open or close.
    MaintenanceWindows,
}

impl Timers {
    pub(crate) fn set(&mut self, due: Timestamp, timer: Timer) {
        self.0.insert((due, timer));
    }

    pub(crate) fn clear(&mut self, due: Timestamp, timer: Timer) {
        self.0.remove(&(due, timer));
    }

    /// Removes the first timer that is due at `now`, and returns it.
    pub(crate) fn take_due(&mut self, now: Timestamp) -> Option<Timer> {
        let first = *self.0.get_min()?;
        if first.0 > now {
            return None;
        }
        self.0.remove(&first);
        Some(first.1)
    }

    /// Returns the next timer, and when it is due.
    pub(crate) fn first(&self) -> Option<(Timestamp, Timer)> {
        self.0.get_min().copied()
    }
}
