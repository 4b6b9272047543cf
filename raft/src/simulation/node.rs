//! One simulated node: its durable data, and its tasks between two crashes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use muster_control::NodeId;
use openraft::async_runtime::WatchReceiver;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tempfile::TempDir;

use super::checked_state_machine::CheckedStateMachine;
use super::checker::Checker;
use super::clocks;
use super::clocks::WallClock;
use super::disk::{Disk, Log};
use super::injected_bug::InjectedBug;
use super::levels::Levels;
use super::network::{Links, Server};
use super::workload::Load;
use crate::config::{MemberConfig, PeerTls, ReplicaConfig, Tuning};
use crate::election::first_election::FirstElection;
use crate::engine::leader_contact::LeaderContact;
use crate::fatal::FatalSignal;
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::replica::openraft_config::settings;
use crate::state_machine::{AppliedState, FeedLimits, SnapshotDir, StateMachine};
use crate::store::disk_space::DiskSpace;
use crate::types::{MemberNode, Membership, StoreId, TypeConfig};

pub(super) type SimulatedRaft = openraft::Raft<TypeConfig, CheckedStateMachine>;

/// Ids of the voters.
pub(super) const NODES: [u64; 3] = [1, 2, 3];

/// Id of a node that never votes. Runs with an injected bug do not have it.
pub(super) const LEARNER: u64 = 4;

/// Returns the host name of a node on the simulated network.
pub(super) fn name(node: u64) -> String {
    format!("node-{node}")
}

/// Data of a node that survives a crash.
pub(super) struct DurableNode {
    pub(super) id: u64,
    pub(super) disk: Disk,
    pub(super) wall: WallClock,
    pub(super) levels: Levels,
    pub(super) bug: Option<InjectedBug>,
    pub(super) checker: Arc<Checker>,
    /// Snapshots are real files, because they are synced before they are used.
    snapshots: TempDir,
    seed: u64,
    starts: AtomicU64,
}

impl DurableNode {
    pub(super) fn new(id: u64, seed: u64, levels: Levels, bug: Option<InjectedBug>, checker: Arc<Checker>) -> Self {
        let snapshots = tempfile::tempdir().expect("a directory");
        Self {
            id,
            disk: Disk::default(),
            wall: WallClock::new(seed),
            levels,
            bug,
            checker,
            snapshots,
            seed,
            starts: AtomicU64::default(),
        }
    }

    /// Returns the default configuration, but with a short log and a short leader lease. A node that missed entries then
    /// needs a snapshot, and short faults cause elections.
    fn config(&self) -> ReplicaConfig {
        let node_id = NodeId::new(self.id);
        ReplicaConfig {
            cluster_id: "simulation".parse().expect("a name"),
            node_id,
            node_name: name(self.id).parse().expect("a name"),
            joins: false,
            founding_delay: std::time::Duration::ZERO,
            may_vote: self.id != LEARNER,
            resolves_only_running_nodes: false,
            predecessors: Vec::new(),
            data_dir: self.snapshots.path().to_owned(),
            listen: "127.0.0.1:0".parse().expect("an address"),
            members: vec![MemberConfig { node_id, address: String::new() }],
            tls: PeerTls { ca_pem: String::new(), certificate_pem: String::new(), key_pem: String::new() },
            tuning: Tuning {
                logs_to_keep: 32,
                election_max: std::time::Duration::from_millis(600),
                ..Tuning::default()
            },
        }
    }
}

/// Runs a node on its disk until it crashes.
pub(super) async fn run(durable: Arc<DurableNode>) -> turmoil::Result {
    let start = durable.starts.fetch_add(1, Ordering::Relaxed);
    let random = |purpose: u64| StdRng::seed_from_u64(durable.seed ^ (start << 8) ^ purpose);
    let checker = Arc::clone(&durable.checker);
    let log = Log::open(durable.id, durable.disk.clone(), random(1), durable.bug, Arc::clone(&checker));
    let directory = durable.snapshots.path().to_owned();
    let (snapshots, newest) = SnapshotDir::open(directory.clone(), DiskSpace::new(directory, 0)?)?;
    let backlog = FeedLimits { notices: 64, changed_objects: 64 };
    let applied_state = Arc::new(AppliedState::new(backlog, u64::MAX, Arc::default()));
    let fatal = FatalSignal::new();
    let machine = StateMachine::open(snapshots.clone(), newest, Arc::clone(&applied_state), fatal.clone());
    let checked = CheckedStateMachine::new(durable.id, machine, Arc::clone(&applied_state), durable.bug, checker);
    let config = durable.config();
    let pre_votes = PreVoteOrder::new(&config.tuning, log.backoff.clone());
    let links = Links { pre_votes: pre_votes.clone() };
    let raft = SimulatedRaft::new(durable.id, Arc::new(settings(&config)?), links, log, checked).await?;
    let contact = LeaderContact::default();
    tokio::spawn(FirstElection::new(raft.clone(), contact.clone(), pre_votes.clone(), &config.tuning).run());
    tokio::spawn(Server { raft: raft.clone(), snapshots, fatal, pre_votes, contact, wall: durable.wall.clone() }.run());
    let clock = clocks::start(&durable, &raft, &applied_state);
    if durable.bug.is_none() {
        let (mut metrics, checker, id) = (raft.server_metrics(), Arc::clone(&durable.checker), durable.id);
        tokio::spawn(async move {
            while metrics.changed().await.is_ok() {}
            checker.node_failed(id);
        });
    }
    if durable.id == NODES[0] && !raft.is_initialized().await? {
        let store = |node: u64| StoreId::from_slice(&u128::from(node).to_le_bytes()).expect("16 bytes");
        let peer = |node: u64| (node, MemberNode { address: name(node), store: store(node) });
        let members: BTreeMap<_, _> =
            NODES.into_iter().chain(durable.bug.is_none().then_some(LEARNER)).map(peer).collect();
        raft.initialize(Membership::new(vec![NODES.into()], members)?).await?;
    }
    Load::new(&durable, raft, applied_state, clock, random(2)).run().await;
    Ok(())
}
