//! Starts the parts of the gateway, and stops them in order.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use muster_net::Reloadable;
use muster_raft::Replica;
use prometheus_client::registry::Registry;
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::rustls::ServerConfig;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::events::EventForwarder;
use crate::limits::EnrollmentLimits;
use crate::packages::Packages;
use crate::v4::analysis_replies::{AnalysisReplies, ResponseLedger, SocketStatus};
use crate::v4::channel::{Channel, bind_datagrams};
use crate::v4::config::{AgentsConfig, ChannelConfig, GatewayConfig};
use crate::v4::drain::Drain;
use crate::v4::enrollment::Enrollment;
use crate::v4::floating::Floating;
use crate::v4::listener::Listener;
use crate::v4::locked_out::RefusedMachines;
use crate::v4::metrics::Metrics;
use crate::v4::moves::{Rebalance, watch_dependent_agents};
use crate::v4::relay::QueryHandler;
use crate::v4::session::{Input, SessionManagerHandle, SessionManagerTask};

/// Attempts to find a port that is free on TCP and UDP.
const ANY_PORT_TRIES: usize = 16;

/// Error that prevents the start of a gateway.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The node cannot listen on a port.
    #[error("cannot listen for agents on {address}")]
    Listen {
        /// Address of the port.
        address: SocketAddr,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The node cannot create the socket for replies of the analysis daemon.
    #[error("events.answers = {path}: cannot create the socket; no other process may listen on it", path = path.display())]
    Answers {
        /// Path of the socket.
        path: PathBuf,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The node cannot start a thread.
    #[error("cannot start the thread that forwards events")]
    Thread(#[source] io::Error),
}

/// The agent side of one node.
///
/// The gateway opens sessions only while the node holds a lease. The gateway does not renew this lease. Without a
/// lease, agents can connect and get acks.
pub struct Gateway {
    enrollment: Arc<Enrollment>,
    channel: Arc<Channel>,
    events: Arc<EventForwarder>,
    packages: Arc<Packages>,
    analysis_replies: AnalysisReplies,
    manager: SessionManagerHandle,
    manager_task: SessionManagerTask,
    /// Tasks that have to end before the agents move to other nodes: the TCP ports and the rebalance.
    ports: Vec<JoinHandle<()>>,
    close_ports: CancellationToken,
    /// Ends when the ports are closed and the floating addresses have moved.
    floating: Option<AbortOnDropHandle<()>>,
    drain: JoinHandle<()>,
    stop_listening: CancellationToken,
    udp_reader: Option<JoinHandle<()>>,
    stop_udp: CancellationToken,
    enrollment_address: SocketAddr,
    channel_address: SocketAddr,
}

impl Gateway {
    /// Longest time that [`Gateway::hand_over`] waits for the floating addresses.
    pub const MAX_HAND_OVER: Duration = Duration::from_secs(15);

    /// Opens both ports and serves agents. Call this only when the node is ready: agents handle a closed port better
    /// than a port that does not respond. A witness opens none, but still takes part in the exchanges between the nodes.
    ///
    /// It must be called in a Tokio runtime. It is not async, so that only this crate compiles the tasks, and not each
    /// crate that calls it.
    ///
    /// # Errors
    /// If the node cannot listen on a port. No task keeps running in this case.
    pub fn start(
        config: GatewayConfig,
        replica: Replica,
        registry: &mut Registry,
        tls: Reloadable<Arc<ServerConfig>>,
    ) -> Result<Self, StartError> {
        let (enrollment_listener, enrollment_address, ports) = if config.is_witness {
            (None, config.enrollment.listen, ChannelPorts { tcp: None, udp: None, address: config.channel.listen })
        } else {
            // The server applies the limit itself. Connections that it has replaced need a moment to close.
            let (listener, address) =
                listen(config.enrollment.listen, config.enrollment.max_in_flight.saturating_mul(2))?;
            (Some(listener), address, ChannelPorts::open(&config.channel)?)
        };
        let channel_address = ports.address;
        let metrics = Metrics::register(registry);
        let events = Arc::new(EventForwarder::start(&config.events, registry).map_err(StartError::Thread)?);
        let packages = Arc::new(Packages::new(config.upgrades.clone(), config.upgrade_authority.clone()));
        let (manager, manager_task) =
            SessionManagerTask::spawn(&config, replica.clone(), events.clone(), packages.clone(), metrics.clone());
        let analysis_replies =
            AnalysisReplies::start(&config, replica.clone(), manager.clone(), metrics.clone()).map_err(|source| {
                StartError::Answers { path: config.events.answers.clone().unwrap_or_default(), source }
            })?;
        let refused = RefusedMachines::new(replica.clone());
        let channel = Channel::new(
            config.clone(),
            replica.clone(),
            manager.clone(),
            events.clone(),
            metrics.clone(),
            refused.clone(),
        );
        let owners = channel.key_owners.clone();
        let queries =
            QueryHandler::new(manager.clone(), Arc::new(move |agent| owners.last_seen(agent)), metrics.clone());
        replica.node_rpc().set_handler(Arc::new(queries));
        if !config.is_witness {
            tracing::info!(node = %config.node_name, %enrollment_address, %channel_address, "listening for agents");
        }
        let (drain, gate) = Drain::new(replica.clone(), config.agents, config.is_witness);
        // Without a manager, all nodes are the same for an agent.
        let return_after = if config.events.socket.is_some() { config.agents.return_after } else { Duration::ZERO };
        let moves = AgentsConfig { return_after, ..config.agents };
        let rebalance =
            Rebalance::new(replica.clone(), manager.clone(), channel.refused.clone(), channel.floating.clone(), moves);
        let stop_listening = CancellationToken::new();
        let close_ports = stop_listening.child_token();
        let mut open = vec![tokio::spawn(rebalance.run(close_ports.clone()))];
        let floating = (!config.is_witness && !config.floating.addresses.is_empty()).then(|| {
            let port = ports.tcp.as_ref().inspect(|tcp| tcp.share_port()).map(|_| channel_address.port());
            let task = Floating::new(&config, port, replica.clone(), manager.clone(), &channel.floating);
            AbortOnDropHandle::new(tokio::spawn(task.run(close_ports.clone())))
        });
        if config.events.socket.is_some() && !channel_address.ip().is_loopback() {
            let addresses = config.floating.addresses.clone();
            open.push(tokio::spawn(watch_dependent_agents(
                replica.clone(),
                manager.clone(),
                addresses,
                close_ports.clone(),
            )));
        }
        open.push(tokio::spawn(refused.clone().report(close_ports.clone())));
        if let Some(tcp) = &ports.tcp {
            open.push(tokio::spawn(tcp.report_use(replica.clone(), close_ports.clone())));
        }
        let enrollment = Enrollment::new(config, replica, tls, metrics, refused);
        if let Some(listener) = enrollment_listener {
            open.push(tokio::spawn(enrollment.clone().listen(listener, gate.clone(), close_ports.clone())));
        }
        let drain = tokio::spawn(drain.run(stop_listening.clone()));
        if let Some(tcp) = ports.tcp {
            open.push(tokio::spawn(channel.clone().listen(tcp, gate, close_ports.clone())));
        }
        let stop_udp = CancellationToken::new();
        let udp_reader = ports.udp.map(|udp| tokio::spawn(channel.clone().listen_for_datagrams(udp, stop_udp.clone())));
        Ok(Self {
            enrollment,
            channel,
            events,
            packages,
            analysis_replies,
            manager,
            manager_task,
            ports: open,
            close_ports,
            floating,
            drain,
            stop_listening,
            udp_reader,
            stop_udp,
            enrollment_address,
            channel_address,
        })
    }

    /// Returns the address of the enrollment server.
    pub fn enrollment_address(&self) -> SocketAddr {
        self.enrollment_address
    }

    /// Returns the address of the secure channel. It is the same for TCP and UDP.
    pub fn channel_address(&self) -> SocketAddr {
        self.channel_address
    }

    /// Returns the limits of enrollment. The gateway for Wazuh 5.x uses the same instance.
    pub fn enrollment_limits(&self) -> Arc<EnrollmentLimits> {
        self.enrollment.limits()
    }

    /// Returns the forwarder of events. The gateway for Wazuh 5.x uses the same instance.
    pub fn event_forwarder(&self) -> Arc<EventForwarder> {
        Arc::clone(&self.events)
    }

    /// Returns the status of each socket to which the manager writes messages for agents.
    pub fn socket_statuses(&self) -> &[SocketStatus] {
        self.analysis_replies.statuses()
    }

    /// Returns the balance of the active responses that the manager has written.
    pub fn response_ledger(&self) -> Arc<ResponseLedger> {
        Arc::clone(&self.analysis_replies.ledger)
    }

    /// Returns the upgrade packages. The gateway for Wazuh 5.x uses the same instance.
    pub fn packages(&self) -> Arc<Packages> {
        Arc::clone(&self.packages)
    }

    /// Closes the TCP ports, and lets other hosts take the floating addresses. It waits for at most `within`, unless
    /// agents keep leaving these addresses. Agents on other addresses stay connected.
    pub async fn hand_over(&mut self, within: Duration) {
        self.manager.send(Input::Stopping).await;
        self.close_ports.cancel();
        finished(std::mem::take(&mut self.ports)).await;
        if let Some(task) = self.floating.take() {
            tokio::select! {
                _ = task => {}
                // Otherwise the address moves when the node ends.
                _ = timeout(Self::MAX_HAND_OVER, self.channel.floating.wait_while_agents_leave(within)) => {}
            }
        }
    }

    /// Stops the gateway within `grace`. It closes the TCP ports first, because agents reconnect within milliseconds. Then
    /// it closes the connections. Last, it commits the pending agent updates.
    ///
    /// It does not wait until the agents have found other nodes. With default settings that takes 50 s, and a node that
    /// restarts is back for their second attempt.
    pub async fn stop(self, grace: Duration) {
        let deadline = Instant::now() + grace;
        self.stop_listening.cancel();
        self.channel.replica.node_rpc().clear_handler();
        finished(self.ports).await;
        finished(vec![self.drain]).await;
        let response_files = self.analysis_replies.finish().await;
        // The rest of the time is for counting what is cut off, and for the last updates.
        let for_agents = (deadline - grace / 6).saturating_duration_since(Instant::now());
        let (closed, enrolled) = tokio::join!(
            timeout_at(deadline, self.channel.close(for_agents)),
            timeout_at(deadline - grace / 2, self.enrollment.finish()),
        );
        // UDP agents do not notice a stop, so their port stays open as long as possible.
        self.stop_udp.cancel();
        finished(Vec::from_iter(self.udp_reader)).await;
        if closed.and(timeout_at(deadline, self.channel.close_udp()).await).is_err() {
            tracing::warn!("grace period ended, agent connections are still open");
        }
        if enrolled.is_err() {
            tracing::warn!("half of the grace period has passed, enrollment requests are still open");
        }
        self.manager_task.finish(deadline).await;
        self.events.finish(deadline).await;
        for file in response_files {
            file.store().await;
        }
    }
}

/// Waits for the end of tasks.
async fn finished(tasks: Vec<JoinHandle<()>>) {
    for task in tasks {
        if let Err(error) = task.await {
            tracing::error!(%error, "agent listener failed");
        }
    }
}

/// Open ports of the secure channel.
struct ChannelPorts {
    tcp: Option<Listener>,
    udp: Option<UdpSocket>,
    address: SocketAddr,
}

impl ChannelPorts {
    /// Opens the same port on the enabled protocols.
    fn open(config: &ChannelConfig) -> Result<Self, StartError> {
        let attempt = || {
            let mut address = config.listen;
            let mut tcp = None;
            if config.has_tcp() {
                let (listener, bound) = listen(address, config.max_connections)?;
                (tcp, address) = (Some(listener), bound);
            }
            let mut udp = None;
            if config.has_udp() {
                let failed = |source| StartError::Listen { address, source };
                let socket = bind_datagrams(address, config.udp_receive_buffer).map_err(failed)?;
                address = socket.local_addr().map_err(failed)?;
                udp = Some(socket);
            }
            Ok(Self { tcp, udp, address })
        };
        // With port 0, the port that the kernel selects for TCP may be in use on UDP. Therefore this is tried several
        // times.
        let tries = if config.listen.port() == 0 { ANY_PORT_TRIES } else { 1 };
        (1..tries).find_map(|_| attempt().ok()).map_or_else(attempt, Ok)
    }
}

fn listen(address: SocketAddr, limit: usize) -> Result<(Listener, SocketAddr), StartError> {
    let failed = |source| StartError::Listen { address, source };
    let listener = Listener::bind(address, limit).map_err(failed)?;
    let bound = listener.address().map_err(failed)?;
    Ok((listener, bound))
}
