//! The secure channel on TCP and UDP, from the socket to decoded messages and back.

mod agent_cipher;
mod agent_lookup;
mod authenticated_agent;
mod bounded_queue;
mod challenge;
mod close_reason;
mod conflict_delays;
mod connection_sink;
mod conversation;
mod frame_stream;
mod key_conflict;
mod key_contest;
mod key_owners;
mod message_mapping;
mod message_tally;
mod push_window;
mod refusal_log;
mod tcp_connection;
mod udp;
mod unauthenticated;
mod unverified_startup;
mod update_limits;
mod write_buffer;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_control::Timestamp;
use muster_net::{Balancers, LogThrottle};
use muster_raft::{Replica, SharedReads};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::close_reason::CloseReason;
use self::conflict_delays::ConflictDelays;
use self::key_owners::KeyOwners;
use self::refusal_log::RefusalLog;
use self::tcp_connection::Connection;
pub(crate) use self::udp::bind as bind_datagrams;
use muster_wazuh::v4::SenderCounter;

use self::unauthenticated::UnauthenticatedConnections;
use self::update_limits::UpdateLimits;
use crate::events::EventForwarder;
use crate::v4::config::GatewayConfig;
use crate::v4::drain::PortGate;
use crate::v4::floating::FloatingConnections;
use crate::v4::listener::Listener;
use crate::v4::locked_out::RefusedMachines;
use crate::v4::metrics::Metrics;
use crate::v4::moves::RefusedAgents;
use crate::v4::relay::Relay;
use crate::v4::session::SessionManagerHandle;

/// Shortest interval between log lines about key conflicts, because both machines reconnect without end.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// State that all connections of the secure channel share.
pub(crate) struct Channel {
    config: GatewayConfig,
    pub(crate) replica: Replica,
    freshness: SharedReads,
    manager: SessionManagerHandle,
    counter: SenderCounter,
    events: Arc<EventForwarder>,
    metrics: Metrics,
    balancers: Balancers,
    unauthenticated: UnauthenticatedConnections,
    update_limits: UpdateLimits,
    pub(crate) key_owners: Arc<KeyOwners>,
    /// Sends probes to the owners of contested keys.
    relay: Relay,
    probes: Semaphore,
    conflict_log: LogThrottle,
    conflict_delays: ConflictDelays,
    refusal_log: RefusalLog,
    /// Agents that have to use another node.
    pub(crate) refused: Arc<RefusedAgents>,
    pub(crate) floating: Arc<FloatingConnections>,
    tasks: TaskTracker,
    /// Cancelled when the TCP connections must close.
    hang_up: CancellationToken,
    /// Cancelled when a stopping node can no longer wait for agents to close their connections.
    cut_off: CancellationToken,
    udp_tasks: TaskTracker,
    /// Cancelled when the UDP sessions must end.
    udp_hang_up: CancellationToken,
}

impl Channel {
    /// Creates a channel without connections.
    pub(crate) fn new(
        config: GatewayConfig,
        replica: Replica,
        manager: SessionManagerHandle,
        events: Arc<EventForwarder>,
        metrics: Metrics,
        machines: RefusedMachines,
    ) -> Arc<Self> {
        let hang_up = CancellationToken::new();
        Arc::new(Self {
            floating: Arc::new(FloatingConnections::new(&config.floating.addresses, &hang_up)),
            freshness: SharedReads::new(replica.clone()),
            balancers: Balancers::new("channel.balancers", config.channel.balancers.clone()),
            unauthenticated: UnauthenticatedConnections::new(&config.channel),
            update_limits: UpdateLimits::default(),
            key_owners: Arc::new(KeyOwners::new(config.channel.connection_overtake_time)),
            relay: Relay::new(replica.clone()),
            probes: Semaphore::new(key_conflict::PROBES_AT_ONCE),
            conflict_log: LogThrottle::new(LOG_INTERVAL),
            conflict_delays: ConflictDelays::default(),
            refusal_log: RefusalLog::new(machines),
            refused: Arc::default(),
            counter: SenderCounter::at_time(since_epoch(&replica)),
            tasks: TaskTracker::new(),
            hang_up,
            cut_off: CancellationToken::new(),
            udp_tasks: TaskTracker::new(),
            udp_hang_up: CancellationToken::new(),
            config,
            replica,
            manager,
            events,
            metrics,
        })
    }

    /// Accepts connections until `stop`. Open connections stay open.
    pub(crate) async fn listen(self: Arc<Self>, listener: Listener, gate: PortGate, stop: CancellationToken) {
        let serve = |stream, peer, permit| self.serve(stream, peer, permit);
        listener.run(gate, stop, serve, || self.metrics.closed(CloseReason::TooMany.label())).await;
    }

    /// Tells all TCP agents to reconnect, and waits until the last message of each connection is handled. It cuts off
    /// the agents that are still connected after `within`.
    pub(crate) async fn close(&self, within: Duration) {
        self.hang_up.cancel();
        self.tasks.close();
        _ = timeout(within, self.tasks.wait()).await;
        self.cut_off.cancel();
        self.tasks.wait().await;
    }

    /// Ends the UDP sessions, and waits until the datagrams that were read are handled.
    pub(crate) async fn close_udp(&self) {
        self.udp_hang_up.cancel();
        self.udp_tasks.close();
        self.udp_tasks.wait().await;
    }

    fn serve(self: &Arc<Self>, stream: TcpStream, peer: SocketAddr, permit: OwnedSemaphorePermit) {
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let floating = stream.local_addr().ok().and_then(|local| self.floating.get(local.ip()));
        if floating.as_ref().is_some_and(|address| !address.is_open()) {
            return self.metrics.closed(CloseReason::Stopping.label()); // the agent's next attempt reaches another host
        }
        let pre_auth = match self.unauthenticated.admit(peer.ip()) {
            Ok(pre_auth) => pre_auth,
            Err(close_reason) => {
                self.log_refusal(close_reason, None, peer);
                return self.metrics.closed(close_reason.label());
            }
        };
        let channel = self.clone();
        self.tasks.spawn(async move {
            channel.metrics.connections.inc();
            let close_reason = Connection::new(channel.clone(), stream, peer, pre_auth, floating).run().await;
            tracing::debug!(%peer, cause = close_reason.label(), "agent connection closed");
            channel.metrics.closed(close_reason.label());
            channel.metrics.connections.dec();
            drop(permit);
        });
    }

    /// Logs why an agent with this id was refused, at a limited rate.
    fn log_refusal(&self, close_reason: CloseReason, id: Option<&str>, peer: SocketAddr) {
        self.refusal_log.record(&self.replica.view().control, close_reason, id, peer);
    }
}

/// Returns the cluster time since the Unix epoch.
fn since_epoch(replica: &Replica) -> Duration {
    replica.now().since(Timestamp::default()).into()
}
