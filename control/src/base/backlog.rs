//! Work that entries have left to later ones, because they had reached a limit of [`Work`](crate::base::Work).

use std::ops::Bound;

use imbl::OrdMap;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::{AgentId, CommandId, ShortText, Timestamp};

/// Work that waits for the next ticks. It is part of the state, so any leader continues it.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub struct Backlog {
    /// Agents whose automatic groups may not follow the rules yet.
    #[n(0)]
    pub(crate) agents: TaskRing<AgentId, ()>,
    /// Reports that were not compared with the checksum of a staged version yet.
    #[n(1)]
    pub(crate) reports: TaskRing<AgentId, WaitingReport>,
    /// Rollouts that could release more deliveries.
    #[n(2)]
    pub(crate) rollouts: TaskRing<CommandId, ()>,
    /// Earliest time of the next step.
    #[n(3)]
    pub(crate) not_before: Timestamp,
    /// Whether the next step begins with the rollouts. They share their limits with the reports.
    #[n(4)]
    pub(crate) begins_with_rollouts: bool,
    /// Agents whose deliveries have to be reviewed, each with the estimated number of them.
    #[n(5)]
    pub(crate) reviews: TaskRing<AgentId, usize>,
    /// Commands that have expired or were stopped, and whose unsent deliveries have not ended yet.
    #[n(6)]
    pub(crate) stops: TaskRing<CommandId, ()>,
    /// Finished commands whose ends the audit log lacks. It is `None` instead of empty.
    #[n(7)]
    pub(crate) ends: Option<TaskRing<CommandId, ()>>,
}

/// Newest report of an agent that tests a staged version.
#[derive(Clone, Debug, Encode, Decode)]
pub(crate) struct WaitingReport {
    #[n(0)]
    pub(crate) checksum: Option<ShortText>,
    #[n(1)]
    pub(crate) keepalive_at: Option<Timestamp>,
}

impl Backlog {
    pub(crate) fn is_empty(&self) -> bool {
        self.agents.is_empty()
            && self.reports.is_empty()
            && self.rollouts.is_empty()
            && self.reviews.is_empty()
            && self.stops.is_empty()
            && self.ends.is_none()
    }

    /// Returns the time of the next step, if there is work.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        (!self.is_empty()).then_some(self.not_before)
    }

    /// Sets the time of the next step back to `now`. It drops the reports, because a new cluster has no staged version.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        now.cap([&mut self.not_before]);
        self.reports = TaskRing::default();
    }
}

/// Tasks that take turns in the order of their keys. One that is added again and again does not hold up the others.
#[derive(Clone, Debug)]
pub(crate) struct TaskRing<K: Ord, V> {
    tasks: OrdMap<K, V>,
    last: Option<K>,
}

impl<K: Ord + Copy, V: Clone> TaskRing<K, V> {
    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    pub(crate) fn contains(&self, key: K) -> bool {
        self.tasks.contains_key(&key)
    }

    /// Adds a task, and returns the one that it replaces.
    pub(crate) fn insert(&mut self, key: K, task: V) -> Option<V> {
        self.tasks.insert(key, task)
    }

    /// Returns the key of the task whose turn it is.
    pub(crate) fn peek(&self) -> Option<K> {
        let after = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        self.tasks.range((after, Bound::Unbounded)).next().or_else(|| self.tasks.iter().next()).map(|(key, _)| *key)
    }

    /// Removes the task whose turn it is, and returns it.
    pub(crate) fn pop(&mut self) -> Option<(K, V)> {
        let key = self.peek()?;
        self.last = Some(key);
        self.tasks.remove_with_key(&key)
    }
}

impl<K: Ord, V> Default for TaskRing<K, V> {
    fn default() -> Self {
        Self { tasks: OrdMap::new(), last: None }
    }
}

impl<C, K: Ord + Encode<C>, V: Encode<C>> Encode<C> for TaskRing<K, V> {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, ctx: &mut C) -> Result<(), encode::Error<W::Error>> {
        (self.tasks.iter().collect::<Vec<_>>(), &self.last).encode(e, ctx)
    }
}

impl<'b, C, K: Ord + Clone + Decode<'b, C>, V: Clone + Decode<'b, C>> Decode<'b, C> for TaskRing<K, V> {
    fn decode(d: &mut Decoder<'b>, ctx: &mut C) -> Result<Self, decode::Error> {
        let (tasks, last): (Vec<(K, V)>, _) = Decode::decode(d, ctx)?;
        Ok(Self { tasks: tasks.into_iter().collect(), last })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returning_task_waits_for_the_others() {
        let mut ring = TaskRing::default();
        (1..=3).for_each(|key| _ = ring.insert(key, ()));
        assert_eq!(ring.pop(), Some((1, ())));
        ring.insert(1, ());
        assert_eq!(std::iter::from_fn(|| ring.pop()).map(|(key, ())| key).collect::<Vec<_>>(), [2, 3, 1]);
    }
}
