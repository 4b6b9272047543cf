//! Clusters on a network that a test controls: it cuts links, drops large requests and holds back responses. The time
//! is simulated, so tests need `#[tokio::test(start_paused = true)]`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{Stream, StreamExt, future};
use muster_control::{Change, ChangeId, LogIndex, NodeId, Timestamp};
use openraft::OptionalSend;
use openraft::async_runtime::WatchReceiver;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse};
use rand::SeedableRng;
use rand::rngs::StdRng;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::checker::Checker;
use super::disk::{Disk, Log};
use crate::config::{MemberConfig, PeerTls, ReplicaConfig, Tuning};
use crate::election::first_election::FirstElection;
use crate::election::stalled_leader::{StalledLeader, VoterLinks};
use crate::encoding::convert::{AppendRequest, AppendResult, VoteRequest, VoteResponse, bytes_of, seal_change};
use crate::engine::Raft;
use crate::engine::leader_contact::LeaderContact;
use crate::fatal::FatalSignal;
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::replica::openraft_config::settings;
use crate::state_machine::{AppliedState, FeedLimits, Snapshot, SnapshotDir, SnapshotFile, StateMachine};
use crate::store::disk_space::DiskSpace;
use crate::types::{MemberNode, StoreId, TypeConfig, Vote};

type RpcError = RPCError<TypeConfig>;

/// Timeout for each condition that a test waits for.
const DEADLINE: Duration = Duration::from_secs(60);

/// Delay of each vote request, and of its response.
const LATENCY: Duration = Duration::from_millis(1);

/// Size of the entries that still pass a narrow link. A blank entry has this size, and each change is larger.
const NARROW_BYTES: usize = 64;

/// Time until a probe fails.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Links from one node to another.
type Links = BTreeSet<(u64, u64)>;

/// The parts of a node that receive requests.
#[derive(Clone)]
struct Node {
    raft: Raft,
    pre_votes: PreVoteOrder,
    contact: LeaderContact,
    disk: Disk,
}

/// The network of a cluster.
#[derive(Default)]
struct Wires {
    nodes: Mutex<BTreeMap<u64, Node>>,
    /// Requests on these links fail at once.
    cut: Mutex<Links>,
    /// A large request on these links is lost, and blocks its connection.
    narrow: Mutex<Links>,
    /// Responses of log replication wait on these links.
    held: watch::Sender<Links>,
}

/// A connection from one node to another.
#[derive(Clone)]
struct Wire {
    wires: Arc<Wires>,
    from: u64,
    to: u64,
    /// Pre-votes of the sender.
    pre_votes: PreVoteOrder,
    carries_log: bool,
}

/// Creates the connections of one node.
#[derive(Clone)]
struct Connector {
    wires: Arc<Wires>,
    me: u64,
    pre_votes: PreVoteOrder,
}

impl RaftNetworkFactory<TypeConfig> for Connector {
    type Network = Wire;

    async fn new_client(&mut self, target: u64, _node: &MemberNode) -> Wire {
        self.wire(target)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &MemberNode) -> Wire {
        Wire { carries_log: false, ..self.new_client(target, node).await }
    }
}

impl Connector {
    fn wire(&self, to: u64) -> Wire {
        Wire { wires: Arc::clone(&self.wires), from: self.me, to, pre_votes: self.pre_votes.clone(), carries_log: true }
    }
}

impl VoterLinks for Connector {
    async fn carries_entries(&self, voter: NodeId) -> bool {
        let wire = self.wire(voter.get());
        let passes = !wire.is_cut() && !wire.is_narrow();
        sleep(if passes { LATENCY } else { PROBE_TIMEOUT }).await;
        passes
    }

    async fn request_election(&self, voter: NodeId, vote: Vote) {
        let Ok(node) = self.wire(voter.get()).recipient() else { return };
        let request = TransferLeaderRequest::new(vote, voter.get(), None);
        node.raft.handle_transfer_leader(request).await.ok(); // the test has ended
    }
}

impl Wire {
    fn is_narrow(&self) -> bool {
        let narrow = self.wires.narrow.lock().expect("no code panics while it holds this lock");
        narrow.contains(&(self.from, self.to)) || narrow.contains(&(self.to, self.from))
    }

    /// Returns a request when it arrives.
    async fn carry(self, request: AppendRequest) -> AppendRequest {
        let bytes: usize = request.entries.iter().map(bytes_of).sum();
        if bytes > NARROW_BYTES && self.is_narrow() {
            future::pending::<()>().await;
        }
        request
    }

    fn is_cut(&self) -> bool {
        let cut = self.wires.cut.lock().expect("no code panics while it holds this lock");
        cut.contains(&(self.from, self.to)) || cut.contains(&(self.to, self.from))
    }

    /// Returns the recipient if the link is not cut.
    fn recipient(&self) -> Result<Node, RpcError> {
        let nodes = self.wires.nodes.lock().expect("no code panics while it holds this lock");
        let node = nodes.get(&self.to).filter(|_| !self.is_cut()).cloned();
        node.ok_or_else(|| RPCError::Unreachable(Unreachable::from_string("connection refused")))
    }

    /// Waits while responses are held back.
    async fn response_arrives(&self) {
        if self.carries_log {
            let mut held = self.wires.held.subscribe();
            held.wait_for(|held| !held.contains(&(self.to, self.from))).await.ok(); // the test has ended
        }
    }
}

fn failed(error: impl std::fmt::Display) -> RpcError {
    RPCError::Network(NetworkError::from_string(error.to_string()))
}

impl NetStreamAppend<TypeConfig> for Wire {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        let opened = self.recipient().map(|node| {
            // Requests on a cut link are lost. Responses to earlier requests may still arrive.
            let (outgoing, carrier, incoming) = (self.clone(), self.clone(), self.clone());
            let requests = input.filter(move |_| future::ready(!outgoing.is_cut()));
            let requests: BoxStream<'static, AppendRequest> =
                Box::pin(requests.then(move |request| carrier.clone().carry(request)));
            let responses = node.raft.stream_append(requests).then(move |response| {
                if matches!(response, Ok(Ok(_))) {
                    node.contact.heard_from(NodeId::new(incoming.from));
                }
                let incoming = incoming.clone();
                async move {
                    incoming.response_arrives().await;
                    response.map_err(failed)
                }
            });
            let responses: BoxStream<'s, _> = Box::pin(responses);
            responses
        });
        Box::pin(future::ready(opened))
    }
}

impl NetVote<TypeConfig> for Wire {
    async fn vote(&mut self, request: VoteRequest, _option: RPCOption) -> Result<VoteResponse, RpcError> {
        sleep(LATENCY).await;
        let response = self.recipient()?.raft.vote(request).await.map_err(failed)?;
        sleep(LATENCY).await;
        Ok(response)
    }

    async fn pre_vote(&mut self, request: VoteRequest, _option: RPCOption) -> Result<VoteResponse, RpcError> {
        let call = async {
            sleep(LATENCY).await;
            let Node { raft, pre_votes, .. } = self.recipient()?;
            let response = pre_votes.respond(&request, raft.pre_vote(request.clone()).await.map_err(failed)?);
            sleep(LATENCY).await;
            Ok(response)
        };
        self.pre_votes.request(&request, call).await
    }
}

impl NetTransferLeader<TypeConfig> for Wire {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        self.recipient()?.raft.handle_transfer_leader(request).await.map_err(failed)
    }
}

impl NetSnapshot<TypeConfig> for Wire {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let node = self.recipient().map_err(|error| NetworkError::new(&error))?;
        Ok(node.raft.install_full_snapshot(vote, snapshot).await.map_err(|error| NetworkError::new(&error))?)
    }
}

impl NetBackoff<TypeConfig> for Wire {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(Duration::from_millis(100))))
    }
}

/// A cluster whose nodes have the ids from 1 on. Node 1 leads at first.
pub(super) struct ScriptedCluster {
    wires: Arc<Wires>,
    _snapshots: Vec<TempDir>,
}

impl ScriptedCluster {
    pub(super) async fn start(size: u64) -> Self {
        Self::with(size, Tuning::default()).await
    }

    pub(super) async fn with(size: u64, tuning: Tuning) -> Self {
        let wires = Arc::<Wires>::default();
        let mut directories = Vec::new();
        for id in 1..=size {
            let directory = tempfile::tempdir().expect("a directory");
            let disk = Disk::default();
            let log = Log::open(id, disk.clone(), StdRng::seed_from_u64(id), None, Arc::<Checker>::default());
            let pre_votes = PreVoteOrder::new(&tuning, log.backoff.clone());
            let connector = Connector { wires: Arc::clone(&wires), me: id, pre_votes: pre_votes.clone() };
            let raft = start(connector.clone(), log, &directory, tuning.clone()).await;
            tokio::spawn(StalledLeader { raft: raft.clone(), pre_votes: pre_votes.clone(), links: connector }.run());
            let contact = LeaderContact::default();
            tokio::spawn(FirstElection::new(raft.clone(), contact.clone(), pre_votes.clone(), &tuning).run());
            let node = Node { raft, pre_votes, contact, disk };
            wires.nodes.lock().expect("no code panics while it holds this lock").insert(id, node);
            directories.push(directory);
        }
        let cluster = Self { wires, _snapshots: directories };
        let member = |node: u64| {
            let store = StoreId::from_slice(&u128::from(node).to_le_bytes()).expect("16 bytes");
            (node, MemberNode { address: format!("node-{node}"), store })
        };
        cluster.node(1).initialize((1..=size).map(member).collect::<BTreeMap<_, _>>()).await.expect("new nodes");
        let written = cluster.write_among([1]).await;
        cluster.until("all nodes have the log", || (1..=size).all(|node| cluster.last_log(node) >= written)).await;
        cluster
    }

    pub(super) fn node(&self, id: u64) -> Raft {
        let nodes = self.wires.nodes.lock().expect("no code panics while it holds this lock");
        nodes.get(&id).expect("the node exists").raft.clone()
    }

    /// Makes each further sync of a node take this much longer.
    pub(super) fn slow_down(&self, node: u64, delay: Duration) {
        *self.wires.nodes.lock().expect("no code panics while it holds this lock")[&node].disk.delay() = delay;
    }

    /// Cuts the links between a node and some others.
    pub(super) fn cut(&self, node: u64, others: impl IntoIterator<Item = u64>) {
        let mut cut = self.wires.cut.lock().expect("no code panics while it holds this lock");
        cut.extend(others.into_iter().map(|other| (node, other)));
    }

    /// Drops large requests between a node and some others. Heartbeats and votes still pass.
    pub(super) fn narrow(&self, node: u64, others: impl IntoIterator<Item = u64>) {
        let mut narrow = self.wires.narrow.lock().expect("no code panics while it holds this lock");
        narrow.extend(others.into_iter().map(|other| (node, other)));
    }

    /// Holds back the responses of a node to the log entries of another one.
    pub(super) fn hold_responses(&self, from: u64, to: u64) {
        self.wires.held.send_if_modified(|held| held.insert((from, to)));
    }

    /// Delivers the responses that were held back.
    pub(super) fn deliver_responses(&self, from: u64, to: u64) {
        self.wires.held.send_if_modified(|held| held.remove(&(from, to)));
    }

    pub(super) fn last_log(&self, node: u64) -> LogIndex {
        LogIndex::new(self.node(node).metrics().borrow_watched().last_log_index.unwrap_or_default())
    }

    /// Returns a node with the newest term in which it has voted.
    pub(super) async fn vote(&self, node: u64) -> (NodeId, u64) {
        let term = self.node(node).with_raft_state(|state| state.vote_ref().leader_id.term).await;
        (NodeId::new(node), term.expect("the node runs"))
    }

    /// Writes a change at a node. Returns its log index, or `None` if it was not acknowledged within 100 ms.
    pub(super) async fn write(&self, node: u64) -> Option<LogIndex> {
        let change = Change::CreateGroup("written".parse().expect("a name"));
        let body = seal_change(Timestamp::from_millis(1), ChangeId::new(rand::random()), change.to_bytes().into());
        let written = timeout(Duration::from_millis(100), self.node(node).client_write(body)).await.ok()?.ok()?;
        written.data.0.map(|(index, _)| index)
    }

    /// Writes a change at one of these nodes, as soon as one of them leads. Returns its log index.
    pub(super) async fn write_among(&self, nodes: impl IntoIterator<Item = u64> + Clone) -> LogIndex {
        let began = Instant::now();
        loop {
            for node in nodes.clone() {
                if let Some(written) = self.write(node).await {
                    return written;
                }
            }
            assert!(began.elapsed() < DEADLINE, "no change was acknowledged");
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub(super) async fn until(&self, what: &str, holds: impl Fn() -> bool) {
        let began = Instant::now();
        while !holds() {
            assert!(began.elapsed() < DEADLINE, "not reached: {what}");
            sleep(Duration::from_millis(1)).await;
        }
    }
}

async fn start(connector: Connector, log: Log, directory: &TempDir, tuning: Tuning) -> Raft {
    let id = connector.me;
    let node_id = NodeId::new(id);
    let config = ReplicaConfig {
        cluster_id: "scripted".parse().expect("a name"),
        node_id,
        node_name: format!("node-{id}").parse().expect("a name"),
        joins: false,
        founding_delay: Duration::ZERO,
        may_vote: true,
        resolves_only_running_nodes: false,
        predecessors: Vec::new(),
        data_dir: directory.path().to_owned(),
        listen: "127.0.0.1:0".parse().expect("an address"),
        members: vec![MemberConfig { node_id, address: String::new() }],
        tls: PeerTls { ca_pem: String::new(), certificate_pem: String::new(), key_pem: String::new() },
        tuning,
    };
    let space = DiskSpace::new(directory.path().to_owned(), 0).expect("the disk is readable");
    let (snapshots, newest) = SnapshotDir::open(directory.path().to_owned(), space).expect("the directory is empty");
    let backlog = FeedLimits { notices: 64, changed_objects: 64 };
    let applied_state = Arc::new(AppliedState::new(backlog, u64::MAX, Arc::default()));
    let machine = StateMachine::open(snapshots, newest, applied_state, FatalSignal::new());
    let settings = Arc::new(settings(&config).expect("the configuration is valid"));
    Raft::new(id, settings, connector, log, machine).await.expect("the node starts")
}
