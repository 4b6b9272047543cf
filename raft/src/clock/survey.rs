//! Reads the wall clocks of the voters, and finds the times that a majority of them confirms.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::time::{Instant, timeout, timeout_at};

use super::wall_clock;
use crate::engine::monitor::RaftMonitor;
use crate::peer::Peers;
use crate::proto;

/// Time for all voters to respond.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Difference within which clocks agree.
const AGREEMENT: Duration = Duration::from_secs(1);

/// Result of asking a voter for its time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reading {
    /// Its wall clock, as time since the Unix epoch.
    Clock(Duration),
    /// It did not respond.
    Failed,
}

/// Access to the wall clocks of the voters.
pub(crate) trait VoterClocks: Send + Sync {
    /// Returns one request for each voter, also for this node.
    fn read(&self) -> Vec<BoxFuture<'static, Reading>>;
}

/// The clocks of the voters, read over the peer connections. A sole voter would be a majority on its own, so it also
/// asks learners.
pub(crate) struct PeerClocks {
    pub(crate) monitor: RaftMonitor,
    pub(crate) peers: Arc<Peers>,
}

impl VoterClocks for PeerClocks {
    fn read(&self) -> Vec<BoxFuture<'static, Reading>> {
        let read = |(node, member)| {
            let client = (node != self.monitor.me()).then(|| self.peers.member(node, &member).control.clone());
            let reading = async move {
                let Some(mut client) = client else { return Reading::Clock(wall_clock()) };
                match client.hello(proto::HelloRequest {}).await.map(|response| response.get_ref().wall_clock_ms) {
                    Ok(Some(millis)) => Reading::Clock(Duration::from_millis(millis)),
                    Ok(None) | Err(_) => Reading::Failed,
                }
            };
            reading.boxed()
        };
        let mut readings: Vec<_> = self.monitor.voters().into_iter().map(read).collect();
        if readings.len() == 1 {
            let learners = self.monitor.members().into_iter().filter(|(node, _)| !self.monitor.is_voter(*node));
            readings.push(witness(learners.map(read).collect()).boxed());
        }
        readings
    }
}

/// Returns the second clock for a sole voter: that of the learner which agrees best with it. So the voter moves the time
/// only together with a learner. If none responds, this is its own clock, because learners must block nothing.
async fn witness(learners: Vec<BoxFuture<'static, Reading>>) -> Reading {
    let readings = join_all(learners.into_iter().map(|learner| timeout(TIMEOUT * 3 / 4, learner))).await;
    let clocks = readings.into_iter().filter_map(|reading| match reading {
        Ok(Reading::Clock(clock)) => Some(clock),
        Ok(Reading::Failed) | Err(_) => None,
    });
    let own = wall_clock();
    Reading::Clock(clocks.min_by_key(|clock| clock.abs_diff(own)).unwrap_or(own))
}

/// What the clocks of the voters say about the time.
///
/// A majority says that it is at least `earliest`, and a majority says that it is at most `latest`. If the wrong clocks are
/// a minority, each of the two majorities has a correct clock, so the true time is in this range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) earliest: Duration,
    pub(super) latest: Duration,
}

impl Verdict {
    /// Returns whether the clocks of a majority agree.
    pub(super) fn is_exact(self) -> bool {
        self.latest <= self.earliest + AGREEMENT
    }
}

/// The responses to one round of requests.
struct Survey {
    began: Instant,
    majority: usize,
    /// Each clock, and when it arrived. The voter has read it between `began` and then.
    clocks: Vec<(Duration, Instant)>,
}

impl Survey {
    fn verdict(&self, now: Instant) -> Option<Verdict> {
        let spare = self.clocks.len().checked_sub(self.majority)?;
        let bounds =
            self.clocks.iter().map(|(clock, arrived)| (*clock + (now - *arrived), *clock + (now - self.began)));
        let (mut lower, mut upper): (Vec<_>, Vec<_>) = bounds.unzip();
        lower.sort_unstable();
        upper.sort_unstable();
        Some(Verdict { earliest: lower[spare], latest: upper[self.majority - 1] })
    }
}

/// Asks all voters. Returns `None` if no majority responds, and otherwise the verdict with the moment for which it holds.
/// It waits for no further voters once a verdict `suffices`.
pub(super) async fn survey(voters: &dyn VoterClocks, suffices: impl Fn(Verdict) -> bool) -> Option<(Verdict, Instant)> {
    let (began, mut requests) = (Instant::now(), FuturesUnordered::from_iter(voters.read()));
    let mut survey = Survey { began, majority: requests.len() / 2 + 1, clocks: Vec::new() };
    while let Ok(Some(reading)) = timeout_at(began + TIMEOUT, requests.next()).await {
        let Reading::Clock(clock) = reading else { continue };
        let now = Instant::now();
        survey.clocks.push((clock, now));
        if survey.verdict(now).is_some_and(&suffices) {
            break;
        }
    }
    // If this node was paused meanwhile, or its monotonic clock has jumped, the readings say nothing about the present.
    let now = Some(Instant::now()).filter(|now| *now <= began + 2 * TIMEOUT)?;
    Some((survey.verdict(now)?, now))
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    /// Voters that respond at once. `None` never responds.
    impl<const N: usize> VoterClocks for [Option<Reading>; N] {
        fn read(&self) -> Vec<BoxFuture<'static, Reading>> {
            self.iter().map(|reading| reading.map_or_else(|| pending().boxed(), |it| ready(it).boxed())).collect()
        }
    }

    const FAILED: Option<Reading> = Some(Reading::Failed);

    fn at(seconds: u64) -> Option<Reading> {
        Some(Reading::Clock(Duration::from_secs(seconds)))
    }

    fn between(earliest: u64, latest: u64) -> Option<Verdict> {
        Some(Verdict { earliest: Duration::from_secs(earliest), latest: Duration::from_secs(latest) })
    }

    async fn verdict(voters: impl VoterClocks) -> Option<Verdict> {
        survey(&voters, Verdict::is_exact).await.map(|(verdict, _)| verdict)
    }

    #[tokio::test(start_paused = true)]
    async fn majority_outvotes_wrong_clocks() {
        assert_eq!(verdict([at(9_000), at(100), at(100)]).await, between(100, 100));
        assert_eq!(verdict([at(0), at(9_000), at(100)]).await, between(100, 100));
        assert_eq!(verdict([at(9_000), at(9_000), at(100), at(100), at(100)]).await, between(100, 100));
        assert_eq!(verdict([at(100)]).await, between(100, 100));
    }

    #[tokio::test(start_paused = true)]
    async fn two_different_clocks_decide_nothing() {
        assert_eq!(verdict([at(9_000), at(100), FAILED]).await, between(100, 9_000));
        assert_eq!(verdict([at(9_000), at(100)]).await, between(100, 9_000));
        assert_eq!(verdict([at(9_000), FAILED, None]).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_voter_does_not_delay_a_new_leader() {
        let began = Instant::now();
        assert_eq!(verdict([at(100), None, at(100)]).await, between(100, 100));
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_learner_does_not_confirm_a_sole_voter() {
        let seconds = |reading| if let Reading::Clock(clock) = reading { clock.as_secs() } else { 0 };
        assert_eq!(seconds(witness([None, at(50), FAILED, at(100)].read()).await), 100);
        let before = wall_clock().as_secs();
        assert!(seconds(witness([None, FAILED].read()).await) >= before);
    }
}
