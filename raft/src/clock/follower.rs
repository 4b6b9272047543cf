//! The cluster clock as every node follows it. A node uses its own wall clock only until it has seen a new entry.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use muster_control::{LogIndex, Timestamp};
use tokio::time::{Instant, sleep};

use super::survey::{Verdict, survey};
use super::{MAX_CLOCK_SKEW, Mark, VoterClocks, since_epoch, timestamp, wall_clock};
use crate::state_machine::AppliedState;

/// New entries slow the estimate down by at most one eighth. This is more than a leader's correction, so it keeps up.
const LOSS_DIVISOR: u32 = 8;

/// Lead of the wall clock from which the clocks of the voters must confirm it, in seconds.
const SUSPECT_LEAD: f64 = 1.0;

/// Interval between two such comparisons.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(1);

/// The clocks of this node, read at the same time.
#[derive(Clone, Copy, Debug)]
struct LocalClocks {
    /// Wall clock, as time since the Unix epoch. It may be wrong, and it may be set.
    wall: Duration,
    /// Monotonic clock. It is never set, but it stops while the machine is suspended.
    monotonic: Instant,
}

impl LocalClocks {
    fn read() -> Self {
        Self { wall: wall_clock(), monotonic: Instant::now() }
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
    /// Seconds by which the wall clock was ahead of most voters, at the last comparison since its lead became suspect.
    lead_over_voters: Option<f64>,
    /// Newest entry that the leader wrote for this node, and the time of the leader's response.
    proposed: Option<(LogIndex, Instant)>,
}

impl Followed {
    /// Checks whether this node has applied all entries that it knew at the last check. `known` is `None` without
    /// contact to the leader.
    fn is_caught_up(&mut self, applied: LogIndex, known: Option<LogIndex>) -> bool {
        let before = std::mem::replace(&mut self.known, known);
        known.is_some() && before.is_some_and(|before| applied >= before)
    }

    /// Updates the mark if a new entry has moved the clock. Only changes between two checks with all known entries
    /// applied count, because other entries may be old.
    fn refresh(&mut self, reached: Duration, is_caught_up: bool, own: LocalClocks) {
        let before = std::mem::replace(&mut self.seen, is_caught_up.then_some(reached));
        if is_caught_up && before.is_some_and(|before| before != reached) {
            // An entry that has waited for a quorum is older than it seems.
            let recent = self.last.filter(|last| last.is_recent(own.monotonic));
            let least = recent.map(|last| last.continued(own.monotonic) - last.age(own.monotonic) / LOSS_DIVISOR);
            self.last = Some(Mark { cluster: reached.max(least.unwrap_or_default()), at: own.monotonic });
        }
    }

    /// Sets the first mark as soon as a recent proposal of this node is applied. [`Followed::refresh`] needs a further
    /// entry and several checks, and this node may become the leader before that.
    fn start(&mut self, applied: LogIndex, reached: Duration, own: LocalClocks) {
        let is_recent = |at| own.monotonic.saturating_duration_since(at) < MAX_CLOCK_SKEW;
        if self.last.is_none() && self.proposed.is_some_and(|(index, at)| index <= applied && is_recent(at)) {
            self.last = Some(Mark { cluster: reached, at: own.monotonic });
        }
    }

    /// Returns the cluster time. It is never earlier than the clock of the state machine.
    fn at(&self, reached: Duration, own: LocalClocks) -> Duration {
        self.last.map_or(own.wall, |last| last.continued(own.monotonic)).max(reached)
    }

    /// Returns the seconds by which the wall clock is ahead of this node's estimate of the cluster time.
    fn lead(&self, own: LocalClocks) -> Option<f64> {
        Some(own.wall.as_secs_f64() - self.last?.continued(own.monotonic).as_secs_f64())
    }

    /// Returns the seconds by which the wall clock is ahead.
    ///
    /// The estimate lags after an entry that has waited for a quorum, and so does the cluster clock if this node becomes
    /// the leader. So a lead counts only as far as the wall clock is also ahead of the other voters.
    fn ahead(&self, own: LocalClocks) -> Option<f64> {
        let lead = self.lead(own)?;
        if lead < SUSPECT_LEAD { Some(lead) } else { self.lead_over_voters.map(|confirmed| lead.min(confirmed)) }
    }

    fn note_voters(&mut self, verdict: Verdict, own: LocalClocks) {
        self.lead_over_voters = Some(own.wall.saturating_sub(verdict.earliest).as_secs_f64());
    }

    /// Returns the difference to the wall clock, and whether the wall clock is ahead. Returns a value only when a
    /// difference appears.
    fn compare(&mut self, own: LocalClocks) -> Option<(Duration, bool)> {
        let ahead = self.ahead(own)?;
        let off_by = Duration::from_secs_f64(ahead.abs());
        let differed = std::mem::replace(&mut self.differs, off_by >= MAX_CLOCK_SKEW);
        (self.differs && !differed).then_some((off_by, ahead > 0.0))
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
            let (mut followed, own) = (self.followed(), LocalClocks::read());
            let is_caught_up = followed.is_caught_up(view.index, known);
            followed.refresh(since_epoch(view.control.clock()), is_caught_up, own);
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

    /// Compares the wall clock with those of the voters while it seems to be ahead. Runs until it is cancelled.
    pub(crate) async fn check_lead(self: Arc<Self>, voters: impl VoterClocks) {
        loop {
            sleep(COMPARISON_INTERVAL).await;
            let lead = self.followed().lead(LocalClocks::read());
            if lead.is_none_or(|lead| lead < SUSPECT_LEAD) {
                self.followed().lead_over_voters = None;
            } else if let Some((verdict, _)) = survey(&voters, Verdict::is_exact).await {
                self.followed().note_voters(verdict, LocalClocks::read());
            }
        }
    }

    /// Returns the cluster time.
    pub(crate) fn now(&self) -> Timestamp {
        let reached = self.reached();
        timestamp(self.followed().at(reached, LocalClocks::read()))
    }

    /// Returns the seconds by which the wall clock of this node is ahead, or `None` until the node has heard from the
    /// cluster, and has compared a lead with the voters.
    pub(crate) fn ahead(&self) -> Option<f64> {
        self.followed().ahead(LocalClocks::read())
    }

    /// Notes that the leader has just written the entry `index` for this node. So its timestamp is current.
    pub(super) fn note_new_entry(&self, index: LogIndex) {
        self.followed().proposed = Some((index, Instant::now()));
    }

    /// Returns the time of the last new entry, or `None` if there was none since the start of this node.
    pub(super) fn mark(&self) -> Option<Mark> {
        self.followed().last
    }

    /// Returns the clock of the state machine.
    pub(super) fn reached(&self) -> Duration {
        since_epoch(self.applied_state.view().control.clock())
    }

    fn followed(&self) -> MutexGuard<'_, Followed> {
        let mut followed = self.followed.lock().expect("no code panics while it holds this lock");
        if followed.last.is_none() {
            let view = self.applied_state.view();
            followed.start(view.index, since_epoch(view.control.clock()), LocalClocks::read());
        }
        followed
    }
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
        fn following(wall: u64) -> Self {
            let mut node = Self { start: Instant::now(), followed: Followed::default() };
            node.refresh(9 * HOUR, true, 0, wall);
            node.refresh(10 * HOUR, true, 0, wall);
            node
        }

        fn own(&self, monotonic: u64, wall: u64) -> LocalClocks {
            LocalClocks { wall: Duration::from_secs(wall), monotonic: self.start + Duration::from_secs(monotonic) }
        }

        fn refresh(&mut self, reached: u64, is_caught_up: bool, monotonic: u64, wall: u64) {
            let own = self.own(monotonic, wall);
            self.followed.refresh(Duration::from_secs(reached), is_caught_up, own);
        }

        /// Compares the wall clock with that of the other voters.
        fn survey(&mut self, monotonic: u64, wall: u64, others: u64) {
            let (own, others) = (self.own(monotonic, wall), Duration::from_secs(others));
            self.followed.note_voters(Verdict { earliest: others, latest: others }, own);
        }

        /// Returns the node's view of the cluster clock.
        fn sees(&self, monotonic: u64, wall: u64) -> u64 {
            self.followed.at(Duration::ZERO, self.own(monotonic, wall)).as_secs()
        }
    }

    #[test]
    fn timestamps_continue_from_the_cluster_clock() {
        for wall in [9 * HOUR, 10 * HOUR, 11 * HOUR] {
            assert_eq!(Node::following(wall).sees(20, wall + 20), 10 * HOUR + 20, "for every wall clock: {wall}");
        }
    }

    #[test]
    fn node_without_new_entries_uses_its_wall_clock() {
        let mut node = Node { start: Instant::now(), followed: Followed::default() };
        node.refresh(9 * HOUR, false, 0, 12 * HOUR);
        node.refresh(10 * HOUR, false, 1, 12 * HOUR); // read again from its own log
        node.refresh(10 * HOUR, true, 2, 12 * HOUR);
        assert_eq!(node.sees(3, 12 * HOUR + 3), 12 * HOUR + 3);
        let reached = Duration::from_secs(10 * HOUR);
        assert_eq!(node.followed.at(reached, node.own(3, 9 * HOUR)), reached, "not earlier than the applied clock");
    }

    #[test]
    fn one_recent_proposal_sets_the_cluster_time() {
        for (applied, monotonic, hour) in [(7, 1, 10), (6, 1, 12), (7, 60, 12)] {
            let mut node = Node { start: Instant::now(), followed: Followed::default() };
            node.followed.proposed = Some((LogIndex::new(7), node.start));
            let own = node.own(monotonic, 12 * HOUR);
            node.followed.start(LogIndex::new(applied), Duration::from_secs(10 * HOUR), own);
            assert_eq!(node.sees(monotonic, 12 * HOUR), hour * HOUR, "entry {applied} after {monotonic} s");
        }
    }

    #[test]
    fn node_is_not_caught_up_after_losing_leader_contact() {
        let mut followed = Followed::default();
        let mut has =
            |applied, known: Option<u64>| followed.is_caught_up(LogIndex::new(applied), known.map(LogIndex::new));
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
    fn applying_missed_entries_does_not_rewind_the_clock() {
        let mut node = Node::following(10 * HOUR);
        // The node was partitioned for two hours, and then receives the missed entries step by step.
        for (reached, is_caught_up) in [(10 * HOUR, false), (10 * HOUR + 1, false), (11 * HOUR, true)] {
            node.refresh(reached, is_caught_up, 2 * HOUR, 12 * HOUR);
            assert_eq!(node.sees(2 * HOUR, 12 * HOUR), 12 * HOUR);
        }
        node.refresh(12 * HOUR + 5, true, 2 * HOUR, 12 * HOUR);
        assert_eq!(node.sees(2 * HOUR, 12 * HOUR), 12 * HOUR + 5);
    }

    #[test]
    fn jump_of_the_wall_clock_has_no_effect() {
        for wall in [0, 11 * HOUR, 9_000 * HOUR] {
            assert_eq!(Node::following(10 * HOUR).sees(20, wall), 10 * HOUR + 20, "{wall}");
        }
    }

    #[test]
    fn wall_clock_offset_is_measured() {
        for (wall, expected) in [(10 * HOUR, 0.0), (11 * HOUR, 3600.0), (9 * HOUR, -3600.0)] {
            let mut node = Node::following(wall);
            node.survey(20, wall + 20, 10 * HOUR + 20);
            assert_eq!(node.followed.ahead(node.own(20, wall + 20)), Some(expected), "{wall}");
        }
        let node = Node { start: Instant::now(), followed: Followed::default() };
        assert_eq!(node.followed.ahead(node.own(20, 10 * HOUR)), None);
    }

    #[test]
    fn lost_quorum_does_not_make_a_shared_clock_wrong() {
        for outage in [50, 90] {
            let (mut node, wall) = (Node::following(10 * HOUR), 10 * HOUR + outage);
            // A heartbeat arrives first, and then the entry that the leader wrote when it lost its quorum.
            for (applied, known, reached) in [(5, None, 0), (5, Some(5), 0), (5, Some(5), 0), (6, Some(6), 1)] {
                let is_caught_up = node.followed.is_caught_up(LogIndex::new(applied), known.map(LogIndex::new));
                node.refresh(10 * HOUR + reached, is_caught_up, outage, wall);
            }
            let own = node.own(outage, wall);
            assert!(node.sees(outage, wall) + MAX_CLOCK_SKEW.as_secs() < wall, "the estimate lags");
            assert_eq!((node.followed.ahead(own), node.followed.compare(own)), (None, None), "{outage} s");
            node.survey(outage, wall, wall);
            assert_eq!((node.followed.ahead(own), node.followed.compare(own)), (Some(0.0), None), "{outage} s");
        }
    }

    #[test]
    fn late_commit_hardly_sets_the_clock_back() {
        let mut node = Node::following(10 * HOUR);
        node.refresh(10 * HOUR + 1, true, 16, 10 * HOUR + 16);
        assert_eq!(node.sees(16, 10 * HOUR + 16), 10 * HOUR + 14);
    }

    #[test]
    fn clock_skew_is_reported_once() {
        let mut node = Node::following(10 * HOUR);
        let mut difference = |monotonic, wall| {
            node.survey(monotonic, wall, 10 * HOUR + monotonic);
            let own = node.own(monotonic, wall);
            node.followed.compare(own).map(|(off_by, is_ahead)| (off_by.as_secs(), is_ahead))
        };
        assert_eq!(difference(10, 10 * HOUR + 13), None);
        assert_eq!(difference(20, 9 * HOUR + 20), Some((HOUR, false)));
        assert_eq!(difference(30, 9 * HOUR + 30), None);
        assert_eq!(difference(40, 10 * HOUR + 40), None);
        assert_eq!(difference(50, 9 * HOUR), Some((HOUR + 50, false)));
        assert_eq!(difference(60, 10 * HOUR + 60), None);
        assert_eq!(difference(70, 11 * HOUR + 70), Some((HOUR, true)));
    }
}
