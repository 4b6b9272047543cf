//! Records in the log the active responses that this node has delivered by itself.
//!
//! A record has no message, and makes no node send anything. It waits in memory until the cluster has a quorum.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use muster_control::{AgentId, Change, ChangeId, DirectDelivery, IssueCommand, Outcome, Selector, UserName};
use muster_net::LogThrottle;
use muster_raft::{NotApplied, ProposeError, Replica};
use muster_spool::{AgentShare, AgentShares};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::response::Program;
use super::response_limit::{MAX_WAITING, in_shares};
use crate::v4::metrics::Metrics;

/// Minimum interval between two batches.
const BATCH_INTERVAL: Duration = Duration::from_millis(10);

/// Largest number of records in a batch.
const BATCH_LIMIT: usize = 1_024;

/// Timeout for one attempt to commit a command.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay before the next attempt.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Shortest time between two log messages about dropped records.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The result of one response.
struct Record {
    program: Program,
    delivery: DirectDelivery,
    /// Its part of [`MAX_WAITING`], which also names the agent.
    place: AgentShare,
}

/// Queue of the records that wait for the log.
pub(super) struct RecordQueue {
    waiting: mpsc::Sender<Record>,
    places: AgentShares,
    counts: Arc<RecordCounts>,
}

/// Proposes the records of a queue.
pub(super) struct Recorder {
    waiting: mpsc::Receiver<Record>,
    counts: Arc<RecordCounts>,
}

/// Counts the records. A dropped record is no lost response: the cluster only does not list the response.
struct RecordCounts {
    metrics: Metrics,
    log: LogThrottle,
    /// Number of records that are neither committed nor dropped.
    open: AtomicUsize,
}

impl Drop for RecordCounts {
    fn drop(&mut self) {
        let count = *self.open.get_mut();
        if count > 0 {
            self.metrics.responses_unrecorded.inc_by(count as u64);
            tracing::warn!(count, "node stops with records of active responses, the cluster may not list them");
        }
    }
}

impl RecordCounts {
    fn add(&self, recorded: usize, dropped: usize) {
        self.open.fetch_sub(recorded + dropped, Ordering::Relaxed);
        self.metrics.responses_committed.inc_by(recorded as u64);
        self.metrics.responses_unrecorded.inc_by(dropped as u64);
        if dropped > 0
            && let Some(suppressed) = self.log.pass(Instant::now())
        {
            tracing::warn!(
                count = dropped,
                suppressed,
                "record of an active response dropped, the cluster will not list it"
            );
        }
    }
}

impl RecordQueue {
    /// Creates a queue and its recorder.
    pub(super) fn new(metrics: Metrics) -> (Self, Recorder) {
        let counts = Arc::new(RecordCounts { metrics, log: LogThrottle::new(LOG_INTERVAL), open: AtomicUsize::new(0) });
        let (sender, waiting) = mpsc::channel(MAX_WAITING);
        let queue = Self { waiting: sender, places: in_shares(MAX_WAITING), counts: counts.clone() };
        (queue, Recorder { waiting, counts })
    }

    /// Adds a record. If the limits do not allow it, it is dropped, counted and logged.
    pub(super) fn push(&self, agent: AgentId, program: Program, delivery: DirectDelivery) {
        self.counts.open.fetch_add(1, Ordering::Relaxed);
        let record = self.places.take(agent, 1).ok().map(|place| Record { program, delivery, place });
        if record.is_none_or(|record| self.waiting.try_send(record).is_err()) {
            self.counts.add(0, 1);
        }
    }
}

impl Recorder {
    /// Runs until the queue is dropped and empty. `daemon` is the issuer of the commands.
    pub(super) async fn run(mut self, replica: Replica, daemon: UserName) {
        let mut taken = Vec::new();
        while self.waiting.recv_many(&mut taken, BATCH_LIMIT).await > 0 {
            let next = Instant::now() + BATCH_INTERVAL;
            for records in combined(taken.drain(..)) {
                let agents: Vec<AgentId> = records.iter().map(|record| record.place.agent()).collect();
                let issue = records[0].program.command(&daemon, Selector::Agents(agents.clone()), Vec::new());
                let change = Change::IssueCommand(IssueCommand { direct: Some(records[0].delivery), ..issue });
                let recorded = match commit(&replica, change).await {
                    Some(Outcome::IssuedUnderKey(issued)) => {
                        let is_refused = |agent: AgentId| issued.refused.iter().any(|refused| refused.agent == agent);
                        agents.iter().filter(|agent| !is_refused(**agent)).count()
                    }
                    _ => 0,
                };
                self.counts.add(recorded, agents.len() - recorded);
            }
            sleep_until(next).await;
        }
    }
}

/// Proposes a change until it has an outcome. Returns `None` if no attempt can succeed.
///
/// All attempts have the same id. If the others continue for minutes without this node, they forget that id, and the
/// record may be duplicated. That is better than to give up and lose it, because a record sends nothing.
async fn commit(replica: &Replica, change: Change) -> Option<Outcome> {
    let id = ChangeId::new(rand::random());
    loop {
        if replica.status().leader.is_some() {
            match replica.propose_as(id, change.clone(), Instant::now() + ATTEMPT_TIMEOUT).await {
                Ok(proposed) => return Some(proposed.outcome),
                Err(ProposeError::Stopped | ProposeError::NotApplied(NotApplied::Stopping | NotApplied::TooLarge)) => {
                    return None;
                }
                Err(error) => tracing::debug!(%error, "record of active responses not committed, retrying"),
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns the records of each command: those of one second with the same program and result.
fn combined(records: impl IntoIterator<Item = Record>) -> Vec<Vec<Record>> {
    let mut commands = BTreeMap::<_, Vec<Record>>::new();
    for record in records {
        let key = (record.delivery.at.as_secs(), record.program.clone(), record.delivery.result);
        commands.entry(key).or_default().push(record);
    }
    commands.into_values().collect()
}

#[cfg(test)]
mod tests {
    use muster_control::{DirectResult, Timestamp};

    use super::*;

    fn push(queue: &RecordQueue, agent: u32, program: &str, result: DirectResult, millis: u64) {
        let program = Program { name: program.parse().unwrap(), format: None };
        queue.push(AgentId::new(agent), program, DirectDelivery { result, at: Timestamp::from_millis(millis) });
    }

    #[test]
    fn records_are_combined_by_second_program_and_result() {
        let (queue, mut recorder) = RecordQueue::new(Metrics::default());
        push(&queue, 1, "drop0", DirectResult::Written, 0);
        push(&queue, 2, "drop0", DirectResult::Unproven, 1);
        push(&queue, 3, "host0", DirectResult::Written, 2);
        push(&queue, 4, "drop0", DirectResult::Written, 999);
        push(&queue, 5, "drop0", DirectResult::Written, 1_000);
        let commands = combined(std::iter::from_fn(|| recorder.waiting.try_recv().ok()));
        let agents = |records: &Vec<Record>| records.iter().map(|record| record.place.agent().get()).collect();
        assert_eq!(commands.iter().map(agents).collect::<Vec<Vec<_>>>(), [vec![1, 4], vec![2], vec![3], vec![5]]);
    }

    #[test]
    fn records_that_wait_at_a_stop_are_counted() {
        let metrics = Metrics::default();
        let (queue, recorder) = RecordQueue::new(metrics.clone());
        push(&queue, 1, "drop0", DirectResult::Written, 0);
        drop((queue, recorder));
        assert_eq!(metrics.responses_unrecorded.get(), 1);
    }

    #[test]
    fn waiting_records_are_limited_for_each_agent_and_in_total() {
        let metrics = Metrics::default();
        let (queue, recorder) = RecordQueue::new(metrics.clone());
        for agent in 1..=5 {
            (0..=MAX_WAITING / 4).for_each(|_| push(&queue, agent, "drop0", DirectResult::Written, 0));
            assert_eq!(recorder.waiting.len(), MAX_WAITING / 4 * agent.min(4) as usize);
        }
        assert_eq!(metrics.responses_unrecorded.get(), MAX_WAITING as u64 / 4 + 5);
    }
}
