//! The measured cluster: node processes of a release build.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_tests::{Cluster, NodeLayout, Settings};
use tokio::process::Command;
use tokio::time::sleep;

use crate::machine;
use crate::program::Program;
use crate::wire;
use crate::wire::{Caller, Wire};

/// Time that a new cluster gets to raise its feature level.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout until connected agents are active.
const ACTIVE_TIMEOUT: Duration = Duration::from_secs(180);

const VOTERS: usize = 3;

/// Number of loopback addresses that agents connect to.
const ADDRESSES: usize = 8;

/// One of the two initial API users, and its password in this benchmark.
const USER: &str = "wazuh-wui";
const PASSWORD: &str = "Bench.of.muster.1";

/// Returns the settings of measurements under load: the timings of production, with longer elections. The load comes from
/// the same machine, and must not cause an election.
pub(crate) fn under_load() -> Settings {
    Settings::new().with_production_timings().with("raft.election_min", "1s").with("raft.election_max", "2s")
}

/// The running cluster.
pub(crate) struct Site {
    cluster: Cluster,
    caller: Caller,
    program: PathBuf,
}

impl Site {
    /// Starts three voters. Learners join them if the limit of open files requires it, so that the cluster can serve these
    /// agents without one node.
    ///
    /// # Errors
    /// If the login fails.
    pub(crate) async fn for_agents(program: &Program, agents: usize) -> anyhow::Result<Self> {
        let nodes = VOTERS.max(agents.div_ceil(machine::most_connections()) + 1);
        Self::of(program, under_load().with_nodes(nodes).with_voters(VOTERS)).await
    }

    /// Starts a cluster of this program. Besides `settings`, it sets the passwords, the token lifetime and the enrollment
    /// limit, because all agents connect from this machine. The last release refuses keys that it does not know.
    ///
    /// # Errors
    /// If the login fails.
    pub(crate) async fn of(program: &Program, settings: Settings) -> anyhow::Result<Self> {
        let settings = settings
            .with("users.wazuh_wui_password", PASSWORD)
            .with("api.token_lifetime", "12h")
            .with("enrollment.enrollments_per_address", 0)
            .with("log.filter", "warn")
            .with_https_agents();
        let mut cluster = Cluster::prepare(&program.path, settings);
        for number in 0..cluster.size() {
            let layout = cluster.node(number).layout();
            let everywhere = |address: SocketAddr| format!("0.0.0.0:{}", address.port());
            let https_agents = layout.https_agents.context("these settings turn agents of Wazuh 5.x on")?;
            let listen = |settings: Settings| {
                settings
                    .with("channel.listen", everywhere(layout.channel))
                    .with("enrollment.listen", everywhere(layout.enrollment))
                    .with("https_agents.listen", everywhere(https_agents))
            };
            if layout.host.is_none() {
                cluster.configure(number, None, listen);
            }
            cluster.node_mut(number).start();
        }
        cluster.ready().await;
        let tls = wire::trusting(&fs::read(cluster.server_certificate())?)?;
        let mut caller = Caller { tls: Arc::new(tls), token: String::new() };
        let api = cluster.node(0).layout().api;
        caller.token = caller.connect(api).await?.log_in(USER, PASSWORD).await.context("the login failed")?;
        let site = Self { cluster, caller, program: program.path.clone() };
        site.until_level(program).await;
        Ok(site)
    }

    /// Waits until the cluster uses all features of the program. `BENCH_PROGRAM` may be older than this benchmark, so a
    /// lower level is no error.
    async fn until_level(&self, program: &Program) {
        let (began, wanted) = (Instant::now(), u64::from(program.level.get()));
        while self.cluster.raft(0).await.ok().and_then(|status| status["feature_level"].as_u64()) < Some(wanted) {
            if began.elapsed() > LEVEL_TIMEOUT {
                eprintln!("  {} stays below feature level {wanted}", program.name);
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until a node reports this number of active agents.
    ///
    /// # Errors
    /// If a request fails, or the number is not reached in time.
    pub(crate) async fn until_active(&self, node: usize, agents: usize) -> anyhow::Result<()> {
        let (mut wire, began) = (self.connect(node).await?, Instant::now());
        loop {
            let status = wire.get("/agents/summary/status").await?.success()?.json()?;
            let active = &status["data"]["connection"]["active"];
            if *active == agents {
                return Ok(());
            }
            ensure!(began.elapsed() < ACTIVE_TIMEOUT, "{active} of {agents} agents are active");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns a command of the program of the nodes, with the address of a node and a login.
    pub(crate) fn command(&self, name: &str, node: usize) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(name).arg("--api").arg(format!("https://{}", self.cluster.node(node).layout().api));
        command.arg("--ca").arg(self.cluster.server_certificate()).env("MUSTER_PASSWORD", muster_tests::PASSWORD);
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Returns the node processes and their clients.
    pub(crate) fn cluster(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    /// Returns the number of nodes.
    pub(crate) fn nodes(&self) -> usize {
        self.cluster.size()
    }

    /// Returns a directory on the same disk as the data of the nodes.
    pub(crate) fn directory(&self) -> &Path {
        &self.cluster.node(0).layout().dir
    }

    /// Returns the data directory of a node.
    pub(crate) fn data_dir(&self, node: usize) -> &Path {
        &self.cluster.node(node).layout().data_dir
    }

    /// Returns the addresses of the agent channels, each with the number of its node.
    pub(crate) fn servers(&self) -> Vec<(usize, String)> {
        (0..self.nodes()).cycle().zip(self.spread(|layout| layout.channel)).collect()
    }

    /// Returns the enrollment addresses.
    pub(crate) fn enrollments(&self) -> Vec<String> {
        self.spread(|layout| layout.enrollment)
    }

    /// Returns one port of each node at several addresses, node after node. With many connections to one address, the
    /// kernel would need long to find a free local port for each new one.
    fn spread(&self, port: fn(&NodeLayout) -> SocketAddr) -> Vec<String> {
        let at =
            |host: usize| self.cluster.layouts().map(move |layout| format!("127.0.0.{host}:{}", port(layout).port()));
        (1..=ADDRESSES).flat_map(at).collect()
    }

    /// Opens a connection to the API of a node.
    ///
    /// # Errors
    /// If the connection fails.
    pub(crate) async fn connect(&self, node: usize) -> anyhow::Result<Wire> {
        let api: SocketAddr = self.cluster.node(node).layout().api;
        self.caller.connect(api).await
    }

    /// Returns the process id of a node.
    pub(crate) fn process(&self, node: usize) -> u32 {
        self.cluster.node(node).pid()
    }

    /// Returns the process ids of all nodes.
    pub(crate) fn processes(&self) -> Vec<u32> {
        (0..self.nodes()).map(|node| self.process(node)).collect()
    }

    /// Returns the value of a metric without labels.
    ///
    /// # Errors
    /// If the node does not report it.
    pub(crate) async fn metric(&self, node: usize, name: &str) -> anyhow::Result<f64> {
        let response = self.connect(node).await?.get("/metrics").await?.success()?;
        let mut lines = std::str::from_utf8(&response.body)?.lines();
        let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Ok(value.with_context(|| format!("the metric {name} is missing"))?.parse()?)
    }

    /// Returns the CPU time of a node.
    ///
    /// # Errors
    /// If the node does not run.
    pub(crate) fn cpu_time_of(&self, node: usize) -> anyhow::Result<Duration> {
        machine::cpu_time(self.process(node))
    }

    /// Returns the resident memory of each node, in bytes.
    ///
    /// # Errors
    /// If a node does not run.
    pub(crate) fn memory(&self) -> anyhow::Result<Vec<f64>> {
        self.processes().into_iter().map(|process| Ok(machine::resident_bytes(process)? as f64)).collect()
    }

    /// Returns the leader.
    pub(crate) async fn leader(&self) -> usize {
        self.cluster.leader().await.0
    }

    /// Kills a node with SIGKILL, and waits for its end.
    pub(crate) async fn kill(&mut self, node: usize) {
        self.cluster.node_mut(node).kill().await;
    }

    /// Starts a killed node, and waits until it is ready.
    pub(crate) async fn start_again(&mut self, node: usize) {
        self.cluster.node_mut(node).start();
        self.cluster.node_ready(node).await;
    }
}
