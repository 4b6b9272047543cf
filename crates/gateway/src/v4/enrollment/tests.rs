//! Tests of enrollment with a log that can delay or lose proposals. The response to an agent must stay true in all
//! cases.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use muster_control::{
    AgentId, AgentSet, ApproveEnrollment, Change, ChangeId, ClientKey, Control, Entry, FeatureLevel, Millis, Timestamp,
};
use muster_raft::{NotApplied, ProposeError, Proposed, ReadError, View};
use muster_wazuh::v4::enrollment::Rejection;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::batches::BATCH_INTERVAL;
use super::log_client::Log;
use super::registrar::{Registrar, RegistrationResult};
use crate::v4::config::GatewayConfig;

const PEER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 5));

/// Time limit for events that a test expects.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Fault for the next proposal of enrollments.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Fault {
    /// The change is applied, and the caller gets the outcome.
    #[default]
    Open,
    /// The change is delayed until `release`, together with all changes that use the same id. The caller gets no
    /// outcome.
    Blocked,
    /// The change is delayed in the same way, but other changes with the same id are applied.
    Lost,
    /// The change is applied, but the caller gets no outcome.
    OutcomeLost,
    /// The change is certainly not applied.
    Refused,
    /// The change is applied when the gate opens.
    Gated,
}

/// Log of a cluster without replicas.
#[derive(Clone)]
struct TestLog(Arc<Mutex<Inner>>, watch::Sender<bool>);

struct Inner {
    control: Control,
    next: Fault,
    blocked: BTreeSet<ChangeId>,
    held: Vec<(ChangeId, Change)>,
    /// Number of enrollments in each proposal that has some.
    batches: Vec<usize>,
    /// Time that each of these proposals may take.
    durations: Vec<Duration>,
}

impl TestLog {
    fn new() -> Self {
        let inner = Inner {
            control: Control::at_level(FeatureLevel::NEWEST, Timestamp::default()),
            next: Fault::Open,
            blocked: BTreeSet::new(),
            held: Vec::new(),
            batches: Vec::new(),
            durations: Vec::new(),
        };
        Self(Arc::new(Mutex::new(inner)), watch::Sender::new(false))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap()
    }

    /// Sets the fate of the next proposal of enrollments.
    fn next(&self, fault: Fault) {
        self.inner().next = fault;
    }

    /// Applies the delayed changes.
    fn release(&self) {
        let mut inner = self.inner();
        inner.blocked.clear();
        for (id, change) in std::mem::take(&mut inner.held) {
            inner.apply(id, change);
        }
    }

    /// Returns the keys of the registered agents.
    fn keys(&self) -> Vec<ClientKey> {
        self.inner().control.agents().iter().map(|agent| agent.key.clone()).collect()
    }
}

impl Inner {
    fn apply(&mut self, change_id: ChangeId, change: Change) -> Proposed {
        let index = self.control.index().next();
        let fingerprint = change.to_bytes().iter().fold(0_u32, |sum, byte| sum.rotate_left(5) ^ u32::from(*byte));
        let applied =
            self.control.apply(&Entry { index, timestamp: Timestamp::from_millis(1), change_id, fingerprint, change });
        Proposed { index: applied.index, outcome: applied.outcome }
    }
}

impl Log for TestLog {
    async fn propose_as(&self, id: ChangeId, change: Change, deadline: Instant) -> Result<Proposed, ProposeError> {
        let fault = {
            let mut inner = self.inner();
            match &change {
                Change::EnrollAgents(enroll) => {
                    inner.batches.push(enroll.enrollments.len());
                    inner.durations.push(deadline.saturating_duration_since(Instant::now()));
                    std::mem::take(&mut inner.next)
                }
                _ if inner.blocked.contains(&id) => Fault::Refused,
                _ => Fault::Open,
            }
        };
        if fault == Fault::Gated {
            self.1.subscribe().wait_for(|is_open| *is_open).await.unwrap();
        }
        let mut inner = self.inner();
        match fault {
            Fault::Open | Fault::Gated => return Ok(inner.apply(id, change)),
            Fault::Refused => return Err(NotApplied::NoLeader.into()),
            Fault::OutcomeLost => _ = inner.apply(id, change),
            Fault::Lost => inner.held.push((id, change)),
            Fault::Blocked => {
                inner.blocked.insert(id);
                inner.held.push((id, change));
            }
        }
        Err(ProposeError::OutcomeUnknown)
    }

    async fn read(&self) -> Result<View, ReadError> {
        Ok(self.view())
    }

    fn has_lost_quorum(&self) -> bool {
        false
    }

    fn view(&self) -> View {
        let control = self.inner().control.clone();
        View { index: control.index(), control: Arc::new(control) }
    }
}

/// The enrollment server of one node, without sockets.
struct Site {
    log: TestLog,
    registrar: Arc<Registrar<TestLog>>,
    tasks: TaskTracker,
}

impl Site {
    fn new() -> Self {
        Self::sharing(&TestLog::new())
    }

    /// Creates another node of the same cluster. Its requests do not end early on a busy machine.
    fn sharing(log: &TestLog) -> Self {
        let mut config = default_config();
        config.enrollment.commit_within = TEST_TIMEOUT;
        Self::with_config(log, config)
    }

    fn with_config(log: &TestLog, config: GatewayConfig) -> Self {
        let (log, tasks) = (log.clone(), TaskTracker::new());
        let registrar = Arc::new(Registrar::new(config, log.clone(), tasks.clone()));
        Self { log, registrar, tasks }
    }

    async fn enroll(&self, name: &str) -> RegistrationResult {
        self.registrar.register(format!("OSSEC A:'{name}'\n").as_bytes(), PEER, CancellationToken::new()).await
    }

    /// Enrolls an agent and returns the key that it received.
    async fn enrolled(&self, name: &str) -> ClientKey {
        match self.enroll(name).await {
            RegistrationResult::Enrolled { identity, .. } => identity.key,
            RegistrationResult::Rejected(rejection) => panic!("{rejection}"),
        }
    }

    /// Waits until all undo tasks have ended.
    async fn until_undone(&self) {
        self.tasks.close();
        timeout(TEST_TIMEOUT, self.tasks.wait()).await.expect("the undo tasks end");
    }

    /// Sends requests while an earlier request is being committed.
    async fn register_concurrently(&self, names: &[&'static str]) -> Vec<RegistrationResult> {
        self.log.next(Fault::Gated);
        let registrar = self.registrar.clone();
        let request = |name: &'static str| {
            let registrar = registrar.clone();
            tokio::spawn(async move {
                registrar.register(format!("OSSEC A:'{name}'\n").as_bytes(), PEER, CancellationToken::new()).await
            })
        };
        let first = request("first");
        while self.log.inner().batches.is_empty() {
            tokio::task::yield_now().await;
        }
        let requests: Vec<_> = names.iter().copied().map(request).collect();
        while self.registrar.waiting() < names.len() {
            tokio::task::yield_now().await;
        }
        self.log.1.send_replace(true);
        let mut decisions = vec![first.await.unwrap()];
        for request in requests {
            decisions.push(request.await.unwrap());
        }
        decisions
    }
}

fn default_config() -> GatewayConfig {
    let any = "127.0.0.1:0".parse().unwrap();
    GatewayConfig::new("node-1".parse().unwrap(), any, any)
}

const REJECTED: RegistrationResult = RegistrationResult::Rejected(Rejection::CommitTimeout);

#[tokio::test]
async fn late_first_attempt_does_not_replace_the_retry() {
    for on_other_node in [false, true] {
        let site = Site::new();
        let elsewhere = Site::sharing(&site.log);
        site.log.next(Fault::Blocked);
        assert_eq!(site.enroll("web-01").await, REJECTED);
        let key = if on_other_node { elsewhere.enrolled("web-01").await } else { site.enrolled("web-01").await };
        site.log.release();
        site.until_undone().await;
        assert_eq!(site.log.keys(), [key], "second request on another node: {on_other_node}");
    }
}

#[tokio::test]
async fn rejected_agent_is_not_registered_late() {
    let site = Site::new();
    site.log.next(Fault::Lost);
    assert_eq!(site.enroll("web-01").await, REJECTED);
    site.until_undone().await;
    site.log.release();
    assert_eq!(site.log.keys(), []);
}

#[tokio::test]
async fn rejected_agent_is_removed_if_the_entry_commits() {
    let site = Site::new();
    let kept = site.enrolled("web-02").await;
    site.log.next(Fault::OutcomeLost);
    assert_eq!(site.enroll("web-01").await, REJECTED);
    site.until_undone().await;
    assert_eq!(site.log.keys(), [kept]);
}

#[tokio::test]
async fn undo_keeps_an_existing_registration() {
    let site = Site::new();
    site.enrolled("web-01").await;
    let (agents, valid_for) = (AgentSet::Only(vec![AgentId::new(1)]), Millis::from_secs(3_600));
    let approve = Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from: None });
    site.log.inner().apply(ChangeId::new([9; 16]), approve);
    site.log.next(Fault::OutcomeLost);
    assert_eq!(site.enroll("web-01").await, REJECTED);
    site.until_undone().await;
    let again = site.enroll("web-01").await;
    assert!(matches!(again, RegistrationResult::Enrolled { agent, is_new: false, .. } if agent == AgentId::new(1)));
    assert_eq!(site.log.keys().len(), 1);
}

#[tokio::test]
async fn unapplied_enrollment_is_not_undone() {
    let site = Site::new();
    site.log.next(Fault::Refused);
    assert_eq!(site.enroll("web-01").await, RegistrationResult::Rejected(Rejection::NoLeader));
    assert!(site.tasks.is_empty());
    site.enrolled("web-01").await;
}

#[tokio::test]
async fn concurrent_requests_share_a_batch_with_own_results() {
    let site = Site::new();
    let decisions = site.register_concurrently(&["web-01", "first", "web-02", "web-01"]).await;
    assert_eq!(site.log.inner().batches, [1, 4]);
    let responses: Vec<_> = decisions.iter().map(|decision| String::from_utf8(decision.response()).unwrap()).collect();
    let numbers: Vec<_> = responses.iter().filter_map(|response| response.get(..13)).collect();
    let taken = |name| RegistrationResult::Rejected(Rejection::DuplicateName(String::from(name)));
    assert_eq!((&decisions[2], &decisions[4]), (&taken("first"), &taken("web-01")));
    assert_eq!([numbers[0], numbers[1], numbers[3]], ["OSSEC K:'001 ", "OSSEC K:'002 ", "OSSEC K:'003 "]);
}

#[tokio::test]
async fn requests_right_after_a_batch_share_the_next_one() {
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        let (site, began) = (Site::new(), Instant::now());
        site.enrolled("first").await;
        let mut requests = Vec::new();
        for name in ["web-01", "web-02", "web-03"] {
            let registrar = site.registrar.clone();
            let line = format!("OSSEC A:'{name}'\n");
            requests.push(tokio::spawn(async move {
                registrar.register(line.as_bytes(), PEER, CancellationToken::new()).await
            }));
            // Long enough for a batch to be proposed if it did not wait for further requests.
            for _ in 0..20 {
                tokio::task::yield_now().await;
            }
        }
        let was_close = began.elapsed() < BATCH_INTERVAL;
        for request in requests {
            assert!(matches!(request.await.unwrap(), RegistrationResult::Enrolled { .. }));
        }
        if was_close {
            return assert_eq!(site.log.inner().batches, [1, 3]);
        }
        assert!(Instant::now() < deadline, "the requests took longer than one batch interval in every attempt");
    }
}

#[tokio::test]
async fn commit_timeout_is_below_the_agent_timeout() {
    let site = Site::with_config(&TestLog::new(), default_config());
    site.log.next(Fault::Refused);
    // On a busy machine, the time of a request can end before it is proposed.
    while site.log.inner().durations.len() < 2 {
        site.enroll("web-01").await;
    }
    let durations = site.log.inner().durations.clone();
    assert!(durations.iter().all(|duration| (5..60).contains(&duration.as_secs())), "{durations:?}");
}
