//! Nodes, HAProxy and idle agents, each in its own network, and the checks of a restart.

use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use muster_tests::{Api, Cluster, Delivery, Host, RELEASED_LEVEL, Settings, TestNetwork, until};
use rand::RngExt;
use serde_json::json;
use tempfile::TempDir;

use super::endpoint::{Endpoint, Uptime};
use crate::agent::{Agent, FAST_RETRIES};
use crate::machine::Machine;
use crate::manager::ENROLLMENT_PASSWORD;
use crate::windows::WindowsAgent;
use crate::{balancer, inputs, wait};

/// Time limit of each wait. It covers two downloads of 1.5 MB over the slow line, on a busy machine.
pub(super) const DEADLINE: Duration = Duration::from_secs(900);

/// The file that [`Fleet::store_file`] writes, and its group. Only the agents on slow lines are members.
pub(super) const FILE: &str = "large.txt";
const GROUP: &str = "slow";

/// Time in which an agent begins a restart that it has read. A slow stop takes 30 s.
const RESTART_BEGINS_WITHIN: Duration = Duration::from_secs(45);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How an agent reaches the nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// It has a list of all nodes, and the settings of `deploy/agent-ossec.conf` for a fast failover.
    Direct,
    /// Like [`Route::Direct`], over UDP.
    Udp,
    /// It has default settings, and receives 56 kbit/s from the balancer.
    SlowLine,
    /// A Windows agent behind the balancer, at full speed.
    Windows,
}

/// A restart of all agents.
pub(super) struct Order {
    pub(super) command: u64,
    at: Uptime,
    /// Number of earlier processes of each agent.
    starts: Vec<usize>,
}

/// Everything that a test runs. All processes end when it is dropped.
pub(super) struct Fleet {
    /// In the order of their routes and ids.
    pub(super) agents: Vec<Endpoint>,
    _balancer: Machine,
    pub(super) cluster: Cluster,
    /// The networks of the nodes, then of the balancer, then of the agents.
    pub(super) network: TestNetwork,
    root: TempDir,
}

impl Fleet {
    /// Starts the nodes and one agent for each route, and waits until all agents have their group files.
    pub(super) async fn start(nodes: usize, routes: &[Route]) -> Result<Self> {
        let mut root = tempfile::Builder::new();
        let mut root = root.prefix("real-wazuh-").permissions(Permissions::from_mode(0o755)).tempdir()?;
        root.disable_cleanup(true);
        println!("after a failure, the files of the agents stay in {}", root.path().display());
        let network = TestNetwork::create(u8::try_from(nodes + 1 + routes.len())?);
        let cluster = start_cluster(nodes, &network).await;
        cluster.any().post("/groups", json!({ "group_id": GROUP })).await.expect("the node responds").success();

        let mut servers: Vec<_> = network.hosts()[..nodes].iter().map(|node| node.address).collect();
        let (front, folder) = (network.hosts()[nodes], root.path().join("balancer"));
        fs::create_dir(&folder)?;
        let machine = Machine::boot("balancer", front, &folder, &folder)?;
        // On a busy machine, a healthy node may need more than a second for a check.
        let config = balancer::config(servers.iter().copied()) + "    timeout check 30s\n";
        balancer::start(&machine, &folder.join("haproxy.cfg").to_string_lossy(), &config)?;

        let mut agents = Vec::new();
        for ((number, route), host) in (1..).zip(routes).zip(&network.hosts()[nodes + 1..]) {
            agents.push(install(root.path(), &format!("agent-{number}"), *route, *host, &servers, front)?);
            servers.rotate_left(1);
        }
        wait::for_all(&agents, Endpoint::switch_on)?;
        let fleet = Self { agents, _balancer: machine, cluster, network, root };
        fleet.until_all("configuration", "synced").await;
        fleet.until_all("connection", "active").await;
        Ok(fleet)
    }

    /// Returns the result of the test. After a failure, all files stay, with the logs of the nodes.
    pub(super) fn finish(&mut self, result: Result<()>) -> Result<()> {
        for number in 0..self.cluster.size() {
            fs::write(self.root.path().join(format!("node-{}.log", number + 1)), self.cluster.node(number).log())?;
        }
        self.root.disable_cleanup(result.is_err());
        result.with_context(|| format!("all files stay in {}", self.root.path().display()))
    }

    pub(super) fn set_agent_connected(&self, number: usize, is_connected: bool) {
        self.network.set_connected(self.cluster.size() + 1 + number, is_connected);
    }

    /// Replaces the nftables rules for the packets that reach and leave an agent. An empty rule passes all packets.
    pub(super) fn filter_agent(&self, number: usize, incoming: &str, outgoing: &str) -> Result<()> {
        let rules = format!(
            "flush ruleset
            table ip line {{
                chain incoming {{ type filter hook input priority 0; {incoming}; }}
                chain outgoing {{ type filter hook output priority 0; {outgoing}; }}
            }}"
        );
        run(self.network.hosts()[self.cluster.size() + 1 + number], &format!("echo '{rules}' | nft -f -"))
    }

    /// Stores a new file for the agents on slow lines, and returns its text. It is random, because messages are compressed.
    pub(super) async fn store_file(&self, bytes: usize) -> String {
        let text: String = (0..bytes).map(|_| rand::rng().random_range('$'..='~')).collect();
        let body = json!({ "files": [{ "path": FILE, "text": text }] });
        let response = self.cluster.any().post(&format!("/v1/groups/{GROUP}/versions"), body).await;
        response.expect("the node responds").success();
        text
    }

    /// Waits until all agents count under this key of `GET /agents/summary/status`.
    pub(super) async fn until_all(&self, section: &str, key: &str) {
        until(&format!("all agents are {key}"), DEADLINE, async || {
            let response = self.cluster.any().get("/agents/summary/status").await;
            let counts = response.map_err(|error| format!("{error:?}"))?.body["data"][section].take();
            if counts[key] == self.agents.len() { Ok(()) } else { Err(counts.to_string()) }
        })
        .await;
    }

    /// Restarts all agents through the Wazuh API of this node.
    pub(super) async fn order_restart(&self, api: &Api) -> Result<Order> {
        let starts = self.agents.iter().map(|agent| agent.starts().len()).collect();
        let at = Uptime::now()?;
        let response = api.put("/agents/restart").await.expect("the node responds");
        ensure!(response.body["data"]["total_affected_items"] == self.agents.len(), "{}", response.body);
        Ok(Order { command: response.command.context("the response names no command")?, at, starts })
    }

    /// Waits for the end of all deliveries, and returns them. An agent is checked as soon as its delivery is confirmed,
    /// so that a later restart cannot hide a false confirmation.
    pub(super) async fn until_final(&self, order: &Order) -> Result<Vec<Delivery>> {
        let (end, mut is_checked) = (Instant::now() + DEADLINE, vec![false; self.agents.len()]);
        loop {
            let deliveries = self.cluster.any().deliveries(order.command).await;
            ensure!(deliveries.len() == self.agents.len(), "{deliveries:?}");
            for (number, (agent, delivery)) in self.agents.iter().zip(&deliveries).enumerate() {
                ensure!(delivery.agent == agent.id(), "{delivery:?} is not for agent {}", agent.id());
                if delivery.stage == "confirmed" && !std::mem::replace(&mut is_checked[number], true) {
                    let (process, starts) = (agent.process_start(), agent.starts());
                    ensure!(
                        process.as_ref().is_ok_and(|start| *start > order.at) && starts.len() > order.starts[number],
                        "falsely confirmed: the command is from {:?}, the process from {process:?}\n{delivery:?}\n{}",
                        order.at,
                        starts.join("\n")
                    );
                }
            }
            if deliveries.iter().all(Delivery::is_final) {
                return Ok(deliveries);
            }
            ensure!(Instant::now() < end, "not within {DEADLINE:?}: the end of {deliveries:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until each agent has answered a new request, and so has read all earlier messages, and until no restart runs.
    pub(super) async fn until_settled(&self) -> Result<()> {
        for agent in &self.agents {
            let path = format!("/agents/{}/stats/agent", agent.id());
            until(&format!("a reply to {path}"), DEADLINE, async || {
                let response = self.cluster.any().get(&path).await.map_err(|error| format!("{error:?}"))?;
                if response.is_success() { Ok(()) } else { Err(response.body.to_string()) }
            })
            .await;
        }
        self.agents.iter().try_for_each(|agent| {
            wait::until_within(&format!("the end of the restart of {}", agent.id()), DEADLINE, || {
                ensure!(!agent.is_restarting()?, "it still runs");
                agent.process_start().map(drop)
            })
        })
    }

    /// Returns how often each agent has restarted since the order. Fails if an agent has done so more than once.
    pub(super) fn restarts_since(&self, order: &Order) -> Result<Vec<usize>> {
        let count = |(agent, earlier): (&Endpoint, &usize)| {
            let starts = agent.starts().split_off(*earlier);
            let id = agent.id();
            ensure!(starts.len() <= 1, "command {} is doubled on agent {id}:\n{}", order.command, starts.join("\n"));
            Ok(starts.len())
        };
        self.agents.iter().zip(&order.starts).map(count).collect()
    }

    /// Checks that no message that was still on its way causes a second restart.
    pub(super) async fn check_no_late_restart(&self, order: &Order) -> Result<()> {
        self.until_settled().await?;
        let watched = wait::throughout(RESTART_BEGINS_WITHIN, || self.restarts_since(order).map(drop));
        let deliveries = self.cluster.any().deliveries(order.command).await;
        watched.with_context(|| format!("{deliveries:?}"))
    }
}

async fn start_cluster(nodes: usize, network: &TestNetwork) -> Cluster {
    // Only the networks of this test reach these ports.
    let settings = Settings::new().with_nodes(nodes).with_group_files().on(network);
    let settings = settings.with("channel.listen", "0.0.0.0:1514").with("enrollment.listen", "0.0.0.0:1515");
    let settings = settings.with("enrollment.password", ENROLLMENT_PASSWORD);
    let mut cluster = Cluster::prepare(env!("CARGO_BIN_EXE_muster-under-test"), settings);
    for (number, host) in network.hosts()[..nodes].iter().enumerate() {
        // The balancer checks port 55000.
        let api = vec![cluster.node(number).layout().api.to_string(), format!("{}:55000", host.address)];
        cluster.configure(number, None, |settings| settings.with("api.listen", api));
        cluster.node_mut(number).install(inputs::program());
        cluster.node_mut(number).start();
    }
    cluster.ready().await;
    // `MUSTER_PROGRAM` may be the last release. A new cluster goes straight to the newest level of its program.
    let level = until("the feature level is raised", DEADLINE, async || {
        let level = cluster.raft(0).await?["feature_level"].as_u64().unwrap_or(0);
        if level >= u64::from(RELEASED_LEVEL.get()) { Ok(level) } else { Err(format!("it is {level}")) }
    })
    .await;
    println!("the cluster has feature level {level}");
    cluster
}

/// Enrolls an agent that scans nothing, and does not restart for new group files.
fn install(root: &Path, name: &str, route: Route, host: Host, nodes: &[Ipv4Addr], balancer: Host) -> Result<Endpoint> {
    let server =
        |address: &Ipv4Addr, settings: &str| format!("<server><address>{address}</address>{settings}</server>");
    match route {
        Route::Direct | Route::Udp => {
            let agent = Agent::enroll(root, name, host, nodes, "default")?;
            let protocol = if route == Route::Udp { "udp" } else { "tcp" };
            let settings = format!("<protocol>{protocol}</protocol>{FAST_RETRIES}");
            let servers: String = nodes.iter().map(|node| server(node, &settings)).collect();
            agent.make_idle(&format!("{servers}<notify_time>5</notify_time><time-reconnect>15</time-reconnect>"))?;
            agent.log_messages()?;
            run(host, "echo 2 > /proc/sys/net/ipv4/tcp_syn_retries")?;
            Ok(Endpoint::Linux(agent))
        }
        Route::SlowLine => {
            let agent = Agent::enroll(root, name, host, nodes, GROUP)?;
            agent.make_idle(&server(&balancer.address, ""))?;
            agent.log_messages()?;
            connect_slow_line(balancer, host, name)?;
            Ok(Endpoint::Linux(agent))
        }
        Route::Windows => {
            let agent = Endpoint::Windows(WindowsAgent::enroll(root, name, host, nodes[0])?);
            let client = server(&balancer.address, "") + "<auto_restart>no</auto_restart>";
            agent.edit_config(&server(&nodes[0], ""), &client)?;
            Ok(agent)
        }
    }
}

/// Gives an agent its own link to the balancer, so that its limit slows down no other traffic.
fn connect_slow_line(balancer: Host, agent: Host, link: &str) -> Result<()> {
    run(balancer, &format!("ip link add name {link} type veth peer name {link} netns {}", agent.pid))?;
    for (from, to) in [(balancer, agent.address), (agent, balancer.address)] {
        let line = format!(
            "ip link set dev {link} up
            ip route add {to} dev {link} src {}
            tc qdisc add dev {link} root tbf rate 56kbit burst 1600 latency 2s",
            from.address
        );
        run(from, &line)?;
    }
    Ok(())
}

/// Runs a shell script in the network of a host.
fn run(host: Host, script: &str) -> Result<()> {
    let output = host.command("sh").args(["-ec", script]).output()?;
    ensure!(output.status.success(), "`{script}` failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
