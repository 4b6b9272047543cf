//! Proposes the active responses that rules triggered. They reach an agent on any node through the log.
//!
//! The first one after a quiet period is proposed at once. Under load, one command contains the responses of a few
//! milliseconds with the same program. Nothing is proposed again if the cluster may have accepted it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{
    ActiveResponse, AgentId, Change, ChangeId, CommandKind, IssueCommand, IssuedUnderKey, MessageFormat, Millis,
    NodeName, Outcome, Refusal, ResponseName, Selector, Shared, TriggeredMessage, TriggeredResponse, UserName,
};
use muster_net::LogThrottle;
use muster_raft::{NotApplied, ProposeError, Replica};
use muster_spool::{AgentShare, AgentShares};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::v4::metrics::Metrics;
use crate::v4::session::ReplyDropReason;

/// Time after which a response is not delivered any more. A blocked address may belong to somebody else by then.
const LIFETIME: Duration = Duration::from_secs(30);

/// Largest number of responses that wait for the log.
const MAX_WAITING: usize = 30_000;

/// Largest number of their bytes.
const MAX_WAITING_BYTES: usize = 64 << 20;

/// Minimum interval between two batches.
const BATCH_INTERVAL: Duration = Duration::from_millis(10);

/// Largest number of responses in a batch.
const BATCH_LIMIT: usize = 1_024;

/// Largest number of commands in flight. A slow cluster gets larger commands instead of more.
const COMMANDS_AT_ONCE: usize = 4;

/// Largest size of the messages in a command, in bytes. A single message may be larger.
const COMMAND_BYTES: usize = 48 << 10;

/// Delay after a proposal that was certainly not applied.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Time for the last batches when the node stops.
const FINISH_WITHIN: Duration = Duration::from_secs(2);

/// Shortest time between two log messages about dropped responses.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// One active response.
pub(super) struct Response {
    /// Agent that receives it. With `None`, all active agents receive it.
    pub(super) agent: Option<AgentId>,
    pub(super) program: ResponseName,
    pub(super) format: Option<MessageFormat>,
    pub(super) payload: Vec<u8>,
}

/// A response that waits for the log.
struct Waiting {
    response: Response,
    since: Instant,
    /// Its part of [`MAX_WAITING`] and of [`MAX_WAITING_BYTES`].
    reserved: (AgentShare, AgentShare),
}

/// Queue of the responses that wait for the log.
pub(super) struct ResponseQueue {
    waiting: mpsc::Sender<Waiting>,
    places: AgentShares,
    bytes: AgentShares,
    drops: Arc<DropLog>,
    task: JoinHandle<()>,
}

/// Counts and logs dropped responses.
struct DropLog {
    metrics: Metrics,
    throttle: LogThrottle,
}

/// Proposes the batches.
struct Proposer {
    replica: Replica,
    /// Largest size of the messages in a command, in bytes.
    command_bytes: usize,
    daemon: UserName,
    metrics: Metrics,
    drops: Arc<DropLog>,
}

/// Responses that become one command.
struct Batch {
    selector: Selector,
    program: ResponseName,
    response: TriggeredResponse,
    /// Arrival of the oldest one.
    since: Instant,
    reserved: Vec<(AgentShare, AgentShare)>,
}

impl ResponseQueue {
    /// Starts the task that proposes responses of the analysis daemon on this node. An agent gets a command as a whole,
    /// so a command is not larger than the `longest` message for a connection.
    pub(super) fn start(node: &NodeName, longest: usize, replica: Replica, metrics: Metrics) -> Self {
        let (waiting, receiver) = mpsc::channel(MAX_WAITING);
        let drops = Arc::new(DropLog { metrics: metrics.clone(), throttle: LogThrottle::new(LOG_INTERVAL) });
        let daemon = UserName::of_analysis_daemon(node);
        let command_bytes = longest.min(COMMAND_BYTES);
        let proposer = Proposer { replica, command_bytes, daemon, metrics, drops: drops.clone() };
        let task = tokio::spawn(Arc::new(proposer).run(receiver));
        Self { waiting, places: in_shares(MAX_WAITING), bytes: in_shares(MAX_WAITING_BYTES), drops, task }
    }

    /// Adds a response. If the limits do not allow it, it is dropped, counted and logged.
    pub(super) fn push(&self, response: Response) {
        let agent = response.agent.unwrap_or(AgentId::MANAGER); // responses for all agents have one share
        let reserved = self.places.take(agent, 1).ok().zip(self.bytes.take(agent, response.payload.len()).ok());
        let waiting = reserved.map(|reserved| Waiting { response, since: Instant::now(), reserved });
        if waiting.is_none_or(|waiting| self.waiting.try_send(waiting).is_err()) {
            self.drops.record(ReplyDropReason::Busy, 1);
        }
    }

    /// Counts and logs a response that cannot be proposed.
    pub(super) fn drop_one(&self, cause: ReplyDropReason) {
        self.drops.record(cause, 1);
    }

    /// Proposes the waiting responses, and stops the task.
    pub(super) async fn finish(self) {
        drop(self.waiting);
        let abort = self.task.abort_handle();
        if timeout(FINISH_WITHIN, self.task).await.is_err() {
            tracing::warn!("shutdown timeout reached, waiting active responses are lost");
            abort.abort();
        }
    }
}

/// Returns a limit of which the responses for one agent may use a quarter. An agent causes them with its events, and must
/// not keep other agents from getting theirs.
fn in_shares(total: usize) -> AgentShares {
    AgentShares::new(total / 4, total)
}

impl DropLog {
    fn record(&self, cause: ReplyDropReason, count: usize) {
        if count == 0 {
            return;
        }
        let cause = cause.label();
        self.metrics.replies_dropped(cause, count as u64);
        if let Some(suppressed) = self.throttle.pass(Instant::now()) {
            tracing::warn!(cause, count, suppressed, "active response of the analysis daemon dropped");
        }
    }
}

impl Proposer {
    async fn run(self: Arc<Self>, mut waiting: mpsc::Receiver<Waiting>) {
        let (mut proposals, mut taken) = (JoinSet::new(), Vec::new());
        while waiting.recv_many(&mut taken, BATCH_LIMIT).await > 0 {
            let next = Instant::now() + BATCH_INTERVAL;
            for batch in batches(taken.drain(..), self.command_bytes) {
                while proposals.len() >= COMMANDS_AT_ONCE {
                    proposals.join_next().await;
                }
                proposals.spawn(Arc::clone(&self).propose(batch));
            }
            sleep_until(next).await;
        }
        while proposals.join_next().await.is_some() {}
    }

    /// Proposes a batch until it is accepted or has expired.
    async fn propose(self: Arc<Self>, batch: Batch) {
        let Batch { selector, program, response, since, reserved } = batch;
        let (count, deadline) = (response.messages.len(), since + LIFETIME);
        let program = ActiveResponse { command: program, arguments: Vec::new(), alert: None };
        let issue = IssueCommand {
            active_response: Some(Shared::new(program)),
            triggered: Some(Shared::new(response)),
            ..IssueCommand::new(CommandKind::ActiveResponse, selector, Some(self.daemon.clone()), Millis::default())
        };
        let dropped = loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break ReplyDropReason::Expired;
            }
            let change = Change::IssueCommand(IssueCommand { send_within: left.into(), ..issue.clone() });
            match self.replica.propose_as(ChangeId::new(rand::random()), change, deadline).await {
                Ok(proposed) => match proposed.outcome {
                    Outcome::IssuedUnderKey(issued) => return self.accepted(&issue, &issued),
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
                Err(ProposeError::NotApplied(NotApplied::Upgrading)) => break ReplyDropReason::Upgrading,
                Err(ProposeError::NotApplied(NotApplied::TooLarge)) => break ReplyDropReason::TooLong,
                Err(ProposeError::NotApplied(NotApplied::Stopping)) => break ReplyDropReason::Gone,
                Err(ProposeError::NotApplied(_)) => sleep(RETRY_DELAY).await,
                Err(ProposeError::OutcomeUnknown | ProposeError::Stopped) => break ReplyDropReason::Unknown,
            }
        };
        drop(reserved);
        self.drops.record(dropped, count);
    }

    /// Counts the responses of an accepted command. Those for unknown agents, for agents without the program, and for
    /// agents above their share are dropped.
    fn accepted(&self, issue: &IssueCommand, issued: &IssuedUnderKey) {
        let messages = issue.triggered.as_ref().map_or(&[][..], |response| &response.messages[..]);
        let refusal = |message: &TriggeredMessage| {
            issued.refused.iter().find(|refused| Some(refused.agent) == message.agent).map(|refused| refused.refusal)
        };
        let refusals: Vec<Refusal> = messages.iter().filter_map(refusal).collect();
        let count = |cause| refusals.iter().filter(|refusal| **refusal == cause).count();
        let (unknown, busy) = (count(Refusal::UnknownAgent), count(Refusal::TooManyDeliveries));
        self.metrics.responses_committed.inc_by((messages.len() - refusals.len()) as u64);
        self.drops.record(ReplyDropReason::UnknownAgent, unknown);
        self.drops.record(ReplyDropReason::NoProgram, refusals.len() - unknown - busy);
        self.drops.record(ReplyDropReason::Busy, busy);
    }
}

/// Combines responses with the same program and format, in their order. Each response for all agents is a command of its
/// own.
fn batches(waiting: impl IntoIterator<Item = Waiting>, most_bytes: usize) -> Vec<Batch> {
    let (mut batches, mut open) = (Vec::<(Batch, usize)>::new(), BTreeMap::<_, usize>::new());
    for Waiting { response: Response { agent, program, format, payload }, since, reserved } in waiting {
        let (bytes, key) = (payload.len(), (program.clone(), format));
        let message = TriggeredMessage { agent, payload };
        let index = agent.and_then(|_| open.get(&key).copied());
        let index = index.filter(|index| batches.get(*index).is_some_and(|(_, size)| size + bytes <= most_bytes));
        if let (Some(index), Some(agent)) = (index, agent) {
            let (batch, size) = &mut batches[index];
            *size += bytes;
            batch.response.messages.push(message);
            batch.reserved.push(reserved);
            if let Selector::Agents(agents) = &mut batch.selector {
                agents.push(agent);
            }
            continue;
        }
        if agent.is_some() {
            open.insert(key, batches.len());
        }
        let selector = agent.map_or(Selector::All, |agent| Selector::Agents(vec![agent]));
        let response = TriggeredResponse { format, messages: vec![message] };
        batches.push((Batch { selector, program, response, since, reserved: vec![reserved] }, bytes));
    }
    batches.into_iter().map(|(batch, _)| batch).collect()
}

#[cfg(test)]
mod tests {
    use prometheus_client::registry::Registry;

    use super::*;

    fn waiting(agent: Option<u32>, program: &str, bytes: usize) -> Waiting {
        let share = || in_shares(0).take(AgentId::MANAGER, 0).unwrap();
        let reserved = (share(), share());
        let format = Some(MessageFormat::ExecdJson);
        let response = Response {
            agent: agent.map(AgentId::new),
            program: program.parse().unwrap(),
            format,
            payload: vec![b'x'; bytes],
        };
        Waiting { response, since: Instant::now(), reserved }
    }

    /// Returns the program, the agents and the number of messages of each command.
    fn batched(responses: impl IntoIterator<Item = Waiting>) -> Vec<(String, Vec<u32>, usize)> {
        let agents = |selector: Selector| -> Vec<u32> {
            let Selector::Agents(agents) = selector else { return Vec::new() };
            agents.iter().map(|agent| agent.get()).collect()
        };
        let summary = |batch: Batch| (batch.program.to_string(), agents(batch.selector), batch.response.messages.len());
        batches(responses, COMMAND_BYTES).into_iter().map(summary).collect()
    }

    #[tokio::test]
    async fn responses_are_batched_by_program_except_broadcasts() {
        let responses = [
            waiting(Some(1), "drop0", 1),
            waiting(Some(2), "deny0", 1),
            waiting(None, "drop0", 1),
            waiting(Some(3), "drop0", 1),
            waiting(Some(1), "drop0", 1),
            waiting(None, "drop0", 1),
        ];
        let expected = [("drop0", vec![1, 3, 1], 3), ("deny0", vec![2], 1), ("drop0", vec![], 1), ("drop0", vec![], 1)];
        assert_eq!(batched(responses), expected.map(|(program, agents, count)| (program.to_owned(), agents, count)));
    }

    #[tokio::test]
    async fn batched_command_fits_the_write_backlog() {
        let sizes = [COMMAND_BYTES / 2, COMMAND_BYTES / 2, 1, COMMAND_BYTES + 1, 1];
        let counts = batched(sizes.map(|bytes| waiting(Some(1), "drop0", bytes))).into_iter().map(|batch| batch.2);
        assert_eq!(counts.collect::<Vec<_>>(), [2, 1, 1, 1]);
    }

    #[tokio::test]
    async fn response_beyond_the_share_is_dropped_and_counted() {
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry);
        let drops = Arc::new(DropLog { metrics, throttle: LogThrottle::new(LOG_INTERVAL) });
        let (sender, receiver) = mpsc::channel(8);
        let task = tokio::spawn(async {});
        let queue = ResponseQueue { waiting: sender, places: in_shares(8), bytes: in_shares(40), drops, task };
        // The second one exceeds the bytes, the last one the number.
        for bytes in [4, 7, 4, 1] {
            queue.push(waiting(Some(1), "drop0", bytes).response);
        }
        queue.push(waiting(Some(2), "drop0", 10).response);
        assert_eq!(receiver.len(), 3, "another agent has its own share");
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(text.contains("muster_analysis_answers_dropped_total{cause=\"busy\"} 2\n"), "{text}");
    }
}
