//! The cluster clock. The leader uses it for the timestamps of log entries.
//!
//! The clock of a node may be wrong. If entries used it directly, a new leader with a fast clock would expire leases,
//! commands and tokens at once. With a slow clock, the time would stop. A new leader therefore continues from the
//! cluster clock, and corrects it towards its own clock by at most 10 %. A node uses its own clock only until it has
//! heard from the cluster after its start.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use muster_control::{LogIndex, Timestamp};

use crate::engine::monitor::RaftMonitor;
use crate::state_machine::AppliedState;

/// Difference between a node's clock and the cluster clock that causes a warning.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(5);

/// The leader speeds the cluster clock up or slows it down by at most one tenth, to approach its own clock.
const MAX_SLEW_DIVISOR: u32 = 10;

/// The clocks of this node, read at the same time.
#[derive(Clone, Copy, Debug)]
struct Own {
    /// Wall clock, as time since the Unix epoch. It may be wrong, and it may be set.
    date: Duration,
    /// Monotonic clock. It is never set, but it stops while the machine is suspended.
    steady: Instant,
}

impl Own {
    fn read() -> Self {
        let date = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { date, steady: Instant::now() }
    }
}

/// The cluster clock as time since the Unix epoch, with this node's clocks at the same time.
#[derive(Clone, Copy, Debug)]
struct Mark {
    cluster: Duration,
    own: Own,
}

impl Mark {
    /// Returns the current cluster time, if the cluster clock ran like this node's clocks.
    ///
    /// If the wall clock jumped ahead, the machine was suspended or its clock was corrected. The result then follows
    /// the jump, but not beyond the wall clock.
    fn at(self, own: Own) -> Duration {
        let steady = self.cluster + own.steady.saturating_duration_since(self.own.steady);
        let by_date = self.cluster + own.date.saturating_sub(self.own.date);
        steady.max(by_date.min(own.date))
    }

    /// Like [`Mark::at`], but corrected towards the wall clock of this node.
    fn drawn_at(self, own: Own) -> Duration {
        let now = self.at(own);
        let most = (now - self.cluster) / MAX_SLEW_DIVISOR;
        own.date.clamp(now - most, now + most)
    }
}

/// The cluster clock, as this node follows it.
pub(crate) struct ClusterClock {
    applied_state: Arc<AppliedState>,
    followed: Mutex<Followed>,
}

#[derive(Debug, Default)]
struct Followed {
    /// Last change of the cluster clock by a new entry. `None` if there was none since the start of this node.
    last: Option<Mark>,
    /// Newest log index that this node knew at the last check, if it was in contact with the leader.
    known: Option<LogIndex>,
    /// Clock of the state machine at the last check, if this node had applied all known entries.
    seen: Option<Duration>,
    /// Whether the wall clock of this node differs from the cluster clock.
    differs: bool,
    /// Newest entry that the leader wrote for this node, and the time of the leader's response.
    proposed: Option<(LogIndex, Instant)>,
}

impl Followed {
    /// Checks whether this node has applied all entries that it knew at the last check. `known` is `None` without
    /// contact to the leader.
    fn has_everything(&mut self, applied: LogIndex, known: Option<LogIndex>) -> bool {
        let before = std::mem::replace(&mut self.known, known);
        known.is_some() && before.is_some_and(|before| applied >= before)
    }

    /// Updates the mark if a new entry has moved the clock. Only changes between two checks with all known entries
    /// applied count, because other entries may be old.
    fn refresh(&mut self, reached: Duration, has_everything: bool, own: Own) {
        let before = std::mem::replace(&mut self.seen, has_everything.then_some(reached));
        if has_everything && before.is_some_and(|before| before != reached) {
            self.last = Some(Mark { cluster: reached, own });
        }
    }

    /// Sets the first mark as soon as a recent proposal of this node is applied. [`Followed::refresh`] needs a further
    /// entry and several checks, and this node may become the leader before that.
    fn start(&mut self, applied: LogIndex, reached: Duration, own: Own) {
        let is_recent = |at| own.steady.saturating_duration_since(at) < MAX_CLOCK_SKEW;
        if self.last.is_none() && self.proposed.is_some_and(|(index, at)| index <= applied && is_recent(at)) {
            self.last = Some(Mark { cluster: reached, own });
        }
    }

    /// Returns the cluster time. It is never earlier than the clock of the state machine.
    fn at(&self, reached: Duration, own: Own) -> Duration {
        self.last.map_or(own.date, |last| last.at(own)).max(reached)
    }

    /// Returns the seconds by which the wall clock is ahead.
    fn ahead(&self, own: Own) -> Option<f64> {
        Some(own.date.as_secs_f64() - self.last?.at(own).as_secs_f64())
    }

    /// Returns the difference to the wall clock, and whether the wall clock is ahead. Returns a value only when a
    /// difference appears.
    fn compare(&mut self, own: Own) -> Option<(Duration, bool)> {
        let cluster = self.last?.at(own);
        let off_by = own.date.abs_diff(cluster);
        let differed = std::mem::replace(&mut self.differs, off_by >= MAX_CLOCK_SKEW);
        (self.differs && !differed).then_some((off_by, own.date > cluster))
    }
}

impl ClusterClock {
    pub(crate) fn new(applied_state: Arc<AppliedState>) -> Self {
        Self { applied_state, followed: Mutex::default() }
    }

    /// Reads the clock of the state machine. Must be called several times per second. `known` is the newest entry that
    /// this node knows, from its log or as committed, if it was recently in contact with the leader.
    pub(crate) fn refresh(&self, known: Option<LogIndex>) {
        let view = self.applied_state.view();
        let news = {
            let (mut followed, own) = (self.followed(), Own::read());
            let has_everything = followed.has_everything(view.index, known);
            followed.refresh(since_epoch(view.control.clock()), has_everything, own);
            followed.compare(own)
        };
        if let Some((off_by, is_ahead)) = news {
            tracing::warn!(
                ?off_by,
                is_ahead,
                "the clock of this node differs from the cluster clock, check time synchronization"
            );
        }
    }

    /// Returns the cluster time.
    pub(crate) fn now(&self) -> Timestamp {
        let reached = self.reached();
        timestamp(self.followed().at(reached, Own::read()))
    }

    /// Returns the seconds by which the wall clock of this node is ahead, or `None` until the node has heard from the
    /// cluster.
    pub(crate) fn ahead(&self) -> Option<f64> {
        self.followed().ahead(Own::read())
    }

    fn reached(&self) -> Duration {
        since_epoch(self.applied_state.view().control.clock())
    }

    fn followed(&self) -> MutexGuard<'_, Followed> {
        let mut followed = self.followed.lock().expect("no code panics while it holds this lock");
        if followed.last.is_none() {
            let view = self.applied_state.view();
            followed.start(view.index, since_epoch(view.control.clock()), Own::read());
        }
        followed
    }
}

/// The leader's clock for the timestamps of entries. Cheap to clone.
///
/// It continues from its own last timestamp and not from the state machine, which is behind by the duration of a log
/// write. Under load, the clock would lose this time again and again.
#[derive(Clone)]
pub(crate) struct LeaderClock {
    cluster: Arc<ClusterClock>,
    monitor: RaftMonitor,
    last: Arc<Mutex<Option<Stamped>>>,
}

/// The last timestamp of a leader.
#[derive(Clone, Copy, Debug)]
struct Stamped {
    term: u64,
    mark: Mark,
}

impl LeaderClock {
    pub(crate) fn new(cluster: Arc<ClusterClock>, monitor: RaftMonitor) -> Self {
        Self { cluster, monitor, last: Arc::default() }
    }

    /// Notes that the leader has just written the entry `index` for this node. So its timestamp is current.
    pub(crate) fn note_new_entry(&self, index: LogIndex) {
        self.cluster.followed().proposed = Some((index, Instant::now()));
    }

    /// Returns the current time. It is never earlier than the newest applied timestamp.
    pub(crate) fn now(&self) -> Timestamp {
        let (reached, term) = (self.cluster.reached(), self.monitor.term_led());
        let mut last = self.last.lock().expect("no code panics while it holds this lock");
        let own = Own::read();
        let cluster = next(*last, term, &self.cluster.followed(), reached, own);
        *last = term.map(|term| Stamped { term, mark: Mark { cluster, own } });
        timestamp(cluster)
    }
}

/// Returns the time for the next entry. A new leader continues from the cluster clock.
fn next(last: Option<Stamped>, term: Option<u64>, followed: &Followed, reached: Duration, own: Own) -> Duration {
    let of_this_term = last.filter(|last| Some(last.term) == term);
    of_this_term.map_or_else(|| followed.at(reached, own), |last| last.mark.drawn_at(own).max(reached))
}

fn since_epoch(timestamp: Timestamp) -> Duration {
    timestamp.since(Timestamp::default()).into()
}

fn timestamp(since_epoch: Duration) -> Timestamp {
    Timestamp::default().plus(since_epoch.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600;

    /// A node whose monotonic clock starts at 0.
    struct Node {
        start: Instant,
        followed: Followed,
    }

    impl Node {
        /// Creates a node with this wall clock at the moment when a new entry sets the cluster clock to ten o'clock.
        fn following(date: u64) -> Self {
            let mut node = Self { start: Instant::now(), followed: Followed::default() };
            node.refresh(9 * HOUR, true, 0, date);
            node.refresh(10 * HOUR, true, 0, date);
            node
        }

        fn own(&self, steady: u64, date: u64) -> Own {
            Own { date: Duration::from_secs(date), steady: self.start + Duration::from_secs(steady) }
        }

        fn refresh(&mut self, reached: u64, has_everything: bool, steady: u64, date: u64) {
            let own = self.own(steady, date);
            self.followed.refresh(Duration::from_secs(reached), has_everything, own);
        }

        /// Returns the node's view of the cluster clock.
        fn sees(&self, steady: u64, date: u64) -> u64 {
            self.followed.at(Duration::ZERO, self.own(steady, date)).as_secs()
        }
    }

    #[test]
    fn time_goes_on_from_where_the_cluster_is() {
        for date in [9 * HOUR, 10 * HOUR, 11 * HOUR] {
            assert_eq!(Node::following(date).sees(20, date + 20), 10 * HOUR + 20, "for every wall clock: {date}");
        }
    }

    #[test]
    fn a_leader_comes_closer_to_its_date_little_by_little() {
        for (date, later) in [(9 * HOUR, 90), (11 * HOUR, 110), (10 * HOUR + 1, 101)] {
            let node = Node::following(date);
            let last = node.followed.last.expect("the clock has a mark");
            assert_eq!(last.drawn_at(node.own(100, date + 100)).as_secs(), 10 * HOUR + later, "{date}");
        }
    }

    #[test]
    fn a_node_that_heard_of_no_new_entry_has_nothing_but_its_date() {
        let mut node = Node { start: Instant::now(), followed: Followed::default() };
        node.refresh(9 * HOUR, false, 0, 12 * HOUR);
        node.refresh(10 * HOUR, false, 1, 12 * HOUR); // read again from its own log
        node.refresh(10 * HOUR, true, 2, 12 * HOUR);
        assert_eq!(node.sees(3, 12 * HOUR + 3), 12 * HOUR + 3);
        let reached = Duration::from_secs(10 * HOUR);
        assert_eq!(node.followed.at(reached, node.own(3, 9 * HOUR)), reached, "not earlier than the applied clock");
    }

    #[test]
    fn one_recent_proposal_gives_the_cluster_time() {
        for (applied, steady, hour) in [(7, 1, 10), (6, 1, 12), (7, 60, 12)] {
            let mut node = Node { start: Instant::now(), followed: Followed::default() };
            node.followed.proposed = Some((LogIndex::new(7), node.start));
            let own = node.own(steady, 12 * HOUR);
            node.followed.start(LogIndex::new(applied), Duration::from_secs(10 * HOUR), own);
            assert_eq!(node.sees(steady, 12 * HOUR), hour * HOUR, "entry {applied} after {steady} s");
        }
    }

    #[test]
    fn what_was_applied_is_never_undercut() {
        let node = Node::following(10 * HOUR);
        let stamped = Stamped { term: 1, mark: node.followed.last.expect("the clock has a mark") };
        let (reached, own) = (Duration::from_secs(10 * HOUR + 50), node.own(1, 10 * HOUR + 1));
        for last in [None, Some(stamped)] {
            assert_eq!(next(last, Some(1), &node.followed, reached, own), reached);
        }
    }

    #[test]
    fn who_leads_again_goes_on_from_where_others_were_meanwhile() {
        let mut node = Node::following(11 * HOUR);
        let stamped = Stamped { term: 1, mark: node.followed.last.expect("the clock has a mark") };
        node.refresh(10 * HOUR + 90, true, 100, 11 * HOUR + 100);
        let own = node.own(101, 11 * HOUR + 101);
        let seconds_in = |term| next(Some(stamped), Some(term), &node.followed, Duration::ZERO, own).as_secs();
        assert_eq!([seconds_in(1), seconds_in(3)], [10 * HOUR + 111, 10 * HOUR + 91]);
    }

    #[test]
    fn who_has_not_heard_of_the_leader_for_a_moment_may_have_missed_something() {
        let mut followed = Followed::default();
        let mut has =
            |applied, known: Option<u64>| followed.has_everything(LogIndex::new(applied), known.map(LogIndex::new));
        let checks = [
            (5, None),
            (5, Some(5)),
            (6, Some(9)),
            (9, Some(12)),
            (9, None),
            (9, Some(9)),
            (9, Some(900)),
            (50, Some(901)),
        ];
        let found = checks.map(|(applied, committed)| has(applied, committed));
        assert_eq!(found, [false, false, true, true, false, false, true, false]);
    }

    #[test]
    fn what_a_node_missed_does_not_take_it_back() {
        let mut node = Node::following(10 * HOUR);
        // The node was partitioned for two hours, and then receives the missed entries step by step.
        for (reached, has_everything) in [(10 * HOUR, false), (10 * HOUR + 1, false), (11 * HOUR, true)] {
            node.refresh(reached, has_everything, 2 * HOUR, 12 * HOUR);
            assert_eq!(node.sees(2 * HOUR, 12 * HOUR), 12 * HOUR);
        }
        node.refresh(12 * HOUR + 5, true, 2 * HOUR, 12 * HOUR);
        assert_eq!(node.sees(2 * HOUR, 12 * HOUR), 12 * HOUR + 5);
    }

    #[test]
    fn time_goes_on_while_the_machine_sleeps_and_whenever_its_date_is_set() {
        assert_eq!(Node::following(10 * HOUR).sees(1, 11 * HOUR), 11 * HOUR, "suspended");
        assert_eq!(Node::following(10 * HOUR).sees(20, 9 * HOUR), 10 * HOUR + 20, "set back");
        assert_eq!(Node::following(9 * HOUR).sees(20, 10 * HOUR + 20), 10 * HOUR + 20, "corrected");
        assert_eq!(Node::following(11 * HOUR).sees(20, 10 * HOUR + 20), 10 * HOUR + 20, "corrected");
    }

    #[test]
    fn the_difference_of_a_wall_clock_is_known() {
        for (date, expected) in [(10 * HOUR, 0.0), (11 * HOUR, 3600.0), (9 * HOUR, -3600.0)] {
            let node = Node::following(date);
            assert_eq!(node.followed.ahead(node.own(20, date + 20)), Some(expected), "{date}");
        }
        let node = Node { start: Instant::now(), followed: Followed::default() };
        assert_eq!(node.followed.ahead(node.own(20, 10 * HOUR)), None);
    }

    #[test]
    fn another_date_is_told_of_once() {
        let mut node = Node::following(10 * HOUR);
        let mut difference = |steady, date| {
            let own = node.own(steady, date);
            node.followed.compare(own).map(|(off_by, is_ahead)| (off_by.as_secs(), is_ahead))
        };
        assert_eq!(difference(10, 10 * HOUR + 13), None);
        assert_eq!(difference(20, 9 * HOUR + 20), Some((HOUR, false)));
        assert_eq!(difference(30, 9 * HOUR + 30), None);
        assert_eq!(difference(40, 10 * HOUR + 40), None);
        assert_eq!(difference(50, 9 * HOUR), Some((HOUR + 50, false)));
    }
}
