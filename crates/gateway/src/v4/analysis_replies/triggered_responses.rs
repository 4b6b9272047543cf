//! Proposes the active responses that this node does not deliver by itself. They reach an agent on any node through the
//! log.
//!
//! The first one after a quiet period is proposed at once. Under load, one command contains the responses of a few
//! milliseconds with the same program. Without a leader, responses go back to the router, unless the cluster may have
//! accepted them.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use muster_control::{
    Change, ChangeId, IssueCommand, IssuedUnderKey, LogIndex, Outcome, Refusal, Selector, TriggeredMessage,
    UncommittedSessions, UserName,
};
use muster_raft::{NotApplied, ProposeError, Replica};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::committed_responses::{Committed, CommittedResponses};
use super::response::{LIFETIME, Response};
use super::response_limit::{MAX_WAITING, Reserved, ResponseLimit};
use super::response_router::{ResponseRouter, active_agents};
use crate::v4::metrics::Metrics;
use crate::v4::session::ReplyDropReason;

/// Minimum interval between two batches.
const BATCH_INTERVAL: Duration = Duration::from_millis(10);

/// Largest number of responses in a batch.
const BATCH_LIMIT: usize = 1_024;

/// Largest number of commands in flight. A slow cluster gets larger commands instead of more.
const COMMANDS_AT_ONCE: usize = 4;

/// Largest size of the messages in a command, in bytes. A single message may be larger.
const COMMAND_BYTES: usize = 48 << 10;

/// Timeout for one attempt to commit a command.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for all attempts to commit a command. The cluster must still know its id at the last one, or an agent could get
/// it twice.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Largest difference between the ages of the responses in a command. They all expire with the first one.
const AGE_RANGE: Duration = Duration::from_secs(10);

/// Delay before the next attempt.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Interval at which the waiting responses are routed again while there is no leader.
const LEADERLESS_INTERVAL: Duration = Duration::from_millis(500);

/// A response that waits for the log.
pub(super) struct Waiting {
    response: Response,
    reserved: Reserved,
}

/// Queue of the responses that wait for the log.
pub(super) struct ResponseQueue {
    waiting: mpsc::Sender<Waiting>,
    limit: ResponseLimit,
}

/// Proposes the responses of a queue.
pub(super) struct Proposer {
    pub(super) replica: Replica,
    /// Longest message for a connection, in bytes. An agent gets a command as a whole, so a command is not larger.
    pub(super) longest: usize,
    /// Issuer of the commands.
    pub(super) daemon: UserName,
    pub(super) metrics: Metrics,
    pub(super) committed: Arc<CommittedResponses>,
    /// Gets the responses that find no leader.
    pub(super) router: Weak<ResponseRouter>,
}

impl ResponseQueue {
    /// Creates a queue, and the receiver for [`Proposer::run`].
    pub(super) fn new(limit: ResponseLimit) -> (Self, mpsc::Receiver<Waiting>) {
        let (waiting, receiver) = mpsc::channel(MAX_WAITING);
        (Self { waiting, limit }, receiver)
    }

    /// Adds a response. If the limits do not allow it, it is lost.
    pub(super) fn push(&self, response: Response) {
        match self.limit.reserve(&response).zip(self.waiting.try_reserve().ok()) {
            Some((reserved, place)) => place.send(Waiting { response, reserved }),
            None => response.ticket.lost(ReplyDropReason::Busy),
        }
    }
}

impl Proposer {
    /// Runs until the queue is dropped and empty.
    pub(super) async fn run(self: Arc<Self>, mut waiting: mpsc::Receiver<Waiting>) {
        let (mut proposals, mut taken, mut most) = (JoinSet::new(), Vec::new(), BATCH_LIMIT);
        while waiting.recv_many(&mut taken, most).await > 0 {
            let (next, mut leaderless) = (Instant::now() + BATCH_INTERVAL, Vec::new());
            for batch in batches(taken.drain(..), self.longest.min(COMMAND_BYTES)) {
                // Commands with an unknown outcome must not hold up what this node can deliver by itself.
                while proposals.len() >= COMMANDS_AT_ONCE && self.has_leader() {
                    _ = timeout(LEADERLESS_INTERVAL, proposals.join_next()).await;
                }
                if proposals.len() < COMMANDS_AT_ONCE && self.has_leader() {
                    proposals.spawn(Arc::clone(&self).propose(batch));
                } else {
                    leaderless.extend(batch);
                }
            }
            if leaderless.is_empty() {
                most = BATCH_LIMIT;
                sleep_until(next).await;
            } else {
                most = MAX_WAITING;
                self.give_back(leaderless).await;
                sleep(LEADERLESS_INTERVAL).await;
            }
        }
        while proposals.join_next().await.is_some() {}
    }

    fn has_leader(&self) -> bool {
        self.replica.status().leader.is_some()
    }

    /// Returns responses that are certainly not in the log to the router.
    async fn give_back(&self, responses: Vec<Waiting>) {
        let Some(router) = self.router.upgrade() else { return lose(responses, ReplyDropReason::Stopped) };
        for Waiting { response, reserved } in responses {
            drop(reserved);
            router.route_without_leader(response).await;
        }
    }

    /// Proposes the responses of one command until they are accepted, have expired, or find no leader.
    async fn propose(self: Arc<Self>, mut batch: Vec<Waiting>) {
        lose(batch.extract_if(.., |waiting| waiting.response.expires_at() <= Instant::now()), ReplyDropReason::Expired);
        let Some(deadline) = batch.iter().map(|waiting| waiting.response.expires_at()).min() else { return };
        let deadline = deadline.min(Instant::now() + COMMIT_TIMEOUT);
        let mut issue = self.command(&batch);
        if matches!(&issue.selector, Selector::Agents(agents) if agents.is_empty()) {
            return batch.into_iter().for_each(|waiting| waiting.response.ticket.sent()); // all agents have got copies
        }
        // After an unknown outcome, only the same change with the same id is safe.
        let (id, mut is_unknown) = (ChangeId::new(rand::random()), false);
        let dropped = loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                if is_unknown {
                    break ReplyDropReason::Unknown;
                }
                return self.give_back(batch).await;
            }
            if !is_unknown {
                issue.send_within = LIFETIME.saturating_sub(batch[0].response.since.elapsed()).into();
            }
            let (change, until) = (Change::IssueCommand(issue.clone()), Instant::now() + left.min(ATTEMPT_TIMEOUT));
            match self.replica.propose_as(id, change, until).await {
                Ok(proposed) => match proposed.outcome {
                    Outcome::IssuedUnderKey(issued) => return self.accepted(batch, &issued, proposed.index),
                    Outcome::Refused(Refusal::UnknownAgent) => break ReplyDropReason::UnknownAgent,
                    Outcome::Refused(Refusal::NotActive) => break ReplyDropReason::NoAgents,
                    Outcome::Refused(Refusal::RetiredResponse | Refusal::UnknownResponse) => {
                        break ReplyDropReason::NoProgram;
                    }
                    Outcome::Refused(Refusal::TooManyDeliveries) => break ReplyDropReason::Busy,
                    other => {
                        tracing::error!(outcome = ?other, "unexpected outcome, active responses dropped");
                        break ReplyDropReason::Failed;
                    }
                },
                Err(ProposeError::NotApplied(NotApplied::NoLeader)) if !is_unknown => {
                    return self.give_back(batch).await;
                }
                Err(ProposeError::NotApplied(NotApplied::TooLarge)) => break ReplyDropReason::TooLong,
                Err(ProposeError::NotApplied(NotApplied::Stopping)) if !is_unknown => break ReplyDropReason::Stopped,
                Err(ProposeError::NotApplied(NotApplied::Stopping) | ProposeError::Stopped) => {
                    break ReplyDropReason::Unknown;
                }
                Err(ProposeError::NotApplied(_)) => {}
                Err(ProposeError::OutcomeUnknown) => is_unknown = true,
            }
            sleep(RETRY_DELAY).await;
        };
        lose(batch, dropped);
    }

    /// Returns the command for a batch, which is not empty.
    fn command(&self, batch: &[Waiting]) -> IssueCommand {
        let responses = || batch.iter().map(|waiting| &waiting.response);
        let agents: Option<Vec<_>> = responses().map(|response| response.agent).collect();
        let message =
            |response: &Response| TriggeredMessage { agent: response.agent, payload: response.payload.to_vec() };
        let Response { program, served, .. } = &batch[0].response;
        let remaining = served.as_ref().filter(|served| !served.is_empty()).map(|served| {
            let control = self.replica.view().control;
            let others = control.agents().iter().map(|agent| agent.id).filter(|agent| !served.contains(agent));
            Vec::from_iter(active_agents(others, &control, &UncommittedSessions::new(), program.format))
        });
        let selector = agents.or(remaining).map_or(Selector::All, Selector::Agents);
        program.command(&self.daemon, selector, responses().map(message).collect())
    }

    /// Handles the responses of an accepted command. Those for unknown agents, for agents without the program, and for
    /// agents above their share are lost.
    fn accepted(&self, batch: Vec<Waiting>, issued: &IssuedUnderKey, index: LogIndex) {
        for Response { agent, ticket, .. } in batch.into_iter().map(|waiting| waiting.response) {
            match issued.refused.iter().find(|refused| Some(refused.agent) == agent).map(|refused| refused.refusal) {
                Some(Refusal::UnknownAgent) => ticket.lost(ReplyDropReason::UnknownAgent),
                Some(Refusal::TooManyDeliveries) => ticket.lost(ReplyDropReason::Busy),
                Some(_) => ticket.lost(ReplyDropReason::NoProgram),
                None => {
                    self.metrics.responses_committed.inc();
                    self.committed.add(Committed { command: issued.command, index, agent, ticket });
                }
            }
        }
    }
}

fn lose(responses: impl IntoIterator<Item = Waiting>, cause: ReplyDropReason) {
    responses.into_iter().for_each(|waiting| waiting.response.ticket.lost(cause));
}

/// Returns the responses of each command: those with the same program, format and age, in their order. Each response for all
/// agents is a command of its own.
fn batches(responses: impl IntoIterator<Item = Waiting>, most_bytes: usize) -> Vec<Vec<Waiting>> {
    let now = Instant::now();
    // For each program and age, the position and the size of its last batch.
    let (mut batches, mut open) = (Vec::<Vec<Waiting>>::new(), BTreeMap::<_, (usize, usize)>::new());
    for waiting in responses {
        let Response { agent, program, payload, since, .. } = &waiting.response;
        let key = (program.clone(), now.saturating_duration_since(*since).as_secs() / AGE_RANGE.as_secs());
        match open.get_mut(&key).filter(|(_, size)| agent.is_some() && size + payload.len() <= most_bytes) {
            Some((index, size)) => {
                *size += payload.len();
                batches[*index].push(waiting);
            }
            None => {
                if agent.is_some() {
                    open.insert(key, (batches.len(), payload.len()));
                }
                batches.push(vec![waiting]);
            }
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use muster_control::{AgentId, MessageFormat};
    use prometheus_client::registry::Registry;

    use super::*;
    use crate::v4::analysis_replies::ledger::ResponseLedger;
    use crate::v4::analysis_replies::response::Program;

    fn response(agent: Option<u32>, program: &str, bytes: usize) -> Response {
        let program = Program { name: program.parse().unwrap(), format: Some(MessageFormat::ExecdJson) };
        Response {
            agent: agent.map(AgentId::new),
            program,
            payload: vec![b'x'; bytes].into(),
            since: Instant::now(),
            served: None,
            ticket: ResponseLedger::new(Metrics::default()).receive(None),
        }
    }

    /// Returns the program, the agents and the number of messages of each command.
    fn batched(responses: impl IntoIterator<Item = Response>) -> Vec<(String, Vec<u32>, usize)> {
        let limit = ResponseLimit::default();
        let waiting = |response| Waiting { reserved: limit.reserve(&response).unwrap(), response };
        let summary = |batch: Vec<Waiting>| {
            let agents = batch.iter().filter_map(|waiting| waiting.response.agent).map(AgentId::get).collect();
            (batch[0].response.program.name.to_string(), agents, batch.len())
        };
        batches(responses.into_iter().map(waiting), COMMAND_BYTES).into_iter().map(summary).collect()
    }

    #[test]
    fn responses_are_batched_by_program_except_broadcasts() {
        let responses = [
            response(Some(1), "drop0", 1),
            response(Some(2), "deny0", 1),
            response(None, "drop0", 1),
            response(Some(3), "drop0", 1),
            response(Some(1), "drop0", 1),
            response(None, "drop0", 1),
        ];
        let expected = [("drop0", vec![1, 3, 1], 3), ("deny0", vec![2], 1), ("drop0", vec![], 1), ("drop0", vec![], 1)];
        assert_eq!(batched(responses), expected.map(|(program, agents, count)| (program.to_owned(), agents, count)));
    }

    #[test]
    fn old_response_still_waits_in_a_command_of_its_own() {
        let old = Response { since: Instant::now() - Duration::from_secs(100), ..response(Some(1), "drop0", 1) };
        assert!(old.expires_at() > Instant::now());
        assert_eq!(batched([old, response(Some(2), "drop0", 1)]).len(), 2);
    }

    #[test]
    fn batched_command_fits_the_write_backlog() {
        let sizes = [COMMAND_BYTES / 2, COMMAND_BYTES / 2, 1, COMMAND_BYTES + 1, 1];
        let counts = batched(sizes.map(|bytes| response(Some(1), "drop0", bytes))).into_iter().map(|batch| batch.2);
        assert_eq!(counts.collect::<Vec<_>>(), [2, 1, 1, 1]);
    }

    #[test]
    fn response_beyond_the_share_is_dropped_and_counted() {
        let mut registry = Registry::default();
        let ledger = ResponseLedger::new(Metrics::register(&mut registry));
        let (queue, receiver) = ResponseQueue::new(ResponseLimit::new(8, 40));
        // The second one exceeds the bytes, the last one the number.
        for bytes in [4, 7, 4, 1] {
            queue.push(Response { ticket: ledger.receive(None), ..response(Some(1), "drop0", bytes) });
        }
        queue.push(response(Some(2), "drop0", 10));
        assert_eq!(receiver.len(), 3, "another agent has its own share");
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(text.contains("muster_analysis_answers_dropped_total{cause=\"busy\"} 2\n"), "{text}");
    }
}
