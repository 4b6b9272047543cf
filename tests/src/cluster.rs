//! A cluster of node processes on loopback addresses.

mod event_sum;
pub(crate) mod node;
pub(crate) mod node_layout;
pub(crate) mod nodes;
pub(crate) mod ports;
pub(crate) mod settings;

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use muster_control::FeatureLevel;
use muster_node::Authority;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::Value;
use tempfile::TempDir;

use crate::clients::api::Api;
use crate::cluster::node::Node;
use crate::cluster::node_layout::{NodeLayout, server_certificate};
use crate::cluster::nodes::Nodes;
use crate::cluster::ports::Ports;
use crate::cluster::settings::Settings;
use crate::faults::port_forwarder::PortForwarder;
use crate::faults::test_network::Host;
use crate::machine::limits::raise_open_files;
use crate::receivers::analysis_daemon::AnalysisDaemon;
use crate::until;

/// Default cluster id.
const CLUSTER_ID: &str = "tests";

/// Timeout for the newest feature level.
const NEWEST_LEVEL: Duration = Duration::from_secs(30);

/// Timeout for the start of a node, also on a loaded machine.
const START: Duration = Duration::from_secs(60);

/// Environment variable with the seed of a failed test. It makes [`Cluster::any`] select the same nodes again.
const SEED: &str = "MUSTER_TEST_SEED";

/// A cluster of three nodes, or as many as its settings say, and the nodes that join it. When it is dropped, it kills the
/// nodes. After a failure it prints their logs and keeps all files.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    clients: Vec<Api>,
    program: PathBuf,
    authority_pem: String,
    /// Number of nodes at initialization.
    initial_nodes: usize,
    settings: Settings,
    directory: TempDir,
    ports: Ports,
    seed: u64,
    /// Selects the node in [`Cluster::any`].
    chance: Mutex<StdRng>,
    /// Forwarded ports of nodes that have their own network.
    port_forwarders: Vec<PortForwarder>,
    /// Analysis daemon of each node, if the settings ask for them.
    daemons: Vec<AnalysisDaemon>,
}

impl Cluster {
    /// Starts a cluster of `program` and waits until all nodes are ready.
    ///
    /// # Panics
    /// If a node is not ready within 60 s.
    pub async fn start(program: impl AsRef<Path>, settings: Settings) -> Self {
        let mut cluster = Self::prepare(program, settings);
        cluster.nodes.iter_mut().for_each(Node::start);
        cluster.ready().await;
        cluster
    }

    /// Writes certificates and configurations, and starts no node.
    ///
    /// # Panics
    /// If a file cannot be created.
    pub fn prepare(program: impl AsRef<Path>, settings: Settings) -> Self {
        muster_net::install_crypto_provider();
        raise_open_files();
        // The last release has open enrollment by default, and its clusters keep that in an upgrade.
        let is_last_release = std::env::var_os("MUSTER_PREVIOUS").is_some_and(|path| path == program.as_ref());
        let settings = if is_last_release {
            settings.with("enrollment.allow_no_password", false)
        } else {
            settings.without_default_backups()
        };
        let directory = tempfile::Builder::new().prefix("muster-test-").tempdir().expect("the directory is accessible");
        let root = directory.path();
        let ports = Ports::take();
        let count = settings.nodes.unwrap_or(3);
        let layouts: Vec<NodeLayout> =
            (0..count).map(|number| NodeLayout::new(number, root, &settings, &ports)).collect();
        let authority = authority(root, CLUSTER_ID);
        let authority_pem = authority.certificate().to_owned();
        let certificate = server_certificate(root);
        for layout in &layouts {
            layout.certify(&authority);
            layout.configure(CLUSTER_ID, &layouts, &settings);
        }
        let clients = clients(&layouts, &certificate, &settings);
        let program: PathBuf = program.as_ref().to_owned();
        let port_forwarders = layouts.iter().flat_map(|layout| port_forwarders(&program, layout)).collect();
        let daemons = layouts.iter().filter_map(|layout| analysis_daemon(layout, &settings)).collect();
        let nodes = layouts.into_iter().map(|layout| Node::new(layout, program.clone())).collect();
        let seed =
            std::env::var(SEED).map_or_else(|_| rand::random(), |seed| seed.parse().expect("the seed is a number"));
        let chance = Mutex::new(StdRng::seed_from_u64(seed));
        Self {
            nodes,
            clients,
            program,
            authority_pem,
            initial_nodes: count,
            settings,
            directory,
            ports,
            seed,
            chance,
            port_forwarders,
            daemons,
        }
    }

    /// Starts another node with the next id. The node waits until it is added to the cluster. Returns its number.
    ///
    /// # Panics
    /// If its files cannot be created.
    pub fn join(&mut self) -> usize {
        let number = self.nodes.len();
        let certificate = self.server_certificate();
        let root = certificate.parent().expect("the file has a parent directory");
        let layout = NodeLayout::new(number, root, &self.settings, &self.ports);
        layout.certify(&authority(root, CLUSTER_ID));
        let initial_nodes: Vec<NodeLayout> = self.layouts().take(self.initial_nodes).cloned().collect();
        layout.configure(CLUSTER_ID, &initial_nodes, &self.settings.clone().with("cluster.join", true));
        let certificate = std::fs::read_to_string(&certificate).expect("the certificate is readable");
        self.clients.extend(clients([&layout], &certificate, &self.settings));
        self.port_forwarders.extend(port_forwarders(&self.program, &layout));
        self.daemons.extend(analysis_daemon(&layout, &self.settings));
        let mut node = Node::new(layout, self.program.clone());
        node.start();
        self.nodes.push(node);
        number
    }

    /// Returns the number of nodes.
    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the layouts of the nodes.
    pub fn layouts(&self) -> impl Iterator<Item = &NodeLayout> {
        self.nodes.iter().map(Node::layout)
    }

    /// Returns a node. The first one has the number 0.
    pub fn node(&self, number: usize) -> &Node {
        &self.nodes[number]
    }

    /// Returns a mutable node. The first one has the number 0.
    pub fn node_mut(&mut self, number: usize) -> &mut Node {
        &mut self.nodes[number]
    }

    /// Returns a client of a node.
    pub fn api(&self, number: usize) -> &Api {
        &self.clients[number]
    }

    /// Returns a client of a random running node. The response must not depend on the node.
    ///
    /// # Panics
    /// If no node runs.
    pub fn any(&self) -> &Api {
        let running = self.nodes.iter().zip(&self.clients).filter(|(node, _)| node.runs());
        let running: Vec<&Api> = running.map(|(_, client)| client).collect();
        let mut chance = self.chance.lock().expect("no thread panicked with the lock");
        running.choose(&mut *chance).expect("at least one node runs")
    }

    /// Returns the certificate of the authority for node certificates, in PEM.
    pub fn authority_pem(&self) -> &str {
        &self.authority_pem
    }

    /// Returns the path of the API certificate, which all nodes share.
    pub fn server_certificate(&self) -> PathBuf {
        self.directory().join("server.pem")
    }

    /// Replaces the clients with ones that also accept this certificate of the API, in PEM.
    ///
    /// # Panics
    /// If the present certificate cannot be read.
    pub fn trust(&mut self, certificate: &str) {
        let present = std::fs::read_to_string(self.server_certificate()).expect("the certificate is readable");
        self.clients = clients(self.layouts(), &(present + certificate), &self.settings);
    }

    /// Rewrites the configuration of one node, with changed settings or for another cluster.
    pub fn configure(&self, number: usize, cluster_id: Option<&str>, change: impl FnOnce(Settings) -> Settings) {
        let layouts: Vec<NodeLayout> = self.layouts().cloned().collect();
        layouts[number].configure(cluster_id.unwrap_or(CLUSTER_ID), &layouts, &change(self.settings.clone()));
    }

    /// Turns the nodes into members of another cluster: with new node certificates, and clients without a token.
    ///
    /// # Panics
    /// If a node runs.
    pub fn reinitialize(&mut self, cluster_id: &str) {
        assert!(!self.nodes.iter().any(Node::runs), "all nodes must be stopped");
        let directory = self.directory().join(cluster_id);
        std::fs::create_dir(&directory).expect("the directory is accessible");
        let authority = authority(&directory, cluster_id);
        self.layouts().for_each(|layout| layout.certify(&authority));
        (0..self.size()).for_each(|number| self.configure(number, Some(cluster_id), |settings| settings));
        authority.certificate().clone_into(&mut self.authority_pem);
        let new_client = self.clients[0].of_user("wazuh");
        self.clients = self.clients.iter().map(|client| new_client.at(client)).collect();
    }

    /// Waits until every running node is ready.
    ///
    /// # Panics
    /// If a node ends, or is not ready within 60 s.
    pub async fn ready(&mut self) {
        for number in 0..self.nodes.len() {
            if self.nodes[number].runs() {
                self.node_ready(number).await;
            }
        }
    }

    /// Waits until a node is ready.
    ///
    /// # Panics
    /// If the node ends, or is not ready within 60 s.
    pub async fn node_ready(&mut self, number: usize) {
        let (node, api) = (&mut self.nodes[number], &self.clients[number]);
        until("the node is ready", START, async || {
            if let Some(status) = node.has_ended().await {
                panic!("{} ended: {status}", node.layout().name());
            }
            let response = api.probe("/readyz").await.map_err(|error| format!("{error:?}"))?;
            if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
    }

    /// Waits until the cluster uses everything that this version can do. The leader first checks the versions of all nodes.
    ///
    /// # Panics
    /// If this takes longer than 30 s.
    pub async fn at_newest_level(&self) {
        until("the feature level is raised", NEWEST_LEVEL, async || {
            let status = self.raft(0).await?;
            let is_raised = status["feature_level"] == u64::from(FeatureLevel::NEWEST.get());
            if is_raised { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }

    /// Returns the leader and its term, as a running node reports them.
    ///
    /// # Panics
    /// If there is no leader within 30 s.
    pub async fn leader(&self) -> (usize, u64) {
        self.leader_among((0..self.size()).filter(|number| self.nodes[*number].runs())).await
    }

    /// Returns the leader and its term, as one of these nodes reports them. The leader has to be one of them. The
    /// reports of other nodes do not matter.
    ///
    /// # Panics
    /// If there is no leader within 30 s.
    pub async fn leader_among(&self, nodes: impl IntoIterator<Item = usize>) -> (usize, u64) {
        let nodes: Vec<usize> = nodes.into_iter().collect();
        nodes::leader_among(&self.clients, &nodes).await
    }

    /// Returns the Raft status that a node reports, without a request to other nodes.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn raft(&self, number: usize) -> Result<Value, String> {
        nodes::raft(&self.clients[number]).await
    }

    /// Kills the leader with SIGKILL, and waits for another leader in a later term. Returns the number of the killed
    /// node.
    ///
    /// # Panics
    /// If there is no other leader within 30 s.
    pub async fn kill_leader(&mut self) -> usize {
        let (old, term) = self.leader().await;
        self.nodes[old].kill().await;
        let (new, later) = self.leader().await;
        assert!(new != old && later > term, "node {new} leads in term {later} after node {old} in term {term}");
        old
    }

    /// Works like [`Cluster::kill_leader`], for a node that has led earlier. If an election has replaced the node since,
    /// it gets the leadership back first.
    ///
    /// # Panics
    /// If another node was killed.
    pub async fn kill_as_leader(&mut self, node: usize) {
        if self.leader().await.0 != node {
            self.transfer_leadership(node).await;
        }
        assert_eq!(self.kill_leader().await, node);
    }

    /// Transfers the leadership to a node.
    ///
    /// # Panics
    /// If the transfer takes more than 60 s.
    pub async fn transfer_leadership(&self, to: usize) {
        until("the node is the leader", START, async || {
            let response = self.api(to).put(&format!("/v1/cluster/leader?to={}", to + 1)).await;
            if self.leader().await.0 == to { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
    }

    /// Waits until every running node reports the same state hash at the same log index.
    ///
    /// # Panics
    /// If two hashes differ at one index, or the nodes do not reach the same index within 60 s.
    pub async fn agree(&self) {
        let running = self.nodes.iter().zip(&self.clients).filter(|(node, _)| node.runs());
        nodes::agree(running.map(|(_, client)| client)).await;
    }
}

impl Nodes for Cluster {
    fn clients(&self) -> &[Api] {
        &self.clients
    }

    fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn hosts(&self) -> Vec<Host> {
        self.layouts().filter_map(|layout| layout.host).collect()
    }

    fn pid(&self, node: usize) -> u32 {
        self.nodes[node].pid()
    }

    async fn pause(&self, node: usize) {
        self.nodes[node].pause().await;
    }

    async fn resume(&self, node: usize) {
        self.nodes[node].resume().await;
    }

    async fn kill(&mut self, node: usize) {
        self.nodes[node].kill().await;
    }

    async fn start_again(&mut self, node: usize) {
        self.nodes[node].start();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- set {SEED}={} to select the same nodes again", self.seed);
            self.nodes.iter().for_each(|node| nodes::show(&node.layout().name(), &node.log()));
            self.directory.disable_cleanup(true);
            eprintln!("--- all files are in {}", self.directory().display());
        }
    }
}

/// Returns a client for each of these nodes. The clients share one token.
fn clients<'a>(layouts: impl IntoIterator<Item = &'a NodeLayout>, certificate: &str, settings: &Settings) -> Vec<Api> {
    let clients = Api::of(layouts.into_iter().map(|layout| layout.api), certificate);
    if settings.repeats_requests { clients.into_iter().map(Api::with_repeats).collect() } else { clients }
}

/// Forwards the ports for clients and agents to a node that has its own network.
fn port_forwarders(program: &Path, layout: &NodeLayout) -> Vec<PortForwarder> {
    let Some(host) = layout.host else { return Vec::new() };
    let addresses = [layout.api, layout.channel, layout.enrollment].into_iter().chain(layout.https_agents);
    addresses.map(|address| PortForwarder::open(program, host, address)).collect()
}

fn analysis_daemon(layout: &NodeLayout, settings: &Settings) -> Option<AnalysisDaemon> {
    settings.has_analysis_daemons.then(|| AnalysisDaemon::start(&layout.dir))
}

/// Returns the authority for the node certificates of a cluster. Its files are in this directory.
fn authority(directory: &Path, cluster_id: &str) -> Authority {
    let cluster_id = cluster_id.parse().expect("the cluster id is valid");
    Authority::keep(directory, cluster_id).expect("the authority can be created")
}
