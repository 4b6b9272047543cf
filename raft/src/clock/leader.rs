//! The time that a leader gives to its entries.
//!
//! A new leader continues from the cluster clock, and writes nothing until it has compared it with the clocks of a
//! majority. It corrects a small difference gradually, so that no lease expires early. After a cold start or a suspend, the
//! clock jumps forward. It never goes back.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{LogIndex, Timestamp};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::survey::{Verdict, survey};
use super::{ClusterClock, Mark, VoterClocks, timestamp};

/// Interval between two surveys, and the delay after one that has failed.
const SURVEY_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A gradual correction speeds the cluster clock up, or slows it down, by one tenth.
const SLEW_DIVISOR: u32 = 10;

/// Largest lag that is corrected gradually.
const STEP_THRESHOLD: Duration = Duration::from_secs(60);

/// The course of the cluster clock from one survey to the next.
#[derive(Clone, Copy, Debug)]
struct Course {
    start: Mark,
    /// Time that the cluster clock should have shown at the start.
    target: Duration,
}

impl Course {
    /// Returns a course without a correction.
    const fn steady(start: Mark) -> Self {
        Self { start, target: start.cluster }
    }

    /// Returns the course that a new leader has followed so far, without a lead over the majority. Such a lead may come
    /// from its own monotonic clock.
    fn taken_over(mark: Mark, verdict: Verdict, now: Instant) -> Self {
        let lead = mark.continued(now).saturating_sub(verdict.latest);
        Self::steady(Mark { cluster: mark.cluster.saturating_sub(lead), ..mark })
    }

    /// Returns the course after a survey. `previous` is `None` after a cold start, and `reached` is the clock of the state
    /// machine.
    fn after(previous: Option<Self>, reached: Duration, verdict: Verdict, now: Instant) -> Self {
        let Verdict { earliest, latest } = verdict;
        let confirmed = |time: Duration| time.max(earliest).min(latest);
        let is_recent = previous.is_some_and(|previous| previous.start.is_recent(now));
        let expected = previous.map_or(reached, |previous| previous.at(now).max(reached));
        let is_gradual = is_recent && earliest <= expected + STEP_THRESHOLD;
        let cluster = if is_gradual { expected } else { confirmed(expected).max(reached) };
        Self { start: Mark { cluster, at: now }, target: confirmed(cluster) }
    }

    fn at(self, now: Instant) -> Duration {
        let (age, steady) = (self.start.age(now), self.start.continued(now));
        (self.target + age).clamp(steady - age / SLEW_DIVISOR, steady + age / SLEW_DIVISOR)
    }
}

/// The leader's clock for the timestamps of entries. Cheap to clone.
///
/// It does not continue from the state machine, which is behind by the duration of a log write. Under load, the clock would
/// lose this time again and again.
#[derive(Clone)]
pub(crate) struct LeaderClock {
    cluster: Arc<ClusterClock>,
    /// The term that this node leads.
    term: watch::Receiver<Option<u64>>,
    /// Result of the last survey, and its term.
    course: watch::Sender<Option<(u64, Course)>>,
}

impl LeaderClock {
    pub(crate) fn new(cluster: Arc<ClusterClock>, term: watch::Receiver<Option<u64>>) -> Self {
        Self { cluster, term, course: watch::Sender::new(None) }
    }

    /// Notes that the leader has just written the entry `index` for this node. So its timestamp is current.
    pub(crate) fn note_new_entry(&self, index: LogIndex) {
        self.cluster.note_new_entry(index);
    }

    /// Returns the current time, which is never earlier than the newest applied timestamp. It is `None` if this node does
    /// not lead, or has not compared its time with a majority recently.
    pub(crate) fn now(&self) -> Option<Timestamp> {
        let (term, now) = ((*self.term.borrow())?, Instant::now());
        let course = self.course_of(term).filter(|course| course.start.is_recent(now))?;
        Some(timestamp(course.at(now).max(self.cluster.reached())))
    }

    /// Like [`LeaderClock::now`], but waits for a survey while this node leads.
    pub(crate) async fn when_known(&self) -> Option<Timestamp> {
        let (mut course, mut term) = (self.course.subscribe(), self.term.clone());
        loop {
            (*term.borrow_and_update())?;
            if let Some(now) = self.now() {
                return Some(now);
            }
            tokio::select! {
                changed = course.changed() => changed.ok()?,
                changed = term.changed() => changed.ok()?,
            }
        }
    }

    /// Compares the time with the voters whenever this node leads. Runs until the replica stops.
    pub(crate) async fn follow_majority(self, voters: impl VoterClocks) {
        let mut terms = self.term.clone();
        while let Ok(Some(term)) = terms.wait_for(Option::is_some).await.map(|term| *term) {
            // While writes wait, a silent voter is awaited only if the time would otherwise be a guess.
            let (is_urgent, has_time) = (self.now().is_none(), self.cluster.mark().is_some());
            let result = survey(&voters, |verdict| is_urgent && (has_time || verdict.is_exact())).await;
            if let Some((verdict, now)) = result {
                self.correct(term, verdict, now);
            }
            let delay = if self.now().is_some() { SURVEY_INTERVAL } else { RETRY_DELAY };
            if let Ok(Err(_)) = timeout(delay, terms.changed()).await {
                return;
            }
        }
    }

    fn correct(&self, term: u64, verdict: Verdict, now: Instant) {
        let previous = self.course_of(term).or_else(|| Some(Course::taken_over(self.cluster.mark()?, verdict, now)));
        let course = Course::after(previous, self.cluster.reached(), verdict, now);
        let step = previous.map(|previous| course.at(now).saturating_sub(previous.at(now).max(self.cluster.reached())));
        if let Some(step) = step.filter(|step| *step > STEP_THRESHOLD) {
            tracing::warn!(?step, "the cluster clock jumps forward to the time of most voters");
        }
        self.course.send_replace(Some((term, course)));
    }

    fn course_of(&self, term: u64) -> Option<Course> {
        self.course.borrow().filter(|(surveyed_in, _)| *surveyed_in == term).map(|(_, course)| course)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: u64 = 365 * 86_400;
    const NOW: u64 = 50 * YEAR;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    const fn between(earliest: u64, latest: u64) -> Verdict {
        Verdict { earliest: seconds(earliest), latest: seconds(latest) }
    }

    /// Returns the time at a survey and 50 s later. The last entry had the time `NOW`, and was seen `age` seconds before.
    fn times(age: Option<u64>, verdict: Verdict) -> [u64; 2] {
        let mark = Mark { cluster: seconds(NOW), at: Instant::now() };
        let now = mark.at + seconds(age.unwrap_or_default());
        let course = Course::after(age.map(|_| Course::steady(mark)), mark.cluster, verdict, now);
        [now, now + seconds(50)].map(|at| course.at(at).as_secs() - NOW)
    }

    #[test]
    fn one_clock_does_not_move_the_time() {
        for verdict in [between(NOW, NOW + YEAR), between(NOW - YEAR, NOW)] {
            assert_eq!(times(Some(0), verdict), [0, 50], "{verdict:?}");
        }
    }

    #[test]
    fn small_difference_is_corrected_gradually() {
        assert_eq!(times(Some(0), between(NOW + 1, NOW + 1)), [0, 51]);
        assert_eq!(times(Some(0), between(NOW + 60, NOW + 60)), [0, 55]);
    }

    #[test]
    fn clock_jumps_after_a_suspend_of_all_nodes() {
        assert_eq!(times(Some(0), between(NOW + 3_600, NOW + 3_600)), [3_600, 3_650]);
    }

    #[test]
    fn clock_in_the_future_runs_slower() {
        for age in [None, Some(0)] {
            assert_eq!(times(age, between(NOW - YEAR, NOW - YEAR)), [0, 45]);
        }
    }

    #[test]
    fn cold_start_takes_the_earliest_confirmed_time() {
        assert_eq!(times(None, between(NOW + 20, NOW + YEAR)), [20, 70]);
        assert_eq!(times(None, between(NOW - YEAR, NOW + 20)), [0, 50]);
    }

    #[test]
    fn jump_of_the_monotonic_clock_has_no_effect() {
        assert_eq!(times(Some(YEAR), between(NOW + 2, NOW + 2)), [2, 52]);
        let mark = Mark { cluster: seconds(NOW), at: Instant::now() };
        let elected = mark.at + seconds(50);
        assert_eq!(Course::taken_over(mark, between(NOW, NOW + 2), elected).at(elected), seconds(NOW + 2));
    }
}
