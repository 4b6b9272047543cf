//! Records in the log the active responses that this node has delivered by itself.
//!
//! A record has no message, and makes no node send anything. It waits until the cluster has a quorum, also across a stop
//! or a kill of the node.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use minicbor::{Decode, Encode};
use muster_control::{AgentId, Change, ChangeId, DirectDelivery, IssueCommand, Outcome, Selector, UserName};
use muster_net::{LogThrottle, StateFile};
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
#[derive(Clone, Encode, Decode)]
struct Record {
    /// Position in the queue. It is unique in the cluster, because each process starts at a random position.
    #[n(0)]
    number: u64,
    #[n(1)]
    agent: AgentId,
    #[n(2)]
    program: Program,
    #[n(3)]
    delivery: DirectDelivery,
}

/// Queue of the records that wait for the log.
pub(super) struct RecordQueue {
    records: Arc<Records>,
    next_number: AtomicU64,
    wake: mpsc::Sender<()>,
}

/// Proposes the records of a queue.
pub(super) struct Recorder {
    records: Arc<Records>,
    woken: mpsc::Receiver<()>,
}

struct Records {
    /// The records by number, each with its part of [`MAX_WAITING`].
    waiting: Mutex<BTreeMap<u64, (Record, AgentShare)>>,
    places: AgentShares,
    metrics: Metrics,
    log: LogThrottle,
}

impl Records {
    /// Adds a record. If the limits do not allow it, it is dropped, counted and logged.
    fn add(&self, record: Record) {
        match self.places.take(record.agent, 1) {
            Ok(place) => _ = self.waiting().insert(record.number, (record, place)),
            Err(_) => self.count_dropped(1),
        }
    }

    fn first(&self, count: usize) -> Vec<Record> {
        self.waiting().values().take(count).map(|(record, _)| record.clone()).collect()
    }

    /// A dropped record is no lost response: the cluster only does not list the response.
    fn count_dropped(&self, count: usize) {
        self.metrics.responses_unrecorded.inc_by(count as u64);
        if count > 0
            && let Some(suppressed) = self.log.pass(Instant::now())
        {
            tracing::warn!(count, suppressed, "record of an active response dropped, the cluster will not list it");
        }
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<u64, (Record, AgentShare)>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RecordQueue {
    /// Creates a queue and its recorder.
    pub(super) fn new(metrics: Metrics) -> (Self, Recorder) {
        let (places, log) = (in_shares(MAX_WAITING), LogThrottle::new(LOG_INTERVAL));
        let records = Arc::new(Records { waiting: Mutex::default(), places, metrics, log });
        let (wake, woken) = mpsc::channel(1);
        let queue = Self { records: Arc::clone(&records), next_number: AtomicU64::new(rand::random()), wake };
        (queue, Recorder { records, woken })
    }

    /// Adds the records that the previous process has left in a file, and keeps the file current.
    pub(super) fn keep_in(&self, path: Option<PathBuf>) -> StateFile {
        let earlier: Vec<Record> = minicbor::decode(&StateFile::read(path.as_deref())).unwrap_or_default();
        earlier.into_iter().for_each(|record| self.records.add(record));
        let records = Arc::clone(&self.records);
        StateFile::start(path, move || {
            let all = records.first(MAX_WAITING);
            if all.is_empty() { Vec::new() } else { minicbor::to_vec(all).expect("writing to a vector cannot fail") }
        })
    }

    /// Adds the record of a response.
    pub(super) fn push(&self, agent: AgentId, program: Program, delivery: DirectDelivery) {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.records.add(Record { number, agent, program, delivery });
        _ = self.wake.try_send(()); // if the channel is full, the recorder wakes anyway
    }
}

impl Recorder {
    /// Runs until the queue is dropped and empty, or the replica stops. `daemon` is the issuer of the commands.
    pub(super) async fn run(mut self, replica: Replica, daemon: UserName) {
        loop {
            let (batch, next) = (self.records.first(BATCH_LIMIT), Instant::now() + BATCH_INTERVAL);
            if batch.is_empty() {
                let Some(()) = self.woken.recv().await else { return };
                continue;
            }
            for records in combined(batch) {
                let Some(recorded) = commit(&replica, &daemon, &records).await else { return };
                self.records.metrics.responses_committed.inc_by(recorded as u64);
                self.records.count_dropped(records.len() - recorded);
                records.iter().for_each(|record| _ = self.records.waiting().remove(&record.number));
            }
            sleep_until(next).await;
        }
    }
}

/// Proposes the command of these records until it has an outcome. Returns the number of records that the cluster has
/// accepted, or `None` if the replica stops.
///
/// All attempts have the same id, also those of the next process. If the others continue for minutes without this node,
/// they forget that id, and the record may be duplicated. That is better than to lose it, because a record sends nothing.
async fn commit(replica: &Replica, daemon: &UserName, records: &[Record]) -> Option<usize> {
    let first = &records[0];
    let id = ChangeId::new(((u128::from(first.number) << 64) | records.len() as u128).to_be_bytes());
    let agents = Selector::Agents(records.iter().map(|record| record.agent).collect());
    let issue = IssueCommand { direct: Some(first.delivery), ..first.program.command(daemon, agents, Vec::new()) };
    let change = Change::IssueCommand(issue);
    loop {
        if replica.status().leader.is_some() {
            let proposed = replica.propose_as(id, change.clone(), Instant::now() + ATTEMPT_TIMEOUT).await;
            match proposed.map(|proposed| proposed.outcome) {
                Ok(Outcome::IssuedUnderKey(issued)) => {
                    let is_refused = |agent: AgentId| issued.refused.iter().any(|refused| refused.agent == agent);
                    return Some(records.iter().filter(|record| !is_refused(record.agent)).count());
                }
                Ok(_) | Err(ProposeError::NotApplied(NotApplied::TooLarge)) => return Some(0),
                Err(ProposeError::Stopped | ProposeError::NotApplied(NotApplied::Stopping)) => return None,
                Err(error) => tracing::debug!(%error, "record of active responses not committed, retrying"),
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns the records of each command: those of one second with the same program and result.
fn combined(records: Vec<Record>) -> Vec<Vec<Record>> {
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
        let (queue, _recorder) = RecordQueue::new(Metrics::default());
        push(&queue, 1, "drop0", DirectResult::Written, 0);
        push(&queue, 2, "drop0", DirectResult::Unproven, 1);
        push(&queue, 3, "host0", DirectResult::Written, 2);
        push(&queue, 4, "drop0", DirectResult::Written, 999);
        push(&queue, 5, "drop0", DirectResult::Written, 1_000);
        let commands = combined(queue.records.first(BATCH_LIMIT));
        let agents = |records: &Vec<Record>| records.iter().map(|record| record.agent.get()).collect();
        assert_eq!(commands.iter().map(agents).collect::<Vec<Vec<_>>>(), [vec![1, 4], vec![2], vec![3], vec![5]]);
    }

    #[test]
    fn waiting_records_are_limited_for_each_agent_and_in_total() {
        let metrics = Metrics::default();
        let (queue, _recorder) = RecordQueue::new(metrics.clone());
        for agent in 1..=5 {
            (0..=MAX_WAITING / 4).for_each(|_| push(&queue, agent, "drop0", DirectResult::Written, 0));
            assert_eq!(queue.records.waiting().len(), MAX_WAITING / 4 * agent.min(4) as usize);
        }
        assert_eq!(metrics.responses_unrecorded.get(), MAX_WAITING as u64 / 4 + 5);
    }
}
