//! A cluster for tests.
#![allow(dead_code, reason = "each test program uses a part of it")]

pub(crate) mod link;

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use muster_control::{
    AgentId, Change, EnrollAgent, Epoch, FeatureLevel, LivenessUpdate, LogIndex, NodeId, RecordLiveness, Timestamp,
};
use muster_raft::{Group, MemberConfig, NotReady, Replica, ReplicaConfig, StartError, Tuning, View};
use muster_test_support::{Authority, free_address, members, replica_config};
use tempfile::TempDir;
use tokio::time::Instant;

use link::Link;

/// Timeout for expected events, also on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Waits for a condition.
pub(crate) async fn within(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "waited too long until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Sets a leader lease that is longer than any request waits. A silent leader is then not replaced during a test.
pub(crate) fn long_lease(tuning: &mut Tuning) {
    (tuning.election_min, tuning.election_max) = (Duration::from_secs(20), Duration::from_secs(40));
}

/// Starts a node as soon as its crashed process has released its resources.
pub(crate) async fn start_when_released(config: &ReplicaConfig) -> Replica {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match Replica::start(config.clone()).await {
            Ok(replica) => return replica,
            Err(StartError::InUse(_) | StartError::Listen { .. }) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            Err(error) => panic!("the node in {} does not start: {error}", config.data_dir.display()),
        }
    }
}

/// Nodes of one cluster, running or not.
pub(crate) struct Cluster {
    authority: Authority,
    configs: BTreeMap<u64, ReplicaConfig>,
    directory: TempDir,
    links: BTreeMap<u64, Link>,
    running: BTreeMap<u64, Replica>,
}

impl Cluster {
    /// Starts nodes 1 to `size` and waits for a leader.
    pub(crate) async fn start(size: u64) -> Self {
        Self::start_with(size, |_| {}).await
    }

    /// Starts nodes that connect through links.
    pub(crate) async fn start_behind_links(size: u64) -> Self {
        Self::start_behind_links_with(size, |_| {}).await
    }

    pub(crate) async fn start_behind_links_with(size: u64, tune: impl Fn(&mut Tuning)) -> Self {
        let mut this = Self::prepare(size, |_, tuning| tune(tuning));
        for node in 1..=size {
            let link = Link::towards(this.configs[&node].listen).await;
            for config in this.configs.values_mut() {
                config.members[usize::try_from(node).expect("small") - 1].address = link.address().to_string();
            }
            this.links.insert(node, link);
        }
        this.start_all().await
    }

    pub(crate) async fn start_with(size: u64, tune: impl Fn(&mut Tuning)) -> Self {
        Self::prepare(size, |_, tuning| tune(tuning)).start_all().await
    }

    /// Starts nodes with different tuning.
    pub(crate) async fn start_each_with(size: u64, tune: impl Fn(u64, &mut Tuning)) -> Self {
        Self::prepare(size, tune).start_all().await
    }

    fn prepare(size: u64, tune: impl Fn(u64, &mut Tuning)) -> Self {
        let (authority, directory) = (Authority::generate(), tempfile::tempdir().expect("a directory"));
        let members = members(size);
        let config = |member: &MemberConfig| {
            let mut config = replica_config(member, &members, &authority, directory.path());
            tune(member.node_id.get(), &mut config.tuning);
            (member.node_id.get(), config)
        };
        let configs = members.iter().map(config).collect();
        Self { authority, configs, directory, links: BTreeMap::new(), running: BTreeMap::new() }
    }

    /// Starts one more node with the tuning of node 1. It waits to be added.
    pub(crate) async fn start_joining(&mut self, node: u64) {
        let ReplicaConfig { members, tuning, .. } = self.config(1);
        let member = MemberConfig { node_id: NodeId::new(node), address: free_address().to_string() };
        let config = replica_config(&member, &members, &self.authority, self.directory());
        self.configs.insert(node, ReplicaConfig { joins: true, tuning, ..config });
        self.restart(node).await;
    }

    /// Returns the address of a node for its peers.
    pub(crate) fn address(&self, node: u64) -> String {
        self.configs[&node].listen.to_string()
    }

    async fn start_all(mut self) -> Self {
        for node in self.configs.keys().copied().collect::<Vec<_>>() {
            self.restart(node).await;
        }
        within("all nodes know the members", || self.running().all(|node| !node.status().members.is_empty())).await;
        self.leader().await;
        self
    }

    pub(crate) fn link(&self, node: u64) -> &Link {
        &self.links[&node]
    }

    pub(crate) fn config(&self, node: u64) -> ReplicaConfig {
        self.configs[&node].clone()
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Starts a node with its configuration.
    pub(crate) async fn restart(&mut self, node: u64) {
        let replica = start_when_released(&self.config(node)).await;
        self.running.insert(node, replica);
    }

    /// Ends a node without a leadership transfer, and without waiting for tasks or writes.
    ///
    /// The test must not have other handles to the node.
    pub(crate) async fn crash(&mut self, node: u64) {
        drop(self.running.remove(&node).expect("the node runs"));
        let address = self.config(node).listen;
        within("the node has ended", || TcpListener::bind(address).is_ok()).await;
    }

    /// Crashes all nodes. The leader comes last, because the other nodes would elect its successor.
    pub(crate) async fn crash_all(&mut self, leader: u64) {
        let followers: Vec<_> = self.running.keys().copied().filter(|node| *node != leader).collect();
        for node in followers.into_iter().chain([leader]) {
            self.crash(node).await;
        }
    }

    /// Stops a node normally.
    pub(crate) async fn stop(&mut self, node: u64) {
        self.running.remove(&node).expect("the node runs").stop().await;
    }

    pub(crate) fn wipe(&self, node: u64) {
        std::fs::remove_dir_all(self.config(node).data_dir).expect("the data directory can be removed");
    }

    pub(crate) fn node(&self, node: u64) -> &Replica {
        &self.running[&node]
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Replica> {
        self.running.values()
    }

    /// Returns the leader, as soon as all running nodes agree on it and it has recovered.
    pub(crate) async fn leader(&self) -> u64 {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let known = self.running().map(Replica::status).filter(|status| !status.members.is_empty());
            let mut leaders: Vec<_> = known.map(|status| status.leader).collect();
            leaders.dedup();
            // A node that has just ended may still count as the leader.
            if let [Some(leader)] = leaders[..]
                && let Some(node) = self.running.get(&leader.get())
                && !node.status().not_ready.contains(&NotReady::CatchingUp)
            {
                return leader.get();
            }
            assert!(Instant::now() < deadline, "not all nodes know the same recovered leader: {leaders:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Starts a node that the cluster has to refuse, and returns the error.
    ///
    /// On a busy machine, the other nodes may respond too late. The node then starts, and this function tries again.
    pub(crate) async fn refused_start(&self, node: u64) -> StartError {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match Replica::start(self.config(node)).await {
                Err(error) => return error,
                Ok(started) => started.stop().await,
            }
            assert!(Instant::now() < deadline, "node {node} is not refused");
        }
    }

    /// Waits until all running nodes have the newest feature level. After that, an idle cluster writes nothing.
    pub(crate) async fn await_newest_level(&self) {
        let has_newest_level = |node: &Replica| node.view().control.feature_level() == FeatureLevel::NEWEST;
        within("the feature level has risen", || self.running().all(has_newest_level)).await;
    }

    /// Waits until all running nodes have applied the same entries, and checks that their states are equal.
    pub(crate) async fn agree(&self) {
        let target = self.running().next().expect("a node runs").read().await.expect("a quorum").index;
        for node in self.running() {
            node.view_at(target, Instant::now() + TIMEOUT).await.expect("the node catches up");
        }
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut hashes: BTreeMap<LogIndex, Vec<[u8; 32]>> = BTreeMap::new();
            for node in self.running() {
                let (index, hash) = {
                    let view = node.view();
                    (view.index, view.state_hash())
                };
                hashes.entry(index).or_default().push(hash);
            }
            for (index, hashes) in &hashes {
                assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]), "replicas differ at {index}");
            }
            if hashes.len() == 1 {
                return;
            }
            assert!(Instant::now() < deadline, "replicas do not reach the same log index");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Returns the group as soon as no membership change is in progress.
pub(crate) async fn settled_group(replica: &Replica) -> Group {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let group = replica.group(Instant::now() + TIMEOUT).await.expect("a leader");
        if !group.is_changing {
            return group;
        }
        assert!(Instant::now() < deadline, "a membership change does not end: {group:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(crate) fn create_group(number: usize) -> Change {
    Change::CreateGroup(format!("group{number}").parse().expect("a name"))
}

pub(crate) fn has_group(view: &View, number: usize) -> bool {
    view.control.group(&format!("group{number}").parse().expect("a name")).is_some()
}

pub(crate) fn enroll(number: usize) -> Change {
    Change::EnrollAgent(EnrollAgent {
        registered_from: Some("x".repeat(1000).parse().expect("a label")),
        ..EnrollAgent::new(
            format!("agent{number}").parse().expect("a name"),
            format!("{number:064x}").parse().expect("a key"),
        )
    })
}

/// Returns the liveness updates of many agents.
pub(crate) fn liveness_of(agents: u32) -> Change {
    let liveness = |number| LivenessUpdate {
        agent: AgentId::new(number),
        epoch: Epoch::new(1),
        keepalive_at: Some(Timestamp::from_millis(1_800_000_000_000)),
        info: None,
        withholds: None,
    };
    Change::RecordLiveness(RecordLiveness { updates: (1..=agents).map(liveness).collect(), refused: None })
}
