//! Creates the components around a running Raft engine, and starts their tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use muster_control::{Activity, LogIndex, NodeId};
use openraft::async_runtime::WatchReceiver;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::parts::{ReplicaParts, contact_timeout};
use super::periodic_tasks::Ticker;
use super::space_reclaimer::SpaceReclaimer;
use crate::clock::{ClusterClock, LeaderClock, PeerClocks};
use crate::config::ReplicaConfig;
use crate::counters::Counters;
use crate::election::first_election::FirstElection;
use crate::election::leader_failure::LeaderFailureDetector;
use crate::election::leadership_transfer::LeadershipTransfer;
use crate::election::stalled_leader::{PeerLinks, StalledLeader};
use crate::engine::Raft;
use crate::engine::monitor::RaftMonitor;
use crate::fatal::FatalSignal;
use crate::membership::founding::{FoundingGuard, watch_founder};
use crate::membership::health::{HealthExchange, Readiness, SelfCheck};
use crate::membership::key_replacement::KeyReplacement;
use crate::membership::{Membership, MembershipReconciler};
use crate::node_rpc::{NodeRpc, NodeRpcServer};
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::peer::replacement::Predecessors;
use crate::peer::{Peers, ServerTls, incoming};
use crate::peer_service::authorization::PeerAuthorizer;
use crate::peer_service::streamed_requests::RequestHandler;
use crate::peer_service::{PeerService, serve};
use crate::proposer::{Limits, Proposer, ProposerDeps};
use crate::reads::ReadIndexBatcher;
use crate::state_machine::{AppliedState, SPACE_RETRY_DELAY, SnapshotDir, TimesFile};
use crate::store::disk_space::DiskSpace;
use crate::store::{Disk, LogStore};

/// A running Raft engine with its storage and its network.
pub(super) struct Core {
    pub(super) raft: Raft,
    pub(super) applied_state: Arc<AppliedState>,
    pub(super) disk: Disk,
    pub(super) log: LogStore,
    pub(super) snapshots: SnapshotDir,
    pub(super) space: DiskSpace,
    pub(super) peers: Arc<Peers>,
    pub(super) server_tls: ServerTls,
    pub(super) pre_votes: PreVoteOrder,
    pub(super) counters: Arc<Counters>,
    pub(super) fatal: FatalSignal,
}

/// The parts of a replica, and the components that only its peer service and its tasks use.
pub(super) struct Assembly {
    pub(super) parts: ReplicaParts,
    disk: Disk,
    snapshots: SnapshotDir,
    peers: Arc<Peers>,
    pre_votes: PreVoteOrder,
    leader_clock: LeaderClock,
    rpc_server: NodeRpcServer,
    failure_detector: LeaderFailureDetector,
}

impl Assembly {
    /// Creates the components. Must be called in the replica's runtime.
    pub(super) fn new(config: ReplicaConfig, core: Core) -> Self {
        let Core { raft, applied_state, disk, log, snapshots, space, peers, server_tls, pre_votes, counters, fatal } =
            core;
        let tuning = &config.tuning;
        let stopping = CancellationToken::new();
        let monitor = RaftMonitor::watch(&raft, config.node_id, fatal.clone(), stopping.clone());
        let clock = Arc::new(ClusterClock::new(Arc::clone(&applied_state)));
        let leader_clock = LeaderClock::new(Arc::clone(&clock), monitor.term_led());
        let leadership = LeadershipTransfer::new(raft.clone(), monitor.clone(), Arc::clone(&peers));
        let limits = Limits {
            change_bytes: tuning.change_bytes,
            in_flight: tuning.proposals_in_flight,
            contact: contact_timeout(tuning.election_max),
        };
        let deps = ProposerDeps {
            leadership: leadership.clone(),
            applied_state: Arc::clone(&applied_state),
            disk: space.clone(),
            clock: leader_clock.clone(),
            counters: Arc::clone(&counters),
        };
        let proposer = Proposer::new(raft.clone(), monitor.clone(), Arc::clone(&peers), deps, limits, stopping.clone());
        let reads = ReadIndexBatcher::start(
            raft.clone(),
            monitor.clone(),
            Arc::clone(&peers),
            log.clone(),
            Arc::clone(&applied_state),
            Arc::clone(&counters),
            stopping.clone(),
        );
        let readiness = Readiness {
            monitor: monitor.clone(),
            contact: limits.contact,
            reads: reads.clone(),
            applied_state: Arc::clone(&applied_state),
            guard: peers.guard().clone(),
            replaced: peers.replaced().clone(),
            disk: space.clone(),
            syncs: log.sync_timer().clone(),
            key_replacement: KeyReplacement::default(),
            fatal: fatal.clone(),
            stopping: stopping.clone(),
            has_recovered: AtomicBool::new(false),
            will_stop: AtomicBool::new(false),
        };
        let self_check = SelfCheck::new(readiness, raft.clone(), config.may_vote);
        let membership = Membership::new(
            raft.clone(),
            monitor.clone(),
            Arc::clone(&peers),
            leadership.clone(),
            Arc::clone(&applied_state),
            proposer.clone(),
            HealthExchange::new(Arc::clone(&self_check), monitor.clone(), Arc::clone(&peers), &config),
            stopping.clone(),
        );
        let rpc_server = NodeRpcServer::new(Arc::clone(&counters));
        let node_rpc = NodeRpc::new(
            monitor.clone(),
            Arc::clone(&peers),
            rpc_server.clone(),
            Arc::clone(&counters),
            stopping.clone(),
        );
        let failure_detector = LeaderFailureDetector::new(raft.clone(), monitor.clone(), Arc::clone(&peers), tuning);
        let parts = ReplicaParts {
            config,
            generation: disk.generation,
            raft,
            log,
            monitor,
            leadership,
            applied_state,
            clock,
            proposer,
            membership,
            reads,
            node_rpc,
            guard: peers.guard().clone(),
            server_tls,
            client_tls: peers.tls().clone(),
            disk: space,
            counters,
            fatal,
            self_check,
            stopping,
            disconnecting: CancellationToken::new(),
            tasks: TaskTracker::new(),
        };
        Self { parts, disk, snapshots, peers, pre_votes, leader_clock, rpc_server, failure_detector }
    }

    /// Starts to respond to peers.
    pub(super) fn serve_peers(&self, listener: TcpListener) {
        let Self { parts, disk, .. } = self;
        let tls = (parts.server_tls.clone(), Predecessors::new(&parts.config.predecessors, &parts.config.cluster_id));
        let ReplicaParts { config, raft, log, monitor, proposer, guard, counters, tasks, .. } = parts;
        let access = PeerAuthorizer {
            cluster: config.cluster_id.clone(),
            me: (config.node_id, disk.store),
            configured: config.members.iter().map(|member| member.node_id).collect(),
            joins: disk.joins,
            monitor: monitor.clone(),
            applied_state: Arc::clone(&parts.applied_state),
            guard: guard.clone(),
            founding: FoundingGuard::new(config, disk.store, parts.fatal.clone()),
            counters: Arc::clone(counters),
        };
        let service = PeerService {
            raft: raft.clone(),
            access,
            name: config.node_name.clone(),
            may_vote: config.may_vote,
            monitor: monitor.clone(),
            requests: RequestHandler::new(
                raft.clone(),
                monitor.clone(),
                proposer.clone(),
                parts.reads.clone(),
                log.clone(),
                Arc::clone(&self.peers),
            ),
            membership: parts.membership.clone(),
            failure_detector: self.failure_detector.clone(),
            pre_votes: self.pre_votes.clone(),
            rpc_server: self.rpc_server.clone(),
            snapshots: self.snapshots.clone(),
            disk: parts.disk.clone(),
            receiving: Arc::new(Semaphore::new(1)),
            fatal: parts.fatal.clone(),
            disconnecting: parts.disconnecting.clone(),
        };
        let connections =
            incoming(listener, tls, config.cluster_id.clone(), monitor.clone(), Arc::clone(counters), tasks);
        tasks.spawn(serve(service, connections));
    }

    /// Starts the task that waits until the log is applied up to `log_end`.
    pub(super) fn spawn_recovery_task(&self, log_end: LogIndex) {
        let parts = &self.parts;
        let (log, self_check) = (parts.log.clone(), Arc::clone(&parts.self_check));
        let mut applied = parts.applied_state.applied();
        parts.spawn(async move {
            // The node is catching up until it has applied its own log. Another leader may have removed entries from its
            // end.
            if applied.wait_for(|applied| *applied >= log_end.min(log.last_index())).await.is_ok() {
                self_check.readiness.has_recovered.store(true, Ordering::Relaxed);
            }
        });
    }

    /// Starts the tasks for snapshots, keepalives, the clock, timers, the membership and the health checks.
    pub(super) fn spawn_maintenance_tasks(&self) {
        let parts = &self.parts;
        parts.spawn(trigger_snapshots(parts.raft.clone(), Arc::clone(&parts.applied_state), self.snapshots.clone()));
        let reclaimer = SpaceReclaimer {
            raft: parts.raft.clone(),
            applied_state: Arc::clone(&parts.applied_state),
            log: parts.log.clone(),
            snapshots: self.snapshots.clone(),
            disk: parts.disk.clone(),
        };
        parts.spawn(reclaimer.run());
        for activity in Activity::ALL {
            let file = TimesFile::new(activity, &parts.config.data_dir, self.disk.store);
            parts.spawn(file.keep_current(Arc::clone(&parts.applied_state)));
        }
        parts.spawn(follow_roles(parts.raft.clone(), Arc::clone(&self.peers)));
        let clocks = || PeerClocks { monitor: parts.monitor.clone(), peers: Arc::clone(&self.peers) };
        parts.spawn(self.leader_clock.clone().follow_majority(clocks()));
        parts.spawn(Arc::clone(&parts.clock).check_lead(clocks()));
        let ticker = Ticker {
            raft: parts.raft.clone(),
            monitor: parts.monitor.clone(),
            leadership: parts.leadership.clone(),
            proposer: parts.proposer.clone(),
            clock: self.leader_clock.clone(),
            cluster_clock: Arc::clone(&parts.clock),
            applied_state: Arc::clone(&parts.applied_state),
            log: parts.log.clone(),
            disk: parts.disk.clone(),
            fatal: parts.fatal.clone(),
            contact: contact_timeout(parts.config.tuning.election_max),
            stopping: parts.stopping.clone(),
        };
        parts.spawn(ticker.run());
        let reconciler = MembershipReconciler {
            membership: parts.membership.clone(),
            configured: parts.config.members.clone(),
            database: self.disk.database.clone(),
            generation: self.disk.generation,
            fatal: parts.fatal.clone(),
        };
        parts.spawn(reconciler.run());
        let first = parts.config.members.iter().min_by_key(|member| member.node_id);
        if let Some(founder) = first.filter(|_| parts.config.joins) {
            parts.spawn(watch_founder(parts.membership.clone(), founder.clone()));
        }
        parts.spawn(parts.membership.health.clone().run());
        parts.spawn(parts.membership.health.clone().record_history());
        parts.spawn(Arc::clone(&parts.self_check).run(parts.client_tls.clone(), Arc::clone(&parts.clock)));
    }

    /// Starts the tasks that begin elections. `led_term` is the term in which this node led before its restart.
    pub(super) fn spawn_election_tasks(&self, led_term: Option<u64>) {
        let parts = &self.parts;
        if let Some(term) = led_term {
            parts.spawn(self.failure_detector.clone().lead_again(term));
        }
        parts.spawn(self.failure_detector.clone().run());
        let (contact, pre_votes) = (parts.monitor.leader_contact().clone(), self.pre_votes.clone());
        parts.spawn(FirstElection::new(parts.raft.clone(), contact, pre_votes, &parts.config.tuning).run());
        let links = PeerLinks { monitor: parts.monitor.clone(), peers: Arc::clone(&self.peers) };
        parts.spawn(StalledLeader { raft: parts.raft.clone(), pre_votes: self.pre_votes.clone(), links }.run());
    }
}

/// Sets the pace of each member by its role in the newest membership, committed or not.
async fn follow_roles(raft: Raft, peers: Arc<Peers>) {
    let mut metrics = raft.server_metrics();
    loop {
        let membership = Arc::clone(&metrics.borrow_watched().membership_config);
        for (node, _) in membership.nodes() {
            peers.pace(NodeId::new(*node)).set_learner(membership.voter_ids().all(|voter| voter != *node));
        }
        while Arc::ptr_eq(&metrics.borrow_watched().membership_config, &membership) {
            if metrics.changed().await.is_err() {
                return; // the replica stops
            }
        }
    }
}

/// Triggers a snapshot whenever one is due.
async fn trigger_snapshots(raft: Raft, applied_state: Arc<AppliedState>, snapshots: SnapshotDir) {
    loop {
        applied_state.snapshot_due().await;
        // A snapshot that does not fit is not started. It would use memory and fail.
        if !snapshots.has_space_for_next() {
            tracing::warn!("not enough disk space for a snapshot");
            tokio::time::sleep(SPACE_RETRY_DELAY).await;
            continue;
        }
        if raft.trigger().snapshot().await.is_err() {
            return; // the replica stops
        }
    }
}
