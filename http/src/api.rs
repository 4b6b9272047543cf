//! The API of one node: start, addresses and stop.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum_server::tls_rustls::RustlsAcceptor;
use axum_server::{Handle, Server};
use futures_util::FutureExt;
use muster_raft::{NodeRpc, NodeRpcHandler, NodeRpcTopic, Replica};
use prometheus_client::registry::Registry;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::agent_query::AgentQueryClient;
use crate::app::{App, StartError};
use crate::audit_reporter::AuditReporter;
use crate::config::ApiConfig;
use crate::leader_tasks;
use crate::routes::cluster::rolling_restart;
use crate::routes::proxy::NodeRequestHandler;
use crate::routes::{PackageHandler, diagnostics, router};
use crate::server::connection_limit::{ConnectionLimiter, Deadline};
use crate::server::parse_errors::ParseErrorAcceptor;
use crate::tls::ApiTls;

/// Connections that may wait to be accepted, for each address.
const BACKLOG: u32 = 1024;

/// Largest head of a request, in bytes. It is larger than the longest valid path, so that the server can read a longer
/// one to its end. A client that still sends when it is rejected may not read the response.
const MAX_HEAD: usize = 128 * 1024;

/// The running API of one node.
pub struct Api {
    servers: Vec<Running>,
    stopping: CancellationToken,
    audit: Arc<AuditReporter>,
    /// Requests from other nodes that this node handles.
    node_rpcs: [NodeRpc; 5],
}

struct Running {
    address: SocketAddr,
    handle: Handle<SocketAddr>,
    task: JoinHandle<io::Result<()>>,
}

impl Api {
    /// Binds all addresses, then serves them. `agents` sends agent queries. `/metrics` returns the metrics of
    /// `registry`, and those that the API adds for itself and for the replica.
    ///
    /// It must be called in a Tokio runtime. It is not async, so that only this crate compiles the tasks, and not each
    /// crate that calls it.
    ///
    /// # Errors
    /// If an address cannot be used. In this case, nothing listens.
    pub fn start(
        config: ApiConfig,
        replica: Replica,
        agents: Arc<dyn AgentQueryClient>,
        tls: &ApiTls,
        registry: Registry,
    ) -> Result<Self, StartError> {
        let app = Arc::new(App::new(config, replica, agents, registry)?);
        let config = app.config();
        let listen = |address: &SocketAddr| {
            listener(*address, &config.settings.listen)
                .map_err(|source| StartError::Listen { address: *address, source })
        };
        let listeners = config.settings.listen.iter().map(listen).collect::<Result<Vec<_>, StartError>>()?;
        let metrics = &app.metrics;
        let door = ConnectionLimiter::new(config, metrics);
        let timeout = config.settings.handshake_timeout;
        let acceptor = RustlsAcceptor::new(tls.0.clone()).handshake_timeout(timeout).acceptor(door);
        let acceptor = ParseErrorAcceptor(Deadline { acceptor, timeout });
        let service = router(app.clone());
        let mut servers = Vec::with_capacity(listeners.len());
        for (address, listener) in listeners {
            let handle = Handle::new();
            let mut server =
                Server::from_listener(listener).acceptor(acceptor.clone()).handle(handle.clone()).http1_only();
            server.http_builder().http1().header_read_timeout(config.settings.header_timeout).max_buf_size(MAX_HEAD);
            let task = tokio::spawn(server.serve(service.clone().into_make_service()));
            tracing::info!(%address, "API listens");
            servers.push(Running { address, handle, task });
        }
        let replica = app.replica();
        let restarts = leader_tasks::start(&app);
        let audit = Arc::clone(&app.audit);
        for task in [
            Arc::clone(&app.agent_index).run(replica.clone()).boxed(),
            async move { audit.run().await }.boxed(),
            diagnostics::serve_locally(Arc::clone(&app)).boxed(),
        ] {
            tokio::spawn(app.stopping.clone().run_until_cancelled_owned(task));
        }
        let serve = |node_rpc: NodeRpc, handler: Arc<dyn NodeRpcHandler>| {
            node_rpc.set_handler(handler);
            node_rpc
        };
        let node_rpcs = [
            serve(replica.node_rpc().with_topic(NodeRpcTopic::Log), Arc::new(config.log.clone())),
            serve(rolling_restart::node_rpc(replica), restarts),
            serve(replica.node_rpc().with_topic(NodeRpcTopic::Api), Arc::new(NodeRequestHandler::new(app.clone()))),
            serve(replica.node_rpc().with_topic(NodeRpcTopic::AgentPorts), Arc::new(config.manager.clone())),
            serve(
                replica.node_rpc().with_topic(NodeRpcTopic::Packages),
                Arc::new(PackageHandler(config.packages.clone())),
            ),
        ];
        Ok(Self { servers, stopping: app.stopping.clone(), audit: Arc::clone(&app.audit), node_rpcs })
    }

    /// Returns the addresses in the order of the configuration, with the selected ports.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.servers.iter().map(|server| server.address)
    }

    /// Accepts no more connections and ends all watches. Then it waits up to `grace` for open requests and closes the
    /// remaining connections.
    pub async fn stop(self, grace: Duration) {
        self.stopping.cancel();
        self.node_rpcs.iter().for_each(NodeRpc::clear_handler);
        for server in &self.servers {
            server.handle.graceful_shutdown(Some(grace));
        }
        for mut server in self.servers {
            match tokio::time::timeout(grace + Duration::from_millis(250), &mut server.task).await {
                Ok(Ok(Ok(()))) => {}
                Ok(Ok(Err(error))) => tracing::warn!(%error, address = %server.address, "API ended with an error"),
                Ok(Err(error)) => tracing::error!(%error, address = %server.address, "API ended with a panic"),
                Err(_) => {
                    server.handle.shutdown();
                    server.task.abort();
                }
            }
        }
        self.audit.finish().await;
    }
}

/// Listens on one address. `all` are all addresses of the configuration.
fn listener(address: SocketAddr, all: &[SocketAddr]) -> io::Result<(SocketAddr, TcpListener)> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if address.is_ipv6() && all.iter().any(|other| other.is_ipv4() && other.port() == address.port()) {
        // Without this option, [::] accepts IPv4 too, and the IPv4 address could not be bound.
        SockRef::from(&socket).set_only_v6(true)?;
    }
    socket.set_reuseaddr(true)?; // A restarted node can bind its port at once.
    socket.bind(address)?;
    let listener = socket.listen(BACKLOG)?;
    Ok((listener.local_addr()?, listener))
}
