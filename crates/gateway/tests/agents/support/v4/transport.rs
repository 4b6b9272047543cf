//! Transports for the messages of an agent.

use std::net::{IpAddr, SocketAddr};

use bytes::BytesMut;
use muster_wazuh::v4::envelope::{PING, PONG};
use muster_wazuh::v4::frame;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::support::TIMEOUT;

/// TCP or UDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Tcp,
    Udp,
}

/// A TCP connection, or a UDP socket that replaces one.
pub(crate) enum Wire {
    Tcp(TcpStream, BytesMut),
    Udp(UdpSocket),
}

impl Wire {
    /// Connects from an address of this machine.
    pub(crate) async fn connect(transport: Transport, from: IpAddr, to: SocketAddr) -> Self {
        let from = SocketAddr::new(from, 0);
        match transport {
            Transport::Tcp => {
                let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.unwrap();
                socket.bind(from).unwrap();
                Self::over(socket.connect(to).await.unwrap())
            }
            Transport::Udp => {
                let socket = UdpSocket::bind(from).await.unwrap();
                socket.connect(to).await.unwrap();
                Self::Udp(socket)
            }
        }
    }

    pub(crate) fn over(stream: TcpStream) -> Self {
        Self::Tcp(stream, BytesMut::new())
    }

    pub(crate) fn stream(&mut self) -> &mut TcpStream {
        match self {
            Self::Tcp(stream, _) => stream,
            Self::Udp(_) => panic!("UDP has no stream"),
        }
    }

    pub(crate) async fn send(&mut self, envelope: &[u8]) {
        match self {
            Self::Tcp(stream, _) => {
                let mut bytes = Vec::new();
                frame::put(envelope, &mut bytes);
                stream.write_all(&bytes).await.unwrap();
            }
            Self::Udp(socket) => _ = socket.send(envelope).await.unwrap(),
        }
    }

    /// Returns the next envelope, or `None` when the connection is closed.
    pub(crate) async fn receive(&mut self) -> Option<Vec<u8>> {
        match self {
            Self::Tcp(stream, inbox) => loop {
                if let Some(envelope) = frame::take(inbox).unwrap() {
                    return Some(envelope.to_vec());
                }
                let read = timeout(TIMEOUT, stream.read_buf(inbox)).await.expect("a reply before the timeout");
                if read.unwrap_or(0) == 0 {
                    return None;
                }
            },
            Self::Udp(socket) => {
                let mut datagram = vec![0; frame::MAX_FRAME];
                let read = timeout(TIMEOUT, socket.recv(&mut datagram)).await.expect("a reply before the timeout");
                datagram.truncate(read.unwrap());
                Some(datagram)
            }
        }
    }

    /// Checks that no unread message has arrived: the reply to a probe must be the next message.
    pub(crate) async fn expect_quiet(&mut self) {
        self.send(PING).await;
        assert_eq!(self.receive().await.as_deref(), Some(PONG));
    }
}
