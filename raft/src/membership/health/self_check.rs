//! This node's verdict on itself.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use muster_control::{AgentAccess, DiskUse, Duty, FaultCause, NodeFault, NodeHealth, NodeId};
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep};

use super::fault_ages::FaultAges;
use super::readiness::Readiness;
use super::reports::MAX_AGE;
use crate::clock::ClusterClock;
use crate::engine::Raft;
use crate::peer::ClientTls;
use crate::status::NotReady;

/// Interval of the timer that detects stalls. Every fourth tick also runs the other checks.
const TICK: Duration = Duration::from_millis(250);
const TICKS_PER_CHECK: u32 = 4;

/// Typical duration of a sync from which the disk counts as slow.
const SLOW_SYNC: Duration = Duration::from_millis(500);

/// Delay of the timer that counts as a stall of the process.
const STALL: Duration = Duration::from_millis(500);

/// Number of stalls within [`STALL_WINDOW`], or of elections within [`ELECTION_WINDOW`], that is a fault.
const TOO_MANY: usize = 5;
const STALL_WINDOW: Duration = Duration::from_secs(30);
const ELECTION_WINDOW: Duration = Duration::from_secs(300);

/// Time for which a node may be not ready before that is a fault. A start or an election takes less.
const NOT_READY_GRACE: Duration = Duration::from_secs(3);

/// Time after which a node that hears the leader, but does not reach its state, no longer counts as a voter.
const REPLICATION_GRACE: Duration = Duration::from_secs(10);

/// Judges this node.
pub(crate) struct SelfCheck {
    pub(crate) readiness: Readiness,
    raft: Raft,
    may_vote: bool,
    observed: Mutex<Observations>,
}

/// What the node has observed about itself.
#[derive(Default)]
struct Observations {
    not_ready: Vec<NotReady>,
    typical_sync: Duration,
    leads: bool,
    votes_against_its_configuration: bool,
    certificate_expired_on: Option<String>,
    stalls: VecDeque<Instant>,
    elections: VecDeque<Instant>,
    /// Time and result of the last check of the manager. `None`: the node forwards no events.
    alerts: Option<(Instant, Vec<NodeFault>)>,
    alerting_since: Option<Instant>,
    access: AgentAccess,
    ages: FaultAges<(Duty, FaultCause)>,
}

impl SelfCheck {
    pub(crate) fn new(readiness: Readiness, raft: Raft, may_vote: bool) -> Arc<Self> {
        Arc::new(Self { readiness, raft, may_vote, observed: Mutex::default() })
    }

    /// Returns the current verdict. It waits neither for the disk nor for openraft.
    pub(crate) fn verdict(&self) -> NodeHealth {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let (leader, not_ready) = self.readiness.check(&metrics);
        let Readiness { monitor, syncs, disk, .. } = &self.readiness;
        let has_conflict = !self.may_vote && monitor.is_voter(monitor.me());
        let mut observed = self.observed();
        (observed.not_ready, observed.typical_sync) = (not_ready, syncs.typical());
        (observed.leads, observed.votes_against_its_configuration) = (leader == Some(monitor.me()), has_conflict);
        let disk = DiskUse {
            free_bytes: disk.last_free_bytes(),
            total_bytes: disk.last_total_bytes(),
            sync_ms: syncs.typical().as_millis().try_into().unwrap_or(u64::MAX),
        };
        NodeHealth { disk: Some(disk), ..observed.verdict() }
    }

    /// Returns the leader, if this node has contact with one.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        self.readiness.check(&metrics).0
    }

    /// See [`Replica::report_alerting`](crate::Replica::report_alerting).
    pub(crate) fn report_alerting(&self, faults: Vec<NodeFault>) {
        self.observed().alerts = Some((Instant::now(), faults));
        self.verdict(); // records when each fault began
    }

    /// See [`Replica::report_access`](crate::Replica::report_access).
    pub(crate) fn report_access(&self, update: impl FnOnce(&mut AgentAccess)) {
        update(&mut self.observed().access);
    }

    /// Watches the process, the disk space, the certificate and the term, and logs changes. Runs until it is cancelled.
    pub(crate) async fn run(self: Arc<Self>, tls: ClientTls, clock: Arc<ClusterClock>) {
        let (leading, mut logged) = (self.readiness.monitor.leading(), Vec::new());
        let mut term = leading.borrow().term;
        loop {
            for _ in 0..TICKS_PER_CHECK {
                let began = Instant::now();
                sleep(TICK).await;
                if began.elapsed() >= TICK + STALL {
                    self.observed().stalls.push_back(Instant::now());
                }
            }
            if let Err(error) = self.readiness.disk.refresh() {
                tracing::warn!(%error, "reading the free disk space failed");
            }
            let previous = std::mem::replace(&mut term, leading.borrow().term);
            if previous != 0 && previous != term {
                self.observed().elections.push_back(Instant::now());
            }
            let certificate_expired_on = tls.expired_on(clock.now());
            self.observed().certificate_expired_on = certificate_expired_on;
            let mut faults = self.verdict().faults;
            faults.retain(|fault| fault.duty == Duty::Voting); // the other parts log their own faults
            log_changes(&logged, &faults);
            logged = faults;
        }
    }

    fn observed(&self) -> MutexGuard<'_, Observations> {
        self.observed.lock().expect("no code panics while it holds this lock")
    }
}

impl Observations {
    fn verdict(&mut self) -> NodeHealth {
        self.stalls.retain(|at| at.elapsed() < STALL_WINDOW);
        self.elections.retain(|at| at.elapsed() < ELECTION_WINDOW);
        let mut health = NodeHealth::new(&[Duty::Voting, Duty::Clients], self.voting_faults());
        if let Some((_, faults)) = self.alerts.as_ref().filter(|(at, _)| at.elapsed() < MAX_AGE) {
            health.checked.push(Duty::Alerts);
            health.faults.extend(faults.iter().cloned());
        }
        let not_ready =
            |reason: &NotReady| NodeFault::failure(Duty::Clients, reason.cause(), format!("is not ready: {reason}"));
        health.faults.extend(self.not_ready.iter().map(not_ready));

        let key = |fault: &NodeFault| (fault.duty, fault.cause.clone());
        self.ages.update(health.faults.iter().map(key));
        health.faults.iter_mut().for_each(|fault| fault.lasted = self.ages.age(&key(fault)));
        health.faults.retain(|fault| fault.duty != Duty::Clients || fault.lasted >= NOT_READY_GRACE);

        // This finds a fault by its effect, whatever the cause is.
        let stuck = health.fault(&FaultCause::ReadsFail).map(|fault| fault.lasted);
        if let Some(lasted) = stuck.filter(|lasted| *lasted >= REPLICATION_GRACE && health.can(Duty::Voting)) {
            let fault =
                NodeFault::failure(Duty::Voting, FaultCause::NotReplicating, "is not keeping up with the Raft log");
            health.faults.insert(0, NodeFault { lasted, ..fault });
        }
        self.alerting_since = health.can(Duty::Alerts).then(|| self.alerting_since.unwrap_or_else(Instant::now));
        health.access = self.access.clone();
        health.alerting_for = self.alerting_since.map_or(Duration::ZERO, |since| since.elapsed());
        health
    }

    fn voting_faults(&self) -> Vec<NodeFault> {
        let failure = |cause, detail: &str| NodeFault::failure(Duty::Voting, cause, detail);
        let warning = |cause, detail: &str| NodeFault::warning(Duty::Voting, cause, detail);
        let mut faults = Vec::new();
        if self.not_ready.contains(&NotReady::DiskFull) {
            faults.push(failure(FaultCause::DiskFull, "has a full disk: less than raft.disk_reserve is free"));
        }
        if self.not_ready.contains(&NotReady::Replaced) {
            let detail =
                "is in a cluster that a restore has replaced: run `muster host join TOKEN --rejoin` on its host";
            faults.push(failure(FaultCause::Replaced, detail));
        }
        if let Some(date) = &self.certificate_expired_on {
            faults
                .push(failure(FaultCause::PeerCertificate, &format!("has a peer certificate that expired on {date}")));
        }
        if self.not_ready.contains(&NotReady::LogStalled) {
            faults.push(NodeFault::failure(Duty::Voting, FaultCause::LogStalled, "cannot sync its log"));
        } else if self.typical_sync >= SLOW_SYNC {
            let detail = format!("has a slow disk: a sync takes {:.1} s", self.typical_sync.as_secs_f64());
            faults.push(warning(FaultCause::SlowDisk, &detail));
        }
        if self.stalls.len() >= TOO_MANY {
            let (stalls, seconds) = (self.stalls.len(), STALL_WINDOW.as_secs());
            let detail = format!("is overloaded: its process stalled {stalls} times in the last {seconds} s");
            faults.push(warning(FaultCause::Overloaded, &detail));
        }
        if self.leads && self.elections.len() >= TOO_MANY {
            let (elections, minutes) = (self.elections.len(), ELECTION_WINDOW.as_secs() / 60);
            let detail = format!("is the leader after {elections} elections in the last {minutes} minutes");
            faults.push(warning(FaultCause::UnstableLeader, &detail));
        }
        if self.votes_against_its_configuration {
            let detail = "has node.voter = false, but is already a voter: remove the key, or replace the node";
            faults.push(warning(FaultCause::VoterConflict, detail));
        }
        faults
    }
}

fn log_changes(before: &[NodeFault], now: &[NodeFault]) {
    let lacks = |faults: &[NodeFault], fault: &NodeFault| faults.iter().all(|other| other.cause != fault.cause);
    for NodeFault { cause, detail, .. } in now.iter().filter(|fault| lacks(before, fault)) {
        tracing::warn!(cause = cause.as_str(), detail, "health check of this node failed");
    }
    for NodeFault { cause, .. } in before.iter().filter(|fault| lacks(now, fault)) {
        tracing::info!(cause = cause.as_str(), "health check of this node passes again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn causes(observed: &mut Observations) -> Vec<String> {
        observed.verdict().faults.into_iter().map(|fault| fault.cause.to_string()).collect()
    }

    #[test]
    fn each_reason_for_not_being_ready_is_a_known_cause() {
        assert!(NotReady::ALL.iter().all(|reason| !matches!(reason.cause(), FaultCause::Other(_))));
    }

    #[tokio::test(start_paused = true)]
    async fn lasting_read_failures_count_against_the_vote() {
        let mut observed = Observations { not_ready: vec![NotReady::ReadsFail], ..Observations::default() };
        assert!(causes(&mut observed).is_empty());
        sleep(NOT_READY_GRACE).await;
        assert_eq!(causes(&mut observed), ["reads_fail"]);
        sleep(REPLICATION_GRACE).await;
        assert_eq!(causes(&mut observed), ["not_replicating", "reads_fail"]);
        observed.not_ready.clear();
        assert!(causes(&mut observed).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn slow_node_still_votes_and_its_warnings_expire() {
        let (stalls, elections) = ([Instant::now(); TOO_MANY].into(), [Instant::now(); TOO_MANY].into());
        let mut observed =
            Observations { stalls, elections, leads: true, typical_sync: SLOW_SYNC, ..Observations::default() };
        assert_eq!(causes(&mut observed), ["slow_disk", "overloaded", "unstable_leader"]);
        assert!(observed.verdict().can(Duty::Voting));
        sleep(ELECTION_WINDOW).await;
        assert_eq!(causes(&mut observed), ["slow_disk"]);
    }

    #[tokio::test(start_paused = true)]
    async fn alerts_are_unknown_without_a_recent_check() {
        let mut observed = Observations::default();
        assert!(!observed.verdict().can(Duty::Alerts));
        observed.alerts = Some((Instant::now(), Vec::new()));
        assert!(observed.verdict().can(Duty::Alerts));
        sleep(MAX_AGE).await;
        assert!(!observed.verdict().can(Duty::Alerts));
    }
}
