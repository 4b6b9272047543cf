//! Accounts for the active responses of this node's analysis daemon: received equals sent plus waiting plus lost.
//!
//! Each response has one [`Ticket`] from its arrival to its end, also while it waits in the log. Only the end of a ticket
//! counts a response as sent or lost, and a ticket cannot end without doing so.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_control::AgentId;
use muster_net::{LogThrottle, StateFile};
use muster_spool::{LossCause, Losses};
use tokio::time::Instant;

use crate::v4::metrics::Metrics;
use crate::v4::session::ReplyDropReason;

/// Shortest time between two log messages.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Cause for the responses that were only in memory when the previous process last wrote its file.
const CRASHED: LossCause =
    LossCause { label: "crashed", reason: "the node crashed during the delivery, which may have succeeded" };

/// The balance of the active responses, and their recent losses.
pub struct ResponseLedger {
    metrics: Metrics,
    losses: Mutex<RecentLosses>,
    log: LogThrottle,
}

#[derive(Default)]
struct RecentLosses {
    all: Losses,
    /// Those that the next process cannot find in the log.
    outside_log: Losses,
    /// Agents of the responses that a kill would lose, by the number of the ticket.
    in_memory: BTreeMap<u64, Option<AgentId>>,
    /// Number of the newest ticket.
    tickets: u64,
}

/// A response that waits. If the ticket is dropped, the response counts as lost because the node stops.
#[must_use]
pub(super) struct Ticket {
    ledger: Arc<ResponseLedger>,
    number: u64,
    /// Agents that a loss affects. There are none as long as they are unknown.
    agents: Vec<AgentId>,
    outcome: Outcome,
    /// Whether the log has the response, and so will have its result.
    pub(super) is_in_log: bool,
}

#[derive(Clone, Copy)]
enum Outcome {
    Sent,
    Lost(ReplyDropReason),
    /// The response still waits in the log when this process ends.
    LeftInLog,
}

impl ResponseLedger {
    pub(super) fn new(metrics: Metrics) -> Arc<Self> {
        Arc::new(Self { metrics, losses: Mutex::default(), log: LogThrottle::new(LOG_INTERVAL) })
    }

    /// Describes the losses of the last hour with their agents, if there are any.
    pub fn recent_losses(&self) -> Option<String> {
        self.losses().all.describe("active response")
    }

    /// Adds the losses that the previous process has left in a file, and keeps the file current. The file counts the
    /// responses in memory as lost, because it is read only after the end of this process.
    pub(super) fn keep_in(self: &Arc<Self>, path: Option<PathBuf>) -> StateFile {
        let earlier: Losses = minicbor::decode(&StateFile::read(path.as_deref())).unwrap_or_default();
        let mut losses = self.losses();
        losses.all.add_earlier(&earlier);
        losses.outside_log.add_earlier(&earlier);
        let ledger = Arc::clone(self);
        StateFile::start(path, move || {
            let RecentLosses { outside_log, in_memory, .. } = &*ledger.losses();
            let mut lost = outside_log.clone();
            if !in_memory.is_empty() {
                lost.record(in_memory.values().flatten().copied(), CRASHED, in_memory.len() as u64);
            }
            if lost == Losses::default() {
                Vec::new()
            } else {
                minicbor::to_vec(lost).expect("writing to a vector cannot fail")
            }
        })
    }

    /// Counts a new response for this agent.
    pub(super) fn receive(self: &Arc<Self>, agent: Option<AgentId>) -> Ticket {
        self.metrics.responses_received.inc();
        self.metrics.responses_waiting.inc();
        let mut losses = self.losses();
        losses.tickets += 1;
        let number = losses.tickets;
        losses.in_memory.insert(number, agent);
        Ticket {
            ledger: Arc::clone(self),
            number,
            agents: Vec::from_iter(agent),
            outcome: Outcome::Lost(ReplyDropReason::Stopped),
            is_in_log: false,
        }
    }

    /// Counts responses that the manager wrote while this node was stopped, and that nobody could keep.
    pub fn count_discarded(self: &Arc<Self>, responses: u64) {
        (0..responses).for_each(|_| self.receive(None).lost(ReplyDropReason::Stopped));
    }

    /// Adds a loss to the description, but not to the metrics of this process.
    pub(super) fn remember(&self, agents: &[AgentId], cause: ReplyDropReason, is_in_log: bool) {
        if let Some(reason) = reason(cause) {
            let (mut losses, cause) = (self.losses(), LossCause { label: cause.label(), reason });
            losses.all.record(agents.iter().copied(), cause, 1);
            if !is_in_log {
                losses.outside_log.record(agents.iter().copied(), cause, 1);
            }
        }
    }

    fn losses(&self) -> MutexGuard<'_, RecentLosses> {
        self.losses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lose(&self, Ticket { agents, is_in_log, .. }: &Ticket, cause: ReplyDropReason) {
        let label = cause.label();
        self.remember(agents, cause, *is_in_log);
        self.metrics.response_lost(label);
        if let Some(suppressed) = self.log.pass(Instant::now()) {
            let agent_id = agents.first().map(tracing::field::display);
            tracing::warn!(agent_id, cause = label, suppressed, "active response of the analysis daemon dropped");
        }
    }
}

impl Ticket {
    /// Notes that a kill of this process cannot lose the response any more.
    pub(super) fn leave_memory(&self) {
        self.ledger.losses().in_memory.remove(&self.number);
    }

    /// Ends a response that was written completely, to all its agents.
    pub(super) fn sent(mut self) {
        self.outcome = Outcome::Sent;
    }

    /// Leaves a response in the log to the next process of this node. It still counts as waiting.
    pub(super) fn leave_in_log(mut self) {
        self.outcome = Outcome::LeftInLog;
    }

    /// Ends a response that its agent does not get, or may not get.
    pub(super) fn lost(mut self, cause: ReplyDropReason) {
        self.outcome = Outcome::Lost(cause);
    }

    /// Ends a response for all agents, of which these do not get it.
    pub(super) fn lost_for(mut self, agents: Vec<AgentId>, cause: ReplyDropReason) {
        self.agents = agents;
        self.lost(cause);
    }

    /// Counts a copy of a response for all agents, which goes to one of them, as a response of its own.
    pub(super) fn copy_for(&self, agent: AgentId) -> Self {
        self.ledger.receive(Some(agent))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.leave_memory();
        match self.outcome {
            Outcome::Sent => _ = self.ledger.metrics.responses_sent.inc(),
            Outcome::Lost(cause) => self.ledger.lose(self, cause),
            Outcome::LeftInLog => return,
        }
        self.ledger.metrics.responses_waiting.dec();
    }
}

/// Returns the cause in words that follow "because", or `None` if no agent misses the response.
fn reason(cause: ReplyDropReason) -> Option<&'static str> {
    Some(match cause {
        ReplyDropReason::NotUnderstood | ReplyDropReason::Reserved => "the manager's message was invalid",
        ReplyDropReason::TooLong => "the message was larger than half of channel.write_backlog",
        ReplyDropReason::UnknownAgent => "the cluster has no such agent",
        ReplyDropReason::Busy => "too many responses were waiting",
        ReplyDropReason::Elsewhere | ReplyDropReason::Gone | ReplyDropReason::Expired => {
            "no node could reach the agent in time"
        }
        ReplyDropReason::Failed => "the cluster or the agent refused the command",
        ReplyDropReason::NoProgram => "the agent does not have the program",
        ReplyDropReason::Unknown => "a connection or a node failed during the delivery, which may have succeeded",
        ReplyDropReason::Stopped => "the node stopped",
        ReplyDropReason::NoAgents | ReplyDropReason::Cancelled => return None,
    })
}

#[cfg(test)]
mod tests {
    use prometheus_client::registry::Registry;

    use super::*;

    #[tokio::test]
    async fn next_process_reports_what_a_killed_one_has_lost() {
        let directory = tempfile::tempdir().unwrap();
        let path = Some(directory.path().join("lost-responses"));
        let [killed, next] = [(); 2].map(|()| ResponseLedger::new(Metrics::default()));
        let file = killed.keep_in(path.clone());
        let [sent, expired, in_log, _waiting] = [1, 2, 3, 4].map(|id| killed.receive(Some(AgentId::new(id))));
        sent.sent();
        expired.lost(ReplyDropReason::Expired);
        in_log.leave_memory();
        file.store().await;
        next.keep_in(path);
        assert_eq!(
            next.recent_losses().unwrap(),
            "Lost 1 active response (agent 002), because no node could reach the agent in time. Lost 1 active \
             response (agent 004), because the node crashed during the delivery, which may have succeeded."
        );
    }

    #[test]
    fn each_ticket_ends_as_sent_or_lost_with_its_agent() {
        let mut registry = Registry::default();
        let ledger = ResponseLedger::new(Metrics::register(&mut registry));
        let [sent, expired, dropped, _waiting] = [1, 2, 3, 4].map(|id| ledger.receive(Some(AgentId::new(id))));
        sent.sent();
        ledger.receive(None).lost(ReplyDropReason::NoAgents);
        assert_eq!(ledger.recent_losses(), None);
        expired.lost(ReplyDropReason::Expired);
        drop(dropped);
        assert_eq!(
            ledger.recent_losses().unwrap(),
            "Lost 1 active response (agent 002), because no node could reach the agent in time. \
             Lost 1 active response (agent 003), because the node stopped."
        );
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in ["received_total 5", "sent_total 1", "waiting 1", "lost_total{cause=\"stopped\"} 1"] {
            assert!(text.contains(&format!("muster_analysis_responses_{line}\n")), "{line}: {text}");
        }
    }
}
