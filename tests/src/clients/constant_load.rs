//! Clients that send requests at a constant rate, also while earlier requests are open. Therefore they measure every
//! interruption of the service.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::clients::api::Api;
use crate::cluster::Cluster;
use crate::consistency::checker::{CheckedObject, longest_gap};
use crate::consistency::register::Register;
use crate::consistency::write_outcomes::WriteOutcome;
use crate::until;

/// Interval between two writes, and between two reads.
const INTERVAL: Duration = Duration::from_millis(10);

/// Limit of open requests for each node. Above it, the node gets no further requests.
const MAX_OPEN_REQUESTS: usize = 30;

/// Attempts for a write. The second attempt goes to the next node.
const ATTEMPTS: usize = 2;

/// Timeout until the first successful operation.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A write and a read in each interval, each time at the next node.
#[derive(Debug)]
pub struct ConstantLoad {
    shared: Arc<SharedState>,
    /// Stops the load when this is dropped.
    stop: DropGuard,
    beat: JoinHandle<()>,
}

#[derive(Debug)]
struct SharedState {
    nodes: Vec<(Api, Semaphore)>,
    object: CheckedObject,
    record: Mutex<Record>,
}

/// Results of all operations.
#[derive(Debug, Default)]
struct Record {
    register: Register,
    values: usize,
    /// Start of each write that has not ended, by its turn.
    open_writes: BTreeMap<usize, Instant>,
    /// Start of the first attempt of each acknowledged write, and the duration of all its attempts.
    write_durations: Vec<(Instant, Duration)>,
    /// Start and end of each acknowledged attempt to write, in the order of the ends.
    writes: Vec<[Instant; 2]>,
    /// Start and end of each successful read, in the order of the ends.
    reads: Vec<[Instant; 2]>,
    failed: usize,
}

impl SharedState {
    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().expect("no thread panicked with the lock")
    }

    /// Writes a new, unique value.
    async fn write_at(&self, api: &Api) -> WriteOutcome {
        let value = {
            let mut record = self.record();
            record.values += 1;
            format!("beat-{}", record.values)
        };
        let began = Instant::now();
        let outcome = self.object.write(api, &value).await;
        let ended = Instant::now();
        let mut record = self.record();
        record.register.wrote(&value, began, ended, outcome);
        if outcome == WriteOutcome::Acknowledged {
            record.writes.push([began, ended]);
        }
        outcome
    }

    async fn write(&self, turn: usize) {
        let began = Instant::now();
        self.record().open_writes.insert(turn, began);
        let is_acknowledged = self.attempt_write(turn).await;
        let mut record = self.record();
        record.open_writes.remove(&turn);
        if is_acknowledged {
            record.write_durations.push((began, began.elapsed()));
        } else {
            record.failed += 1;
        }
    }

    /// Returns whether one of the attempts was acknowledged.
    async fn attempt_write(&self, turn: usize) -> bool {
        for attempt in 0..ATTEMPTS {
            let (api, capacity) = &self.nodes[(turn + attempt) % self.nodes.len()];
            let Ok(_permit) = capacity.try_acquire() else { continue };
            if self.write_at(api).await == WriteOutcome::Acknowledged {
                return true;
            }
        }
        false
    }

    async fn read(&self, turn: usize) {
        let (api, capacity) = &self.nodes[turn % self.nodes.len()];
        let Ok(_permit) = capacity.try_acquire() else { return };
        self.read_at(api).await;
    }

    async fn read_at(&self, api: &Api) {
        let began = Instant::now();
        if let Some(value) = self.object.read(api).await {
            let ended = Instant::now();
            let mut record = self.record();
            record.register.read(&value, began, ended);
            record.reads.push([began, ended]);
        }
    }

    async fn beat(self: Arc<Self>, stop: CancellationToken) {
        let mut beats = interval(INTERVAL);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut open = JoinSet::new();
        for turn in 0.. {
            if stop.is_cancelled() {
                break;
            }
            beats.tick().await;
            let (writer, reader) = (Arc::clone(&self), Arc::clone(&self));
            open.spawn(async move { writer.write(turn).await });
            open.spawn(async move { reader.read(turn).await });
            while let Some(ended) = open.try_join_next() {
                ended.expect("all responses are valid");
            }
        }
        open.join_all().await;
    }
}

impl ConstantLoad {
    /// Starts the load.
    ///
    /// # Panics
    /// If the cluster does not accept writes.
    pub async fn start(cluster: &Cluster) -> Self {
        let api = cluster.api(0);
        api.post("/groups", json!({ "group_id": "constant-load" })).await.expect("the node responds").success();
        let nodes = (0..cluster.size())
            .map(|number| (cluster.api(number).without_repeats(), Semaphore::new(MAX_OPEN_REQUESTS)))
            .collect();
        let object = CheckedObject::Configuration("constant-load".to_owned());
        let shared = Arc::new(SharedState { nodes, object, record: Mutex::default() });
        assert_eq!(shared.write_at(api).await, WriteOutcome::Acknowledged, "the cluster accepts writes");
        let stop = CancellationToken::new();
        let beat = tokio::spawn(Arc::clone(&shared).beat(stop.clone()));
        Self { shared, stop: stop.drop_guard(), beat }
    }

    /// Returns when the first write was acknowledged that started after this time.
    ///
    /// # Panics
    /// If there is none within 60 s.
    pub async fn written_after(&self, instant: Instant) -> Instant {
        self.first_after("a write is acknowledged", instant, |record| &record.writes).await
    }

    /// Returns when the first linearizable read succeeded that started after this time.
    ///
    /// # Panics
    /// If there is none within 60 s.
    pub async fn read_after(&self, instant: Instant) -> Instant {
        self.first_after("a read succeeds", instant, |record| &record.reads).await
    }

    async fn first_after(&self, what: &str, instant: Instant, of: fn(&Record) -> &Vec<[Instant; 2]>) -> Instant {
        until(what, TIMEOUT, async || {
            let record = self.shared.record();
            let later = of(&record).iter().rev().take_while(|[_, ended]| *ended > instant);
            let first = later.filter(|[began, _]| *began > instant).map(|[_, ended]| *ended).min();
            first.ok_or_else(|| format!("{} writes failed so far", record.failed))
        })
        .await
    }

    /// Returns the longest time without an acknowledged write. Gaps that ended before `from` do not count. The current
    /// gap does.
    pub fn longest_gap(&self, from: Instant) -> Duration {
        longest_gap(&self.shared.record().writes, |[_, ended]| *ended, from)
    }

    /// Sends this number of concurrent reads to one node, without the limit of open requests. `check` includes them.
    pub async fn read_at(&self, node: usize, times: usize) {
        let (api, _) = &self.shared.nodes[node];
        join_all((0..times).map(|_| self.shared.read_at(api))).await;
    }

    /// Waits for the end of all writes that started in a past period, and returns the durations of the acknowledged ones.
    /// The duration of a repeated write includes its first attempt.
    ///
    /// # Panics
    /// If a write does not end within 60 s.
    pub async fn write_durations(&self, period: Range<Instant>) -> Vec<Duration> {
        until("the writes have ended", TIMEOUT, async || {
            let record = self.shared.record();
            if let Some(began) = record.open_writes.values().find(|began| period.contains(*began)) {
                return Err(format!("a write has been open for {:?}", began.elapsed()));
            }
            let within = record.write_durations.iter().filter(|(began, _)| period.contains(began));
            Ok(within.map(|(_, duration)| *duration).collect())
        })
        .await
    }

    /// Returns the number of writes that failed at one node and then at the next.
    pub fn failed(&self) -> usize {
        self.shared.record().failed
    }

    /// Waits for open requests, and checks that the history is linearizable. Returns the number of checked operations.
    ///
    /// # Errors
    /// Names the values that contradict each other.
    ///
    /// # Panics
    /// If a node sent an invalid response.
    pub async fn check(self) -> Result<usize, String> {
        drop(self.stop);
        self.beat.await.expect("all responses are valid");
        let record = self.shared.record();
        record.register.check().map(|()| record.register.len())
    }
}
