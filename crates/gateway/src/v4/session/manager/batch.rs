//! Combines waiting updates into one change, and passes its outcome to the agents.

use std::collections::HashMap;
use std::time::Duration;

use muster_control::{
    AgentId, Change, CloseCause, CloseSession, CloseSessions, CommandKind, Control, Epoch, Evidence, LivenessUpdate,
    LogIndex, MarkSent, MessageCounter, OpenSession, OpenSessions, Outcome, Receipt, Receipts, RecordLiveness, Refusal,
    RefusedAgent, Send, SessionOutcome,
};
use tokio::time::Instant;

use super::SessionManager;
use crate::refused_files;
use crate::v4::session::agent_request::AgentRequestError;
use crate::v4::session::agent_update::{AgentUpdate, EvidenceTarget, PendingSession, UpdateKind};
use crate::v4::session::sink::{ConnectionId, SendPermit};

/// A pending session expires if the agent sends no message for this time. Without a quorum, a dead connection may
/// remain unnoticed for long, and the agent may be on another node.
const STALE_OPENING: Duration = Duration::from_secs(120);

/// Most bytes of a batch, unless the cluster accepts less. Larger batches would only delay other changes.
const BATCH_BYTES: usize = 1 << 20;

/// Most send permits for restarts in one batch. One batch is in flight at a time, so a busy cluster sends restarts no faster than
/// it commits. Without this limit, the evidence for a whole fleet waits for seconds, and agents that move meanwhile skip more message
/// numbers than their markers cover. The limit also bounds the restarts that a failing node has committed but not written.
const BATCH_RESTARTS: usize = 240;

/// Upper limit for the bytes of a refused startup in a change.
const REFUSED_BYTES: usize = 96;

/// Most bytes of a batch of each kind. The value falls when the cluster rejects a batch as too large.
#[derive(Debug)]
pub(super) struct Limits([usize; UpdateKind::ALL.len()]);

impl Default for Limits {
    fn default() -> Self {
        Self([BATCH_BYTES; UpdateKind::ALL.len()])
    }
}

/// Updates of many agents in one change.
#[derive(Debug)]
pub(crate) struct Batch {
    /// Kind of the updates.
    pub(crate) kind: UpdateKind,
    /// The change to propose.
    pub(crate) change: Change,
    /// Number of updates.
    pub(crate) updates: usize,
    /// Estimated size.
    bytes: usize,
    parts: Vec<Part>,
}

/// One agent's part of a batch.
#[derive(Clone, Copy, Debug)]
struct Part {
    agent: AgentId,
    context: UpdateContext,
}

/// What an update refers to.
#[derive(Clone, Copy, Debug)]
enum UpdateContext {
    /// The connection for which a session is to be opened.
    Connection(ConnectionId),
    /// The requested send permit.
    SendPermit(SendPermit),
    /// The session.
    Epoch(Option<Epoch>),
}

/// Next step for a kind of update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Continue.
    Continue,
    /// The node has no lease: wait before the next batch.
    Wait,
}

impl SessionManager {
    /// Returns whether updates of this kind wait. Taking a batch of one kind may add updates of another kind.
    pub(crate) fn has_waiting(&self, kind: UpdateKind) -> bool {
        self.queue.has_ready(kind)
            || (kind == UpdateKind::Liveness && !self.refused.is_empty())
            || (kind == UpdateKind::Send && self.deferred.has_new())
    }

    /// Returns a batch of the waiting updates of this kind, or `None`. At most one batch of each kind may be in flight.
    pub(crate) fn take(&mut self, kind: UpdateKind, control: &Control, now: Instant) -> Option<Batch> {
        if kind == UpdateKind::Send {
            self.check_new_commands(control, now);
        }
        let mut parts = Vec::new();
        let mut content = Content::default();
        let most_bytes = self.limits.0[kind.index()];
        let mut bytes: usize = 0;
        let mut restarts = 0;
        while content.len() < self.config.agents.batch_limit
            && restarts < BATCH_RESTARTS
            && let Some((agent, run)) = self.queue.take(kind, most_bytes.saturating_sub(bytes), !parts.is_empty())
        {
            let before = content.len();
            let run_bytes: usize = run.iter().map(AgentUpdate::bytes).sum();
            let context = match run.first() {
                Some(AgentUpdate::Open(opening)) => {
                    if !self.is_worth_opening(agent, opening, now) {
                        self.drop_session(agent);
                        continue;
                    }
                    UpdateContext::Connection(opening.connection)
                }
                Some(AgentUpdate::Send(permit, _)) => {
                    let command = control.command(permit.command);
                    restarts += usize::from(command.is_some_and(|command| command.head.kind() == CommandKind::Restart));
                    UpdateContext::SendPermit(*permit)
                }
                _ => UpdateContext::Epoch(self.agents.get(&agent).and_then(|local| local.epoch)),
            };
            for update in run {
                self.add(agent, update, context, control, &mut content);
            }
            if content.len() == before {
                self.queue.settle(agent);
            } else {
                parts.push(Part { agent, context });
                bytes += run_bytes;
            }
        }
        let most_refused = self.config.agents.batch_limit.min(most_bytes / REFUSED_BYTES);
        let refused = (kind == UpdateKind::Liveness).then(|| self.take_refused(most_refused));
        let refused = refused.filter(|refused| !refused.is_empty());
        let refused_count = refused.as_ref().map_or(0, Vec::len);
        let (updates, bytes) = (content.len() + refused_count, bytes + refused_count * REFUSED_BYTES);
        let (node, generation) = (self.config.node, self.config.generation);
        (updates > 0).then(|| {
            let change = match kind {
                UpdateKind::Open => Change::OpenSessions(OpenSessions { node, generation, sessions: content.opens }),
                UpdateKind::Send => Change::MarkSent(MarkSent { sends: content.sends }),
                UpdateKind::Receipt => Change::Receipts(Receipts { receipts: content.receipts }),
                UpdateKind::Liveness => Change::RecordLiveness(RecordLiveness { updates: content.liveness, refused }),
                UpdateKind::Close => Change::CloseSessions(CloseSessions { closes: content.closes }),
            };
            Batch { kind, change, updates, bytes, parts }
        })
    }

    /// Checks whether a pending session should still be opened. If its connection has closed, the agent has moved, and a new
    /// session here would take the agent away from its present node. The session is opened anyway if the agent shut down on that
    /// connection, or gave evidence there and has returned to this node, because only a session can commit those facts.
    fn is_worth_opening(&mut self, agent: AgentId, opening: &PendingSession, now: Instant) -> bool {
        let Some(local) = self.agents.get_mut(&agent) else { return false };
        if local.is_on(opening.connection) && local.last_seen.elapsed(now) >= STALE_OPENING {
            local.hang_up();
        }
        let came_back = local.connection.is_some() && (opening.resume.is_some() || self.queue.has_evidence(agent));
        local.is_on(opening.connection) || came_back || self.queue.has_shutdown(agent)
    }

    fn add(
        &self,
        agent: AgentId,
        update: AgentUpdate,
        context: UpdateContext,
        control: &Control,
        content: &mut Content,
    ) {
        match (update, context) {
            (AgentUpdate::Open(PendingSession { peer, version, spoke, resume, startup_at, counter, .. }), _) => {
                content.opens.push(OpenSession { agent, peer, version, was_heard: spoke, resume, startup_at, counter });
            }
            // The session or the command of this permit has ended. A newer permit waits behind it.
            (AgentUpdate::Send(permit, _), _)
                if self.agents.get(&agent).is_none_or(|local| local.requested_permit != Some(permit)) => {}
            (AgentUpdate::Send(permit, probe), _) => {
                let SendPermit { command, epoch, attempt } = permit;
                let heard = self.agents.get(&agent).map(|local| local.last_seen.newest()).filter(|newest| *newest > 0);
                let heard = heard.map(MessageCounter::new);
                content.sends.push(Send { agent, epoch, command, attempt: Some(attempt), heard, probe });
            }
            (AgentUpdate::Unwritten(permit), _) => {
                content.receipts.push(own_evidence(agent, permit, Evidence::Unwritten));
            }
            (AgentUpdate::Written(permit), _) => content.receipts.push(own_evidence(agent, permit, Evidence::Written)),
            (AgentUpdate::Evidence(_, Evidence::ProcessStarted(_)), UpdateContext::Epoch(Some(epoch)))
                if !self.is_start_awaited(agent, epoch, control) => {}
            (
                AgentUpdate::Evidence(EvidenceTarget { command, attempt }, evidence),
                UpdateContext::Epoch(Some(epoch)),
            ) => {
                content.receipts.push(Receipt { agent, epoch, command, evidence, attempt });
            }
            (AgentUpdate::Evidence(EvidenceTarget { command, attempt }, evidence), _) => {
                // An `ok` comes from the session of the send, and "Agent started" from another one.
                let sent = control.delivery_queue(agent).and_then(|queue| queue.head()?.sent());
                let epoch = sent.filter(|_| evidence == Evidence::Replied).map(|sent| sent.epoch).unwrap_or_default();
                let receipt = Receipt { agent, epoch, command, evidence, attempt };
                content.receipts.extend(Some(receipt).filter(|receipt| control.counts_without_session(receipt)));
            }
            (AgentUpdate::Liveness(liveness), UpdateContext::Epoch(Some(epoch))) => {
                let mut info = liveness.info.map(|info| *info);
                if let Some(info) = &mut info
                    && let Some(refused) = &info.refused_files
                {
                    if refused_files::is_for_the_log(agent, refused, control) {
                        refused_files::warn(agent, refused, &self.refusals);
                    } else {
                        info.refused_files = None;
                    }
                }
                let (keepalive_at, withholds) = (liveness.keepalive_at, liveness.withholds.then_some(true));
                content.liveness.push(LivenessUpdate { agent, epoch, keepalive_at, info, withholds });
            }
            (AgentUpdate::Close(CloseCause::ConnectionClosed), _) if !self.is_close_unreported(agent, control) => {}
            (AgentUpdate::Close(cause), UpdateContext::Epoch(Some(epoch))) => {
                let keepalive_at = self.agents.get(&agent).and_then(|local| local.withheld_at_shutdown);
                content.closes.push(CloseSession { agent, epoch, cause, keepalive_at });
            }
            // The session has ended for good. If only the lease had expired, a resumption would be at the front of the queue.
            (AgentUpdate::Liveness(_) | AgentUpdate::Close(_), _) => {}
        }
    }

    /// Handles the outcome of a batch. `control` may be older than the outcome.
    pub(crate) fn settled(&mut self, batch: Batch, index: LogIndex, outcome: Outcome, control: &Control) -> Next {
        match (&batch.change, outcome) {
            (Change::OpenSessions(open), Outcome::Sessions(results)) if results.len() == batch.parts.len() => {
                for ((part, open), result) in batch.parts.iter().zip(&open.sessions).zip(results) {
                    self.session_result(*part, open, result, index, control);
                }
            }
            (change, Outcome::Agents(result)) => {
                let refused = by_agent(&result.refused);
                let is_settled = |agent: &AgentId| refused.get(agent) != Some(&Refusal::StaleEpoch); // else sent again
                upgraded(change).filter(is_settled).for_each(|agent| self.forget_upgrade(agent));
                for part in batch.parts {
                    match refused.get(&part.agent) {
                        None => {
                            if let UpdateContext::SendPermit(permit) = part.context {
                                self.granted(part.agent, permit);
                            }
                            self.queue.settle(part.agent);
                        }
                        Some(refusal) => self.update_refused(part, *refusal, index, control),
                    }
                }
            }
            (_, Outcome::Refused(Refusal::NoLease | Refusal::StaleGeneration)) => {
                self.failed(batch);
                return Next::Wait;
            }
            (change, other) => {
                tracing::error!(change = change.name(), outcome = ?other, "unexpected outcome, agent updates dropped");
                batch.parts.iter().for_each(|part| self.drop_session(part.agent));
            }
        }
        Next::Continue
    }

    /// Queues the updates of a batch again. It was not applied.
    pub(crate) fn failed(&mut self, batch: Batch) {
        batch.parts.iter().for_each(|part| self.queue.put_back(part.agent));
    }

    /// Handles a batch that is larger than the cluster accepts: later batches of its kind are smaller. A single update
    /// that is too large is dropped, because it would block all others.
    pub(crate) fn too_large(&mut self, batch: Batch) {
        if batch.updates > 1 {
            let limit = &mut self.limits.0[batch.kind.index()];
            *limit = batch.bytes.min(*limit) / 2;
            return self.failed(batch);
        }
        for Part { agent, context } in batch.parts {
            tracing::warn!(
                agent_id = %agent, change = batch.change.name(),
                "agent update is larger than raft.change_size, update dropped"
            );
            match context {
                UpdateContext::Connection(connection) => {
                    if let Some(local) = self.agents.get_mut(&agent).filter(|local| local.is_on(connection)) {
                        local.hang_up();
                    }
                    self.drop_session(agent);
                }
                UpdateContext::SendPermit(permit) => {
                    self.forget_permit(agent, permit);
                    self.queue.settle(agent);
                }
                UpdateContext::Epoch(_) => self.queue.settle(agent),
            }
        }
    }

    fn session_result(
        &mut self,
        part: Part,
        open: &OpenSession,
        result: SessionOutcome,
        index: LogIndex,
        control: &Control,
    ) {
        let (agent, UpdateContext::Connection(connection)) = (part.agent, part.context) else { return };
        let Some(local) = self.agents.get_mut(&agent) else { return self.drop_session(agent) };
        match result {
            SessionOutcome::Opened(epoch) => {
                local.epoch = Some(epoch);
                local.opened_for = (connection, open.peer.clone());
                local.opened_at = index;
                local.group_files.opened(control.agents().get(agent).and_then(|agent| agent.info.merged_sum.clone()));
                // After a further startup, the connection belongs to the next session, and must outlast this one.
                let is_repeated = self.queue.waiting_open(agent).is_some_and(|next| next.resume.is_none());
                if let Some(live) = local.connection.as_mut().filter(|live| live.id == connection && !is_repeated) {
                    live.epoch = Some(epoch);
                    live.uncommitted_info = None;
                    live.state_requested_at = None;
                }
                self.queue.settle(agent);
                self.file_checks_due.insert(agent);
                self.reconcile(agent, control);
                self.send_next_request(agent);
            }
            SessionOutcome::Refused(refusal) => {
                tracing::debug!(agent_id = %agent, %refusal, "session refused");
                if local.is_on(connection) {
                    local.hang_up();
                }
                if local.is_vacant() {
                    self.requests.end(agent, AgentRequestError::Moved);
                }
                self.drop_session(agent);
            }
        }
    }

    /// Drops all updates and send permits of this session.
    fn drop_session(&mut self, agent: AgentId) {
        for permit in self.queue.drop_session(agent) {
            self.forget_permit(agent, permit);
        }
    }

    fn update_refused(&mut self, part: Part, refusal: Refusal, index: LogIndex, control: &Control) {
        self.metrics.refused.inc();
        let Part { agent, context } = part;
        if let UpdateContext::SendPermit(permit) = context {
            self.permit_rejected(agent, permit, index, control);
            return self.queue.settle(agent);
        }
        let (Refusal::StaleEpoch, UpdateContext::Epoch(Some(epoch)), Some(local)) =
            (refusal, context, self.agents.get_mut(&agent))
        else {
            return self.queue.settle(agent);
        };
        // Either the agent is on another node, or this node's lease had expired. The log distinguishes the cases: in
        // the first it refuses the resumption. In the second, the updates are committed under the new epoch.
        local.forget(epoch);
        let resume = AgentUpdate::Open(local.resumption(epoch));
        self.queue.put_back_behind(agent, resume, |update| {
            matches!(
                update,
                AgentUpdate::Evidence(..) | AgentUpdate::Liveness(_) | AgentUpdate::Close(CloseCause::Shutdown)
            )
        });
    }
}

/// Returns the agents that reported the result of an upgrade.
fn upgraded(change: &Change) -> impl Iterator<Item = AgentId> {
    let receipts = if let Change::Receipts(receipts) = change { &receipts.receipts[..] } else { &[] };
    let is_result = |receipt: &&Receipt| matches!(receipt.evidence, Evidence::Upgraded | Evidence::NotUpgraded(_));
    receipts.iter().filter(is_result).map(|receipt| receipt.agent)
}

/// Returns this node's own evidence about a delivery.
fn own_evidence(agent: AgentId, permit: SendPermit, evidence: Evidence) -> Receipt {
    let SendPermit { command, epoch, attempt } = permit;
    Receipt { agent, epoch, command: Some(command), evidence, attempt: Some(attempt) }
}

/// Returns one refusal for each agent. If there are several, `StaleEpoch` wins, because it applies to all updates under
/// that epoch.
fn by_agent(refused: &[RefusedAgent]) -> HashMap<AgentId, Refusal> {
    let mut refusals = HashMap::new();
    for RefusedAgent { agent, refusal } in refused {
        if *refusal == Refusal::StaleEpoch {
            refusals.insert(*agent, *refusal);
        } else {
            refusals.entry(*agent).or_insert(*refusal);
        }
    }
    refusals
}

/// The updates of one batch. Only the list of its kind has elements.
#[derive(Default)]
struct Content {
    opens: Vec<OpenSession>,
    sends: Vec<Send>,
    receipts: Vec<Receipt>,
    liveness: Vec<LivenessUpdate>,
    closes: Vec<CloseSession>,
}

impl Content {
    fn len(&self) -> usize {
        self.opens.len() + self.sends.len() + self.receipts.len() + self.liveness.len() + self.closes.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_is_matched_by_agent_and_epoch() {
        let agent = AgentId::new(1);
        for order in [[0, 1], [1, 0]] {
            let both = [Refusal::StaleEpoch, Refusal::NoOpenDelivery];
            let refused = order.map(|number: usize| RefusedAgent { agent, refusal: both[number] });
            assert_eq!(by_agent(&refused)[&agent], Refusal::StaleEpoch);
        }
    }
}
