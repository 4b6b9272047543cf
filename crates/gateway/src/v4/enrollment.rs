//! The enrollment server. Each connection has one request line inside TLS and one response. Requests are committed in
//! batches.

mod batches;
mod connection;
mod log_client;
mod peer_limit;
mod refusal_log;
mod registrar;
#[cfg(test)]
mod tests;
mod undo;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use muster_net::{Balancers, ConnectionLimit, ConnectionPermit, Reloadable};
use muster_raft::Replica;
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::connection::EnrollmentResult;
use self::peer_limit::{PeerPermit, Peers};
use self::refusal_log::RefusalLog;
use self::registrar::Registrar;
use crate::limits::EnrollmentLimits;
use crate::v4::config::GatewayConfig;
use crate::v4::drain::PortGate;
use crate::v4::listener::Listener;
use crate::v4::locked_out::RefusedMachines;
use crate::v4::metrics::Metrics;

/// Enrollment server.
pub(crate) struct Enrollment {
    registrar: Registrar,
    tls: Reloadable<Arc<ServerConfig>>,
    balancers: Balancers,
    peers: Peers,
    /// A connection can lose its slot until its request has arrived, so a few addresses cannot keep the port full.
    slots: ConnectionLimit,
    refusal_log: RefusalLog,
    config: GatewayConfig,
    metrics: Metrics,
    tasks: TaskTracker,
    /// Cancelled when connections without a request must close.
    stop: CancellationToken,
}

impl Enrollment {
    /// Creates a server that uses the certificate of `tls`.
    pub(crate) fn new(
        config: GatewayConfig,
        replica: Replica,
        tls: Reloadable<Arc<ServerConfig>>,
        metrics: Metrics,
        machines: RefusedMachines,
    ) -> Arc<Self> {
        let tasks = TaskTracker::new();
        Arc::new(Self {
            registrar: Registrar::new(config.clone(), replica, tasks.clone()),
            tls,
            balancers: Balancers::new("enrollment.balancers", config.enrollment.balancers.clone()),
            peers: Peers::new(config.enrollment.max_per_peer),
            slots: ConnectionLimit::new(config.enrollment.max_in_flight),
            refusal_log: RefusalLog::new(machines),
            config,
            metrics,
            tasks,
            stop: CancellationToken::new(),
        })
    }

    /// Returns the limits of each address.
    pub(crate) fn limits(&self) -> Arc<EnrollmentLimits> {
        Arc::clone(&self.registrar.limits)
    }

    /// Accepts connections until `stop`. Open requests are still finished.
    pub(crate) async fn listen(self: Arc<Self>, listener: Listener, gate: PortGate, stop: CancellationToken) {
        let serve = |stream, peer, permit| self.serve(stream, peer, permit);
        listener.run(gate, stop, serve, || self.metrics.enrollment(EnrollmentResult::TooMany.label())).await;
    }

    /// Closes connections without a request, and waits until all other requests have a response.
    pub(crate) async fn finish(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    fn serve(self: &Arc<Self>, stream: TcpStream, peer: SocketAddr, permit: OwnedSemaphorePermit) {
        let peer = peer.ip().to_canonical();
        let peer_permit = match self.admit(peer) {
            // The limits of a balancer's own address do not count for the agents behind it.
            Err(result) if !self.balancers.is_known(peer) => return self.record(peer, result),
            peer_permit => peer_permit,
        };
        let Some(slot) = self.slots.admit(peer) else { return self.record(peer, EnrollmentResult::TooMany) };
        let server = self.clone();
        self.tasks.spawn(async move {
            server.metrics.enrolling.inc();
            let (client, result) = server.exchange(stream, peer, peer_permit, slot).await;
            server.record(client, result);
            drop(permit); // before the metric shows that it is free
            server.metrics.enrolling.dec();
        });
    }

    /// Checks the limits of an address, and counts one more open connection for it.
    fn admit(&self, address: IpAddr) -> Result<PeerPermit, EnrollmentResult> {
        if self.registrar.limits.guesses.are_too_many(address, Instant::now()) {
            return Err(EnrollmentResult::Blocked);
        }
        self.peers.admit(address).ok_or(EnrollmentResult::TooMany)
    }

    /// Serves one connection. Returns the address of its client, and the result. `peer_permit` is that of the peer.
    async fn exchange(
        &self,
        mut stream: TcpStream,
        peer: IpAddr,
        peer_permit: Result<PeerPermit, EnrollmentResult>,
        mut slot: ConnectionPermit,
    ) -> (IpAddr, EnrollmentResult) {
        let config = &self.config.enrollment;
        let handshake_by = Instant::now() + config.request_within;
        let reported = timeout_at(handshake_by, self.balancers.reported_client(&mut stream, peer));
        let reported = tokio::select! {
            reported = self.stop.run_until_cancelled(reported) => reported,
            () = slot.displaced() => return (peer, EnrollmentResult::TooMany),
        };
        let (client, peer_permit) = match reported {
            Some(Ok(Ok(None))) => (peer, peer_permit),
            Some(Ok(Ok(Some(client)))) => {
                drop(peer_permit);
                slot.reassign(client.ip());
                (client.ip(), self.admit(client.ip()))
            }
            Some(_) => (peer, Err(EnrollmentResult::NoHandshake)),
            None => (peer, Err(EnrollmentResult::Stopping)),
        };
        let _peer_permit = match peer_permit {
            Ok(peer_permit) => peer_permit,
            Err(result) => return (client, result),
        };
        let handlers = (&self.registrar, &self.refusal_log);
        let acceptor = TlsAcceptor::from(self.tls.get());
        (client, connection::run((stream, &slot), client, handshake_by, &acceptor, handlers, config, &self.stop).await)
    }

    /// Records the result of a connection.
    fn record(&self, peer: IpAddr, result: EnrollmentResult) {
        if result == EnrollmentResult::WrongPassword {
            self.registrar.limits.guesses.add(peer, Instant::now());
        }
        self.refusal_log.record(peer, result);
        tracing::debug!(%peer, result = result.label(), "enrollment connection closed");
        self.metrics.enrollment(result.label());
    }
}
