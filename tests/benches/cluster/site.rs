//! The measured cluster: three node processes, in a release build.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use muster_tests::{Cluster, NodeLayout, Settings, until};
use tokio::process::Command;
use tokio::time::sleep;

use crate::machine;
use crate::program::Program;
use crate::wire;
use crate::wire::{Caller, Wire};

/// Time that a new cluster gets to raise its feature level.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout until the cluster accepts a new node.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of loopback addresses that agents connect to.
const ADDRESSES: usize = 8;

/// One of the two initial API users, and its password in this benchmark.
const USER: &str = "wazuh-wui";
const PASSWORD: &str = "Bench.of.muster.1";

/// The running cluster.
pub(crate) struct Site {
    cluster: Cluster,
    caller: Caller,
    program: PathBuf,
}

impl Site {
    /// Starts three nodes with the default configuration. Only ports, passwords, the token lifetime and the enrollment
    /// limit differ, because all agents connect from this machine.
    ///
    /// # Errors
    /// If the login fails.
    pub(crate) async fn start() -> anyhow::Result<Self> {
        Self::of(&Program::current(), Settings::new().with_quick_elections()).await
    }

    /// Starts a cluster of this program, with further settings. The last release refuses keys that it does not know.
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
            let listen = |settings: Settings| {
                settings
                    .with("channel.listen", everywhere(layout.channel))
                    .with("enrollment.listen", everywhere(layout.enrollment))
                    .with("https_agents.listen", everywhere(https_agents(layout)))
            };
            cluster.configure(number, None, listen);
            cluster.node_mut(number).start();
        }
        cluster.ready().await;
        let tls = wire::trusting(&fs::read(cluster.server_certificate())?)?;
        let mut caller = Caller { tls: Arc::new(tls), token: String::new() };
        let api = cluster.node(0).layout().api;
        caller.token = Self::log_in(&mut caller.connect(api).await?).await.context("the login failed")?;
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

    /// Returns a token for the user of this benchmark.
    ///
    /// # Errors
    /// If the login fails.
    pub(crate) async fn log_in(wire: &mut Wire) -> anyhow::Result<String> {
        wire.log_in(USER, PASSWORD).await
    }

    /// Starts a further node, adds it as a learner, and waits until it is ready. It serves no agents of the benchmark.
    pub(crate) async fn add_learner(&mut self) {
        let number = self.cluster.join();
        let layout = self.cluster.node(number).layout();
        let path = format!("/v1/cluster/members/{}?peer_address={}", layout.id(), layout.peers);
        // The cluster refuses a node that does not listen yet.
        until("the node is a member", JOIN_TIMEOUT, async || match self.cluster.api(0).put(&path).await {
            Ok(response) if response.is_success() => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await;
        self.cluster.node_ready(number).await;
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

    /// Returns the addresses of the agent channels.
    pub(crate) fn channels(&self) -> Vec<String> {
        self.spread(|layout| layout.channel)
    }

    /// Returns the addresses for agents of Wazuh 5.x.
    pub(crate) fn https_agents(&self) -> Vec<String> {
        self.spread(https_agents)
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

    /// Returns the CPU usage of a node during the next `time`, as a fraction of one core.
    ///
    /// # Errors
    /// If the node does not run.
    pub(crate) async fn cpu_usage(&self, node: usize, time: Duration) -> anyhow::Result<f64> {
        let (cpu, began) = (self.cpu_time_of(node)?, Instant::now());
        sleep(time).await;
        Ok((self.cpu_time_of(node)? - cpu).as_secs_f64() / began.elapsed().as_secs_f64())
    }

    /// Returns the resident memory of each node, in bytes.
    ///
    /// # Errors
    /// If a node does not run.
    pub(crate) fn memory(&self) -> anyhow::Result<Vec<f64>> {
        self.processes().into_iter().map(|process| Ok(machine::resident_bytes(process)? as f64)).collect()
    }

    /// Returns the CPU time of all nodes.
    ///
    /// # Errors
    /// If a node does not run.
    pub(crate) fn cpu_time(&self) -> anyhow::Result<Duration> {
        (0..self.nodes()).map(|node| self.cpu_time_of(node)).sum()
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

fn https_agents(layout: &NodeLayout) -> SocketAddr {
    layout.https_agents.expect("the settings of the benchmark turn these agents on")
}
