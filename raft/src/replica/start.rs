//! Starts the components of a replica. The order ensures that the node serves requests only when this is safe.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use muster_control::LogIndex;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::openraft_config::{settings, validate};
use super::periodic_tasks::Ticker;
use crate::backup::SeedState;
use crate::clock::{ClusterClock, LeaderClock};
use crate::config::ReplicaConfig;
use crate::counters::Counters;
use crate::election::first_election::FirstElection;
use crate::election::leader_failure::LeaderFailureDetector;
use crate::election::leadership_transfer::LeadershipTransfer;
use crate::engine::Raft;
use crate::engine::monitor::RaftMonitor;
use crate::error::StartError;
use crate::fatal::FatalSignal;
use crate::membership::bootstrap::{Bootstrap, DiscoveryResult};
use crate::membership::key_replacement::KeyReplacement;
use crate::membership::{Membership, MembershipReconciler};
use crate::node_rpc::{NodeRpc, NodeRpcServer};
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::peer::restore_guard::RestoreGuard;
use crate::peer::{ClientTls, Network, Peers, ServerTls, incoming};
use crate::peer_service::authorization::PeerAuthorizer;
use crate::peer_service::streamed_requests::RequestHandler;
use crate::peer_service::{PeerService, serve};
use crate::proposer::{Limits, Proposer, ProposerDeps};
use crate::reads::ReadIndexBatcher;
use crate::state_machine::{AppliedState, FeedLimits, Restored, SPACE_RETRY_DELAY, SnapshotDir, StateMachine};
use crate::store::disk_space::DiskSpace;
use crate::store::{Disk, LogStore};

/// Components of a running replica.
pub(crate) struct ReplicaParts {
    pub(crate) config: ReplicaConfig,
    pub(crate) generation: muster_control::Generation,
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) monitor: RaftMonitor,
    pub(crate) leadership: LeadershipTransfer,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) proposer: Proposer,
    pub(crate) membership: Membership,
    pub(crate) reads: ReadIndexBatcher,
    pub(crate) node_rpc: NodeRpc,
    pub(crate) guard: RestoreGuard,
    pub(crate) key_replacement: KeyReplacement,
    pub(crate) disk: DiskSpace,
    pub(crate) counters: Arc<Counters>,
    pub(crate) fatal: FatalSignal,
    /// Set when this node has applied all entries that its log contained at the start.
    pub(crate) has_recovered: Arc<AtomicBool>,
    /// Set when the node will stop soon, so that clients use another one.
    pub(crate) will_stop: AtomicBool,
    /// Cancelled when the node accepts no new work.
    pub(crate) stopping: CancellationToken,
    /// Cancelled when the node no longer responds to peers.
    pub(crate) disconnecting: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

/// Components that were checked before the data directory is opened.
struct Ready {
    engine_settings: openraft::Config,
    server_tls: ServerTls,
    client_tls: ClientTls,
    listener: TcpListener,
    counters: Arc<Counters>,
    fatal: FatalSignal,
}

/// Contents of the data directory.
struct Opened {
    disk: Disk,
    snapshots: SnapshotDir,
    newest: Option<Restored>,
    log: LogStore,
    space: DiskSpace,
    /// Whether it is empty: no log, no vote, no snapshot.
    is_pristine: bool,
}

fn open(config: &ReplicaConfig, counters: Arc<Counters>, fatal: FatalSignal) -> Result<Opened, StartError> {
    let mut disk = Disk::open(config)?;
    let space = DiskSpace::new(config.data_dir.clone(), config.tuning.disk_reserve_bytes)
        .map_err(|source| StartError::Disk { context: "read the free disk space".to_owned(), source })?;
    let (snapshots, newest) = SnapshotDir::open(disk.snapshots.clone(), space.clone())?;
    let last = newest.as_ref().and_then(|newest| newest.last);
    let log = LogStore::open(disk.database.clone(), last, config.tuning.tail_cache_bytes, counters, fatal)
        .map_err(|error| StartError::of_reading("read the log", error))?;
    let is_pristine = log.is_pristine() && newest.is_none();
    if is_pristine {
        disk.destine(config.joins)?;
    }
    Ok(Opened { disk, snapshots, newest, log, space, is_pristine })
}

/// Backlog of the listener. If the backlog is full, clients retry with growing delays.
const BACKLOG: u32 = 16_384;

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?; // a restarted node must not wait for connections in `TIME_WAIT`
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Starts all components on the current runtime.
pub(crate) async fn start(config: ReplicaConfig, stop: CancellationToken) -> Result<ReplicaParts, StartError> {
    validate(&config)?;
    let engine_settings = settings(&config)?;
    let server_tls = ServerTls::new(&config.tls, &config.cluster_id, config.node_id)?;
    let client_tls = ClientTls::new(&config.tls, &config.cluster_id)?;
    let listener = listen(config.listen).map_err(|source| StartError::Listen { address: config.listen, source })?;
    let ready = Ready {
        engine_settings,
        server_tls,
        client_tls,
        listener,
        counters: Arc::default(),
        fatal: FatalSignal::new(),
    };

    let opening = {
        let (config, counters, fatal) = (config.clone(), Arc::clone(&ready.counters), ready.fatal.clone());
        tokio::task::spawn_blocking(move || open(&config, counters, fatal))
    };
    let opened = opening.await.map_err(|error| StartError::Consensus(error.to_string()))??;
    let log = opened.log.clone();
    let begun = begin(config, ready, opened, stop).await;
    if begun.is_err() {
        tokio::task::spawn_blocking(move || log.close()).await.ok(); // the caller gets the error that ended the start
    }
    begun
}

/// Joins the cluster with the checked components and the contents of the data directory.
async fn begin(
    mut config: ReplicaConfig,
    ready: Ready,
    opened: Opened,
    stop: CancellationToken,
) -> Result<ReplicaParts, StartError> {
    let Ready { engine_settings, server_tls, client_tls, listener, counters, fatal } = ready;
    let Opened { disk, snapshots, newest, log, space, is_pristine } = opened;
    config.members.sort_unstable_by_key(|member| member.node_id);
    let me = (config.node_id, disk.store);
    let peers =
        Arc::new(Peers::new(client_tls, config.cluster_id.clone(), me, log.positions().clone(), Arc::clone(&counters)));
    let guard = peers.guard().clone();

    let bootstrap =
        Bootstrap { peers: Arc::clone(&peers), me, configured: config.members.clone(), joins: config.joins };
    let newest = match SeedState::find(&config.data_dir) {
        Some(seed) if is_pristine => {
            let begun = stop.run_until_cancelled(seed.begin(&config, &bootstrap, &snapshots)).await;
            Some(begun.unwrap_or(Err(StartError::Stopped))?)
        }
        Some(seed) => {
            seed.delete(); // the node stopped before it could remove this file
            newest
        }
        None => newest,
    };
    let is_pristine = is_pristine && newest.is_none();
    if is_pristine {
        match bootstrap.discover().await {
            DiscoveryResult::Removed => return Err(StartError::Removed { node_id: config.node_id }),
            DiscoveryResult::Wiped => return Err(StartError::WipedDisk { node_id: config.node_id }),
            DiscoveryResult::Excluded if !config.joins => {
                return Err(StartError::NotAMember { node_id: config.node_id });
            }
            DiscoveryResult::Excluded => {
                tracing::info!(node_id = %config.node_id, "waiting to be added to the cluster")
            }
            DiscoveryResult::Awaited | DiscoveryResult::Pristine(_) | DiscoveryResult::Undecided => {}
        }
    }

    let (log_end, led_term) = (log.last_index(), log.led_term(config.node_id));
    let tuning = &config.tuning;
    let backlog = FeedLimits { notices: tuning.notice_backlog, changed_objects: tuning.watch_backlog };
    let applied_state = Arc::new(AppliedState::new(backlog, tuning.snapshot_bytes, Arc::clone(&counters)));
    let machine = StateMachine::open(snapshots.clone(), newest, Arc::clone(&applied_state), fatal.clone());
    let pre_votes = PreVoteOrder::new(tuning);
    let network = Network { peers: Arc::clone(&peers), pre_votes: pre_votes.clone() };
    let raft = Raft::new(config.node_id.get(), Arc::new(engine_settings), network, log.clone(), machine)
        .await
        .map_err(|error| fatal.get().map_or_else(|| StartError::Consensus(error.to_string()), StartError::Failed))?;

    let stopping = CancellationToken::new();
    let disconnecting = CancellationToken::new();
    let tasks = TaskTracker::new();
    let monitor = RaftMonitor::watch(&raft, config.node_id, fatal.clone(), stopping.clone());
    let limits = Limits {
        change_bytes: tuning.change_bytes,
        in_flight: tuning.proposals_in_flight,
        contact: contact_timeout(tuning.election_max),
    };
    let cluster_clock = Arc::new(ClusterClock::new(Arc::clone(&applied_state)));
    let clock = LeaderClock::new(Arc::clone(&cluster_clock), monitor.clone());
    let leadership = LeadershipTransfer::new(raft.clone(), monitor.clone(), Arc::clone(&peers));
    let proposer = Proposer::new(
        raft.clone(),
        monitor.clone(),
        Arc::clone(&peers),
        ProposerDeps {
            leadership: leadership.clone(),
            applied_state: Arc::clone(&applied_state),
            disk: space.clone(),
            clock: clock.clone(),
            counters: Arc::clone(&counters),
        },
        limits,
        stopping.clone(),
    );
    let membership = Membership::new(
        raft.clone(),
        monitor.clone(),
        Arc::clone(&peers),
        leadership.clone(),
        Arc::clone(&applied_state),
        proposer.clone(),
        stopping.clone(),
    );
    let reads = ReadIndexBatcher::start(
        raft.clone(),
        monitor.clone(),
        Arc::clone(&peers),
        log.clone(),
        Arc::clone(&applied_state),
        Arc::clone(&counters),
        stopping.clone(),
    );
    let rpc_server = NodeRpcServer::new(Arc::clone(&counters));
    let node_rpc =
        NodeRpc::new(monitor.clone(), Arc::clone(&peers), rpc_server.clone(), Arc::clone(&counters), stopping.clone());

    let failure_detector = LeaderFailureDetector::new(raft.clone(), monitor.clone(), Arc::clone(&peers), tuning);

    let access = PeerAuthorizer {
        cluster: config.cluster_id.clone(),
        me,
        configured: config.members.iter().map(|member| member.node_id).collect(),
        joins: disk.joins,
        monitor: monitor.clone(),
        applied_state: Arc::clone(&applied_state),
        guard: guard.clone(),
        counters: Arc::clone(&counters),
    };
    let service = PeerService {
        raft: raft.clone(),
        access,
        name: config.node_name.clone(),
        monitor: monitor.clone(),
        requests: RequestHandler::new(raft.clone(), monitor.clone(), proposer.clone(), log.clone(), guard.clone()),
        membership: membership.clone(),
        failure_detector: failure_detector.clone(),
        pre_votes: pre_votes.clone(),
        rpc_server,
        snapshots: snapshots.clone(),
        disk: space.clone(),
        receiving: Arc::new(Semaphore::new(1)),
        fatal: fatal.clone(),
        disconnecting: disconnecting.clone(),
    };
    let connections =
        incoming(listener, server_tls, config.cluster_id.clone(), monitor.clone(), Arc::clone(&counters), &tasks);
    tasks.spawn(serve(service, connections));

    let has_recovered = Arc::<AtomicBool>::default();
    let key_replacement = KeyReplacement::default();
    let background = Background {
        reads: reads.clone(),
        key_replacement: key_replacement.clone(),
        raft: raft.clone(),
        applied_state: Arc::clone(&applied_state),
        has_recovered: Arc::clone(&has_recovered),
        log: log.clone(),
        log_end,
        snapshots,
        stopping: stopping.clone(),
    };
    background.spawn(&tasks);
    let ticker = Ticker {
        raft: raft.clone(),
        monitor: monitor.clone(),
        leadership: leadership.clone(),
        proposer: proposer.clone(),
        clock,
        cluster_clock: Arc::clone(&cluster_clock),
        applied_state: Arc::clone(&applied_state),
        disk: space.clone(),
        fatal: fatal.clone(),
        contact: contact_timeout(tuning.election_max),
        stopping: stopping.clone(),
    };
    tasks.spawn(stopping.clone().run_until_cancelled_owned(ticker.run()));
    if let Some(term) = led_term {
        tasks.spawn(stopping.clone().run_until_cancelled_owned(failure_detector.clone().lead_again(term)));
    }
    tasks.spawn(stopping.clone().run_until_cancelled_owned(failure_detector.run()));
    let first_election = FirstElection::new(raft.clone(), monitor.leader_contact().clone(), pre_votes, tuning);
    tasks.spawn(stopping.clone().run_until_cancelled_owned(first_election.run()));
    let reconciler = MembershipReconciler {
        membership: membership.clone(),
        configured: config.members.clone(),
        key_replacement: key_replacement.clone(),
        database: disk.database.clone(),
        generation: disk.generation,
        fatal: fatal.clone(),
    };
    tasks.spawn(stopping.clone().run_until_cancelled_owned(reconciler.run()));
    if is_pristine {
        let bootstrapping = bootstrap.run(raft.clone(), fatal.clone());
        tasks.spawn(stopping.clone().run_until_cancelled_owned(bootstrapping));
    }
    tracing::info!(node_id = %config.node_id, generation = %disk.generation, store = %disk.store, "replica started");
    Ok(ReplicaParts {
        config,
        generation: disk.generation,
        raft,
        log,
        monitor,
        leadership,
        applied_state,
        clock: cluster_clock,
        proposer,
        membership,
        reads,
        node_rpc,
        guard,
        key_replacement,
        disk: space,
        counters,
        fatal,
        has_recovered,
        will_stop: AtomicBool::new(false),
        stopping,
        disconnecting,
        tasks,
    })
}

/// Returns the contact limit. The leader sends a heartbeat every interval, so a leader that was silent for longer is
/// not in contact.
pub(crate) fn contact_timeout(election_max: Duration) -> Duration {
    election_max * 2
}

/// Background tasks of the replica.
struct Background {
    reads: ReadIndexBatcher,
    key_replacement: KeyReplacement,
    raft: Raft,
    applied_state: Arc<AppliedState>,
    has_recovered: Arc<AtomicBool>,
    log: LogStore,
    /// End of the log when this node started.
    log_end: LogIndex,
    snapshots: SnapshotDir,
    stopping: CancellationToken,
}

impl Background {
    fn spawn(self, tasks: &TaskTracker) {
        let Self { reads, key_replacement, raft, applied_state, has_recovered, log, log_end, snapshots, stopping } =
            self;
        let state = Arc::clone(&applied_state);
        let current = move || reads.have_succeeded_within(Duration::MAX).then(|| state.view().control);
        tasks.spawn(stopping.clone().run_until_cancelled_owned(key_replacement.settle(current)));
        let mut applied = applied_state.applied();
        tasks.spawn(stopping.clone().run_until_cancelled_owned(async move {
            // The node is catching up until it has applied its own log. Another leader may have removed entries from its
            // end.
            if applied.wait_for(|applied| *applied >= log_end.min(log.last_index())).await.is_ok() {
                has_recovered.store(true, std::sync::atomic::Ordering::Relaxed);
            }
        }));
        tasks.spawn(stopping.run_until_cancelled_owned(async move {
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
        }));
    }
}
