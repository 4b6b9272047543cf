//! Three hosts with a node each, and a fourth host with agents that know a single address.

use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use tokio::process::{Child, Command};

use super::keepalived::Keepalived;
use crate::{Api, Cluster, Settings, TestNetwork, until};

const FLOATING_ADDRESS: &str = "198.18.0.100";

/// The processes and their network.
#[derive(Debug)]
pub struct SingleAddress {
    _agents: Child,
    _daemons: Vec<Keepalived>,
    /// The nodes.
    pub cluster: Cluster,
    /// The four hosts.
    pub network: TestNetwork,
}

impl SingleAddress {
    /// Number of agents.
    pub const AGENTS: usize = 4;

    /// Option with which each agent sends two events per second.
    pub const BUSY: &str = "--events=8";

    /// Agents wait 60 s for a silent server, so only a takeover can meet this deadline.
    pub const DEADLINE: Duration = Duration::from_secs(45);

    /// Starts a cluster with a floating address and real keepalived. `options` are for `muster simulate`.
    pub async fn floating(program: &str, settings: Settings, options: &[&str]) -> Self {
        Self::with_keepalived(program, settings, options, ["keepalived"; 3]).await
    }

    /// Like [`SingleAddress::floating`], with a program of keepalived for each node.
    pub async fn with_keepalived(program: &str, settings: Settings, options: &[&str], keepalived: [&str; 3]) -> Self {
        let network = TestNetwork::create(4);
        let settings = Keepalived::settings(settings.on(&network), &[FLOATING_ADDRESS.to_owned()]);
        let mut cluster = Cluster::prepare(program, settings);
        let daemons = Vec::from_iter(
            cluster.layouts().zip(keepalived).map(|(node, it)| Keepalived::start_version(program, node, it)),
        );
        (0..3).for_each(|node| cluster.node_mut(node).start());
        cluster.ready().await;
        until("a holder", Self::DEADLINE, async || holder(cluster.api(0)).await).await;
        Self {
            _agents: start_agents(program, &network, FLOATING_ADDRESS, options),
            _daemons: daemons,
            cluster,
            network,
        }
    }

    /// Starts TCP agents that use a load balancer on their own host.
    pub fn balanced(program: &str, cluster: Cluster, network: TestNetwork) -> Self {
        Self {
            _agents: start_agents(program, &network, "127.0.0.1", &[Self::BUSY]),
            _daemons: Vec::new(),
            cluster,
            network,
        }
    }

    /// Checks at one node that all agents are active and match a query.
    ///
    /// # Errors
    /// With the node's response otherwise.
    pub async fn check_agents(&self, asked: usize, query: &str) -> Result<(), String> {
        let path = format!("/agents?status=active&select=node_name&q=id!=000;{query}");
        let agents = read(self.cluster.api(asked), &path).await?;
        if agents["data"]["total_affected_items"] == Self::AGENTS { Ok(()) } else { Err(agents.to_string()) }
    }

    /// Waits until one node has the floating address and all agents, and returns that node.
    pub async fn settled(&self, asked: usize, other_than: Option<usize>) -> usize {
        until("one node has the address and all agents", Self::DEADLINE, async || {
            let node = holder(self.cluster.api(asked)).await?;
            if Some(node) == other_than {
                return Err("the address has not moved".to_owned());
            }
            let query = format!("node_name={}", self.cluster.node(node).layout().name());
            self.check_agents(asked, &query).await.map(|()| node)
        })
        .await
    }
}

fn start_agents(program: &str, network: &TestNetwork, address: &str, options: &[&str]) -> Child {
    let (mut command, agents) = (Command::from(network.hosts()[3].command(program)), SingleAddress::AGENTS);
    command.args(["simulate", "--nodes", &format!("{address}:1514"), "--enroll", &format!("{address}:1515")]);
    command.args(["--agents", &agents.to_string()]).args(options);
    command.args(["--retry", "1s", "--restart-gap", "1s", "--duration", "2h"]);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.kill_on_drop(true).spawn().expect("the simulator starts")
}

async fn read(api: &Api, path: &str) -> Result<Value, String> {
    let response = api.without_repeats().get(path).await.map_err(|error| format!("{error:?}"))?;
    if response.status == 200 { Ok(response.body) } else { Err(format!("{response:?}")) }
}

/// Returns the number of the only node that reports the address.
async fn holder(api: &Api) -> Result<usize, String> {
    let members = read(api, "/v1/cluster/members").await?;
    let holds = |node: &usize| members["members"][node]["health"]["floating_addresses"][0]["held"] == true;
    if let [node] = Vec::from_iter((0..3).filter(holds))[..] { Ok(node) } else { Err(members.to_string()) }
}
