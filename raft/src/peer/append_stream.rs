//! One replication stream. Requests are sent while responses arrive, in the same order.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::RPCTypes;
use openraft::base::BoxStream;
use openraft::errors::{NetworkError, RPCError, Timeout, Unreachable};

use super::client::PeerClient;
use super::restore_guard::RestoreGuard;
use crate::encoding::convert::{AppendRequest, AppendResult, append_result};
use crate::proto;
use crate::types::{StoreId, TypeConfig};

pub(super) type RpcError = RPCError<TypeConfig>;

/// Timeout for opening a stream.
const SETUP_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the next response. After a network partition, a connection may stay open and carry no data.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);
/// Assumed minimum rate of a connection. It extends the timeout for large entries, which would otherwise be sent again
/// and again.
const MIN_BYTES_PER_SECOND: u64 = 256 << 10;

/// Sender and recipient, for error messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct RpcRoute {
    pub(super) from: u64,
    pub(super) to: u64,
}

impl RpcRoute {
    pub(super) fn timeout(self, action: RPCTypes, timeout: Duration) -> Timeout<TypeConfig> {
        Timeout { action, id: self.from, target: self.to, timeout }
    }
}

/// Converts a failed call into openraft's error type, which decides whether openraft waits before the next call.
pub(super) fn rpc_error(status: &tonic::Status) -> RpcError {
    use tonic::Code;
    match status.code() {
        // The peer is not connected, refused the request or is stopping. An immediate retry would fail too.
        Code::Unavailable | Code::PermissionDenied | Code::Unimplemented => {
            RPCError::Unreachable(Unreachable::new(status))
        }
        _ => RPCError::Network(NetworkError::new(status)),
    }
}

/// Sends requests and returns responses as they arrive.
pub(super) async fn append<S>(
    client: Arc<PeerClient>,
    route: RpcRoute,
    store: StoreId,
    guard: RestoreGuard,
    requests: S,
) -> Result<BoxStream<'static, Result<AppendResult, RpcError>>, RpcError>
where
    S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
{
    // Connect only when there is a request. openraft waits in this stream during a backoff; connecting earlier would
    // bypass the backoff.
    let mut requests = requests.peekable();
    if Pin::new(&mut requests).peek().await.is_none() {
        return Ok(Box::pin(stream::empty()));
    }
    let pending = Arc::<PendingRequests>::default();
    let (sent, sending_guard) = (Arc::clone(&pending), guard.clone());
    let requests = client.pace.apply(requests).map(move |request| {
        let request = proto::AppendRequest { positions: sending_guard.positions(), ..(&request).into() };
        sent.add(request.entries.iter().map(|entry| entry.body.len() as u64).sum());
        request
    });
    let responses = match tokio::time::timeout(SETUP_TIMEOUT, client.log.clone().append(requests)).await {
        Ok(Ok(response)) => response.into_inner(),
        Ok(Err(status)) => return Err(rpc_error(&status)),
        Err(_) => return Err(route.timeout(RPCTypes::AppendEntries, SETUP_TIMEOUT).into()),
    };
    let session = Session { client, responses, pending, route, guard, store };
    Ok(Box::pin(stream::unfold(Some(session), Session::step)))
}

/// Bytes of the entries in each request without a response, the oldest first.
#[derive(Default)]
struct PendingRequests(Mutex<VecDeque<u64>>);

impl PendingRequests {
    fn add(&self, bytes: u64) {
        self.0.lock().expect("no code panics while it holds this lock").push_back(bytes);
    }

    fn remove_first(&self) {
        self.0.lock().expect("no code panics while it holds this lock").pop_front();
    }

    /// Returns the timeout for the next response, or `None` if no request waits for one.
    fn response_timeout(&self) -> Option<Duration> {
        let next = self.0.lock().expect("no code panics while it holds this lock").front().copied();
        next.map(|bytes| IDLE_TIMEOUT + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND))
    }
}

struct Session {
    client: Arc<PeerClient>,
    responses: tonic::Streaming<proto::AppendResponse>,
    pending: Arc<PendingRequests>,
    route: RpcRoute,
    guard: RestoreGuard,
    /// Disk id of the follower.
    store: StoreId,
}

impl Session {
    async fn step(session: Option<Self>) -> Option<(Result<AppendResult, RpcError>, Option<Self>)> {
        let mut session = session?;
        match session.next().await? {
            Ok(result) => {
                let continues = result.is_ok();
                Some((Ok(result), continues.then_some(session)))
            }
            Err(error) => Some((Err(error), None)),
        }
    }

    /// Returns the next response, or `None` if the peer ended the stream.
    async fn next(&mut self) -> Option<Result<AppendResult, RpcError>> {
        loop {
            let response_timeout = self.pending.response_timeout();
            match tokio::time::timeout(response_timeout.unwrap_or(IDLE_TIMEOUT), self.responses.message()).await {
                Ok(Ok(Some(response))) => {
                    self.pending.remove_first();
                    if let Err(status) = self.guard.receive(Some(self.store), &response.positions) {
                        return Some(Err(rpc_error(&status)));
                    }
                    self.client.pace.note_response();
                    self.client.record_disk_status(response.disk_is_full);
                    let unknown = || NetworkError::from_string("the response has an unknown type").into();
                    return Some(append_result(response).ok_or_else(unknown));
                }
                Ok(Ok(None)) => return None,
                Ok(Err(status)) => return Some(Err(rpc_error(&status))),
                Err(_) => {
                    if let Some(response_timeout) = response_timeout {
                        return Some(Err(self.route.timeout(RPCTypes::AppendEntries, response_timeout).into()));
                    } // no request waits for a response
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn append_timeout_grows_with_the_entry_size() {
        let pending = PendingRequests::default();
        assert_eq!(pending.response_timeout(), None);
        pending.add(0);
        pending.add(16 << 20);
        assert_eq!(pending.response_timeout(), Some(IDLE_TIMEOUT));
        pending.remove_first();
        assert_eq!(pending.response_timeout(), Some(IDLE_TIMEOUT + Duration::from_secs(64)));
        pending.remove_first();
        assert_eq!(pending.response_timeout(), None);
    }
}
