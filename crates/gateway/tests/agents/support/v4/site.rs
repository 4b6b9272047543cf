//! Gateways on some nodes of a cluster.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use muster_control::{
    ActiveResponse, AgentId, AgentSet, Change, CommandId, CommandKind, Delivery, Generation, IssueCommand, Millis,
    Outcome, RemoveAgents, RenewLease, Selector, Shared, ShortText, Stage,
};
use muster_gateway::v4::{Gateway, GatewayConfig};
use muster_raft::Replica;
use muster_wazuh::v4::ClientKeyLine;
use muster_wazuh::v4::enrollment::{EnrollmentResponse, RequestLine};
use prometheus_client::registry::Registry;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

use super::agent::{Agent, Dialect};
use super::tls::Tls;
use crate::support::{Replicas, TIMEOUT, counter, until};

/// A cluster with a gateway on each of its first nodes.
pub(crate) struct Site {
    pub(crate) replicas: Replicas,
    gateways: Vec<(Gateway, Registry)>,
    pub(crate) tls: Tls,
}

impl Site {
    /// Starts one node with a gateway.
    pub(crate) async fn start() -> Self {
        Self::start_with(1, 1, |_| {}).await
    }

    pub(crate) async fn start_with(nodes: u64, gateways: usize, adapt: impl Fn(&mut GatewayConfig)) -> Self {
        Self::start_under(Tls::open(), nodes, gateways, adapt).await
    }

    pub(crate) async fn start_under(tls: Tls, nodes: u64, gateways: usize, adapt: impl Fn(&mut GatewayConfig)) -> Self {
        let mut site = Self { replicas: Replicas::start(nodes).await, gateways: Vec::new(), tls };
        for number in 1..=gateways {
            site.start_gateway(number, &adapt).await;
        }
        site
    }

    /// Starts the gateway of a node that has none.
    pub(crate) async fn start_gateway(&mut self, number: usize, adapt: impl Fn(&mut GatewayConfig)) {
        self.start_gateway_without_lease(number, adapt);
        self.renew_lease(number, Duration::from_secs(3600)).await;
    }

    /// Does the same as [`Site::start_gateway`], but needs no quorum.
    pub(crate) fn start_gateway_without_lease(&mut self, number: usize, adapt: impl Fn(&mut GatewayConfig)) {
        let any: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let mut config = GatewayConfig::new(format!("node-{number}").parse().unwrap(), any, any);
        config.agents.pushes_at_once = 0; // only the tests of group files expect them
        // A busy machine can take longer than agents wait.
        config.enrollment.commit_within = TIMEOUT;
        config.channel.identify_within = TIMEOUT;
        adapt(&mut config);
        let mut registry = Registry::default();
        let replica = self.replicas.node(number).clone();
        let gateway = Gateway::start(config, replica, &mut registry, self.tls.server().into()).unwrap();
        self.gateways.insert(number - 1, (gateway, registry));
    }

    pub(crate) async fn renew_lease(&self, number: usize, lease: Duration) {
        let replica = self.replicas.node(number);
        let renewal = RenewLease {
            node: replica.node_id(),
            name: format!("node-{number}").parse().unwrap(),
            generation: Generation::new(replica.generation().get()),
            lease: lease.into(),
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        };
        assert_eq!(self.propose(Change::RenewLease(renewal)).await, Outcome::Done);
    }

    pub(crate) fn replica(&self) -> &Replica {
        self.replicas.node(1)
    }

    pub(crate) fn gateway(&self, number: usize) -> &Gateway {
        &self.gateways[number - 1].0
    }

    /// Returns the address of the secure channel for this source address, if the node listens on all addresses.
    pub(crate) fn address_from(&self, number: usize, from: IpAddr) -> SocketAddr {
        let bound = self.gateway(number).channel_address();
        match bound.ip() {
            ip if !ip.is_unspecified() => bound,
            _ if from.is_ipv4() => SocketAddr::new(Ipv4Addr::LOCALHOST.into(), bound.port()),
            _ => SocketAddr::new(Ipv6Addr::LOCALHOST.into(), bound.port()),
        }
    }

    pub(crate) async fn stop_gateway(&mut self, number: usize) {
        self.gateways.remove(number - 1).0.stop(TIMEOUT).await;
    }

    /// Stops the first gateway, and returns the final value of a counter.
    pub(crate) async fn stop_and_count(&mut self, metric: &str) -> u64 {
        let (gateway, registry) = self.gateways.remove(0);
        gateway.stop(TIMEOUT).await;
        counter(&registry, metric)
    }

    pub(crate) async fn propose(&self, change: Change) -> Outcome {
        self.replicas.propose(change).await
    }

    pub(crate) async fn remove(&self, agent: AgentId) {
        let agents = AgentSet::Only(vec![agent]);
        self.propose(Change::RemoveAgents(RemoveAgents {
            agents,
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        }))
        .await;
    }

    /// Opens a TLS connection to the enrollment port, without SNI, as agents do.
    pub(crate) async fn enrollment(&self, number: usize) -> TlsStream<TcpStream> {
        let stream = TcpStream::connect(self.gateway(number).enrollment_address()).await.unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        TlsConnector::from(self.tls.client()).connect(name, stream).await.unwrap()
    }

    /// Sends a request line and reads the whole response, as an agent does.
    pub(crate) async fn request(&self, number: usize, line: &str) -> Option<EnrollmentResponse> {
        let mut stream = self.enrollment(number).await;
        stream.write_all(line.as_bytes()).await.unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.unwrap();
        EnrollmentResponse::parse(&response).unwrap()
    }

    pub(crate) async fn enroll_on(&self, number: usize, name: &str) -> ClientKeyLine {
        let line = RequestLine { name, version: Some("v4.14.7"), ..RequestLine::default() }.to_string();
        match self.request(number, &line).await {
            Some(EnrollmentResponse::Enrolled(identity)) => identity,
            other => panic!("{other:?}"),
        }
    }

    /// Enrolls an agent that may connect only from this address.
    pub(crate) async fn enroll_at(&self, name: &str, address: &str) -> ClientKeyLine {
        match self.request(1, &format!("OSSEC A:'{name}' IP:'{address}'\n")).await {
            Some(EnrollmentResponse::Enrolled(identity)) => identity,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn enroll(&self, name: &str) -> ClientKeyLine {
        self.enroll_on(1, name).await
    }

    /// Returns an agent that is enrolled, connected and active.
    pub(crate) async fn active(&self, name: &str) -> Agent {
        self.active_as(name, Dialect::default()).await
    }

    pub(crate) async fn active_as(&self, name: &str, dialect: Dialect) -> Agent {
        let identity = self.enroll(name).await;
        let mut agent = Agent::dial(self.address_from(1, dialect.from), &identity, dialect).await;
        agent.startup().await;
        agent.keepalive().await;
        self.until_reported(agent.id()).await;
        agent
    }

    /// Waits until the log has the first keepalive of an agent, with its version and its operating system.
    pub(crate) async fn until_reported(&self, agent: AgentId) {
        let has_reported = |agent: &muster_control::Agent| {
            agent.status == muster_control::Status::Active && agent.info.os.name.is_some()
        };
        self.until_agent(agent, "the agent is active and its operating system is known", has_reported).await;
    }

    /// Closes the TCP connection of an agent, and waits until its node knows this. The session stays open.
    pub(crate) async fn close_connection(&self, agent: Agent) -> ClientKeyLine {
        let closed = "muster_agent_connections_closed_total{cause=\"by_peer\"}";
        let (identity, before) = (agent.identity.clone(), self.count(1, closed));
        drop(agent);
        self.until_count(closed, before + 1).await;
        // The session manager handles its inputs in order. If it knows a later agent, it knows that this one closed.
        self.active("later").await;
        identity
    }

    /// Opens a new connection for the agent and sends nothing.
    pub(crate) async fn reconnect(&self, agent: Agent) -> Agent {
        let address = self.address_from(1, agent.dialect.from);
        agent.dial_again(address).await
    }

    pub(crate) async fn until_agent(
        &self,
        id: AgentId,
        what: &str,
        is_so: impl Fn(&muster_control::Agent) -> bool,
    ) -> Arc<muster_control::Agent> {
        let check = || async {
            let control = self.replica().view().control;
            control.agents().get(id).filter(|agent| is_so(agent)).cloned()
        };
        until(what, check).await
    }

    pub(crate) async fn issue(&self, kind: CommandKind, agent: AgentId) -> CommandId {
        let selector = Selector::Agents(vec![agent]);
        self.issue_command(agent, IssueCommand::new(kind, selector, None, Millis::from_secs(600))).await
    }

    /// Orders an active response.
    pub(crate) async fn respond(&self, agent: AgentId, command: &str, arguments: &[&str]) -> CommandId {
        let arguments = arguments.iter().map(|argument| argument.parse().unwrap()).collect();
        let response = ActiveResponse { command: command.parse().unwrap(), arguments, alert: None };
        let (kind, selector) = (CommandKind::ActiveResponse, Selector::Agents(vec![agent]));
        let issue = IssueCommand::new(kind, selector, None, Millis::from_secs(600));
        self.issue_command(agent, IssueCommand { active_response: Some(Shared::new(response)), ..issue }).await
    }

    async fn issue_command(&self, agent: AgentId, issue: IssueCommand) -> CommandId {
        match self.propose(Change::IssueCommand(issue)).await {
            Outcome::Issued(issued) if issued.targets == [agent] => issued.command,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn delivery(&self, agent: AgentId, command: CommandId) -> Delivery {
        self.replica().view().control.command(command).unwrap().deliveries[&agent].clone()
    }

    pub(crate) async fn until_stage(&self, agent: AgentId, command: CommandId, stage: Stage) -> Delivery {
        let check = || async {
            let delivery = self.delivery(agent, command);
            (delivery.stage == stage).then_some(delivery)
        };
        until(stage.as_str(), check).await
    }

    /// Returns a counter of a gateway, by name and label.
    pub(crate) fn count(&self, number: usize, metric: &str) -> u64 {
        counter(&self.gateways[number - 1].1, metric)
    }

    pub(crate) async fn until_count(&self, metric: &str, at_least: u64) {
        until(metric, || async { (self.count(1, metric) >= at_least).then_some(()) }).await;
    }
}
