//! Listening sockets for agents. They are closed while the node drains.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use muster_raft::Replica;
use tokio::net::{TcpListener, TcpSocket};

/// Delay after a failed accept. The usual cause is a missing file descriptor, and an immediate retry would fail again.
pub(crate) const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(20);

/// Length of the kernel's accept queue. The kernel reduces it to its own limit. If thousands of agents connect at once,
/// an agent above the limit waits 1 s before its next attempt.
const BACKLOG: u32 = 16_384;

/// Starts to listen. Port 0 selects a free port.
pub(crate) fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    bind_with(address, |_| Ok(()))
}

/// Like [`bind`], with socket options that all accepted connections inherit.
pub(crate) fn bind_with(address: SocketAddr, tune: fn(&TcpSocket) -> io::Result<()>) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?; // allows a restarted node to bind while old connections are in TIME_WAIT
    tune(&socket)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Returns whether this node is marked as draining in its state view.
pub(crate) fn is_draining(replica: &Replica) -> bool {
    replica.view().control.node(replica.node_id()).is_some_and(|node| node.draining_since.is_some())
}
