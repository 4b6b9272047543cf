//! Connections of agents: TLS, HTTP/1.1, limits and timeouts.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use muster_net::{Balancers, ConnectionLimit, ConnectionPermit, Reloadable};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout_at};
use tokio_io_timeout::TimeoutWriter;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls;
use tokio_rustls::rustls::AlertDescription;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::limits::RefusalThrottle;
use crate::port::{ACCEPT_RETRY_DELAY, bind};
use crate::v5::client::Client;
use crate::v5::config::HttpsGatewayConfig;
use crate::v5::metrics::Metrics;
use crate::v5::service::Service;
use crate::v5::tls::ListenerTls;

/// Interval between checks whether the node drains.
const DRAIN_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Largest head of a request, in bytes. Each connection can use this much before it authenticates. Agents send less than
/// 1 KiB.
const MAX_HEAD: usize = 16 << 10;

/// Accepts connections and passes their requests to the service.
pub(crate) struct Server {
    config: HttpsGatewayConfig,
    tls: Reloadable<ListenerTls>,
    service: Arc<Service>,
    limit: ConnectionLimit,
    balancers: Balancers,
    refusals: RefusalThrottle,
    metrics: Metrics,
    connections: TaskTracker,
    stop: CancellationToken,
}

impl Server {
    /// Creates a server without a socket.
    pub(crate) fn new(
        config: HttpsGatewayConfig,
        tls: Reloadable<ListenerTls>,
        service: Service,
        metrics: Metrics,
    ) -> Self {
        let limit = ConnectionLimit::for_agents(config.max_connections);
        let balancers = Balancers::new("https_agents.balancers", config.balancers.clone());
        let (connections, stop, refusals) = (TaskTracker::new(), CancellationToken::new(), RefusalThrottle::default());
        Self { config, tls, service: Arc::new(service), limit, balancers, refusals, metrics, connections, stop }
    }

    /// Accepts connections until [`Server::stop`]. While the node drains, the port is closed. Agents and load balancers
    /// then use another node.
    pub(crate) async fn listen(self: Arc<Self>, mut socket: TcpListener) {
        let mut checks = interval(DRAIN_CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let accepted = tokio::select! {
                () = self.stop.cancelled() => return,
                _ = checks.tick() => {
                    if self.service.is_draining() {
                        let Some(opened) = self.stop.run_until_cancelled(self.reopen(socket)).await else { return };
                        socket = opened;
                    }
                    continue;
                }
                accepted = socket.accept() => accepted,
            };
            match accepted {
                Ok((stream, peer)) => self.accept(stream, peer.ip().to_canonical()),
                Err(error) => {
                    if let Some(suppressed) = self.refusals.pass("accept failed") {
                        tracing::warn!(%error, suppressed, "accept failed");
                    }
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    /// Closes the port, and opens it again when the node no longer drains.
    async fn reopen(&self, socket: TcpListener) -> TcpListener {
        let address = socket.local_addr().unwrap_or(self.config.listen);
        drop(socket);
        tracing::info!(%address, "the node drains, port for agents of Wazuh 5.x closed");
        loop {
            sleep(DRAIN_CHECK_INTERVAL).await;
            if self.service.is_draining() {
                continue;
            }
            match bind(address) {
                Ok(socket) => {
                    tracing::info!(%address, "port for agents of Wazuh 5.x opened again");
                    return socket;
                }
                Err(error) => tracing::debug!(%error, "port for agents of Wazuh 5.x not opened, retrying"),
            }
        }
    }

    /// Closes the port, and waits until all open requests have a response.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        self.connections.close();
        self.connections.wait().await;
    }

    fn accept(self: &Arc<Self>, stream: TcpStream, address: IpAddr) {
        let Some(permit) = self.limit.admit(address) else { return self.metrics.closed("too_many") };
        let server = Arc::clone(self);
        self.connections.spawn(async move {
            let _open = server.metrics.open();
            let displaced = permit.displaced();
            let cause = tokio::select! {
                () = displaced => "too_many",
                cause = server.serve(stream, address, permit) => cause,
            };
            server.metrics.closed(cause);
        });
    }

    /// Serves one connection until it closes. Returns the cause.
    async fn serve(&self, mut stream: TcpStream, peer: IpAddr, mut permit: ConnectionPermit) -> &'static str {
        let handshake_by = Instant::now() + self.config.request_within;
        let address = timeout_at(handshake_by, self.balancers.client_address(&mut stream, peer));
        let Some(address) = self.stop.run_until_cancelled(address).await else { return "stopping" };
        let Ok(Ok(address)) = address else { return "no_handshake" };
        permit.reassign(address);
        // Responses are written as a whole. Nagle's algorithm would only delay them.
        _ = stream.set_nodelay(true);
        let mut stream = TimeoutWriter::new(stream);
        stream.set_timeout(Some(self.config.write_within));
        let handshake = timeout_at(handshake_by, TlsAcceptor::from(self.tls.get().server).accept(Box::pin(stream)));
        let stream = tokio::select! {
            stream = handshake => match stream {
                Ok(Ok(stream)) => stream,
                Ok(Err(error)) if refuses_certificate(&error) => {
                    self.log_refused_certificate(address, &error);
                    return "certificate_refused";
                }
                _ => return "no_handshake",
            },
            () = self.stop.cancelled() => return "stopping",
        };
        let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let (service, client) = (Arc::clone(&self.service), Arc::new(Client::new(address, certificates, permit)));
        let respond = service_fn(move |request| {
            let (service, client) = (Arc::clone(&service), Arc::clone(&client));
            async move { Ok::<_, !>(service.respond(request, &client).await) }
        });
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(self.config.request_within).max_buf_size(MAX_HEAD);
        let mut connection = pin!(http.serve_connection(TokioIo::new(stream), respond));
        let served = tokio::select! {
            served = connection.as_mut() => served,
            () = self.stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if served.is_ok() { "finished" } else { "broken" }
    }

    fn log_refused_certificate(&self, peer: IpAddr, error: &io::Error) {
        if let Some(suppressed) = self.refusals.pass_agent("certificate", peer) {
            let next =
                "https_agents.certificate must name the address that agents use, and agents must know https_agents.ca";
            tracing::warn!(address = %peer, %error, next, suppressed, "an agent does not accept the certificate of this node");
        }
    }
}

/// Returns whether a handshake failed because the client does not trust the certificate.
fn refuses_certificate(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref::<rustls::Error>());
    let Some(rustls::Error::AlertReceived(alert)) = error else { return false };
    matches!(
        alert,
        AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::DecryptError // another authority with the same name signed it
            | AlertDescription::UnknownCA
            | AlertDescription::UnsupportedCertificate
    )
}
