//! Requests of clients that one certain node has to handle. The replicated state contains neither the settings nor the
//! statistics of nodes, and each node has its own upstream manager.
//!
//! The node that receives the request checks the permissions and forwards it. A body or a reply can be longer
//! than a message between nodes, and is then sent in parts.

use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::{Bytes, BytesMut};
use muster_control::{LogIndex, Millis, Node, NodeId};
use muster_raft::{NodeRpc, NodeRpcError, NodeRpcTopic};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::config::ApiConfig;
use crate::process_log::request_log::CURRENT_ID;
use crate::response::api_response::INDEX;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::upstream::{Unmodified, UpstreamRequestError, timeout_for};

/// Size of one part of a body or a reply, in bytes.
pub(crate) const PART: usize = 96 << 10;

/// Reply to a part of a body for which the node has no memory.
pub(crate) const NO_MEMORY: &[u8] = b"no memory";

/// Longest time between the registration of a starting node and the start of its API.
const START_TIMEOUT: Millis = Millis::from_secs(5);

/// Request to a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct NodeRequest {
    /// HTTP method.
    pub(crate) method: String,
    /// Path without the name of the node, such as `/manager/stats`.
    pub(crate) path: String,
    pub(crate) query: Option<String>,
    /// Media type of the body.
    pub(crate) media_type: Option<String>,
    /// Name of the caller, for the log.
    pub(crate) user: String,
    /// Whether the caller may see the secrets of the node.
    pub(crate) sees_secrets: bool,
    /// Id of the client's request. [`NodeRequest::send`] sets it.
    pub(crate) request_id: Option<String>,
    #[serde(skip)]
    pub(crate) body: Bytes,
}

/// Message to a node: one line of JSON, and the body of the request.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum NodeMessage {
    /// Handle a request.
    Handle(NodeRequest),
    /// Append to the body with this id. The reply is empty if the node has stored the part.
    Append { body: u64, user: String },
    /// Handle a request whose body has this id and length.
    HandleLong { request: NodeRequest, body: u64, length: usize },
    /// Send the rest of a reply, from this byte on.
    Continue { reply: u64, from: usize },
}

/// First line of a reply, as JSON. The first part of the body follows it.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct ReplyHead {
    pub(crate) status: u16,
    pub(crate) media_type: String,
    /// Whether an upstream manager sent the body.
    pub(crate) is_unmodified: bool,
    /// Length of the whole body, in bytes.
    pub(crate) length: usize,
    /// Id of the reply on its node.
    pub(crate) reply: u64,
}

/// Complete reply of a node.
pub(crate) struct NodeReply {
    pub(super) head: ReplyHead,
    pub(crate) body: Bytes,
}

/// Joins a line of JSON and a body.
pub(crate) fn joined(head: &impl Serialize, body: &[u8]) -> Bytes {
    let mut bytes = serde_json::to_vec(head).expect("all keys are strings");
    bytes.push(b'\n');
    bytes.extend_from_slice(body);
    bytes.into()
}

/// Splits a message into its line of JSON and its body. Returns `None` if the line is malformed.
pub(crate) fn split<T: for<'a> Deserialize<'a>>(message: &Bytes) -> Option<(T, Bytes)> {
    let end = message.iter().position(|byte| *byte == b'\n')?;
    Some((serde_json::from_slice(&message[..end]).ok()?, message.slice(end + 1..)))
}

impl NodeRequest {
    /// Returns a request without a body. `target` is a path, with or without a query.
    pub(crate) fn new(method: &str, target: &str, user: &str) -> Self {
        let (path, query) = target.split_once('?').map_or((target, None), |(path, query)| (path, Some(query)));
        let (method, path, user) = (method.to_owned(), path.to_owned(), user.to_owned());
        Self { method, path, query: query.map(str::to_owned), user, ..Self::default() }
    }

    /// Returns the time until which a node can reply. It may wait for its upstream manager, whose timeout must come first.
    pub(crate) fn deadline(&self, config: &ApiConfig) -> Instant {
        let own = config.settings.request_timeout;
        let of_manager = config.upstream.as_ref().map_or(own, |upstream| upstream.timeout);
        Instant::now() + timeout_for(self.query.as_deref(), of_manager).max(own) + own / 2
    }

    /// Returns whether the request only reads.
    pub(crate) fn is_safe(&self) -> bool {
        [Method::GET, Method::HEAD].iter().any(|safe| *safe == *self.method)
    }

    /// Sends the request to a node, or to this one, and returns the reply.
    ///
    /// # Errors
    /// If there is no complete reply before `deadline`.
    pub(crate) async fn send(mut self, app: &App, node: NodeId, deadline: Instant) -> Result<NodeReply, NodeRpcError> {
        let _turn = app.remote_turn(deadline).await.ok_or(NodeRpcError::Busy)?;
        let node_rpc = app.replica().node_rpc().with_topic(NodeRpcTopic::Api);
        self.request_id = CURRENT_ID.try_get().ok();
        let is_safe = self.is_safe();
        let message = self.into_message(&node_rpc, node, deadline).await?;
        let first = loop {
            match node_rpc.request(node, message.clone(), deadline).await {
                // The node counts as running shortly before its API starts. A handler that has ended may have made a change.
                Err(NodeRpcError::NoHandler) if is_safe && is_starting(app, node) && Instant::now() < deadline => {
                    sleep(Duration::from_millis(100)).await;
                }
                result => break result?,
            }
        };
        let (head, part): (ReplyHead, Bytes) = split(&first).ok_or(NodeRpcError::NoReply)?;
        if part.len() >= head.length {
            return Ok(NodeReply { head, body: part });
        }
        let mut body = BytesMut::from(&part[..]);
        while body.len() < head.length {
            let next = NodeMessage::Continue { reply: head.reply, from: body.len() };
            // The node has handled the request, so no error may say that it was not sent.
            let part = node_rpc.request(node, joined(&next, &[]), deadline).await.map_err(|_| NodeRpcError::NoReply)?;
            if part.is_empty() {
                return Err(NodeRpcError::NoReply);
            }
            body.extend_from_slice(&part);
        }
        Ok(NodeReply { head, body: body.freeze() })
    }

    /// Returns the message that lets the node handle the request. A long body is sent ahead of it.
    async fn into_message(self, node_rpc: &NodeRpc, node: NodeId, deadline: Instant) -> Result<Bytes, NodeRpcError> {
        let (content, body) = (self.body.clone(), rand::random());
        if content.len() <= PART {
            return Ok(joined(&NodeMessage::Handle(self), &content));
        }
        for part in content.chunks(PART) {
            let append = NodeMessage::Append { body, user: self.user.clone() };
            let reply = node_rpc.request(node, joined(&append, part), deadline).await;
            // No error may say that the node could have handled the request.
            match &reply.map_err(|why| if why == NodeRpcError::Busy { why } else { NodeRpcError::NoHandler })?[..] {
                [] => {}
                NO_MEMORY => return Err(NodeRpcError::Busy),
                _ => return Err(NodeRpcError::NoHandler),
            }
        }
        Ok(joined(&NodeMessage::HandleLong { request: self, body, length: content.len() }, &[]))
    }

    /// Like [`NodeRequest::send`], for the response to the client.
    ///
    /// # Errors
    /// If it is unknown whether the node has made a change, or if this node has too many requests in progress.
    pub(crate) async fn forward(
        self,
        app: &App,
        node: &Node,
        index: LogIndex,
    ) -> Result<Result<Response, ErrorCode>, Problem> {
        let (is_safe, deadline) = (self.is_safe(), self.deadline(app.config()));
        match self.send(app, node.id, deadline).await {
            Ok(reply) => Ok(Ok(reply.into_response(index))),
            Err(NodeRpcError::Busy) => Err(Problem::unavailable("too many requests to other nodes in progress")),
            // The node is starting, or cannot send so much.
            Err(NodeRpcError::NoHandler | NodeRpcError::NotAMember | NodeRpcError::TooLarge) => {
                Ok(Err(ErrorCode::NodeElsewhere))
            }
            Err(NodeRpcError::Unreachable | NodeRpcError::NoReply | NodeRpcError::Stopped) if is_safe => {
                Ok(Err(ErrorCode::NodeUnreachable))
            }
            Err(NodeRpcError::Unreachable | NodeRpcError::NoReply | NodeRpcError::Stopped) => {
                Err(UpstreamRequestError::OutcomeUnknown.into())
            }
        }
    }
}

fn is_starting(app: &App, node: NodeId) -> bool {
    let started_at = app.replica().view().control.node(node).map(|node| node.started_at);
    started_at.is_some_and(|at| app.replica().now().since(at) < START_TIMEOUT)
}

impl NodeReply {
    /// Returns whether the node completed the request.
    pub(crate) fn is_success(&self) -> bool {
        self.head.status == StatusCode::OK.as_u16()
    }

    fn into_response(self, index: LogIndex) -> Response {
        let Self { head, body } = self;
        let mut response = Body::from(body).into_response();
        *response.status_mut() = StatusCode::from_u16(head.status).unwrap_or(StatusCode::BAD_GATEWAY);
        if let Ok(media_type) = HeaderValue::from_str(&head.media_type) {
            response.headers_mut().insert(header::CONTENT_TYPE, media_type);
        }
        if head.is_unmodified {
            response.extensions_mut().insert(Unmodified);
        } else {
            response.headers_mut().insert(INDEX, HeaderValue::from(index.get()));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_message_has_a_json_header_and_a_body() {
        let body = Bytes::from_static(b"a\nb\0\xff");
        let message = NodeMessage::Continue { reply: 7, from: 3 };
        let (head, rest): (NodeMessage, Bytes) = split(&joined(&message, &body)).unwrap();
        assert!(matches!(head, NodeMessage::Continue { reply: 7, from: 3 }) && rest == body);
        for malformed in ["", "{}", "{}\n", "nothing\n"] {
            assert!(split::<NodeMessage>(&Bytes::from_static(malformed.as_bytes())).is_none(), "{malformed:?}");
        }
    }
}
