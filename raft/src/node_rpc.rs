//! Requests between nodes that do not enter the log.
//!
//! Every request has a timeout, and nothing is stored. Requests and replies are opaque bytes for this crate. They have
//! a connection of their own, limits on size and number, and handlers that run on the runtime of their owner. Therefore
//! they never delay votes, heartbeats or log entries.

pub(crate) mod opaque;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use muster_control::NodeId;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::counters::Counters;
use crate::engine::monitor::RaftMonitor;
use crate::node_rpc::opaque::Opaque;
use crate::peer::Peers;
use crate::proto;

/// Size limit for a request and for a reply, in bytes.
const BYTES_MAX: usize = 128 << 10;

/// Limit for requests of this node in flight.
const MAX_SENT: usize = 256;

/// Limit for requests of all nodes, including this one, that this node handles at the same time.
const MAX_HANDLED: usize = 1024;

/// Upper limit for the timeout that the requesting node sets.
const MAX_TIMEOUT: Duration = Duration::from_secs(120);

/// Share of the remaining time for the reply's way back: one eighth. A timeout error must also arrive in time.
const REPLY_SHARE: u32 = 8;
const MAX_REPLY_TIME: Duration = Duration::from_millis(500);

/// Reason why a request has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeRpcError {
    /// The request or its reply is larger than 128 KiB.
    #[error("the request or its reply is too large")]
    TooLarge,
    /// This node or the other one has too many requests in flight.
    #[error("too many requests are in flight")]
    Busy,
    /// The node is not a member of this cluster.
    #[error("the node is not a member of the cluster")]
    NotAMember,
    /// The node is not reachable, or the connection failed. The handler may have run.
    #[error("the node is not reachable")]
    Unreachable,
    /// The node reported that its handler did not reply in time.
    #[error("the node did not reply in time")]
    NoReply,
    /// The node has no handler for the request, because it is starting or stopping.
    #[error("the node has no handler for the request")]
    NoHandler,
    /// This node stops.
    #[error("this node is stopping")]
    Stopped,
}

/// Topic of a request. Each topic has its own handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum NodeRpcTopic {
    /// Agents that are connected to the node.
    Agents = 0,
    /// Log messages of the node's process.
    Log = 1,
    /// Restarts of the node's process.
    Restarts = 2,
    /// Requests of API clients that only this node can handle.
    Api = 3,
    /// Times of keepalives that are not in the log.
    Keepalives = 4,
    /// Ports and certificate with which the node serves new agents.
    AgentPorts = 10,
    /// Upgrade packages that the node lacks.
    Packages = 11,
    /// Times of agents' last events.
    EventTimes = 12,
}

/// Handler for requests of other nodes.
pub trait NodeRpcHandler: Send + Sync + 'static {
    /// Returns the reply to a request. It is sent only until `deadline`. The future is dropped if the request is
    /// cancelled.
    fn reply(&self, request: Bytes, deadline: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>>;
}

/// Client for node RPC. Clones share their limits. They do not keep the replica running.
#[derive(Clone)]
pub struct NodeRpc {
    topic: NodeRpcTopic,
    monitor: Opaque<RaftMonitor>,
    peers: Opaque<Arc<Peers>>,
    server: NodeRpcServer,
    in_flight: Arc<Semaphore>,
    counters: Arc<Counters>,
    /// Runtime of the connections to peers.
    runtime: Handle,
    stopping: CancellationToken,
}

impl NodeRpc {
    /// Must be called in the replica's runtime.
    pub(crate) fn new(
        monitor: RaftMonitor,
        peers: Arc<Peers>,
        server: NodeRpcServer,
        counters: Arc<Counters>,
        stopping: CancellationToken,
    ) -> Self {
        let in_flight = Arc::new(Semaphore::new(MAX_SENT));
        let (topic, runtime) = (NodeRpcTopic::Agents, Handle::current());
        let (monitor, peers) = (Opaque::new(monitor), Opaque::new(peers));
        Self { topic, monitor, peers, server, in_flight, counters, runtime, stopping }
    }

    /// Returns a client for another topic. The default topic is [`NodeRpcTopic::Agents`].
    pub fn with_topic(self, topic: NodeRpcTopic) -> Self {
        Self { topic, ..self }
    }

    /// Sets the handler of this node for the topic. It runs on the runtime of the caller, and replaces the earlier
    /// handler.
    ///
    /// # Panics
    /// Outside of a runtime.
    pub fn set_handler(&self, handler: Arc<dyn NodeRpcHandler>) {
        self.server.register(self.topic, Some(Registered { handler, runtime: Handle::current() }));
    }

    /// Removes the handler of this node for the topic.
    pub fn clear_handler(&self) {
        self.server.register(self.topic, None);
    }

    /// Sends a request to a node, or to this one, and waits for the reply.
    ///
    /// The handler runs at most once. After [`NodeRpcError::Unreachable`] and [`NodeRpcError::NoReply`] it is unknown
    /// whether it ran.
    ///
    /// # Errors
    /// At `deadline` at the latest.
    ///
    /// # Cancel safety
    /// Dropping the future cancels the request, also on the other node.
    pub async fn request(&self, node: NodeId, request: Bytes, deadline: Instant) -> Result<Bytes, NodeRpcError> {
        if request.len() > BYTES_MAX {
            return Err(NodeRpcError::TooLarge);
        }
        let Ok(_permit) = self.in_flight.try_acquire() else { return Err(NodeRpcError::Busy) };
        self.counters.questions_asked.increment();
        let reply = async {
            if node == self.monitor.me() {
                return self.server.handle(self.topic as u32, request, deadline).await;
            }
            self.spawn_send(node, request, deadline).await.unwrap_or(Err(NodeRpcError::Stopped)) // the runtime ended
        };
        tokio::select! {
            biased;
            reply = reply => reply,
            () = self.stopping.cancelled() => Err(NodeRpcError::Stopped),
        }
    }

    /// This function is not async, so that only this crate compiles the task.
    fn spawn_send(
        &self,
        node: NodeId,
        request: Bytes,
        deadline: Instant,
    ) -> AbortOnDropHandle<Result<Bytes, NodeRpcError>> {
        let this = self.clone();
        AbortOnDropHandle::new(self.runtime.spawn(async move { this.send(node, request, deadline).await }))
    }

    async fn send(&self, node: NodeId, request: Bytes, deadline: Instant) -> Result<Bytes, NodeRpcError> {
        let peer = self.monitor.member(node).ok_or(NodeRpcError::NotAMember)?;
        let mut client = self.peers.member(node, &peer).node_rpc.clone();
        let left = deadline.saturating_duration_since(Instant::now());
        let remote_timeout = left - (left / REPLY_SHARE).min(MAX_REPLY_TIME);
        let timeout_ms = u32::try_from(remote_timeout.as_millis()).unwrap_or(u32::MAX);
        let request = proto::AskRequest { question: request, timeout_ms, subject: self.topic as u32 };
        match timeout_at(deadline, client.ask(request)).await {
            Ok(Ok(response)) => reply_in(response.into_inner()),
            Ok(Err(status)) => {
                tracing::debug!(peer = %node, %status, "node RPC failed");
                Err(NodeRpcError::Unreachable)
            }
            Err(_) => Err(NodeRpcError::Unreachable),
        }
    }
}

/// A handler and its runtime.
#[derive(Clone)]
struct Registered {
    handler: Arc<dyn NodeRpcHandler>,
    runtime: Handle,
}

/// Handles the requests of all nodes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct NodeRpcServer {
    /// Handlers by topic number.
    registered: Arc<Mutex<BTreeMap<u32, Registered>>>,
    permits: Arc<Semaphore>,
    counters: Arc<Counters>,
}

impl NodeRpcServer {
    /// Creates a server without handlers.
    pub(crate) fn new(counters: Arc<Counters>) -> Self {
        Self { registered: Arc::default(), permits: Arc::new(Semaphore::new(MAX_HANDLED)), counters }
    }

    fn register(&self, topic: NodeRpcTopic, registered: Option<Registered>) {
        let mut all = self.registered.lock().unwrap_or_else(PoisonError::into_inner);
        match registered {
            Some(registered) => _ = all.insert(topic as u32, registered),
            None => _ = all.remove(&(topic as u32)),
        }
    }

    /// Handles a request of a peer within the peer's timeout.
    pub(crate) async fn handle_message(&self, message: proto::AskRequest) -> proto::AskResponse {
        let proto::AskRequest { question: request, timeout_ms, subject: topic } = message;
        let limit = Duration::from_millis(timeout_ms.into()).min(MAX_TIMEOUT);
        self.handle(topic, request, Instant::now() + limit).await.into()
    }

    async fn handle(&self, topic: u32, request: Bytes, deadline: Instant) -> Result<Bytes, NodeRpcError> {
        if request.len() > BYTES_MAX {
            return Err(NodeRpcError::TooLarge);
        }
        let Ok(_permit) = self.permits.try_acquire() else { return Err(NodeRpcError::Busy) };
        let registered = self.registered.lock().unwrap_or_else(PoisonError::into_inner).get(&topic).cloned();
        let Registered { handler, runtime } = registered.ok_or(NodeRpcError::NoHandler)?;
        let task = runtime.spawn(async move { handler.reply(request, deadline).await });
        match timeout_at(deadline, AbortOnDropHandle::new(task)).await {
            Ok(Ok(reply)) if reply.len() <= BYTES_MAX => {
                self.counters.questions_answered.increment();
                Ok(reply)
            }
            Ok(Ok(_)) => Err(NodeRpcError::TooLarge),
            Ok(Err(_)) => Err(NodeRpcError::NoHandler), // the handler panicked, or its runtime ended
            Err(_) => Err(NodeRpcError::NoReply),
        }
    }
}

impl From<Result<Bytes, NodeRpcError>> for proto::AskResponse {
    fn from(reply: Result<Bytes, NodeRpcError>) -> Self {
        use super::proto::ask_response::Result as Sent;
        let result = reply.map_or_else(|why| Sent::Unanswered(proto::Unanswered::from(why).into()), Sent::Answer);
        Self { result: Some(result) }
    }
}

impl From<NodeRpcError> for proto::Unanswered {
    fn from(why: NodeRpcError) -> Self {
        match why {
            NodeRpcError::TooLarge => Self::TooLarge,
            NodeRpcError::Busy => Self::Busy,
            NodeRpcError::NoReply => Self::NoAnswer,
            NodeRpcError::NoHandler => Self::Nobody,
            // Only the requesting node returns these errors.
            NodeRpcError::NotAMember | NodeRpcError::Unreachable | NodeRpcError::Stopped => Self::Unspecified,
        }
    }
}

/// Converts the response of a peer.
fn reply_in(response: proto::AskResponse) -> Result<Bytes, NodeRpcError> {
    use super::proto::ask_response::Result as Sent;
    match response.result {
        Some(Sent::Answer(reply)) => Ok(reply),
        Some(Sent::Unanswered(why)) => Err(match proto::Unanswered::try_from(why) {
            Ok(proto::Unanswered::TooLarge) => NodeRpcError::TooLarge,
            Ok(proto::Unanswered::Busy) => NodeRpcError::Busy,
            Ok(proto::Unanswered::Nobody) => NodeRpcError::NoHandler,
            Ok(proto::Unanswered::NoAnswer | proto::Unanswered::Unspecified) | Err(_) => NodeRpcError::NoReply,
        }),
        None => Err(NodeRpcError::NoReply),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

    use super::*;

    /// A handler that reports its deadline and never replies.
    struct SilentHandler(UnboundedSender<Instant>);

    impl NodeRpcHandler for SilentHandler {
        fn reply(&self, _: Bytes, deadline: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
            self.0.send(deadline).ok(); // the test has ended
            Box::pin(std::future::pending())
        }
    }

    fn silent_handler() -> (NodeRpcServer, UnboundedReceiver<Instant>) {
        let (calls, received) = unbounded_channel();
        let server = NodeRpcServer::new(Arc::default());
        let registered = Registered { handler: Arc::new(SilentHandler(calls)), runtime: Handle::current() };
        server.register(NodeRpcTopic::Agents, Some(registered));
        (server, received)
    }

    fn request_without_timeout(server: &NodeRpcServer) -> AbortOnDropHandle<proto::AskResponse> {
        let (server, request) = (server.clone(), proto::AskRequest { timeout_ms: u32::MAX, ..Default::default() });
        AbortOnDropHandle::new(tokio::spawn(async move { server.handle_message(request).await }))
    }

    async fn next(received: &mut UnboundedReceiver<Instant>) -> Instant {
        tokio::time::timeout(Duration::from_secs(20), received.recv())
            .await
            .expect("in time")
            .expect("the handler is called")
    }

    #[tokio::test]
    async fn node_rpc_timeout_is_capped_at_two_minutes() {
        let (server, mut received) = silent_handler();
        let _request = request_without_timeout(&server);
        let deadline = next(&mut received).await;
        assert!(deadline <= Instant::now() + Duration::from_secs(120), "{deadline:?}");
    }

    #[tokio::test]
    async fn concurrent_node_rpcs_are_limited_at_the_server() {
        let (server, mut received) = silent_handler();
        let _requests: Vec<_> = (0..MAX_HANDLED).map(|_| request_without_timeout(&server)).collect();
        for _ in 0..MAX_HANDLED {
            next(&mut received).await;
        }
        assert_eq!(reply_in(server.handle_message(proto::AskRequest::default()).await), Err(NodeRpcError::Busy));
    }
}
