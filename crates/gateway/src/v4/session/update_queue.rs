//! Queue of agent updates that wait for the log. Batches combine updates of many agents, and each agent's updates stay
//! in order.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;

use muster_control::{AgentId, CloseCause, Evidence};

use super::agent_update::{AgentUpdate, PendingSession, UpdateKind};
use super::sink::SendPermit;
use crate::limits::RefusalThrottle;

/// Most waiting updates for one agent. An agent reaches the limit only if it sends very many messages while there is no
/// quorum.
const MAX_PER_AGENT: usize = 64;

/// All updates that are not committed yet.
///
/// For each agent, only updates of one kind are in flight: those at the front of its queue. The next ones wait for the
/// outcome, so a close never overtakes earlier evidence. Different agents do not wait for each other.
#[derive(Default)]
pub(crate) struct AgentUpdateQueue {
    by_agent: HashMap<AgentId, AgentQueue>,
    /// Agents whose front update is of this kind and not in flight.
    ready: [VecDeque<AgentId>; UpdateKind::ALL.len()],
    /// Limits log messages about dropped updates.
    log: RefusalThrottle,
}

/// Updates of one agent. Never empty while it is stored.
#[derive(Debug, Default)]
struct AgentQueue {
    updates: VecDeque<AgentUpdate>,
    /// Number of updates in flight, at the front.
    taken: usize,
}

impl AgentUpdateQueue {
    /// Returns whether no update waits or is in flight.
    pub(crate) fn is_empty(&self) -> bool {
        self.by_agent.is_empty()
    }

    /// Returns whether [`AgentUpdateQueue::take`] may find updates of this kind.
    pub(crate) fn has_ready(&self, kind: UpdateKind) -> bool {
        !self.ready[kind.index()].is_empty()
    }

    /// Returns whether an update of this agent waits or is in flight.
    pub(crate) fn holds(&self, agent: AgentId) -> bool {
        self.by_agent.contains_key(&agent)
    }

    /// Appends an update for an agent. Consecutive liveness updates are merged.
    pub(crate) fn push(&mut self, agent: AgentId, update: AgentUpdate) {
        let queue = self.by_agent.entry(agent).or_default();
        let count = queue.updates.len();
        match (queue.updates.back_mut().filter(|_| count > queue.taken), update) {
            (Some(AgentUpdate::Liveness(last)), AgentUpdate::Liveness(liveness)) => last.absorb(liveness),
            (_, AgentUpdate::Evidence(..)) if count >= MAX_PER_AGENT => {
                if let Some(suppressed) = self.log.pass_agent("evidence", agent) {
                    tracing::warn!(agent_id = %agent, suppressed, "too many pending agent updates, evidence dropped");
                }
            }
            (_, update) => {
                queue.updates.push_back(update);
                if queue.updates.len() == 1 {
                    self.make_ready(agent);
                }
            }
        }
    }

    /// Adds a session to open. It replaces a waiting session that has neither evidence nor an end to commit. Returns
    /// the send permits that are no longer needed.
    pub(crate) fn push_open(&mut self, agent: AgentId, opening: PendingSession) -> Vec<SendPermit> {
        let queue = self.by_agent.entry(agent).or_default();
        let open = AgentUpdate::Open(opening);
        let waiting: Vec<usize> = (queue.taken..queue.updates.len()).filter(|at| queue.opens_at(*at)).collect();
        let Some((&first, &last)) = waiting.first().zip(waiting.last()) else {
            self.push(agent, open);
            return Vec::new();
        };
        let must_be_committed =
            |update: &AgentUpdate| matches!(update, AgentUpdate::Evidence(..) | AgentUpdate::Close(_));
        if !queue.updates.range(last..).any(must_be_committed) {
            let unsent = queue.cut(last + 1..queue.updates.len());
            queue.updates[last] = open;
            return unsent;
        }
        let mut unsent = Vec::new();
        if queue.updates.len() >= MAX_PER_AGENT {
            if let Some(suppressed) = self.log.pass_agent("sessions", agent) {
                tracing::warn!(agent_id = %agent, suppressed, "too many pending agent sessions, the oldest are dropped");
            }
            unsent = queue.cut(first..last);
            if queue.taken == 0 && !queue.opens_at(0) {
                self.make_ready(agent);
            }
        }
        self.push(agent, open);
        unsent
    }

    /// Inserts an update before all waiting updates and after those in flight.
    pub(crate) fn push_next(&mut self, agent: AgentId, update: AgentUpdate) {
        let queue = self.by_agent.entry(agent).or_default();
        queue.updates.insert(queue.taken, update);
        if queue.taken == 0 {
            self.make_ready(agent);
        }
    }

    /// Returns the last session of this agent that waits to be opened.
    pub(crate) fn waiting_open(&mut self, agent: AgentId) -> Option<&mut PendingSession> {
        let queue = self.by_agent.get_mut(&agent)?;
        queue.updates.iter_mut().skip(queue.taken).rev().find_map(|update| match update {
            AgentUpdate::Open(opening) => Some(opening),
            _ => None,
        })
    }

    /// Returns whether the shutdown of the agent's front session is still to be committed.
    pub(crate) fn has_shutdown(&self, agent: AgentId) -> bool {
        self.first_session(agent).any(|update| *update == AgentUpdate::Close(CloseCause::Shutdown))
    }

    /// Returns whether evidence of the agent's front session is still to be committed.
    pub(crate) fn has_evidence(&self, agent: AgentId) -> bool {
        self.first_session(agent).any(|update| matches!(update, AgentUpdate::Evidence(..)))
    }

    /// Returns the updates of the session at the front of a queue, without its opening.
    fn first_session(&self, agent: AgentId) -> impl Iterator<Item = &AgentUpdate> {
        let is_open = |update: &AgentUpdate| matches!(update, AgentUpdate::Open(_));
        let updates = self.by_agent.get(&agent).into_iter().flat_map(|queue| &queue.updates);
        let own_open = usize::from(updates.clone().next().is_some_and(is_open));
        updates.skip(own_open).take_while(move |update| !is_open(update))
    }

    /// Takes updates of `kind` from the front of the next agent's queue, up to `most_bytes`. If nothing `was_taken`
    /// before and the first update is larger than `most_bytes`, it is taken alone.
    ///
    /// Each result must be passed to [`AgentUpdateQueue::settle`], [`AgentUpdateQueue::put_back`] or
    /// [`AgentUpdateQueue::drop_session`].
    pub(crate) fn take(
        &mut self,
        kind: UpdateKind,
        most_bytes: usize,
        was_taken: bool,
    ) -> Option<(AgentId, Vec<AgentUpdate>)> {
        loop {
            let agent = self.ready[kind.index()].pop_front()?;
            // An agent may be in the list twice if an update was inserted at the front. The older entry is then
            // ignored.
            let Some(queue) = self.by_agent.get_mut(&agent).filter(|queue| queue.taken == 0) else { continue };
            let most = if kind == UpdateKind::Receipt { usize::MAX } else { 1 };
            let (mut run, mut bytes) = (Vec::new(), 0);
            for update in queue.updates.iter().take_while(|update| update.kind() == kind).take(most) {
                bytes += update.bytes();
                let is_first = run.is_empty() && !was_taken;
                if bytes > most_bytes && !is_first {
                    break;
                }
                run.push(update.clone());
            }
            if !run.is_empty() {
                queue.taken = run.len();
                return Some((agent, run));
            }
            if queue.updates.front().is_some_and(|update| update.kind() == kind) {
                self.ready[kind.index()].push_front(agent);
                return None;
            }
        }
    }

    /// Removes the updates of this agent that were in flight, because the log returned their outcome.
    pub(crate) fn settle(&mut self, agent: AgentId) {
        let Some(queue) = self.by_agent.get_mut(&agent) else { return };
        queue.updates.drain(..queue.taken);
        queue.taken = 0;
        self.make_ready(agent);
    }

    /// Returns the updates in flight to the front of the queue. They were not applied.
    pub(crate) fn put_back(&mut self, agent: AgentId) {
        if let Some(queue) = self.by_agent.get_mut(&agent) {
            queue.taken = 0;
            self.make_ready(agent);
        }
    }

    /// Works like [`AgentUpdateQueue::put_back`], but inserts `resume` first, and returns only the updates for which
    /// `kept` is true.
    pub(crate) fn put_back_behind(&mut self, agent: AgentId, resume: AgentUpdate, kept: impl Fn(&AgentUpdate) -> bool) {
        let Some(queue) = self.by_agent.get_mut(&agent) else { return };
        let taken: Vec<_> = queue.updates.drain(..queue.taken).filter(|update| kept(update)).collect();
        queue.taken = 0;
        // The queue already has `resume` if the end of the session was noticed before this outcome arrived.
        let announced = |update: &AgentUpdate| match (update, &resume) {
            (AgentUpdate::Open(waiting), AgentUpdate::Open(new)) => waiting.resume == new.resume,
            _ => false,
        };
        if queue.updates.front().is_some_and(announced) {
            queue.updates.pop_front();
        }
        taken.into_iter().rev().for_each(|update| queue.updates.push_front(update));
        queue.updates.push_front(resume);
        self.make_ready(agent);
    }

    /// Drops the updates in flight and all others of the same session. Returns the send permits that are no longer
    /// needed.
    ///
    /// `Written` and `Unwritten` updates stay: they refer to the session of their send permit, and only this node knows
    /// them. So does the agent's last `ok` or "Agent started", which count without a session.
    pub(crate) fn drop_session(&mut self, agent: AgentId) -> Vec<SendPermit> {
        let Some(queue) = self.by_agent.get_mut(&agent) else { return Vec::new() };
        queue.updates.drain(..queue.taken);
        queue.taken = 0;
        let next = (0..queue.updates.len()).find(|at| queue.opens_at(*at));
        let session = 0..next.unwrap_or(queue.updates.len());
        let is_kept = |update: &&AgentUpdate| {
            matches!(update, AgentUpdate::Evidence(_, Evidence::Replied | Evidence::ProcessStarted(_)))
        };
        let kept = queue.updates.range(session.clone()).rfind(is_kept).cloned();
        let unsent = queue.cut(session);
        if let Some(kept) = kept {
            queue.updates.push_front(kept);
        }
        self.make_ready(agent);
        unsent
    }

    fn make_ready(&mut self, agent: AgentId) {
        let Some(queue) = self.by_agent.get_mut(&agent) else { return };
        match queue.updates.front() {
            Some(front) => self.ready[front.kind().index()].push_back(agent),
            None => _ = self.by_agent.remove(&agent),
        }
    }
}

impl AgentQueue {
    fn opens_at(&self, at: usize) -> bool {
        matches!(self.updates.get(at), Some(AgentUpdate::Open(_)))
    }

    /// Drops a part of the updates, except `Written` and `Unwritten`. Returns the send permits in this part.
    fn cut(&mut self, part: Range<usize>) -> Vec<SendPermit> {
        let rest = self.updates.split_off(part.end);
        let mut unsent = Vec::new();
        for update in self.updates.split_off(part.start) {
            match update {
                AgentUpdate::Unwritten(_) | AgentUpdate::Written(_) => self.updates.push_back(update),
                AgentUpdate::Send(permit, _) => unsent.push(permit),
                _ => {}
            }
        }
        self.updates.extend(rest);
        unsent
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{CommandId, Epoch, ShortText, Timestamp};

    use super::*;
    use crate::v4::session::agent_update::{EvidenceTarget, PendingLiveness};
    use crate::v4::session::sink::ConnectionId;

    const AGENT: AgentId = AgentId::new(1);

    fn opening(connection: u64) -> PendingSession {
        let (connection, peer) = (ConnectionId(connection), ShortText::truncated("10.0.0.1:4000"));
        PendingSession { connection, peer, version: None, spoke: false, resume: None, startup_at: None, counter: None }
    }

    fn open(connection: u64) -> AgentUpdate {
        AgentUpdate::Open(opening(connection))
    }

    fn answered(command: u64) -> AgentUpdate {
        AgentUpdate::Evidence(EvidenceTarget::attempt(CommandId::new(command), 1), Evidence::Replied)
    }

    fn seen(at: u64) -> AgentUpdate {
        AgentUpdate::Liveness(PendingLiveness {
            keepalive_at: Some(Timestamp::from_millis(at)),
            ..PendingLiveness::default()
        })
    }

    fn queue(updates: impl IntoIterator<Item = AgentUpdate>) -> AgentUpdateQueue {
        let mut queue = AgentUpdateQueue::default();
        updates.into_iter().for_each(|update| queue.push(AGENT, update));
        queue
    }

    fn take(queue: &mut AgentUpdateQueue, kind: UpdateKind) -> Option<(AgentId, Vec<AgentUpdate>)> {
        queue.take(kind, usize::MAX, false)
    }

    #[test]
    fn close_waits_until_earlier_evidence_is_committed() {
        let close = AgentUpdate::Close(CloseCause::Shutdown);
        let mut queue = queue([answered(1), answered(2), close.clone()]);
        assert_eq!(take(&mut queue, UpdateKind::Close), None);
        assert_eq!(take(&mut queue, UpdateKind::Receipt), Some((AGENT, vec![answered(1), answered(2)])));
        assert_eq!(take(&mut queue, UpdateKind::Close), None);
        queue.settle(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Close), Some((AGENT, vec![close])));
        queue.settle(AGENT);
        assert!(queue.is_empty());
    }

    #[test]
    fn unapplied_updates_are_retried_in_order() {
        let mut queue = queue([answered(1), seen(1)]);
        let first = take(&mut queue, UpdateKind::Receipt);
        queue.put_back(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Liveness), None);
        assert_eq!(take(&mut queue, UpdateKind::Receipt), first);
    }

    #[test]
    fn liveness_updates_coalesce_unless_in_flight() {
        let mut queue = queue([seen(1), seen(2)]);
        assert_eq!(take(&mut queue, UpdateKind::Liveness), Some((AGENT, vec![seen(2)])));
        queue.push(AGENT, seen(3));
        queue.settle(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Liveness), Some((AGENT, vec![seen(3)])));
    }

    #[test]
    fn agents_do_not_wait_for_each_other() {
        let mut queue = queue([answered(1), answered(2)]);
        let other = AgentId::new(2);
        queue.push(other, answered(3));
        take(&mut queue, UpdateKind::Receipt);
        assert_eq!(take(&mut queue, UpdateKind::Receipt), Some((other, vec![answered(3)])));
    }

    #[test]
    fn refused_evidence_is_retried_after_one_resume() {
        let mut queue = queue([answered(1), AgentUpdate::Close(CloseCause::Shutdown)]);
        take(&mut queue, UpdateKind::Receipt);
        queue.push_next(AGENT, open(1));
        queue.put_back_behind(AGENT, open(1), |_| true);
        assert_eq!(take(&mut queue, UpdateKind::Open), Some((AGENT, vec![open(1)])));
        queue.settle(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Open), None);
        assert_eq!(take(&mut queue, UpdateKind::Receipt), Some((AGENT, vec![answered(1)])));
    }

    #[test]
    fn dropping_a_session_keeps_the_next_one() {
        let close = AgentUpdate::Close(CloseCause::Shutdown);
        let mut queue = queue([open(1), answered(1), seen(1), open(2), answered(2), close]);
        assert!(!queue.has_shutdown(AGENT));
        take(&mut queue, UpdateKind::Open);
        queue.drop_session(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Receipt), Some((AGENT, vec![answered(1)])));
        queue.settle(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Open), Some((AGENT, vec![open(2)])));
        assert!(queue.has_shutdown(AGENT));
    }

    #[test]
    fn dropping_a_session_keeps_unwritten_and_returns_permits() {
        let permit = |command| SendPermit { command: CommandId::new(command), epoch: Epoch::new(1), attempt: 1 };
        let (unwritten, send) = (AgentUpdate::Unwritten(permit(1)), AgentUpdate::Send(permit(2), None));
        let mut queue = queue([open(1), unwritten.clone(), answered(1), send, open(2)]);
        take(&mut queue, UpdateKind::Open);
        assert_eq!(queue.drop_session(AGENT), [permit(2)]);
        assert_eq!(take(&mut queue, UpdateKind::Receipt), Some((AGENT, vec![answered(1), unwritten])));
        queue.settle(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Open), Some((AGENT, vec![open(2)])));
    }

    #[test]
    fn update_above_the_batch_size_waits_unless_it_is_first() {
        let mut queue = queue([answered(1), answered(2), answered(3)]);
        let one = answered(1).bytes();
        assert_eq!(queue.take(UpdateKind::Receipt, one - 1, true), None);
        assert_eq!(queue.take(UpdateKind::Receipt, one - 1, false), Some((AGENT, vec![answered(1)])));
        queue.settle(AGENT);
        assert_eq!(queue.take(UpdateKind::Receipt, 2 * one, true), Some((AGENT, vec![answered(2), answered(3)])));
    }

    #[test]
    fn a_flood_of_evidence_is_bounded() {
        let mut queue = queue((0..1000).map(answered));
        let taken = take(&mut queue, UpdateKind::Receipt).map(|(_, run)| run.len());
        assert_eq!(taken, Some(MAX_PER_AGENT));
    }
    #[test]
    fn flood_of_startups_is_bounded_in_any_interleaving() {
        let close = AgentUpdate::Close(CloseCause::Shutdown);
        for between in [vec![], vec![seen(1)], vec![seen(1), answered(1)], vec![close.clone()], vec![seen(1), close]] {
            let mut queue = AgentUpdateQueue::default();
            for connection in 0..1000 {
                queue.push_open(AGENT, opening(connection));
                between.iter().for_each(|update| queue.push(AGENT, update.clone()));
            }
            let (updates, ready) =
                (&queue.by_agent[&AGENT].updates, queue.ready.iter().map(VecDeque::len).sum::<usize>());
            assert!(
                updates.len() <= 2 * MAX_PER_AGENT && ready == 1,
                "{} waiting, {ready} ready: {between:?}",
                updates.len()
            );
            assert!(updates.contains(&open(999)), "{between:?}");
        }
    }

    #[test]
    fn new_connection_replaces_a_pending_one_without_evidence() {
        let permit = SendPermit { command: CommandId::new(1), epoch: Epoch::new(1), attempt: 1 };
        let mut queue = queue([answered(1), open(1), AgentUpdate::Send(permit, None), seen(1)]);
        assert_eq!(queue.push_open(AGENT, opening(2)), [permit]);
        queue.push(AGENT, answered(2));
        assert_eq!(queue.push_open(AGENT, opening(3)), []);
        assert_eq!(queue.by_agent[&AGENT].updates, [answered(1), open(2), answered(2), open(3)]);
    }

    #[test]
    fn new_connection_keeps_updates_in_flight() {
        let mut queue = queue([open(1)]);
        take(&mut queue, UpdateKind::Open);
        queue.push_open(AGENT, opening(2));
        queue.settle(AGENT);
        assert_eq!(take(&mut queue, UpdateKind::Open), Some((AGENT, vec![open(2)])));
    }
}
