//! A rollout of restarts that continues while the nodes are upgraded from the last release.
//!
//! The agents form one wave for each node. Some agents of a wave stall in the middle of their restart, and use all slots of
//! the rollout. They continue after the node is replaced. Only the last of these waves has lost restarts: a later wave would
//! stall until its restarts count as lost too.

use std::sync::Arc;
use std::time::Duration;

use muster_control::FeatureLevel;
use muster_simulator::{Agent, AgentConfig, AgentStats, Count, InjectedFaults, RestartFault};
use muster_tests::{Api, Cluster, QUICK, RELEASED_LEVEL, Settings, enroll, fleet_config, until, until_counted};
use muster_wazuh::v4::ClientKeyLine;
use serde_json::json;

use crate::PROGRAM;
use crate::cluster::versions::{previous, until_level};

/// Timeout for the stages of all deliveries. A lost restart is sent again after up to two minutes.
const DEADLINE: Duration = Duration::from_secs(240);

/// What happens to the first restart that is sent to an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stall {
    /// The agent restarts at once.
    None,
    /// The agent replies, and restarts later.
    AfterReply,
    /// The reply is lost, and the agent restarts later.
    WithoutReply,
    /// The agent shuts down, and its next process starts later.
    AfterShutdown,
    /// The restart is lost.
    Lost,
}

impl Stall {
    fn fault(self) -> RestartFault {
        match self {
            Self::None => RestartFault::Obey,
            Self::AfterReply => RestartFault::AnswerOnly,
            Self::WithoutReply | Self::Lost => RestartFault::Ignore,
            Self::AfterShutdown => RestartFault::NeverReturn,
        }
    }

    /// Returns the stage of the delivery until the agent continues.
    fn stage(self) -> &'static str {
        match self {
            Self::None => "confirmed",
            Self::AfterReply | Self::AfterShutdown => "acknowledged",
            Self::WithoutReply | Self::Lost => "sent",
        }
    }
}

/// The wave of each node, and the agents that are held until the feature level has risen. Each entry has two agents: one has
/// to leave the replaced node, and the other keeps its connection.
const WAVES: [&[Stall]; 4] = [
    &[Stall::None, Stall::AfterReply, Stall::WithoutReply, Stall::AfterShutdown, Stall::AfterReply],
    &[Stall::None, Stall::AfterReply, Stall::WithoutReply, Stall::AfterShutdown, Stall::WithoutReply],
    &[Stall::None, Stall::AfterReply, Stall::WithoutReply, Stall::AfterShutdown, Stall::Lost],
    &[Stall::None, Stall::None],
];

/// Number of agents that stall in each wave.
const MAX_IN_FLIGHT: usize = 8;

/// An agent, and the counters of all its processes.
struct Machine {
    wave: usize,
    stall: Stall,
    config: Arc<AgentConfig>,
    agent: Agent,
    stats: Arc<AgentStats>,
}

impl Machine {
    fn start(config: Arc<AgentConfig>, identity: ClientKeyLine, wave: usize, stall: Stall, node: usize) -> Self {
        let stats = AgentStats::new(None);
        let agent = Agent::start(Arc::clone(&config), identity, node, Some(Arc::clone(&stats)));
        agent.set_faults(InjectedFaults { on_restart: stall.fault(), ..InjectedFaults::default() });
        Self { wave, stall, config, agent, stats }
    }

    /// Lets the agent finish its restart. It executes every further restart that it receives.
    fn resume(&mut self) {
        self.agent.set_faults(InjectedFaults::default());
        match self.stall {
            Stall::None | Stall::Lost => {}
            Stall::AfterReply | Stall::WithoutReply => self.agent.restart(),
            Stall::AfterShutdown => {
                let (config, identity) = (Arc::clone(&self.config), self.agent.identity().clone());
                self.agent = Agent::start(config, identity, self.wave, Some(Arc::clone(&self.stats)));
            }
        }
    }

    /// Returns the stage and the number of attempts that the delivery has while this wave stalls.
    fn expected(&self, wave: usize) -> (&'static str, u32) {
        match self.stall {
            _ if self.wave > wave => ("held", 0),
            stall if self.wave == wave => (stall.stage(), 1),
            Stall::Lost => ("confirmed", 2),
            _ => ("confirmed", 1),
        }
    }
}

/// Starts the agents of all waves, in the order of their ids.
async fn start_machines(cluster: &Cluster) -> Vec<Machine> {
    let mut roles = Vec::new();
    for (wave, stalls) in WAVES.into_iter().enumerate() {
        roles.extend(stalls.iter().flat_map(|stall| [wave, wave + 1].map(|node| (wave, *stall, node))));
    }
    let config = fleet_config(cluster, QUICK);
    let identities = enroll(cluster, "agent", roles.len()).await;
    let start = |(identity, (wave, stall, node))| Machine::start(Arc::clone(&config), identity, wave, stall, node);
    let machines: Vec<_> = identities.into_iter().zip(roles).map(start).collect();
    for machine in &machines {
        until_counted(&machine.stats, Count::Keepalives, 2).await;
    }
    machines
}

/// Waits until the earlier waves are confirmed, this wave stalls, and the later waves are held.
async fn until_wave(api: &Api, command: u64, machines: &[Machine], wave: usize) {
    until(&format!("the rollout is at wave {wave}"), DEADLINE, async || {
        let deliveries = api.deliveries(command).await;
        let mut others = Vec::new();
        for machine in machines {
            let delivery = deliveries.iter().find(|delivery| delivery.agent == machine.agent.identity().id);
            let delivery = delivery.expect("each agent has a delivery");
            let (stage, attempts) = machine.expected(wave);
            let received = machine.stats.get(Count::RestartsReceived);
            if (&*delivery.stage, delivery.attempts, received) != (stage, attempts, attempts.into()) {
                let text = format!("wave {}, {:?}, {received} received: {delivery:?}", machine.wave, machine.stall);
                assert!(!delivery.is_final() && delivery.attempts <= attempts, "at wave {wave}: {text}");
                others.push(text);
            }
        }
        if others.is_empty() { Ok(()) } else { Err(others.join("\n")) }
    })
    .await;
}

mod needs_last_release {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the last release: run `make upgrade`"]
    async fn rollout_restarts_each_agent_once_across_an_upgrade() {
        let mut cluster = Cluster::start(previous(), Settings::new()).await;
        until_level(&cluster, RELEASED_LEVEL).await;
        let mut machines = start_machines(&cluster).await;
        let rollout = json!({ "kind": "restart", "selector": { "all": true }, "max_in_flight": MAX_IN_FLIGHT });
        let issued = cluster.api(0).post("/v1/commands", rollout).await.expect("the node responds").success();
        let command = issued["command"].as_u64().expect("the command has an id");

        for node in 0..cluster.size() {
            until_wave(cluster.api(node), command, &machines, node).await;
            until_level(&cluster, RELEASED_LEVEL).await;
            cluster.node_mut(node).stop().await;
            cluster.node_mut(node).install(PROGRAM);
            cluster.node_mut(node).start();
            cluster.node_ready(node).await;
            if node + 1 == cluster.size() {
                until_level(&cluster, FeatureLevel::NEWEST).await;
            }
            // Neither the new program nor the new level has ended or repeated an open delivery.
            until_wave(cluster.api(node), command, &machines, node).await;
            machines.iter_mut().filter(|machine| machine.wave == node).for_each(Machine::resume);
        }

        until_wave(cluster.api(0), command, &machines, WAVES.len()).await;
        for machine in &machines {
            until_counted(&machine.stats, Count::StartedEvents, 2).await;
            let restarts = machine.stats.get(Count::StartedEvents) - 1;
            assert_eq!(restarts, 1, "agent {}, {:?}", machine.agent.identity().id, machine.stall);
        }
        let finished = cluster.api(0).get(&format!("/v1/commands/{command}")).await.expect("the node responds");
        assert_eq!(finished.success()["command"]["outcome"], "succeeded");
        cluster.agree().await;
    }
}
