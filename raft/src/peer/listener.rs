//! Accepts connections of peers.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::Stream;
use muster_control::NodeId;
use muster_net::LogThrottle;
use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::TaskTracker;
use tonic::transport::server::Connected;

use super::certificate::node_in;
use super::handshake_limit::Handshakes;
use super::probe::SERVER_NAME as PROBE;
use super::replacement::Predecessors;
use super::tls::ServerTls;
use crate::config::{ClusterId, PeerTls};
use crate::counters::Counters;
use crate::engine::monitor::RaftMonitor;
use crate::error::StartError;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
const HANDSHAKES_MAX: usize = 1024;
/// Minimum interval between log messages about refused connections.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Node at the other end, by its certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller(pub(crate) NodeId);

/// A connection whose other end has a certificate of this cluster.
pub(crate) struct PeerStream {
    tls: TlsStream<TcpStream>,
    caller: Caller,
    monitor: RaftMonitor,
}

/// Accepts connections from nodes of this cluster. Other connections are closed and counted. Ends when the stream is
/// dropped.
pub(crate) fn incoming(
    listener: TcpListener,
    (tls, predecessors): (ServerTls, Predecessors),
    cluster: ClusterId,
    monitor: RaftMonitor,
    counters: Arc<Counters>,
    tasks: &TaskTracker,
) -> impl Stream<Item = io::Result<PeerStream>> + use<> {
    let (accepted, stream) = mpsc::channel(HANDSHAKES_MAX);
    let mut handshakes = Handshakes::new(HANDSHAKES_MAX);
    let (refusal_log, predecessors) = (Arc::new(LogThrottle::new(LOG_INTERVAL)), Arc::new(predecessors));
    tasks.spawn(async move {
        loop {
            let tcp = tokio::select! {
                tcp = listener.accept() => tcp,
                () = accepted.closed() => return,
            };
            let (tcp, address) = match tcp {
                Ok(tcp) => tcp,
                Err(error) => {
                    // Probably too many open files. Wait until some are closed.
                    tracing::warn!(%error, "accepting a peer connection failed");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let (tls, cluster, accepted) = (tls.clone(), cluster.clone(), accepted.clone());
            let (monitor, predecessors) = (monitor.clone(), Arc::clone(&predecessors));
            let (counters, refusal_log) = (Arc::clone(&counters), Arc::clone(&refusal_log));
            handshakes.begin(address.ip(), async move {
                match tokio::time::timeout(HANDSHAKE_TIMEOUT, shake_hands(tcp, &tls, &predecessors, &cluster)).await {
                    Ok(Ok((mut tls, _))) if tls.get_ref().1.server_name() == Some(PROBE) => {
                        tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.shutdown()).await.ok(); // the peer may be gone
                    }
                    Ok(Ok((tls, caller))) => {
                        let stream = PeerStream { tls, caller, monitor };
                        accepted.send(Ok(stream)).await.ok(); // if the server stops, the connection closes
                    }
                    Ok(Err(error)) => {
                        counters.strangers_refused.increment();
                        if let Some(suppressed) = refusal_log.pass(Instant::now()) {
                            tracing::warn!(%address, %error, kept_back = suppressed, "connection to the peer port refused");
                        }
                    }
                    Err(_) => tracing::debug!(%address, "handshake on the peer port timed out"),
                }
            });
        }
    });
    ReceiverStream::new(stream)
}

/// Listens in place of a node that has not started yet, until another node of `cluster` connects. Returns that node.
///
/// # Errors
/// If the certificates are unusable, or the port is in use.
pub async fn wait_for_peer(
    address: SocketAddr,
    tls: &PeerTls,
    cluster: &ClusterId,
    node: NodeId,
) -> Result<NodeId, StartError> {
    let (tls, predecessors) = (ServerTls::new(tls, cluster, node)?, Predecessors::default());
    let failed = |source| StartError::Listen { address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    loop {
        let (tcp, _) = listener.accept().await.map_err(failed)?;
        let handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, shake_hands(tcp, &tls, &predecessors, cluster));
        if let Ok(Ok((_, Caller(peer)))) = handshake.await {
            return Ok(peer);
        }
    }
}

async fn shake_hands(
    tcp: TcpStream,
    own: &ServerTls,
    predecessors: &Predecessors,
    cluster: &ClusterId,
) -> io::Result<(TlsStream<TcpStream>, Caller)> {
    tcp.set_nodelay(true)?;
    let handshake = LazyConfigAcceptor::new(Acceptor::default(), tcp).await?;
    if let Some(predecessor) = predecessors.asked_for(&handshake.client_hello()) {
        handshake.into_stream(predecessor).await?;
        let why = "a restore has replaced the cluster of this host; rejoin it with `muster host join --rejoin`";
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
    }
    let tls = handshake.into_stream(own.0.get()).await?;
    let certificate = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let node = certificate.and_then(|certificate| node_in(certificate, cluster));
    let Some(node) = node else {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "the certificate names no node of this cluster"));
    };
    Ok((tls, Caller(node)))
}

impl Connected for PeerStream {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.remaining();
        let read = Pin::new(&mut self.tls).poll_read(context, buffer);
        let is_closed = match &read {
            Poll::Ready(Ok(())) => before > 0 && buffer.remaining() == before,
            // A timeout does not count: a partitioned node did not close its connection.
            Poll::Ready(Err(error)) => {
                matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof)
            }
            Poll::Pending => false,
        };
        if is_closed {
            self.monitor.note_disconnect(self.caller.0);
        }
        read
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tls).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_shutdown(context)
    }
}
