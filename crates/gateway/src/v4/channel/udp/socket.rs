//! The UDP socket of the secure channel.

use std::io;
use std::net::SocketAddr;

use socket2::{Domain, Socket, Type};
use tokio::net::UdpSocket;

/// Opens the port. The kernel reduces the buffer to its own limit (`net.core.rmem_max` on Linux).
///
/// # Errors
/// If the address is not available.
pub(crate) fn bind(address: SocketAddr, receive_bytes: usize) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?; // `[::]` also accepts IPv4, as on TCP
    }
    // With a smaller buffer, the kernel drops datagrams earlier in a burst.
    if let Err(error) = socket.set_recv_buffer_size(receive_bytes) {
        tracing::debug!(%error, "cannot set the UDP receive buffer size, using the default");
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}
