//! Servers of a new agent. The state has the address of each node. Its ports and its certificate come from the node.
//! If the node does not reply, the state has its last ports.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use muster_api::add_command::AgentServer;
use muster_control::{Control, Node};
use muster_net::host::host;
use muster_raft::{NodeRpcHandler, NodeRpcTopic};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::app::App;
use crate::config::{AgentAddress, EnrollmentCertificate, ManagerSettings};

/// Timeout for the reply of a node.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How a node serves agents of Wazuh 4.x. It is the reply to each request of its topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct AgentPorts {
    channel: u16,
    tcp: bool,
    enrollment: u16,
    certificate: Option<EnrollmentCertificate>,
}

impl AgentPorts {
    fn of(settings: &ManagerSettings) -> Self {
        let (channel, enrollment) = (settings.channel.port(), settings.enrollment.port());
        Self { channel, tcp: settings.tcp, enrollment, certificate: settings.enrollment_certificate.get() }
    }

    /// Returns the ports that a node has reported in the log.
    fn last_reported(control: &Control, node: &Node) -> Option<Self> {
        let ports = control.notifications().node(node.id)?.agent_ports?;
        Some(Self { channel: ports.channel, tcp: ports.has_tcp, enrollment: ports.enrollment, certificate: None })
    }

    /// Returns the root certificate with which an agent can check this node at an address.
    fn root_for(&self, address: &str) -> Option<&str> {
        let certificate = self.certificate.as_ref().filter(|certificate| certificate.names(address));
        certificate.map(|certificate| certificate.root.trim())
    }

    fn server(&self, address: &str, authority: Option<String>) -> Server {
        let protocol = if self.tcp { "tcp" } else { "udp" };
        Server {
            address: address.to_owned(),
            port: self.channel,
            protocol,
            enrollment_port: self.enrollment,
            authority,
        }
    }
}

impl NodeRpcHandler for ManagerSettings {
    fn reply(&self, _: Bytes, _: Instant) -> BoxFuture<'static, Bytes> {
        Box::pin(std::future::ready(Bytes::from(
            serde_json::to_vec(&AgentPorts::of(self)).expect("all keys are strings"),
        )))
    }
}

/// One server of an agent.
pub(super) struct Server {
    /// A valid host name or IP address. It has no character that XML or a shell interprets.
    pub(super) address: String,
    pub(super) port: u16,
    pub(super) protocol: &'static str,
    pub(super) enrollment_port: u16,
    /// Certificates that the agent trusts when it enrolls here, in PEM format. `None`: it cannot check the server.
    pub(super) authority: Option<String>,
}

impl Server {
    pub(super) fn to_api(&self) -> AgentServer {
        AgentServer {
            address: self.address.clone(),
            port: self.port,
            protocol: self.protocol.to_owned(),
            enrollment_port: self.enrollment_port,
            verified: self.authority.is_some(),
        }
    }
}

/// Returns one server for each of `addresses`, or without them for each node that is no witness, and warnings about
/// silent nodes.
pub(super) async fn find(app: &App, control: &Control, addresses: &[AgentAddress]) -> (Vec<Server>, Vec<String>) {
    let nodes: Vec<&Node> = control.nodes().filter(|node| !control.is_witness(node.id)).collect();
    let asked: Vec<_> = nodes.iter().map(|node| ask(app, node)).collect();
    let replies = join_all(asked).await;
    // The ports in the settings of a witness are not in use.
    let of_other = replies.iter().flatten().next().filter(|_| control.is_witness(app.replica().node_id()));
    let own = of_other.cloned().unwrap_or_else(|| AgentPorts::of(&app.config().manager));
    let (mut servers, mut warnings) = (Vec::new(), Vec::new());
    for AgentAddress { host, ports } in addresses {
        // The address can lead to any node.
        let mut roots: Vec<&str> = replies.iter().flatten().filter_map(|ports| ports.root_for(host)).collect();
        roots.sort_unstable();
        roots.dedup();
        let (channel, enrollment) = ports.unwrap_or((own.channel, own.enrollment));
        let ports = AgentPorts { channel, enrollment, ..own.clone() };
        servers.push(ports.server(host, (!roots.is_empty()).then(|| roots.join("\n"))));
    }
    for (node, reply) in nodes.iter().zip(&replies).filter(|_| addresses.is_empty()) {
        let Ok(address) = host(node.address.as_str()) else { continue };
        let ports = reply.clone().or_else(|| AgentPorts::last_reported(control, node));
        if ports.is_none() {
            warnings.push(format!(
                "{} at {address} did not report its ports, so the command assumes {} and {}.",
                node.name, own.channel, own.enrollment
            ));
        } else if reply.is_none() {
            warnings
                .push(format!("{} does not respond. The command includes it with its last known ports.", node.name));
        }
        let authority = reply.as_ref().and_then(|ports| ports.root_for(&address)).map(str::to_owned);
        servers.push(ports.as_ref().unwrap_or(&own).server(&address, authority));
    }
    // Of servers with the same address and port, one that the agent can check stays.
    servers.sort_by_key(|server| (server.address.clone(), server.port, server.authority.is_none()));
    servers.dedup_by_key(|server| (server.address.clone(), server.port));
    (servers, warnings)
}

/// Returns the warnings that concern all servers. `has_name`: the command gives the agent a name.
pub(super) fn general_warnings(servers: &[Server], has_name: bool) -> impl Iterator<Item = &'static str> {
    let is_loopback = |server: &Server| {
        server.address == "localhost" || server.address.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    };
    let is_local = servers.iter().all(is_loopback);
    let warnings = [
        (is_local, "The addresses are on loopback, so the agent must run on the same machine as the nodes."),
        (is_local && !has_name, "Give the agent a name: a node rejects an agent that has the node's host name."),
        (
            servers.iter().all(|server| server.address.rsplit('.').next() == Some("svc")),
            "The addresses work only inside Kubernetes. For other machines, set agentService.addresses in the values of \
             the chart.",
        ),
        (
            servers.iter().all(|server| server.authority.is_none()),
            "The agent cannot check the node at which it enrolls. For this, enrollment.certificate must name the address \
             and contain its root certificate.",
        ),
    ];
    warnings.into_iter().filter_map(|(applies, text)| applies.then_some(text))
}

/// Returns the ports of a node, or `None` if it does not reply.
async fn ask(app: &App, node: &Node) -> Option<AgentPorts> {
    if node.name == app.config().node_name {
        return Some(AgentPorts::of(&app.config().manager));
    }
    node.lease_until?;
    let deadline = Instant::now() + TIMEOUT;
    let _turn = app.remote_turn(deadline).await?;
    let node_rpc = app.replica().node_rpc().with_topic(NodeRpcTopic::AgentPorts);
    serde_json::from_slice(&node_rpc.request(node.id, Bytes::new(), deadline).await.ok()?).ok()
}
