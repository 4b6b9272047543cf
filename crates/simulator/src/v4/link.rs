//! Connection of an agent: frames on a TCP connection, or UDP datagrams.

use std::io;
use std::net::{IpAddr, SocketAddr};

use muster_wazuh::v4::frame;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream, UdpSocket, lookup_host};
use tokio_util::bytes::BytesMut;

use crate::config::Transport;

/// Initial size of the receive buffer. An empty buffer is freed, so idle agents need no memory for it.
const INITIAL_BUFFER_BYTES: usize = 4_096;

/// Largest datagram in bytes.
const MAX_DATAGRAM: usize = 65_536;

/// TCP connection, or UDP socket with a fixed peer.
pub(crate) enum Link {
    Tcp { stream: TcpStream, buffer: BytesMut },
    Udp { socket: UdpSocket, was_heard: bool },
}

impl Link {
    /// Connects to `host:port`, optionally from a given source address.
    pub(crate) async fn open(transport: Transport, server: &str, from: Option<IpAddr>) -> io::Result<Self> {
        let nowhere = || io::Error::new(io::ErrorKind::NotFound, format!("{server} has no address"));
        let address = lookup_host(server).await?.next().ok_or_else(nowhere)?;
        match transport {
            Transport::Tcp => {
                let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
                if let Some(from) = from {
                    socket.bind(SocketAddr::new(from, 0))?;
                }
                let stream = socket.connect(address).await?;
                // Each message is one write. Nagle's algorithm would delay the message after a startup.
                stream.set_nodelay(true)?;
                Ok(Self::Tcp { stream, buffer: BytesMut::new() })
            }
            Transport::Udp => {
                let anywhere: IpAddr = if address.is_ipv4() { [0; 4].into() } else { [0; 16].into() };
                let socket = UdpSocket::bind(SocketAddr::new(from.unwrap_or(anywhere), 0)).await?;
                socket.connect(address).await?;
                Ok(Self::Udp { socket, was_heard: false })
            }
        }
    }

    /// Returns the agent's own address, which the agent reports.
    pub(crate) fn local_address(&self) -> io::Result<IpAddr> {
        match self {
            Self::Tcp { stream, .. } => stream.local_addr(),
            Self::Udp { socket, .. } => socket.local_addr(),
        }
        .map(|address| address.ip())
    }

    /// Sends complete messages.
    pub(crate) async fn send(&mut self, envelopes: &[Vec<u8>]) -> io::Result<()> {
        match self {
            Self::Tcp { stream, .. } => {
                let mut frames = Vec::new();
                envelopes.iter().for_each(|envelope| frame::put(envelope, &mut frames));
                stream.write_all(&frames).await
            }
            Self::Udp { socket, was_heard } => {
                for envelope in envelopes {
                    tolerate(socket.send(envelope).await, *was_heard)?;
                }
                Ok(())
            }
        }
    }

    /// Sends bytes without a frame.
    pub(crate) async fn send_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Tcp { stream, .. } => stream.write_all(bytes).await,
            Self::Udp { socket, was_heard } => tolerate(socket.send(bytes).await, *was_heard),
        }
    }

    /// Waits for the next message. Every error ends the connection, including an invalid length and a close.
    ///
    /// # Cancel safety
    /// Cancel safe: received parts of a frame stay in the buffer.
    pub(crate) async fn receive(&mut self) -> io::Result<Vec<u8>> {
        match self {
            Self::Tcp { stream, buffer } => loop {
                if let Some(envelope) = frame::take(buffer).map_err(io::Error::other)? {
                    if buffer.is_empty() {
                        *buffer = BytesMut::new();
                    }
                    return Ok(envelope.to_vec());
                }
                stream.readable().await?;
                buffer.reserve(INITIAL_BUFFER_BYTES);
                match stream.try_read_buf(buffer) {
                    Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                    Ok(_) => {}
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            },
            Self::Udp { socket, was_heard } => loop {
                socket.readable().await?;
                let mut datagram = Vec::with_capacity(MAX_DATAGRAM);
                match socket.try_recv_buf(&mut datagram) {
                    Ok(_) => {
                        *was_heard = true;
                        datagram.shrink_to_fit();
                        return Ok(datagram);
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => tolerate::<()>(Err(error), *was_heard)?,
                }
            },
        }
    }
}

/// Ignores a refused datagram in a running session. Real agents do not notice it, and wait until the manager is silent
/// for too long.
fn tolerate<T>(result: io::Result<T>, was_heard: bool) -> io::Result<()> {
    match result {
        Err(error) if was_heard && error.kind() == io::ErrorKind::ConnectionRefused => Ok(()),
        other => other.map(drop),
    }
}
