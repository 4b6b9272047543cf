//! Lease of this node's sessions. The node renews it while it runs, and releases it when it stops.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_control::{Change, ChangeId, Outcome, Refusal, ReleaseLease, RenewLease, Shared, ShortText};
use muster_raft::{ProposeError, Replica, StartError};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::host_info::system;
use super::response_file::ResponseFile;
use crate::config::Config;
use crate::failure::{Exit, Failure};

/// Renewals within the lifetime of a lease. A failed renewal is therefore repeated before sessions end.
const RENEWALS: u32 = 4;

/// Time limit for the release. It covers an election. If the release fails, the lease expires anyway.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Lease that is being renewed.
pub(super) struct Lease {
    replica: Replica,
    stop: CancellationToken,
    held: watch::Receiver<bool>,
    /// Counter of the events of agents. The gateway that has it starts later.
    events: Arc<OnceLock<Counter>>,
    task: JoinHandle<Result<(), Failure>>,
}

impl Lease {
    /// Starts to renew the lease, the first time at once.
    pub(super) fn start(replica: Replica, config: &Config) -> Self {
        let node = &config.node;
        let stop = CancellationToken::new();
        let (hold, held) = watch::channel(false);
        let renew = RenewLease {
            node: node.id,
            name: node.name.clone(),
            generation: replica.generation(),
            lease: node.session_lease.into(),
            address: ShortText::truncated(&node.address),
            version: ShortText::truncated(env!("CARGO_PKG_VERSION")),
            system: Some(Shared::new(system())),
            responses: None,
            events: None,
        };
        let every = node.session_lease / RENEWALS;
        let responses = ResponseFile::new(config.events.active_responses.clone());
        let events = Arc::new(OnceLock::new());
        let task =
            tokio::spawn(renewing(replica.clone(), renew, responses, Arc::clone(&events), every, hold, stop.clone()));
        Self { replica, stop, held, events, task }
    }

    /// Reports this counter of events with each renewal, for the fleet history.
    pub(super) fn report_events(&self, events: &Counter) {
        self.events.get_or_init(|| events.clone());
    }

    /// Waits for the first successful renewal.
    pub(super) fn held(&self) -> impl Future<Output = ()> + use<> {
        let mut held = self.held.clone();
        async move {
            // An error means that the task has ended. `lost` reports the reason.
            let _ = held.wait_for(|held| *held).await;
        }
    }

    /// Returns when the cluster permanently refuses this node.
    pub(super) async fn lost(&mut self) -> Failure {
        match (&mut self.task).await {
            Ok(Err(failure)) => failure,
            Ok(Ok(())) => std::future::pending().await, // ends only after `release`, which consumes the lease
            Err(error) => Failure::new(Exit::Software, error),
        }
    }

    /// Releases the lease, so that the sessions of this node end now and not when the lease expires.
    pub(super) async fn release(self, deadline: Instant) {
        if self.task.is_finished() {
            return; // the cluster refused the lease, and `lost` has returned the failure
        }
        let deadline = deadline.min(Instant::now() + RELEASE_TIMEOUT);
        self.stop.cancel();
        let _ = self.task.await;
        let release = ReleaseLease { node: self.replica.node_id(), generation: self.replica.generation() };
        let id = ChangeId::new(rand::random());
        match self.replica.propose_as(id, Change::ReleaseLease(release), deadline).await {
            Ok(_) => tracing::info!("session lease released"),
            Err(error) => tracing::warn!(error = chain(error), "session lease not released, it ends after its timeout"),
        }
    }
}

async fn renewing(
    replica: Replica,
    mut renew: RenewLease,
    mut responses: ResponseFile,
    events: Arc<OnceLock<Counter>>,
    every: Duration,
    hold: watch::Sender<bool>,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let mut next = Instant::now();
    let mut failing = false;
    loop {
        tokio::select! {
            () = stop.cancelled() => return Ok(()),
            () = sleep_until(next) => {}
        }
        let wall_clock = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        next = Instant::now() + until_next_renewal(wall_clock, every);
        renew.responses = responses.update(&replica.view().control, renew.node).await;
        renew.events = Some(events.get().map_or(0, |events| events.get()));
        let id = ChangeId::new(rand::random());
        let deadline = Instant::now() + every * 2; // on slow disks, a commit can take longer than one interval
        let mut renewal = pin!(replica.propose_as(id, Change::RenewLease(renew.clone()), deadline));
        let renewed = tokio::select! {
            renewed = &mut renewal => renewed,
            () = stop.cancelled() => {
                // This renewal continues in the background. It must not reach the log after the release.
                let _ = timeout(RELEASE_TIMEOUT / 2, renewal).await;
                return Ok(());
            }
        };
        match renewed {
            // The data directory is an older copy. The replica detects this when it has applied the log. It then marks
            // the directory and stops, so that more starts do not reach the known generation.
            Ok(proposed) if proposed.outcome == Outcome::Refused(Refusal::StaleGeneration) => {
                return stop.run_until_cancelled(replica.failed()).await.map_or(Ok(()), |fatal| Err(fatal.into()));
            }
            Ok(proposed) => {
                accepted(&proposed.outcome, &renew)?;
                renew.system = None; // sent once, later renewals do not need it
                if failing {
                    tracing::info!("session lease renewed again");
                }
                failing = false;
                hold.send_replace(true);
            }
            Err(error) if failing => tracing::debug!(error = chain(error), "session lease not renewed"),
            Err(error) => {
                failing = true;
                let error = chain(error);
                tracing::warn!(error, "session lease not renewed, the sessions of this node end when it expires");
            }
        }
    }
}

/// Returns the time until the wall clock reaches the next multiple of `every`.
///
/// So all nodes renew at the same moment, and the leader sends their entries in a few batches. Otherwise the number of
/// messages would grow with the square of the nodes. The result is at most `every`, so a wrong clock does no harm.
fn until_next_renewal(wall_clock: Duration, every: Duration) -> Duration {
    let passed = wall_clock.as_nanos().checked_rem(every.as_nanos()).unwrap_or_default();
    every.saturating_sub(Duration::from_nanos(u64::try_from(passed).unwrap_or_default()))
}

/// Returns an error and its causes on one line.
fn chain(error: ProposeError) -> String {
    format!("{:#}", anyhow::Error::new(error))
}

/// Checks the outcome of a renewal. A refusal is permanent, so retries do not help.
fn accepted(outcome: &Outcome, renew: &RenewLease) -> Result<(), Failure> {
    let refusal = match outcome {
        Outcome::Done => return Ok(()),
        Outcome::Refused(refusal) => *refusal,
        other => {
            return Err(Failure::message(Exit::Software, format!("unexpected outcome of a lease renewal: {other:?}")));
        }
    };
    Err(match refusal {
        Refusal::NodeNameTaken => Failure::message(
            Exit::Usage,
            format!("node.name = {}: another node of the cluster uses this name, choose another one", renew.name),
        ),
        Refusal::RemovedNode => StartError::Removed { node_id: renew.node }.into(),
        refusal => Failure::message(
            Exit::Data,
            format!("the cluster refuses generation {} of node {}: {refusal}", renew.generation, renew.node),
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_nodes_renew_at_the_same_moment() {
        let (every, moment) = (Duration::from_millis(2_500), Duration::from_secs(1_700_000_000));
        for earlier in [1, 700, 2_500].map(Duration::from_millis) {
            assert_eq!(until_next_renewal(moment - earlier, every), earlier);
        }
        assert_eq!(until_next_renewal(Duration::ZERO, every), every);
    }
}
