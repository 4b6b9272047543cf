//! Limits the number of open connections, and the time for which a connection may stall.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum_server::accept::Accept;
use muster_net::{Balancers, ConnectionLimit, ConnectionPermit};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_io_timeout::TimeoutWriter;

use crate::config::ApiConfig;
use crate::limits::request_memory::RequestMemory;
use crate::metrics::{InFlightGuard, Metrics};
use crate::server::client_connection::ClientConnection;
use crate::server::connection_shares::{ConnectionShares, Place};

/// Number of shares that `max_connections` has at least: of a user, of its address, and of all others.
const MIN_SHARES: usize = 3;

/// Accepts connections up to a limit and determines the address of each client. At the limit, a new connection replaces
/// an unauthenticated one of the address that has most of them. If there is none, the new connection is closed at once:
/// see [`ConnectionLimit`]. One user or address reaches the limit of its share long before: see [`ConnectionShares`].
#[derive(Clone)]
pub(crate) struct ConnectionLimiter {
    limit: ConnectionLimit,
    shares: Arc<ConnectionShares>,
    memory: Arc<RequestMemory>,
    balancers: Arc<Balancers>,
    open: Gauge,
    rejected: Counter,
    write_timeout: Duration,
}

impl ConnectionLimiter {
    /// Creates the limiter from the configuration.
    pub(crate) fn new(config: &ApiConfig, metrics: &Metrics) -> Self {
        Self {
            limit: ConnectionLimit::new(config.settings.max_connections),
            shares: ConnectionShares::new(
                config.settings.connections_per_user.min(config.settings.max_connections.div_ceil(MIN_SHARES)),
            ),
            memory: Arc::new(RequestMemory::new(config.settings.max_body_bytes)),
            balancers: Arc::new(Balancers::new("api.balancers", config.settings.balancers.clone())),
            open: metrics.connections.clone(),
            rejected: metrics.rejected.clone(),
            write_timeout: config.settings.write_timeout,
        }
    }

    async fn admit(self, mut stream: TcpStream) -> io::Result<LimitedConnection> {
        let peer = stream.peer_addr()?.ip().to_canonical();
        let mut place = self.shares.admit(peer);
        let Some(mut permit) = self.limit.admit(peer) else {
            self.rejected.inc();
            return Err(too_many());
        };
        let open = InFlightGuard::new(&self.open);
        let displaced = |permit: &ConnectionPermit, place: &Place| -> Displaced {
            let (by_other, by_own, rejected) = (permit.displaced(), place.replaced(), self.rejected.clone());
            Box::pin(async move {
                tokio::select! {
                    biased;
                    () = by_other => {}
                    () = by_own => {}
                }
                rejected.inc();
            })
        };
        let address = tokio::select! {
            biased;
            () = displaced(&permit, &place) => return Err(too_many()),
            address = self.balancers.client_address(&mut stream, peer) => address?,
        };
        if address != peer {
            permit.reassign(address);
            drop(place);
            place = self.shares.admit(address);
        }
        let displaced = displaced(&permit, &place);
        // Responses are written as a whole. Nagle's algorithm would only delay them.
        stream.set_nodelay(true)?;
        let mut stream = TimeoutWriter::new(stream);
        stream.set_timeout(Some(self.write_timeout));
        let connection = ClientConnection::new(address, permit, place, Arc::clone(&self.memory));
        Ok(LimitedConnection { stream: Box::pin(stream), connection, displaced: Some(displaced), _open: open })
    }
}

impl<S: Send + 'static> Accept<TcpStream, S> for ConnectionLimiter {
    type Stream = LimitedConnection;
    type Service = S;
    type Future = Pin<Box<dyn Future<Output = io::Result<(LimitedConnection, Self::Service)>> + Send>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        let admitted = self.clone().admit(stream);
        Box::pin(async { Ok((admitted.await?, service)) })
    }
}

fn too_many() -> io::Error {
    io::Error::other("too many connections")
}

/// Resolves when another connection has replaced this one.
type Displaced = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Accepted connection. It releases its permit when it ends. The write timeout ends it if the client does not read.
pub(crate) struct LimitedConnection {
    stream: Pin<Box<TimeoutWriter<TcpStream>>>,
    connection: ClientConnection,
    /// `None` after it has resolved.
    displaced: Option<Displaced>,
    _open: InFlightGuard,
}

impl LimitedConnection {
    /// Returns the state that the requests of this connection share.
    pub(super) fn connection(&self) -> &ClientConnection {
        &self.connection
    }

    /// Returns an error if another connection has replaced this one. Otherwise the replacement wakes the task.
    fn check_place(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        if let Some(displaced) = &mut self.displaced
            && displaced.as_mut().poll(context).is_ready()
        {
            self.displaced = None;
        }
        if self.displaced.is_some() { Ok(()) } else { Err(too_many()) }
    }

    /// Returns the result of a write, and notes if it has to wait for the client.
    fn noted(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if written.is_pending() {
            self.connection.place().stalled();
        }
        written
    }
}

impl AsyncRead for LimitedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_place(context)?;
        let before = buffer.filled().len();
        ready!(self.stream.as_mut().poll_read(context, buffer))?;
        self.connection.place().received(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for LimitedConnection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.check_place(context)?;
        let written = self.stream.as_mut().poll_write(context, bytes);
        self.noted(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_place(context)?;
        let written = self.stream.as_mut().poll_write_vectored(context, buffers);
        self.noted(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

/// Applies a timeout to another acceptor. It covers everything that a client sends before the first request.
#[derive(Clone)]
pub(crate) struct Deadline<A> {
    pub(crate) acceptor: A,
    pub(crate) timeout: Duration,
}

impl<A, I, S> Accept<I, S> for Deadline<A>
where
    A: Accept<I, S>,
    A::Future: Send + 'static,
{
    type Stream = A::Stream;
    type Service = A::Service;
    type Future = Pin<Box<dyn Future<Output = io::Result<(Self::Stream, Self::Service)>> + Send>>;

    fn accept(&self, stream: I, service: S) -> Self::Future {
        let accepted = tokio::time::timeout(self.timeout, self.acceptor.accept(stream, service));
        Box::pin(async { accepted.await? })
    }
}
