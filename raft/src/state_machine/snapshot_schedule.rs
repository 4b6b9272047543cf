//! Decides when a snapshot is due: after many bytes of log, or when a restart would replay for too long.

use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use muster_control::{Outcome, StateDiff};
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Notify;

/// Replay time at which the next snapshot should be complete.
const REPLAY_LIMIT: Duration = Duration::from_secs(2);

/// Estimated replay time of an entry, of an object that it writes, and of one of its bytes, in nanoseconds.
const ENTRY_NANOS: u64 = 4_000;
const OBJECT_NANOS: u64 = 4_000;
const BYTE_NANOS: u64 = 4;

/// CPU time from which the measurement counts for an entry. It may have scanned many objects without writing them.
const SLOW_ENTRY: Duration = Duration::from_millis(10);

/// Number of objects from which an import makes a snapshot due. A restart then repeats none of its parts.
const LARGE_IMPORT: usize = 10_000;

/// The pause after a snapshot is this fraction of its building. The disk is thus not busy all the time.
const PAUSE_DIVISOR: u32 = 4;

/// Longest pause after a snapshot.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Returns the CPU time of this thread. A wall clock would also count the wait for a core, so an overloaded node would
/// add to its load with one snapshot after another.
pub(super) fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// What a restart must read and repeat for some entries.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReplayCost {
    bytes: u64,
    time: Duration,
}

impl ReplayCost {
    /// Adds an entry of any kind.
    pub(super) fn add_entry(&mut self, bytes: u64) {
        self.bytes += bytes;
        self.time += Duration::from_nanos(ENTRY_NANOS + bytes * BYTE_NANOS);
    }

    /// Adds the work of a change, which took the CPU time `elapsed`.
    pub(super) fn add_change(&mut self, outcome: &Outcome, diff: &StateDiff, elapsed: Duration) {
        let objects = diff.objects.len().max(diff.written_agents);
        let estimate = Duration::from_nanos(objects as u64 * OBJECT_NANOS);
        self.time += match outcome {
            Outcome::Imported(_) if objects >= LARGE_IMPORT => REPLAY_LIMIT,
            _ if elapsed >= SLOW_ENTRY => elapsed.max(estimate),
            _ => estimate,
        };
    }
}

/// Counts the cost of the log that the next snapshot replaces.
pub(super) struct SnapshotSchedule {
    bytes_limit: u64,
    progress: Mutex<Progress>,
    due: Notify,
}

#[derive(Default)]
struct Progress {
    cost: ReplayCost,
    /// Replay time that was added while the last snapshot was built. The next one starts this much earlier.
    lead: Duration,
    /// Start of the snapshot that is being built.
    building_since: Option<Instant>,
    /// Until this time, only the bytes of the log make a snapshot due.
    paused_until: Option<Instant>,
}

impl SnapshotSchedule {
    /// Creates a schedule in which a snapshot is due after `bytes_limit` of log at the latest.
    pub(super) fn new(bytes_limit: u64) -> Self {
        Self { bytes_limit, progress: Mutex::default(), due: Notify::new() }
    }

    /// Adds applied entries. The end of a pause needs no timer: leases cause an entry every few seconds.
    pub(super) fn count(&self, cost: ReplayCost) {
        let mut progress = self.progress();
        progress.cost.bytes += cost.bytes;
        progress.cost.time += cost.time;
        drop(progress);
        if self.is_due(Instant::now()) {
            self.due.notify_one();
        }
    }

    /// Resolves when a snapshot is due.
    pub(super) async fn due(&self) {
        loop {
            self.due.notified().await;
            // The notification may be older than the last snapshot.
            if self.is_due(Instant::now()) {
                return;
            }
        }
    }

    /// Marks that a snapshot is being built. Returns the cost that it covers.
    pub(super) fn begin(&self, now: Instant) -> ReplayCost {
        let mut progress = self.progress();
        progress.building_since = Some(now);
        progress.cost
    }

    /// Marks the end of a snapshot. If it failed, it covers nothing.
    pub(super) fn end(&self, covered: ReplayCost, now: Instant) {
        let mut progress = self.progress();
        // An installed snapshot may have reset the cost meanwhile.
        let ReplayCost { bytes, time } = progress.cost;
        progress.cost =
            ReplayCost { bytes: bytes.saturating_sub(covered.bytes), time: time.saturating_sub(covered.time) };
        progress.lead = progress.cost.time;
        let since = progress.building_since.take();
        progress.paused_until = since.map(|since| now + MAX_PAUSE.min((now - since) / PAUSE_DIVISOR));
    }

    /// Resets the cost after a snapshot from another node was installed.
    pub(super) fn reset(&self) {
        let mut progress = self.progress();
        (progress.cost, progress.lead) = (ReplayCost::default(), Duration::ZERO);
    }

    /// Returns the bytes of log that a new snapshot would replace. It is zero while one is being built.
    pub(super) fn replaceable_bytes(&self) -> u64 {
        let progress = self.progress();
        if progress.building_since.is_some() { 0 } else { progress.cost.bytes }
    }

    fn is_due(&self, now: Instant) -> bool {
        let progress = self.progress();
        let is_paused = progress.paused_until.is_some_and(|until| now < until);
        progress.building_since.is_none()
            && (progress.cost.bytes >= self.bytes_limit
                || (progress.cost.time + progress.lead >= REPLAY_LIMIT && !is_paused))
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().expect("no code panics while it holds this lock")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn change(outcome: &Outcome, written_agents: usize, elapsed: Duration) -> ReplayCost {
        let mut cost = ReplayCost::default();
        cost.add_entry(100);
        cost.add_change(outcome, &StateDiff { objects: Vec::new(), written_agents }, elapsed);
        cost
    }

    fn is_due_after(changes: usize, cost: ReplayCost) -> bool {
        let schedule = SnapshotSchedule::new(u64::MAX);
        (0..changes).for_each(|_| schedule.count(cost));
        schedule.due().now_or_never().is_some()
    }

    #[test]
    fn snapshot_is_due_after_much_work_in_few_bytes() {
        let keepalives = change(&Outcome::Done, 100_000, Duration::ZERO);
        assert_eq!([4, 5].map(|changes| is_due_after(changes, keepalives)), [false, true]);
        let [preempted, scan] = [5, 20].map(|millis| change(&Outcome::Done, 0, Duration::from_millis(millis)));
        assert_eq!([preempted, scan].map(|cost| is_due_after(1_000, cost)), [false, true]);
    }

    #[test]
    fn snapshot_is_due_after_a_large_import() {
        let import = |agents| change(&Outcome::Imported(Default::default()), agents, Duration::ZERO);
        assert_eq!([100, LARGE_IMPORT].map(|agents| is_due_after(1, import(agents))), [false, true]);
    }

    #[test]
    fn snapshot_starts_early_enough_to_end_at_the_limit() {
        let (schedule, now) = (SnapshotSchedule::new(u64::MAX), Instant::now());
        let quarter = ReplayCost { bytes: 0, time: REPLAY_LIMIT / 4 };
        let covered = schedule.begin(now);
        schedule.count(quarter);
        schedule.end(covered, now);
        schedule.count(quarter);
        assert!(!schedule.is_due(now));
        schedule.count(quarter);
        assert!(schedule.is_due(now), "the last quarter is added while it is built");
    }

    #[test]
    fn slow_snapshot_delays_the_next_one_unless_the_log_is_large() {
        let (schedule, start) = (SnapshotSchedule::new(1_000), Instant::now());
        let at = |secs| start + Duration::from_secs(secs);
        let work = change(&Outcome::Done, 0, REPLAY_LIMIT);
        schedule.count(work);
        let covered = schedule.begin(at(0));
        schedule.count(work);
        assert!(!schedule.is_due(at(1)), "one is being built");
        schedule.end(covered, at(4));
        assert_eq!([4, 5].map(|secs| schedule.is_due(at(secs))), [false, true]);
        schedule.count(ReplayCost { bytes: 900, time: Duration::ZERO });
        assert!(schedule.is_due(at(4)));
        schedule.reset();
        assert!(!schedule.is_due(at(15)));
    }

    #[test]
    fn waiting_is_no_cpu_time() {
        let start = cpu_time();
        std::thread::sleep(20 * SLOW_ENTRY);
        assert!((start + Duration::from_nanos(1)..start + 10 * SLOW_ENTRY).contains(&cpu_time()));
    }
}
