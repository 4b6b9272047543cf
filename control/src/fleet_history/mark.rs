//! Marks of the fleet history: what explains a change of its numbers.

use std::mem::discriminant;

use minicbor::{Decode, Encode};

use crate::base::{ClockJumps, CommandId, NodeName, Shared, Timestamp};
use crate::command::CommandKind;
use crate::fleet_history::HistoryRange;

/// Something that happened to many agents at one time.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Mark {
    /// Time at which it began.
    #[n(0)]
    pub at: Timestamp,
    /// What happened.
    #[n(1)]
    pub kind: MarkKind,
}

/// Kind of a mark, with its details.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MarkKind {
    /// A rollout started, or another command for several agents.
    #[n(0)]
    Rollout {
        /// The command.
        #[n(0)]
        command: CommandId,
        /// Kind of the command.
        #[n(1)]
        kind: CommandKind,
        /// Number of its deliveries.
        #[n(2)]
        agents: u32,
    },
    /// This node failed, so its agents had to connect again.
    #[n(1)]
    Failover(#[n(0)] NodeName),
    /// This node stopped and returned its lease.
    #[n(2)]
    NodeStop(#[n(0)] NodeName),
    /// No node renewed its lease: the cluster had no leader, or did not run.
    #[n(3)]
    Outage {
        /// Time of the first renewal after the outage.
        #[n(0)]
        until: Timestamp,
    },
}

impl Mark {
    /// Largest number of marks of each kind. Each kind has its own limit, so rollouts never replace a failover.
    pub const LIMIT: usize = 200;

    /// Returns the time at which it ended. Only an outage has a duration.
    pub const fn end(&self) -> Timestamp {
        match self.kind {
            MarkKind::Outage { until } => until,
            _ => self.at,
        }
    }
}

/// Marks, in the order of their entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Marks(pub(super) Shared<Vec<Mark>>);

impl Marks {
    /// Adds a mark. Removes the expired ones, and the oldest of its kind above the limit.
    pub(super) fn add(&mut self, mark: Mark, now: Timestamp, jumps: &ClockJumps) {
        let marks = self.0.make_mut();
        marks.retain(|known| jumps.shifted(known.end()) >= HistoryRange::Month.first_start(now));
        let is_same_kind = |known: &Mark| discriminant(&known.kind) == discriminant(&mark.kind);
        if marks.iter().filter(|known| is_same_kind(known)).count() >= Mark::LIMIT
            && let Some(oldest) = marks.iter().position(is_same_kind)
        {
            marks.remove(oldest);
        }
        marks.push(mark);
    }
}
