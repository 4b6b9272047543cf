//! The simulated agents of the drill. They know where they are connected, which is the truth for the judge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::time::{sleep, timeout};

use super::args::DrillArgs;
use super::destination::Destination;
use super::judge::{Listed, misreported};
use super::preflight::check_enrollment;
use super::script::Drill;
use super::target::{Address, Node, Product, Target};
use crate::agent::Agent;
use crate::config::{AgentConfig, AgentTimings};
use crate::fleet::Fleet;
use crate::stats::Count;

/// Number of agents that know only one shared address.
pub(super) const PER_SHARED_ADDRESS: usize = 6;

/// The agents leave a silent node after 5 s, so that the drill measures the cluster and not their timeouts.
pub(super) const TIMINGS: AgentTimings = AgentTimings {
    notify: Duration::from_secs(1),
    time_reconnect: Duration::from_secs(5),
    retry: Duration::from_millis(300),
    attempts: 1,
    handshake: Duration::from_secs(3),
    reaction: Duration::from_millis(50),
    gap: Duration::from_millis(500),
    settle: Duration::from_millis(200),
    reload: Duration::from_millis(200),
    ..AgentTimings::real()
};

/// Number of times that each agent changes its node with a late shutdown message.
const HANDOVERS: usize = 3;

/// Interval between the handovers of two agents. A node would commit simultaneous ones together.
const HANDOVER_INTERVAL: Duration = Duration::from_millis(40);

/// All agents of the drill.
pub(super) struct Agents {
    /// Agents that move between the addresses of [`Agents::route`].
    pub(super) movers: Fleet,
    pub(super) route: Vec<Address>,
    /// Agents that know only one shared address.
    pub(super) pinned: Vec<(Address, Fleet)>,
    /// Own addresses of the nodes that the route reaches only through a balancer.
    behind_balancer: Vec<Address>,
}

/// Returns the number of agents that move. Each address starts with at least two.
pub(super) fn mover_count(target: &Target, args: &DrillArgs) -> usize {
    usize::from(args.agents).max(target.direct.len() * 2)
}

impl Agents {
    pub(super) fn all(&self) -> impl Iterator<Item = &Agent> {
        self.movers.agents().iter().chain(self.pinned.iter().flat_map(|(_, fleet)| fleet.agents()))
    }

    pub(super) fn ids(&self) -> Vec<String> {
        self.all().map(|agent| agent.identity().id.clone()).collect()
    }

    /// Returns the route, and the own addresses of the nodes that it does not name.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &Address> + Clone {
        self.route.iter().chain(&self.behind_balancer)
    }

    /// Returns the address of a node, if it is known.
    pub(super) fn address_of(&self, node: &Node) -> Option<&Address> {
        self.addresses().find(|address| address.node.as_ref() == Some(&node.name))
    }

    /// Returns the address to which a moving agent is connected, or was connected last.
    fn address(&self, mover: &Agent) -> &Address {
        &self.route[mover.stats().server().unwrap_or_default()]
    }

    /// Returns the node of each agent. An agent cannot know the node behind a shared address.
    pub(super) fn truth(&self) -> BTreeMap<String, Option<String>> {
        let movers = self.movers.agents().iter().map(|it| (it.identity().id.clone(), self.address(it).node.clone()));
        self.ids().into_iter().map(|id| (id, None)).chain(movers).collect()
    }

    /// Returns the shared addresses that have led an agent to this node.
    pub(super) fn addresses_served_by(&self, node: &Node, listed: &BTreeMap<String, Listed>) -> Vec<String> {
        let is_there = |agent: &Agent| listed.get(&agent.identity().id).is_some_and(|it| it.node == node.name);
        let served = self.pinned.iter().filter(|(_, fleet)| fleet.agents().iter().any(is_there));
        served.map(|(address, _)| address.to_string()).collect()
    }

    /// Returns the addresses that have not accepted the agents that start there, and sends these agents there again.
    fn send_home(&self) -> BTreeSet<String> {
        let mut refusing = BTreeSet::new();
        for (agent, home) in self.movers.agents().iter().zip((0..self.route.len()).cycle()) {
            if agent.stats().online() == 0 || agent.stats().server() != Some(home) {
                refusing.insert(self.route[home].to_string());
                if agent.stats().online() > 0 {
                    agent.move_to(home);
                }
            }
        }
        let incomplete = self.pinned.iter().filter(|(_, fleet)| fleet.stats().online() < PER_SHARED_ADDRESS as u64);
        refusing.extend(incomplete.map(|(address, _)| address.to_string()));
        refusing
    }
}

impl Drill<'_> {
    /// Enrolls and starts the agents. Without direct addresses, the movers reconnect through a shared one.
    pub(super) async fn start_agents(&self) -> anyhow::Result<Agents> {
        let Target { direct, shared, .. } = self.target;
        let route = if direct.is_empty() { vec![shared[0].clone(); 2] } else { direct.clone() };
        let (count, group) = (mover_count(self.target, self.args), self.run.to_string());
        let movers = self.start_fleet(self.agent_config(&route), &route, count, &group).await?;
        let mut agents = Agents { movers, route, pinned: Vec::new(), behind_balancer: Vec::new() };
        for address in shared {
            self.pin(&mut agents, address).await?;
        }
        Ok(agents)
    }

    /// Adds agents that know only this shared address.
    async fn pin(&self, agents: &mut Agents, address: &Address) -> anyhow::Result<()> {
        let (only, group) = (std::slice::from_ref(address), self.run.to_string());
        let fleet = self.start_fleet(self.agent_config(only), only, PER_SHARED_ADDRESS, &group).await?;
        agents.pinned.push((address.clone(), fleet));
        self.observed.borrow_mut().shared_addresses.push(address.to_string());
        Ok(())
    }

    /// Returns the configuration of agents that know these addresses.
    pub(super) fn agent_config(&self, addresses: &[Address]) -> AgentConfig {
        let config = AgentConfig::new(addresses.iter().map(|address| address.channel.clone()).collect());
        let (transport, release) = (self.target.transport, self.target.agent_version());
        AgentConfig { timings: TIMINGS, transport, release, has_ar_conf: true, ..config }
    }

    /// Enrolls agents into a group at these addresses, and starts them.
    pub(super) async fn start_fleet(
        &self,
        config: AgentConfig,
        addresses: &[Address],
        count: usize,
        group: &str,
    ) -> anyhow::Result<Fleet> {
        let servers = self.enrollment_servers(addresses);
        let enrollments = servers.iter().cycle().take(count).map(|server| self.enroll(server, group));
        // Of the agents that enroll with Wazuh 4.14.7 at the same time, some never reach its database and its API.
        let at_once = if self.target.product == Product::Muster { 4 } else { 1 };
        let enrolled = stream::iter(enrollments).buffered(at_once).try_collect();
        let identities: Vec<_> = enrolled.await.context("cannot enroll")?;
        Ok(Fleet::launch(Arc::new(config), identities))
    }

    /// Returns the enrollment ports of these addresses, or all known ones if they have none.
    pub(super) fn enrollment_servers<'a>(&self, addresses: impl IntoIterator<Item = &'a Address>) -> Vec<String> {
        let own: Vec<String> = addresses.into_iter().filter_map(|address| address.enrollment.clone()).collect();
        let all = self.target.shared.iter().chain(&self.target.direct).filter_map(|it| it.enrollment.clone());
        if own.is_empty() { all.collect() } else { own }
    }

    /// Waits until each address has accepted its agents, and finds out what is behind the unnamed direct addresses. Returns
    /// the addresses that accept no agents.
    pub(super) async fn survey(&self, agents: &mut Agents) -> anyhow::Result<Vec<String>> {
        let obstacles = self.until_accepted(agents).await;
        if !obstacles.is_empty() || self.target.direct.iter().all(|address| address.node.is_some()) {
            return Ok(obstacles);
        }
        sleep(self.target.product.lag()).await;
        let listed = self.listing(&self.api.ask(&self.run.list_agents()).await?);
        let mut owners = vec![BTreeSet::new(); agents.route.len()];
        for agent in agents.movers.agents() {
            let owner = listed.get(&agent.identity().id).map(|listed| listed.node.clone());
            owners[agent.stats().server().unwrap_or_default()].extend(owner);
        }
        let mut balancers = Vec::new();
        for (address, own) in agents.route.iter_mut().zip(&owners).filter(|(address, _)| address.node.is_none()) {
            match Destination::of(own, &owners) {
                Destination::Node(node) => address.node = Some(node.to_owned()),
                Destination::Balancer => balancers.push(address.clone()),
                Destination::Unknown => {}
            }
        }
        if balancers.is_empty() {
            return Ok(Vec::new());
        }
        for address in &balancers {
            self.note(format!("{address} belongs to a load balancer"));
            self.pin(agents, address).await?;
        }
        for own in &self.target.own {
            // A firewall may admit only the balancer. The report names the nodes that have no address.
            if agents.route.iter().all(|address| address.node != own.node) && self.target.ping(own).await.is_ok() {
                let mut own = own.clone();
                if let Some(server) = &own.enrollment
                    && check_enrollment(self.target, server, &self.run, self.password.as_deref()).await?.is_some()
                {
                    own.enrollment = None;
                }
                agents.behind_balancer.push(own);
            }
        }
        Ok(self.until_accepted(agents).await)
    }

    async fn until_accepted(&self, agents: &Agents) -> Vec<String> {
        let began = Instant::now();
        loop {
            sleep(Duration::from_secs(1)).await;
            let refusing = agents.send_home();
            if refusing.is_empty() || began.elapsed() > self.target.product.settle_timeout() {
                return refusing.iter().map(|address| format!("{address} does not accept agents")).collect();
            }
        }
    }

    /// Provokes late updates of a previous owner: each agent sends its shutdown message to one node and its startup to
    /// another one at the same moment. If the cluster applies the shutdown to the new session, the new owner hangs up.
    pub(super) async fn hand_over(&self, agents: &Agents) {
        let (movers, servers) = (agents.movers.agents(), agents.route.len());
        // A node that moves agents on purpose asks them to reconnect first.
        let counts =
            |agent: &Agent| [Count::ClosedByManager, Count::ReconnectsReceived].map(|it| agent.stats().get(it));
        for round in (0..HANDOVERS).filter(|_| self.target.direct.len() > 1) {
            let mut before = Vec::new();
            for agent in movers {
                let from = agent.stats().server().unwrap_or_default();
                let to = (from + 1 + round % (servers - 1)) % servers;
                before.push((&agents.route[from], &agents.route[to], counts(agent)));
                agent.restart_at(to);
                sleep(HANDOVER_INTERVAL).await;
            }
            _ = timeout(TIMINGS.handshake, agents.movers.all_online()).await;
            sleep(TIMINGS.notify).await;
            let mut observed = self.observed.borrow_mut();
            observed.handovers += movers.len();
            for (agent, (from, to, [closed, asked])) in movers.iter().zip(before) {
                if counts(agent)[0] > closed && counts(agent)[1] == asked {
                    let id = &agent.identity().id;
                    observed
                        .ended_sessions
                        .push(format!("agent {id} left {from}, and then lost its session with {to}"));
                }
            }
        }
    }

    /// Waits until every node reports the true status and owner of every agent. Returns the differences at the timeout.
    pub(super) async fn settle(&self, agents: &Agents) -> Vec<String> {
        let began = Instant::now();
        loop {
            let offline = agents.all().filter(|agent| agent.stats().online() == 0);
            let mut wrong: Vec<String> =
                offline.map(|it| format!("agent {} cannot connect", it.identity().id)).collect();
            for url in self.api.urls() {
                match self.api.send(&url, &self.run.list_agents()).await {
                    Ok(reply) => {
                        let differences = misreported(&agents.truth(), &self.listing(&reply));
                        wrong.extend(differences.iter().map(|difference| format!("{url}: {difference}")));
                    }
                    Err(error) => wrong.push(error.to_string()),
                }
            }
            if wrong.is_empty() || began.elapsed() > self.target.product.settle_timeout() {
                return wrong;
            }
            sleep(self.target.product.pace()).await;
        }
    }
}
