//! The UDP socket of the secure channel.
//!
//! An agent drops a reply unless it comes from the address that the agent has used. On a host with several addresses, the
//! kernel would choose the primary one. So each datagram carries its local address (`IP_PKTINFO`).

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd as _;

use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
};
use socket2::{Domain, Socket, Type};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Both ends of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::v4::channel) struct Route {
    pub(super) peer: SocketAddr,
    /// The address of this host to which the peer sends.
    local: IpAddr,
}

/// Space for the local address of a datagram, aligned like a control message.
#[repr(align(8))]
struct ControlBuffer([u8; 64]);

/// Opens the port. The kernel reduces the buffer to its own limit (`net.core.rmem_max` on Linux).
///
/// # Errors
/// If the address is not available.
pub(crate) fn bind(address: SocketAddr, receive_bytes: usize) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?; // `[::]` also accepts IPv4, as on TCP
        setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
    } else {
        setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
    }
    // With a smaller buffer, the kernel drops datagrams earlier in a burst.
    if let Err(error) = socket.set_recv_buffer_size(receive_bytes) {
        tracing::debug!(%error, "cannot set the UDP receive buffer size, using the default");
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}

/// Waits for a datagram, and returns its length and its route.
pub(super) async fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Route)> {
    socket.async_io(Interest::READABLE, || receive_now(socket, buffer)).await
}

/// Asks the kernel for a datagram, even if tokio has not seen one yet.
pub(super) fn receive_now(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Route)> {
    let (mut parts, mut control) = ([IoSliceMut::new(buffer)], ControlBuffer([0; 64]));
    let message = recvmsg::<SockaddrStorage>(socket.as_raw_fd(), &mut parts, Some(&mut control.0), MsgFlags::empty())?;
    let local = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::Ipv4PacketInfo(info) => Some(IpAddr::from(info.ipi_spec_dst.s_addr.to_ne_bytes())),
        ControlMessageOwned::Ipv6PacketInfo(info) => Some(IpAddr::from(info.ipi6_addr.s6_addr)),
        _ => None,
    });
    let peer =
        message.address.as_ref().and_then(crate::interfaces::socket_address).ok_or(io::ErrorKind::InvalidData)?;
    Ok((message.bytes, Route { peer, local: local.unwrap_or(Ipv4Addr::UNSPECIFIED.into()) }))
}

/// Sends a datagram as soon as the kernel has room for it.
pub(super) async fn send(socket: &UdpSocket, bytes: &[u8], route: Route) -> io::Result<usize> {
    socket.async_io(Interest::WRITABLE, || send_now(socket, bytes, route)).await
}

/// Sends a datagram, or fails with [`io::ErrorKind::WouldBlock`].
pub(super) fn send_now(socket: &UdpSocket, bytes: &[u8], route: Route) -> io::Result<usize> {
    let send = |source: ControlMessage<'_>| {
        let peer = SockaddrStorage::from(route.peer);
        Ok(sendmsg(socket.as_raw_fd(), &[IoSlice::new(bytes)], &[source], MsgFlags::empty(), Some(&peer))?)
    };
    match route.local {
        IpAddr::V4(local) => {
            let source = in_addr { s_addr: u32::from_ne_bytes(local.octets()) };
            send(ControlMessage::Ipv4PacketInfo(&in_pktinfo { ipi_ifindex: 0, ipi_spec_dst: source, ipi_addr: source }))
        }
        IpAddr::V6(local) => {
            let source = in6_addr { s6_addr: local.octets() };
            send(ControlMessage::Ipv6PacketInfo(&in6_pktinfo { ipi6_ifindex: 0, ipi6_addr: source }))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Returns the source of the reply to a datagram from `client` to `target`.
    async fn source_of_reply(listen: &str, client: &str, target: &str) -> String {
        let (server, client) =
            (bind(listen.parse().unwrap(), 1 << 16).unwrap(), UdpSocket::bind(client).await.unwrap());
        client.send_to(b"ping", (target, server.local_addr().unwrap().port())).await.unwrap();
        let (_, route) = receive(&server, &mut [0; 4]).await.unwrap();
        send(&server, b"pong", route).await.unwrap();
        client.recv_from(&mut [0; 4]).await.unwrap().1.ip().to_string()
    }

    /// The test runs itself again in a new network, where it can listen everywhere and add an address.
    #[tokio::test]
    #[ignore = "needs root"]
    async fn reply_comes_from_the_address_that_the_agent_used() {
        if std::env::var_os("MUSTER_OWN_NETWORK").is_none() {
            let script =
                "ip link set lo up; ip address add fd00::2 dev lo nodad; exec \"$0\" --ignored reply_comes_from_the";
            let mut again = Command::new("unshare");
            again.args(["--net", "sh", "-ec", script]).arg(std::env::current_exe().unwrap());
            let output = again.env("MUSTER_OWN_NETWORK", "1").output().unwrap();
            return assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        }
        for listen in ["0.0.0.0:0", "[::]:0"] {
            assert_eq!(source_of_reply(listen, "127.0.0.1:0", "127.0.0.2").await, "127.0.0.2");
        }
        assert_eq!(source_of_reply("[::]:0", "[::1]:0", "fd00::2").await, "fd00::2");
    }
}
