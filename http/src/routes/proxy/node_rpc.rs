//! Handles requests that other nodes received from their clients.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::header;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use muster_raft::NodeRpcHandler;
use tokio::time::Instant;

use super::local::handle_locally;
use super::reply_memory::ReplyMemory;
use crate::app::App;
use crate::limits::shares::Reservation;
use crate::process_log::request_log::{self, CURRENT_ID, FailedRequest};
use crate::response::problem::{PROBLEM_JSON, Problem, RequestInfo};
use crate::routes::relay::node_request::{NO_MEMORY, NodeMessage, NodeRequest, PART, ReplyHead, joined, split};
use crate::upstream::Unmodified;

/// Time after which a reply or a body is removed if the other node does not go on with it.
const LIFETIME: Duration = Duration::from_secs(30);

/// Handler for requests of other nodes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct NodeRequestHandler {
    app: Arc<App>,
    stored: Arc<Mutex<BTreeMap<u64, Stored>>>,
    incoming: Arc<Mutex<BTreeMap<u64, Incoming>>>,
    memory: ReplyMemory,
}

/// Body of a request that arrives in parts.
struct Incoming {
    body: BytesMut,
    until: Instant,
    memory: Reservation,
}

/// Body of a reply that is sent in parts.
struct Stored {
    body: Bytes,
    until: Instant,
    _memory: Reservation,
}

impl NodeRequestHandler {
    /// Creates the handler.
    pub(crate) fn new(app: Arc<App>) -> Self {
        let memory = ReplyMemory::of(&app);
        Self { app, stored: Arc::default(), incoming: Arc::default(), memory }
    }

    /// Returns the replies that have not expired.
    fn stored(&self) -> MutexGuard<'_, BTreeMap<u64, Stored>> {
        let mut stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        stored.retain(|_, reply| reply.until > Instant::now());
        stored
    }

    /// Returns the bodies that have not expired.
    fn incoming(&self) -> MutexGuard<'_, BTreeMap<u64, Incoming>> {
        let mut incoming = self.incoming.lock().unwrap_or_else(PoisonError::into_inner);
        incoming.retain(|_, body| body.until > Instant::now());
        incoming
    }

    /// Stores a part of a body. Without memory for it, drops the whole body and returns `None`.
    fn append(&self, id: u64, user: &str, part: &[u8]) -> Option<()> {
        let (mut incoming, until) = (self.incoming(), Instant::now() + LIFETIME);
        let (mut body, mut memory) = match incoming.remove(&id) {
            Some(known) => (known.body, known.memory),
            None => (BytesMut::new(), self.memory.reserve(user)?),
        };
        memory.grow(part.len()).ok()?;
        body.extend_from_slice(part);
        incoming.insert(id, Incoming { body, until, memory });
        Some(())
    }

    async fn handle_long(&self, request: NodeRequest, id: u64, length: usize) -> Bytes {
        let Some(Incoming { body, memory: _memory, .. }) =
            self.incoming().remove(&id).filter(|it| it.body.len() == length)
        else {
            let problem = Problem::unavailable("a part of the request was lost between the nodes");
            return self.refuse(&problem, &request.request_id.unwrap_or_else(request_log::new_id));
        };
        self.handle(NodeRequest { body: body.freeze(), ..request }).await
    }

    async fn handle(&self, request: NodeRequest) -> Bytes {
        let NodeRequest { user, method, path, request_id, .. } = request.clone();
        let request_id = request_id.unwrap_or_else(request_log::new_id);
        let reply = match CURRENT_ID.scope(request_id.clone(), handle_locally(&self.app, request)).await {
            Ok(response) => self.reply(&user, response).await,
            Err(problem) => Err(problem),
        };
        reply.unwrap_or_else(|problem| {
            let (reply, status) = (self.refuse(&problem, &request_id), problem.status());
            if status.is_server_error() {
                let (node, reason) = (self.app.config().node_name.to_string(), Some(problem.detail().to_owned()));
                FailedRequest { request_id, node, method, path, status: status.as_u16(), reason }.log();
            }
            reply
        })
    }

    /// Returns the first part of a response, and stores the whole body if it is longer.
    async fn reply(&self, user: &str, response: Response) -> Result<Bytes, Problem> {
        // This removes what has expired, and releases its memory.
        drop(self.stored());
        drop(self.incoming());
        let (parts, body) = response.into_parts();
        let (body, memory) = self.memory.read(user, body).await?;
        let media_type = parts.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let head = ReplyHead {
            status: parts.status.as_u16(),
            media_type: media_type.unwrap_or_default().to_owned(),
            is_unmodified: parts.extensions.get::<Unmodified>().is_some(),
            length: body.len(),
            reply: rand::random(),
        };
        let first = joined(&head, &body[..body.len().min(PART)]);
        if body.len() > PART {
            let reply = Stored { body, until: Instant::now() + LIFETIME, _memory: memory };
            self.stored().insert(head.reply, reply);
        }
        Ok(first)
    }

    fn refuse(&self, problem: &Problem, request_id: &str) -> Bytes {
        let node = self.app.config().node_name.as_str();
        let body = problem.body(&RequestInfo { native: false, node, request_id });
        let (status, media_type) = (problem.status().as_u16(), PROBLEM_JSON.to_owned());
        joined(&ReplyHead { status, media_type, is_unmodified: false, length: body.len(), reply: 0 }, &body)
    }

    /// Returns the next part of a stored reply. It is empty if the reply is unknown.
    fn proceed(&self, reply: u64, from: usize) -> Bytes {
        let mut stored = self.stored();
        let Some(known) = stored.get_mut(&reply) else { return Bytes::new() };
        known.until = Instant::now() + LIFETIME;
        let length = known.body.len();
        let part = known.body.slice(from.min(length)..from.saturating_add(PART).min(length));
        if from + part.len() >= length {
            stored.remove(&reply);
        }
        part
    }
}

impl NodeRpcHandler for NodeRequestHandler {
    fn reply(&self, message: Bytes, _: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let this = self.clone();
        Box::pin(async move {
            match split(&message) {
                Some((NodeMessage::Handle(request), body)) => this.handle(NodeRequest { body, ..request }).await,
                Some((NodeMessage::Append { body, user }, part)) => {
                    this.append(body, &user, &part).map_or(NO_MEMORY.into(), |()| Bytes::new())
                }
                Some((NodeMessage::HandleLong { request, body, length }, _)) => {
                    this.handle_long(request, body, length).await
                }
                Some((NodeMessage::Continue { reply, from }, _)) => this.proceed(reply, from),
                None => this.refuse(&Problem::schema("malformed request from another node"), &request_log::new_id()),
            }
        })
    }
}
