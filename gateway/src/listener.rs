//! Accept loop of the enrollment server and the secure channel.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_net::LogThrottle;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::drain::PortGate;

/// Delay after a failed accept. The usual cause is a missing file descriptor, and an immediate retry would fail again.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Minimum interval between two log messages about failed accepts.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Delay after a failed attempt to open a port again.
const REOPEN_DELAY: Duration = Duration::from_secs(1);

/// Length of the kernel's accept queue. The kernel reduces it to its own limit. If thousands of agents reconnect at
/// once, an agent above the limit waits 1 s before its next attempt.
const BACKLOG: u32 = 16_384;

/// Listening socket with a limit on open connections.
pub(crate) struct Listener {
    socket: TcpListener,
    permits: Arc<Semaphore>,
}

impl Listener {
    /// Starts to listen. Port 0 selects a free port.
    pub(crate) fn bind(address: SocketAddr, limit: usize) -> io::Result<Self> {
        Ok(Self { socket: open(address)?, permits: Arc::new(Semaphore::new(limit.min(Semaphore::MAX_PERMITS))) })
    }

    /// Returns the address of the socket.
    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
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
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => return,
                () = wait_for_gate(&mut gate, false) => {
                    let Some(opened) = stop.run_until_cancelled(reopen(self.socket, &mut gate)).await else { return };
                    self.socket = opened;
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
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }
}

fn open(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?; // allows a restarted node to bind while old connections are in TIME_WAIT
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Closes a socket, and opens it again when the port gate opens.
async fn reopen(socket: TcpListener, gate: &mut PortGate) -> TcpListener {
    let address = socket.local_addr();
    drop(socket);
    wait_for_gate(gate, true).await;
    loop {
        match address.as_ref().map_err(|error| io::Error::from(error.kind())).and_then(|address| open(*address)) {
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
