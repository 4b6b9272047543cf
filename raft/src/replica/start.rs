//! Starts a replica. The order ensures that the node serves requests only when this is safe.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::{io, panic, thread};

use muster_control::{Activity, AgentId, Timestamp};
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;

use super::assembly::{Assembly, Core};
use super::openraft_config::{settings, validate};
use super::parts::ReplicaParts;
use crate::backup::SeedState;
use crate::config::ReplicaConfig;
use crate::counters::Counters;
use crate::engine::Raft;
use crate::error::StartError;
use crate::fatal::FatalSignal;
use crate::membership::bootstrap::{Bootstrap, DiscoveryResult};
use crate::membership::founding::FoundingGuard;
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::peer::{ClientTls, Network, Peers, ServerTls};
use crate::state_machine::{AppliedState, FeedLimits, Restored, SnapshotDir, StateMachine, TimesFile};
use crate::store::disk_space::DiskSpace;
use crate::store::{Disk, LogStore, check_log};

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
    times: [(Activity, Vec<(AgentId, Timestamp)>); 2],
    /// Whether it is empty: no log, no vote, no snapshot.
    is_pristine: bool,
}

/// Returns whether a [data directory](ReplicaConfig::data_dir) has a log or a restored state. If it cannot be read, the
/// result is `true`, so that the start reports the cause.
pub fn has_data(data_dir: &Path) -> bool {
    data_dir.join("log/CURRENT").try_exists().unwrap_or(true) || SeedState::find(data_dir).is_some()
}

fn open(config: &ReplicaConfig, counters: Arc<Counters>, fatal: FatalSignal) -> Result<Opened, StartError> {
    let mut disk = Disk::open(config)?;
    FoundingGuard::new(config, disk.store, fatal.clone()).check_start()?;
    let space = DiskSpace::new(config.data_dir.clone(), config.tuning.disk_reserve_bytes)
        .map_err(|source| StartError::Disk { context: "read the free disk space".to_owned(), source })?;
    // With a large state, both take seconds.
    let (snapshots, found) = thread::scope(|scope| {
        let checking = thread::Builder::new().spawn_scoped(scope, || check_log(&disk.database));
        let snapshots = SnapshotDir::open(disk.snapshots.clone(), space.clone());
        (snapshots, checking.and_then(|checking| checking.join().unwrap_or_else(|cause| panic::resume_unwind(cause))))
    });
    let (snapshots, newest) = snapshots?;
    let last = newest.as_ref().and_then(|newest| newest.last);
    let tail_bytes = config.tuning.tail_cache_bytes;
    let log = found
        .and_then(|found| LogStore::open_checked(found, disk.database.clone(), last, tail_bytes, counters, fatal))
        .map_err(|error| StartError::of_reading("read the log", error))?;
    let is_pristine = log.is_pristine() && newest.is_none();
    if is_pristine {
        disk.set_joins(config.joins)?;
    }
    let times = Activity::ALL.map(|activity| (activity, TimesFile::new(activity, &config.data_dir, disk.store).read()));
    Ok(Opened { disk, snapshots, newest, log, space, times, is_pristine })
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
    let Opened { disk, snapshots, newest, log, space, times, is_pristine } = opened;
    config.members.sort_unstable_by_key(|member| member.node_id);
    let me = (config.node_id, disk.store);
    let peers =
        Arc::new(Peers::new(client_tls, config.cluster_id.clone(), me, log.positions().clone(), Arc::clone(&counters)));

    let ReplicaConfig { joins, may_vote, .. } = config;
    let bootstrap = Bootstrap { peers: Arc::clone(&peers), me, configured: config.members.clone(), joins, may_vote };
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
        check_with_peers(&bootstrap).await?;
    }

    let (log_end, led_term) = (log.last_index(), log.led_term(config.node_id));
    let tuning = &config.tuning;
    let backlog = FeedLimits { notices: tuning.notice_backlog, changed_objects: tuning.watch_backlog };
    let applied_state = Arc::new(AppliedState::new(backlog, tuning.snapshot_bytes, Arc::clone(&counters)));
    for (activity, times) in times {
        applied_state.add_times(activity, times.into_iter());
    }
    let machine = StateMachine::open(snapshots.clone(), newest, Arc::clone(&applied_state), fatal.clone());
    let pre_votes = PreVoteOrder::new(tuning, log.election_backoff());
    let learner_heartbeat = tuning.election_max * 2 / 3;
    let network = Network {
        peers: Arc::clone(&peers),
        applied_state: Arc::clone(&applied_state),
        pre_votes: pre_votes.clone(),
        learner_heartbeat,
    };
    let raft = Raft::new(config.node_id.get(), Arc::new(engine_settings), network, log.clone(), machine)
        .await
        .map_err(|error| fatal.get().map_or_else(|| StartError::Consensus(error.to_string()), StartError::Failed))?;

    let (name, node_id, generation, store) = (config.node_name.clone(), config.node_id, disk.generation, disk.store);
    let core = Core { raft, applied_state, disk, log, snapshots, space, peers, server_tls, pre_votes, counters, fatal };
    let assembly = Assembly::new(config, core);
    assembly.serve_peers(listener);
    assembly.spawn_recovery_task(log_end);
    assembly.spawn_maintenance_tasks();
    assembly.spawn_election_tasks(led_term);
    let parts = assembly.parts;
    if is_pristine {
        parts.spawn(bootstrap.run(parts.raft.clone(), parts.fatal.clone(), parts.config.founding_delay));
    }
    tracing::info!(node = %name, %node_id, %generation, %store, "replica started");
    Ok(parts)
}

/// Checks whether the peers permit this node to start with an empty disk.
async fn check_with_peers(bootstrap: &Bootstrap) -> Result<(), StartError> {
    let (node_id, _) = bootstrap.me;
    match bootstrap.discover().await {
        DiscoveryResult::Removed => Err(StartError::Removed { node_id }),
        DiscoveryResult::Wiped => Err(StartError::WipedDisk { node_id }),
        DiscoveryResult::Excluded if !bootstrap.joins => Err(StartError::NotAMember { node_id }),
        DiscoveryResult::Excluded => {
            tracing::info!(%node_id, "waiting to be added to the cluster");
            Ok(())
        }
        DiscoveryResult::Awaited
        | DiscoveryResult::Pristine(_)
        | DiscoveryResult::NoVoter
        | DiscoveryResult::Undecided => Ok(()),
    }
}
