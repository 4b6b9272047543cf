//! Listeners on some nodes of a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{
    AgentId, AgentSet, Change, ClientKey, CommandId, EnrollAgent, IssueCommand, Millis, Outcome, Reason, RemoveAgents,
    Stage, Status,
};
use muster_gateway::events::{EventForwarder, EventsConfig};
use muster_gateway::packages::{Packages, UpgradeConfig};
use muster_gateway::v5::{HttpsGateway, HttpsGatewayConfig};
use muster_raft::Replica;
use muster_wazuh::v5::AgentToken;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};

use super::client::{Reply, Request, Tls};
use crate::support::{Replicas, TIMEOUT, counter, until};

/// A cluster with a listener on its first node.
pub(crate) struct Site {
    pub(crate) replicas: Replicas,
    pub(crate) tls: Tls,
    gateway: HttpsGateway,
    metrics: Registry,
}

/// Configuration of the parts that the gateways of a node share.
#[derive(Default)]
pub(crate) struct SharedConfig {
    pub(crate) upgrades: UpgradeConfig,
    pub(crate) events: EventsConfig,
}

/// Identity of a registered agent.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) id: AgentId,
    pub(crate) key: ClientKey,
}

impl Identity {
    /// Returns a token that is valid now, on the clock of a node.
    pub(crate) fn token(&self, replica: &Replica) -> String {
        AgentToken::create(self.id, &self.key, replica.now().as_secs(), [7; 16]).unwrap()
    }
}

impl Site {
    /// Starts a cluster of one node.
    pub(crate) async fn start() -> Self {
        Self::start_with(1, |_| {}).await
    }

    pub(crate) async fn start_with(nodes: u64, adapt: impl Fn(&mut HttpsGatewayConfig)) -> Self {
        Self::start_sharing(nodes, SharedConfig::default(), adapt).await
    }

    /// Starts a cluster of one node that forwards events to this socket of an analysis daemon.
    pub(crate) async fn start_forwarding(socket: PathBuf, adapt: impl Fn(&mut HttpsGatewayConfig)) -> Self {
        let events = EventsConfig { socket: Some(socket), ..EventsConfig::default() };
        Self::start_sharing(1, SharedConfig { events, ..SharedConfig::default() }, adapt).await
    }

    pub(crate) async fn start_sharing(
        nodes: u64,
        shared: SharedConfig,
        adapt: impl Fn(&mut HttpsGatewayConfig),
    ) -> Self {
        let (replicas, tls) = (Replicas::start(nodes).await, Tls::new());
        let (gateway, metrics) = gateway(replicas.node(1), &tls, shared, adapt);
        Self { replicas, tls, gateway, metrics }
    }

    /// Replaces the listener by one for the current replica of node 1, after its restart.
    pub(crate) async fn restart_gateway(&mut self) {
        let (new, metrics) = gateway(self.replicas.node(1), &self.tls, SharedConfig::default(), |_| {});
        self.metrics = metrics;
        std::mem::replace(&mut self.gateway, new).stop(TIMEOUT).await;
    }

    pub(crate) async fn stop(self) {
        self.gateway.stop(TIMEOUT).await;
    }

    pub(crate) fn spool_fault(&self) -> Option<String> {
        self.gateway.spool_fault()
    }

    pub(crate) fn manager_status(&self) -> Option<Result<(), String>> {
        self.gateway.manager_status()
    }

    pub(crate) fn replica(&self) -> &Replica {
        self.replicas.node(1)
    }

    /// Waits until a counter of the listener, with its labels, is above zero.
    pub(crate) async fn until_counted(&self, metric: &str) {
        until(metric, || async { (counter(&self.metrics, metric) > 0).then_some(()) }).await;
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.gateway.address()
    }

    pub(crate) async fn propose(&self, change: Change) -> Outcome {
        self.replicas.propose(change).await
    }

    /// Registers an agent that may connect from `address`.
    pub(crate) async fn register_at(&self, name: &str, address: &str) -> Identity {
        let key: ClientKey = "6f1c2b7a9d3e4f508172635445362718a9b8c7d6e5f4031221304f5e6d7c8b9a".parse().unwrap();
        let agent = EnrollAgent::new(name.parse().unwrap(), key.clone());
        let agent = EnrollAgent { address: address.parse().unwrap(), ..agent };
        match self.propose(Change::EnrollAgent(agent)).await {
            Outcome::Enrolled(enrolled) => Identity { id: enrolled.agent, key },
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn register(&self, name: &str) -> Identity {
        self.register_at(name, "any").await
    }

    /// Removes an agent. No other agent ever gets its id.
    pub(crate) async fn remove(&self, agent: &Identity) {
        let agents = AgentSet::Only(vec![agent.id]);
        let remove = RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None };
        match self.propose(Change::RemoveAgents(remove)).await {
            Outcome::Agents(removed) if removed.done == [agent.id] => {}
            other => panic!("{other:?}"),
        }
    }

    /// Issues a command for one agent.
    pub(crate) async fn issue(&self, agent: &Identity, command: IssueCommand) -> CommandId {
        match self.propose(Change::IssueCommand(command)).await {
            Outcome::Issued(issued) if issued.targets == [agent.id] => issued.command,
            other => panic!("{other:?}"),
        }
    }

    /// Waits until the delivery of a command to an agent is in this stage. Returns its reason.
    pub(crate) async fn until_stage(&self, agent: &Identity, command: CommandId, stage: Stage) -> Option<Reason> {
        let is_reached = || async {
            let control = self.replica().view().control;
            let delivery = control.command(command)?.deliveries.get(&agent.id)?.clone();
            (delivery.stage == stage).then_some(delivery.reason)
        };
        until(&format!("the delivery is {stage:?}"), is_reached).await
    }

    /// Sends a message to `/control`, and returns the tasks in the response.
    pub(crate) async fn tasks(&self, agent: &Identity, message: &str) -> Value {
        let reply = self.post(agent, "control", message).await;
        assert_eq!(reply.status, 200);
        reply.json()["tasks"].take()
    }

    /// Sends a notify message, and waits until the log knows that the agent is active.
    pub(crate) async fn until_active(&self, agent: &Identity, notify: &str) {
        assert_eq!(self.tasks(agent, notify).await, json!([]));
        self.until_status(agent, Status::Active).await;
    }

    /// Sends the shutdown message of an agent, and waits until the log knows it.
    pub(crate) async fn shut_down(&self, agent: &Identity) {
        assert_eq!(self.post(agent, "control", r#"{"type":"shutdown"}"#).await.status, 200);
        self.until_status(agent, Status::Disconnected).await;
    }

    async fn until_status(&self, agent: &Identity, status: Status) {
        let is_reached = || async {
            let control = self.replica().view().control;
            (control.agents().get(agent.id)?.status == status).then_some(())
        };
        until(&format!("the agent is {status:?}"), is_reached).await;
    }

    pub(crate) async fn send(&self, request: &Request) -> Reply {
        self.tls.send(self.address(), request).await
    }

    /// Sends a request of an agent with a new token. The log ignores a request that is not later than the newest known
    /// one, so this waits until the clock of the node has moved.
    pub(crate) async fn post(&self, agent: &Identity, route: &str, body: &str) -> Reply {
        let is_later = || async {
            let control = self.replica().view().control;
            let newest = control.agents().get(agent.id).and_then(|agent| agent.last_keepalive);
            // Shortly after an entry, the node sets its clock back to the time of that entry.
            let is_last_entry = newest == Some(control.clock());
            let margin = Millis::new(if is_last_entry { 500 } else { 0 });
            (Some(self.replica().now()) > newest.map(|newest| newest.plus(margin))).then_some(())
        };
        until("the clock has moved", is_later).await;
        let path = format!("/wazuh-manager/{route}");
        self.send(&Request::post(&path, &agent.token(self.replica()), body.as_bytes())).await
    }
}

fn gateway(
    replica: &Replica,
    tls: &Tls,
    shared: SharedConfig,
    adapt: impl Fn(&mut HttpsGatewayConfig),
) -> (HttpsGateway, Registry) {
    let mut config = HttpsGatewayConfig::new("127.0.0.1:0".parse().unwrap());
    // On a busy machine, the log and the clients are slow.
    config.read_within = Duration::from_secs(10);
    config.request_within = TIMEOUT;
    adapt(&mut config);
    let mut metrics = Registry::default();
    let packages = Arc::new(Packages::new(shared.upgrades, Default::default()));
    let events = Arc::new(EventForwarder::start(&shared.events, &mut metrics).unwrap());
    let verifier = config.enrollment.verifier.as_ref().map(|verifier| verifier.get());
    let tls = tls.identity.load(verifier.as_ref()).unwrap().into();
    let gateway = HttpsGateway::start(config, replica.clone(), &mut metrics, tls, packages, events).unwrap();
    (gateway, metrics)
}
