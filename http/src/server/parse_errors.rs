//! Replaces the error responses of hyper with responses in the API's error format.
//!
//! If hyper cannot parse the head of a request, or if the head is too long, no request reaches the handlers. hyper then
//! sends a status without a body and has no setting to change this. Therefore this module replaces the bytes on the
//! connection. In the other direction, a [`QueryFilter`] lets hyper accept queries that it would reject.

use std::fmt::Write as _;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use axum::body::{Body, HttpBody};
use axum::http::Request;
use axum::response::Response;
use axum_server::accept::Accept;
use bytes::{Buf as _, Bytes};
use http_body::{Frame, SizeHint};
use prometheus_client::metrics::gauge::Gauge;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;
use tower::Service;

use crate::limits::current_user;
use crate::metrics::InFlightGuard;
use crate::response::problem::{PROBLEM_JSON, Problem, RequestInfo};
use crate::server::client_connection::ClientConnection;
use crate::server::connection_limit::LimitedConnection;
use crate::server::middleware::COMMON_HEADERS;
use crate::server::open_request::OpenRequest;
use crate::server::request_target::{QueryFilter, Replaced, remove_last_slash};

/// Accepts connections like `A` and replaces hyper's error responses on them.
#[derive(Clone)]
pub(crate) struct ParseErrorAcceptor<A>(pub(crate) A);

impl<A, I, S> Accept<I, S> for ParseErrorAcceptor<A>
where
    A: Accept<I, (), Stream = TlsStream<LimitedConnection>>,
    A::Future: Send + 'static,
    S: Send + 'static,
{
    type Stream = Outgoing<TlsStream<LimitedConnection>>;
    type Service = ResponseTracker<S>;
    type Future = Pin<Box<dyn Future<Output = io::Result<(Self::Stream, Self::Service)>> + Send>>;

    fn accept(&self, stream: I, service: S) -> Self::Future {
        // `A` gets no service, because it would wrap it in one that adds unused details of TLS to each request.
        let accepting = self.0.accept(stream, ());
        Box::pin(async move {
            let (stream, _) = accepting.await?;
            let connection = stream.get_ref().0.connection().clone();
            let requests = Requests::default();
            Ok((Outgoing::new(stream, requests.clone()), ResponseTracker { service, connection, requests }))
        })
    }
}

/// Requests of a connection, as its service reports them.
#[derive(Clone, Default)]
struct Requests {
    /// Number of responses in progress.
    in_flight: Gauge,
    /// Whether a request has reached the service since the last request line.
    is_served: Arc<AtomicBool>,
    /// Characters that were replaced in the current request line.
    replaced: Replaced,
}

/// Service of one connection. It prepares each request for the router, and reports whether a response is in progress.
#[derive(Clone)]
pub(crate) struct ResponseTracker<S> {
    service: S,
    connection: ClientConnection,
    requests: Requests,
}

impl<S, B> Service<Request<B>> for ResponseTracker<S>
where
    S: Service<Request<B>, Response = Response>,
    S::Future: Send + 'static,
    S::Error: 'static,
{
    type Response = Response<TrackedBody>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        let in_flight = InFlightGuard::new(&self.requests.in_flight);
        self.requests.is_served.store(true, Ordering::Release);
        self.requests.replaced.restore(request.uri_mut());
        remove_last_slash(request.uri_mut());
        let open = OpenRequest::begin(self.connection.clone(), &mut request);
        let answering = current_user::scope(self.service.call(request));
        Box::pin(async move {
            let mut response = answering.await?;
            open.announce_close(response.headers_mut());
            Ok(response.map(|body| TrackedBody { body, _in_flight: in_flight, _request: open }))
        })
    }
}

/// Response body. hyper drops it after it has read all of it.
pub(crate) struct TrackedBody {
    body: Body,
    _in_flight: InFlightGuard,
    _request: OpenRequest,
}

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Connection that replaces hyper's error responses.
///
/// If no response is in progress and all earlier bytes are flushed, the next write starts with the head of a response.
/// The API's own responses have a `server` header; those of hyper have none.
pub(crate) struct Outgoing<S> {
    stream: S,
    requests: Requests,
    queries: QueryFilter,
    is_flushed: bool,
    /// Remaining bytes of the replacement.
    instead: Bytes,
}

impl<S> Outgoing<S> {
    fn new(stream: S, requests: Requests) -> Self {
        let queries = QueryFilter::new(requests.replaced.clone());
        Self { stream, requests, queries, is_flushed: true, instead: Bytes::new() }
    }
}

impl<S: AsyncWrite + Unpin> Outgoing<S> {
    /// Checks whether these bytes are an error response of hyper. If so, prepares the replacement.
    fn replaces(&mut self, bytes: &[u8]) -> bool {
        let is_head = std::mem::take(&mut self.is_flushed) && self.requests.in_flight.get() == 0;
        let instead = if is_head { worded(bytes) } else { None };
        self.instead = instead.unwrap_or_default();
        !self.instead.is_empty()
    }

    fn poll_instead(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.instead.is_empty() {
            let sent = ready!(Pin::new(&mut self.stream).poll_write(context, &self.instead))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.instead.advance(sent);
        }
        Poll::Ready(Ok(()))
    }
}

/// Returns the replacement for an error response of hyper. Returns `None` for other bytes.
fn worded(bare: &[u8]) -> Option<Bytes> {
    let problem = match bare.strip_prefix(b"HTTP/1.1 ")?.get(..3)? {
        b"400" => Problem::schema("the request line or a header is malformed"),
        b"414" => Problem::uri_too_long(),
        b"431" => Problem::head_too_large(),
        _ => return None,
    };
    let head = std::str::from_utf8(bare).ok().filter(|head| !head.contains("\r\nserver: "))?;
    let (start, end) = head.split_once("content-length: 0\r\n")?;
    let body = problem.body(&RequestInfo { native: false, node: "", request_id: "0000000000000000" });
    let mut text = format!("{start}content-type: {PROBLEM_JSON}\r\ncontent-length: {}\r\n", body.len());
    for (name, value) in COMMON_HEADERS {
        write!(text, "{name}: {}\r\n", value.to_str().ok()?).ok()?;
    }
    text.push_str(end);
    Some([text.into_bytes(), body].concat().into())
}

impl<S: AsyncRead + Unpin> AsyncRead for Outgoing<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if self.requests.in_flight.get() == 0 && self.requests.is_served.swap(false, Ordering::Acquire) {
            self.queries.next_request();
        }
        self.queries.filter(&mut buffer.filled_mut()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Outgoing<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_instead(context))?;
        if self.replaces(bytes) {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_instead(context))?;
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.is_flushed = true;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_instead(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_instead(context))?;
        if self.replaces(parts.first().map_or(&[], |part| part)) {
            return Poll::Ready(Ok(parts.iter().map(|part| part.len()).sum()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    const BARE: &str = "HTTP/1.1 431 Request Header Fields Too Large\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

    #[tokio::test]
    async fn only_error_responses_of_hyper_are_replaced() {
        let requests = Requests::default();
        let in_flight = requests.in_flight.clone();
        let mut connection = Outgoing::new(Vec::new(), requests);
        let ours = BARE.replace("\r\n\r\n", "\r\nserver: Wazuh\r\n\r\n");
        connection.write_all(ours.as_bytes()).await.unwrap();
        connection.write_all(BARE.as_bytes()).await.unwrap(); // more of the first response
        connection.flush().await.unwrap();
        let guard = InFlightGuard::new(&in_flight);
        connection.write_all(BARE.as_bytes()).await.unwrap(); // part of a long file
        connection.flush().await.unwrap();
        drop(guard);
        assert_eq!(String::from_utf8(std::mem::take(&mut connection.stream)).unwrap(), format!("{ours}{BARE}{BARE}"));

        connection.write_all(BARE.as_bytes()).await.unwrap();
        connection.flush().await.unwrap();
        let written = String::from_utf8(connection.stream).unwrap();
        let (head, body) = written.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 431 ") && head.contains("connection: close"), "{written}");
        assert!(head.contains(&format!("content-length: {}\r\n", body.len())), "{written}");
        assert!(body.contains("Request Header Fields Too Large"), "{written}");
    }
}
