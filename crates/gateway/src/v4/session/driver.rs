//! The task that drives the session manager.
//!
//! It passes inputs and committed events to the manager, and proposes its batches. One batch of each kind is in flight
//! at a time. Meanwhile the next batch collects updates, so batches grow with the load. The first update after a quiet
//! period is proposed at once.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use muster_control::{Activity, ChangeId, Dispatch, Event, UncommittedSessions};
use muster_net::{Backoff, StateFile};
use muster_raft::{Notice, ProposeError, Proposed, Replica};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;

use super::agent_update::UpdateKind;
use super::disconnection_alerts::DisconnectionAlerts;
use super::input::Input;
use super::last_seen::{LastSeenClock, RecentEvents};
use super::manager::{Batch, Next, SessionManager, SessionManagerConfig};
use super::manager_handle::{SessionManagerHandle, StepSender};
use super::retry_state::{RetryDecision, RetryState};
use super::times_exchange::TimesExchange;
use crate::events::EventForwarder;
use crate::packages::Packages;
use crate::v4::config::{AgentsConfig, GatewayConfig};
use crate::v4::metrics::Metrics;
use crate::v4::session::package_transfer::TransferResult;

/// Capacity of the input channel. If it is full, connections wait.
const INPUT_BACKLOG: usize = 16_384;

/// Most inputs that the task handles before it checks again for batches to propose.
const INPUTS_AT_ONCE: usize = 1_024;

/// Minimum interval between two batches of one kind. The first update after a quiet period does not wait. Under load,
/// the interval reduces the number of log entries.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// Delay after a failed attempt.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(50), max: Duration::from_secs(1) };

/// Interval of the check for agent requests that have expired or must be sent again. It also paces the daemon checks.
const REQUEST_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Interval of the check whether deferred commands can be sent.
const DEFERRED_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The running task of the session manager.
pub(crate) struct SessionManagerTask {
    finish: CancellationToken,
    task: JoinHandle<()>,
    pending_alerts: StateFile,
}

/// A finished attempt to propose a batch.
struct Attempt {
    batch: Batch,
    id: ChangeId,
    tries: RetryState,
    result: Result<Proposed, ProposeError>,
}

struct Driver {
    manager: SessionManager,
    keepalives: TimesExchange,
    event_times: TimesExchange,
    recent_events: Arc<RecentEvents>,
    replica: Replica,
    config: AgentsConfig,
    alerts: DisconnectionAlerts,
    uncommitted: watch::Sender<UncommittedSessions>,
    metrics: Metrics,
    proposals: JoinSet<Attempt>,
    /// Computes the checksum of one bundle at a time.
    checksum_tasks: JoinSet<()>,
    /// Packages that are being sent to agents.
    transfers: JoinSet<(Dispatch, TransferResult)>,
    transfers_at_once: usize,
    packages: Arc<Packages>,
    steps: StepSender,
    gates: [Gate; UpdateKind::ALL.len()],
}

/// State that decides whether a batch of one kind may be proposed.
#[derive(Clone, Copy, Default)]
struct Gate {
    is_out: bool,
    opens_at: Option<Instant>,
    failures: u32,
}

impl SessionManagerTask {
    /// Starts a session manager for the agents of this node.
    pub(crate) fn spawn(
        config: &GatewayConfig,
        replica: Replica,
        events: Arc<EventForwarder>,
        packages: Arc<Packages>,
        metrics: Metrics,
    ) -> (SessionManagerHandle, Self) {
        let (alerts, pending_alerts) = DisconnectionAlerts::start(replica.node_id(), events, config);
        let GatewayConfig { agents: config, upgrades, uncommitted, .. } = config.clone();
        let (inputs, receiver) = mpsc::channel(INPUT_BACKLOG);
        let finish = CancellationToken::new();
        let manager =
            SessionManagerConfig { node: replica.node_id(), generation: replica.generation(), agents: config };
        let last_seen_clock = LastSeenClock::new();
        let manager = SessionManager::new(manager, last_seen_clock, metrics.clone());
        let handle = SessionManagerHandle::new(inputs.clone(), last_seen_clock, manager.expected());
        let driver = Driver {
            manager,
            keepalives: TimesExchange::start(replica.clone(), Activity::Keepalive),
            event_times: TimesExchange::start(replica.clone(), Activity::Event),
            recent_events: Arc::clone(&handle.recent_events),
            alerts,
            replica,
            config,
            uncommitted,
            metrics,
            proposals: JoinSet::new(),
            checksum_tasks: JoinSet::new(),
            transfers: JoinSet::new(),
            transfers_at_once: upgrades.at_once,
            packages,
            steps: StepSender::new(&inputs),
            gates: Default::default(),
        };
        let task = tokio::spawn(driver.run(receiver, finish.clone()));
        (handle, Self { finish, task, pending_alerts })
    }

    /// Stops the session manager when all updates are in the log, or at `deadline`. Close the connections first.
    pub(crate) async fn finish(self, deadline: Instant) {
        self.finish.cancel();
        let abort = self.task.abort_handle();
        if timeout_at(deadline, self.task).await.is_err() {
            tracing::warn!("shutdown timeout reached, pending agent updates are lost");
            abort.abort();
        }
        self.pending_alerts.store().await;
    }
}

impl Driver {
    async fn run(mut self, mut inputs: mpsc::Receiver<Input>, finish: CancellationToken) {
        // Subscribe before the first session opens, so that no event about a session is missed.
        let mut notices = self.replica.notices_about(|event| !matches!(event, Event::AgentEnrolled { .. }));
        self.alerts.catch_up(&self.replica.view().control);
        let [mut seen, mut sweep, mut request_checks, mut deferred_checks] = [
            self.config.seen_interval.max(Duration::from_millis(1)),
            sweep_interval(&self.config),
            REQUEST_CHECK_INTERVAL,
            DEFERRED_CHECK_INTERVAL,
        ]
        .map(|period| {
            let mut ticks = interval(period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        });
        let mut received = Vec::with_capacity(INPUTS_AT_ONCE);
        let mut finishing = false;
        loop {
            self.manager.send_responses(Instant::now());
            self.begin_transfers();
            self.propose();
            self.check_group_files();
            if finishing && inputs.is_empty() && self.manager.is_settled() {
                return self.alerts.raise_all(&self.replica.view().control);
            }
            let reopens = self.gates.iter().filter_map(|gate| gate.opens_at).min();
            tokio::select! {
                count = inputs.recv_many(&mut received, INPUTS_AT_ONCE) => {
                    if count == 0 {
                        return;
                    }
                    // Earlier events go first. Otherwise the replacement of a key could close a connection with the new key.
                    while let Some(Some(notice)) = tokio::task::unconstrained(notices.next()).now_or_never() {
                        self.notice(notice);
                    }
                    received.drain(..).for_each(|input| self.manager.input(input));
                }
                notice = notices.next() => match notice {
                    Some(notice) => self.notice(notice),
                    None => return,
                },
                Some(attempt) = self.proposals.join_next() => {
                    self.handle_result(attempt.expect("a proposal neither panics nor is aborted"));
                }
                Some(summed) = self.checksum_tasks.join_next() => {
                    summed.expect("a checksum task neither panics nor is aborted");
                }
                Some(transferred) = self.transfers.join_next() => {
                    let (dispatch, result) = transferred.expect("a package transfer neither panics nor is aborted");
                    self.manager.transferred(&dispatch, result);
                }
                _ = seen.tick() => {
                    let withheld = self.manager.end_interval(&self.replica.view().control, self.replica.now());
                    self.keepalives.share(&withheld);
                    self.event_times.share(&self.recent_events.take(self.replica.now()));
                }
                _ = sweep.tick() => {
                    let control = self.replica.view().control;
                    self.manager.sweep(&control, Instant::now());
                    self.alerts.raise_due(&control, self.replica.now());
                    self.publish_uncommitted();
                }
                _ = request_checks.tick(), if self.manager.has_requests() || self.manager.has_daemon_checks() => {
                    self.manager.tick_requests(Instant::now());
                    self.manager.check_daemons(&self.replica.view().control, Instant::now());
                }
                _ = deferred_checks.tick(), if self.manager.has_deferred() => {
                    self.manager.release_deferred(&self.replica.view().control, Instant::now());
                }
                () = sleep_until(reopens.unwrap_or_else(Instant::now)), if reopens.is_some() => self.reopen(),
                () = finish.cancelled(), if !finishing => {
                    finishing = true;
                    self.manager.flush_keepalives();
                    // The stop may time out before the updates are in the log.
                    self.alerts.raise_all(&self.replica.view().control);
                }
            }
        }
    }

    fn notice(&mut self, notice: Notice) {
        let view = self.replica.view();
        self.manager.note_time(self.replica.now());
        match notice {
            Notice::Applied { events, .. } => {
                self.manager.applied(&events, &view.control);
                self.alerts.applied(&events, &view.control);
            }
            Notice::Lagged => {
                self.manager.jumped(&view.control);
                self.alerts.catch_up(&view.control);
            }
        }
    }

    /// Publishes the agents whose sessions wait for a quorum.
    fn publish_uncommitted(&mut self) {
        self.manager.note_leader(self.replica.status().leader.is_some());
        self.uncommitted.send_if_modified(|published| {
            let current = self.manager.uncommitted_sessions(published);
            std::mem::replace(published, current) != *published
        });
    }

    /// Proposes the waiting batches whose kind has no batch in flight and no delay.
    fn propose(&mut self) {
        while let Some(kind) =
            UpdateKind::ALL.into_iter().find(|kind| self.may_leave(*kind) && self.manager.has_waiting(*kind))
        {
            if let Some(batch) = self.manager.take(kind, &self.replica.view().control, Instant::now()) {
                self.gates[kind.index()].is_out = true;
                let tries = RetryState::new(Instant::now());
                self.start_proposal(batch, ChangeId::new(rand::random()), tries, Duration::ZERO);
            }
        }
    }

    /// Starts to send packages to agents that have an upgrade command.
    fn begin_transfers(&mut self) {
        while self.transfers.len() < self.transfers_at_once
            && let Some(transfer) = self.manager.next_transfer(&self.replica.view().control)
        {
            let (packages, steps, replica) = (self.packages.clone(), self.steps.clone(), self.replica.clone());
            self.transfers.spawn(async move {
                let dispatch = transfer.dispatch;
                let is_needed = || replica.view().control.sendable(dispatch.agent) == Some(dispatch);
                (dispatch, transfer.run(&packages, &steps, is_needed).await)
            });
        }
    }

    /// Starts pushes of group files, and computes the checksum of a bundle if one is missing.
    fn check_group_files(&mut self) {
        if self.checksum_tasks.is_empty()
            && self.manager.has_file_checks_due()
            && let Some(bundle) = self.manager.check_group_files(&self.replica.view().control, Instant::now())
        {
            self.checksum_tasks.spawn_blocking(move || _ = bundle.checksum());
        }
    }

    fn may_leave(&self, kind: UpdateKind) -> bool {
        let gate = self.gates[kind.index()];
        !gate.is_out && gate.opens_at.is_none()
    }

    fn start_proposal(&mut self, batch: Batch, id: ChangeId, tries: RetryState, delay: Duration) {
        let (replica, within) = (self.replica.clone(), self.config.commit_within);
        self.proposals.spawn(async move {
            sleep(delay).await;
            let result = replica.propose_as(id, batch.change.clone(), Instant::now() + within).await;
            Attempt { batch, id, tries, result }
        });
    }

    fn handle_result(&mut self, attempt: Attempt) {
        let Attempt { batch, id, mut tries, result } = attempt;
        let kind = batch.kind;
        match result {
            Ok(Proposed { index, outcome }) => {
                self.gates[kind.index()].is_out = false;
                self.metrics.batch(batch.change.name(), batch.updates);
                match self.manager.settled(batch, index, outcome, &self.replica.view().control) {
                    Next::Continue => {
                        let gate = &mut self.gates[kind.index()];
                        gate.failures = 0;
                        gate.opens_at =
                            Some(tries.first + BATCH_INTERVAL).filter(|opens_at| *opens_at > Instant::now());
                    }
                    Next::Wait => self.delay(kind),
                }
            }
            Err(error) => {
                tracing::debug!(%error, change = batch.change.name(), "proposal of agent updates failed");
                let delay = self.next_delay(kind);
                match tries.after(&error, Instant::now()) {
                    RetryDecision::Again => return self.start_proposal(batch, id, tries, delay),
                    RetryDecision::Divide => self.manager.too_large(batch),
                    RetryDecision::Rebuild => self.manager.failed(batch),
                }
                let gate = &mut self.gates[kind.index()];
                gate.is_out = false;
                gate.opens_at = Some(Instant::now() + delay);
            }
        }
    }

    fn delay(&mut self, kind: UpdateKind) {
        let delay = self.next_delay(kind);
        self.gates[kind.index()].opens_at = Some(Instant::now() + delay);
    }

    fn next_delay(&mut self, kind: UpdateKind) -> Duration {
        let gate = &mut self.gates[kind.index()];
        let delay = BACKOFF.delay(gate.failures);
        gate.failures = gate.failures.saturating_add(1);
        delay
    }

    fn reopen(&mut self) {
        let now = Instant::now();
        for gate in &mut self.gates {
            gate.opens_at = gate.opens_at.filter(|opens_at| *opens_at > now);
        }
    }
}

/// Returns the interval of the checks for agents that timed out or got lost.
fn sweep_interval(config: &AgentsConfig) -> Duration {
    let times = [config.disconnection_time, config.lost_after].into_iter().filter(|time| !time.is_zero());
    (times.min().unwrap_or_default() / 16).clamp(Duration::from_millis(50), Duration::from_secs(5))
}
