//! Accept loop of the enrollment server and the secure channel.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_control::ConnectionUse;
use muster_net::LogThrottle;
use muster_raft::Replica;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::port::{ACCEPT_RETRY_DELAY, bind_with};
use crate::v4::drain::PortGate;

/// Minimum interval between two log messages about failed accepts.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Delay after a failed attempt to open a port again.
const REOPEN_DELAY: Duration = Duration::from_secs(1);

/// Interval at which the number of connections enters the health verdict.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Listening socket with a limit on open connections.
pub(crate) struct Listener {
    socket: TcpListener,
    permits: Arc<Semaphore>,
    limit: usize,
}

impl Listener {
    /// Starts to listen. Port 0 selects a free port.
    pub(crate) fn bind(address: SocketAddr, limit: usize) -> io::Result<Self> {
        let limit = limit.min(Semaphore::MAX_PERMITS);
        Ok(Self { socket: bind_with(address, tune)?, permits: Arc::new(Semaphore::new(limit)), limit })
    }

    /// Returns a task that reports the number of connections and their limit in the node's verdict, until `stop`.
    pub(crate) fn report_use(
        &self,
        replica: Replica,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (permits, limit) = (Arc::clone(&self.permits), self.limit);
        async move {
            while stop.run_until_cancelled(tokio::time::sleep(REPORT_INTERVAL)).await.is_some() {
                let open = limit.saturating_sub(permits.available_permits());
                let connections = ConnectionUse { open: open as u64, limit: limit as u64 };
                replica.report_access(|access| access.connections = Some(connections));
            }
        }
    }

    /// Returns the address of the socket.
    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Lets outgoing connections use this port. Another node still cannot listen on it, because it binds without this option.
    pub(crate) fn share_port(&self) {
        if let Err(error) = SockRef::from(&self.socket).set_reuse_port(true) {
            tracing::warn!(%error, "cannot set SO_REUSEPORT on the agent port");
        }
    }

    /// Passes each connection to `serve` until `stop`, and then closes the socket at once. The socket is also closed
    /// while the port gate is closed. Agents and load balancers try another node only if the port is closed.
    ///
    /// Connections above the limit are closed at once and do not wait, because agents handle a closed connection better
    /// than a silent one.
    pub(crate) async fn run(
        mut self,
        mut gate: PortGate,
        stop: CancellationToken,
        serve: impl Fn(TcpStream, SocketAddr, OwnedSemaphorePermit),
        on_limit: impl Fn(),
    ) {
        let failures = LogThrottle::new(LOG_INTERVAL);
        let is_shared = SockRef::from(&self.socket).reuse_port().unwrap_or(false);
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => return,
                () = wait_for_gate(&mut gate, false) => {
                    let Some(opened) = stop.run_until_cancelled(reopen(self.socket, &mut gate)).await else { return };
                    self.socket = opened;
                    if is_shared {
                        self.share_port();
                    }
                    continue;
                }
                accepted = self.socket.accept() => accepted,
            };
            match accepted {
                Ok((stream, peer)) => match self.permits.clone().try_acquire_owned() {
                    Ok(permit) => serve(stream, peer, permit),
                    Err(_) => on_limit(),
                },
                Err(error) => {
                    if let Some(suppressed) = failures.pass(Instant::now()) {
                        tracing::warn!(%error, suppressed, "accept failed");
                    }
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }
}

/// Replies are small and agents wait for them, so the kernel must not delay them. With TCP keepalives, it detects a dead
/// peer on an idle connection (`docs/internals/agent-protocol.md`, section 3.1).
fn tune(socket: &TcpSocket) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let (time, interval) = (Duration::from_secs(30), Duration::from_secs(10));
    let keepalive = TcpKeepalive::new().with_time(time).with_interval(interval).with_retries(3);
    SockRef::from(socket).set_tcp_keepalive(&keepalive)
}

/// Closes a socket, and opens it again when the port gate opens.
async fn reopen(socket: TcpListener, gate: &mut PortGate) -> TcpListener {
    let address = socket.local_addr();
    drop(socket);
    wait_for_gate(gate, true).await;
    loop {
        match address
            .as_ref()
            .map_err(|error| io::Error::from(error.kind()))
            .and_then(|address| bind_with(*address, tune))
        {
            Ok(socket) => return socket,
            Err(error) => tracing::warn!(%error, "cannot reopen an agent port, retrying"),
        }
        tokio::time::sleep(REOPEN_DELAY).await;
    }
}

/// Waits until the port gate is open or closed, as `open` says.
async fn wait_for_gate(gate: &mut PortGate, open: bool) {
    if gate.wait_for(|is_open| *is_open == open).await.is_err() {
        std::future::pending::<()>().await; // the gateway stops, and `stop` ends the caller
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn idle_connection_gets_tcp_keepalive_probes() {
        let listener = Listener::bind(([127, 0, 0, 1], 0).into(), 1).unwrap();
        let _agent = TcpStream::connect(listener.address().unwrap()).await.unwrap();
        let (stream, _) = listener.socket.accept().await.unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap() && stream.nodelay().unwrap());
        let durations = [socket.tcp_keepalive_time().unwrap(), socket.tcp_keepalive_interval().unwrap()];
        assert_eq!((durations, socket.tcp_keepalive_retries().unwrap()), ([30, 10].map(Duration::from_secs), 3));
    }

    #[tokio::test]
    async fn second_node_cannot_listen_on_a_shared_port() {
        let listener = Listener::bind(([127, 0, 0, 1], 0).into(), 1).unwrap();
        listener.share_port();
        assert!(Listener::bind(listener.address().unwrap(), 1).is_err());
    }
}
