//! Requests between nodes that do not enter the log.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_control::NodeId;
use muster_raft::{NodeRpcError, NodeRpcHandler, NodeRpcTopic};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::support::{Cluster, create_group, within};

/// A longer deadline than any test waits for. A request that ends earlier ended for another reason.
const LONG_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns its name and the request.
struct Echo(&'static str);

impl NodeRpcHandler for Echo {
    fn reply(&self, request: Bytes, _: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let reply = [self.0.as_bytes(), b": ", &request].concat();
        Box::pin(async move { Bytes::from(reply) })
    }
}

/// Never replies. Reports when a request arrives and when it is dropped.
struct Silent(UnboundedSender<&'static str>);

impl Silent {
    fn new() -> (Arc<Self>, UnboundedReceiver<&'static str>) {
        let (events, received) = unbounded_channel();
        (Arc::new(Self(events)), received)
    }
}

struct ReportsDrop(UnboundedSender<&'static str>);

impl Drop for ReportsDrop {
    fn drop(&mut self) {
        self.0.send("given up").ok(); // the test has ended
    }
}

impl NodeRpcHandler for Silent {
    fn reply(&self, _: Bytes, _: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let end = ReportsDrop(self.0.clone());
        self.0.send("called").ok(); // the test has ended
        Box::pin(async move {
            let _end = end;
            std::future::pending().await
        })
    }
}

async fn next(received: &mut UnboundedReceiver<&'static str>) -> &'static str {
    tokio::time::timeout(Duration::from_secs(20), received.recv())
        .await
        .expect("in time")
        .expect("an event is reported")
}

/// Starts a cluster in which node 1 waits for a reply of node 2.
async fn waiting_request() -> (Cluster, JoinHandle<Result<Bytes, NodeRpcError>>, UnboundedReceiver<&'static str>) {
    let cluster = Cluster::start(3).await;
    let (silent_handler, mut received) = Silent::new();
    cluster.node(2).node_rpc().set_handler(silent_handler);
    let node_rpc = cluster.node(1).node_rpc();
    let request =
        tokio::spawn(
            async move { node_rpc.request(NodeId::new(2), Bytes::new(), Instant::now() + LONG_TIMEOUT).await },
        );
    assert_eq!(next(&mut received).await, "called");
    (cluster, request, received)
}

#[tokio::test(flavor = "multi_thread")]
async fn node_rpc_reaches_the_handler_of_every_node() {
    let cluster = Cluster::start(3).await;
    for (node, name) in [(1, "one"), (2, "two"), (3, "three")] {
        cluster.node(node).node_rpc().set_handler(Arc::new(Echo(name)));
    }
    for sender in [1, 2, 3] {
        for (node, name) in [(1, "one"), (2, "two"), (3, "three")] {
            let node_rpc = cluster.node(sender).node_rpc();
            let reply =
                node_rpc.request(NodeId::new(node), Bytes::from_static(b"who?"), Instant::now() + LONG_TIMEOUT).await;
            assert_eq!(reply, Ok(format!("{name}: who?").into()), "node {sender} sends a request to node {node}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_handler_is_reported_at_once() {
    let cluster = Cluster::start(3).await;
    let send = async |node| {
        let deadline = Instant::now() + LONG_TIMEOUT;
        cluster.node(1).node_rpc().request(NodeId::new(node), Bytes::new(), deadline).await
    };
    assert_eq!(send(1).await, Err(NodeRpcError::NoHandler));
    assert_eq!(send(2).await, Err(NodeRpcError::NoHandler));
    assert_eq!(send(4).await, Err(NodeRpcError::NotAMember));
    cluster.node(2).node_rpc().set_handler(Arc::new(Echo("two")));
    assert!(send(2).await.is_ok());
    let about_the_log = async || {
        let node_rpc = cluster.node(1).node_rpc().with_topic(NodeRpcTopic::Log);
        node_rpc.request(NodeId::new(2), Bytes::new(), Instant::now() + LONG_TIMEOUT).await
    };
    assert_eq!(
        about_the_log().await,
        Err(NodeRpcError::NoHandler),
        "the handler for agents does not handle requests for the log"
    );
    cluster.node(2).node_rpc().with_topic(NodeRpcTopic::Log).set_handler(Arc::new(Echo("log")));
    assert_eq!(about_the_log().await, Ok("log: ".into()));
    cluster.node(2).node_rpc().clear_handler();
    assert_eq!(send(2).await, Err(NodeRpcError::NoHandler));
}

#[tokio::test(flavor = "multi_thread")]
async fn handler_timeout_differs_from_an_unreachable_node() {
    let mut cluster = Cluster::start(3).await;
    let (silent_handler, _received) = Silent::new();
    cluster.node(2).node_rpc().set_handler(silent_handler);
    let node_rpc = cluster.node(1).node_rpc();
    let soon = || Instant::now() + Duration::from_secs(5);
    // The error has half a second for its way back. On a busy machine it may arrive too late, as if the node were not
    // reachable.
    let deadline = Instant::now() + LONG_TIMEOUT;
    while node_rpc.request(NodeId::new(2), Bytes::new(), soon()).await != Err(NodeRpcError::NoReply) {
        assert!(Instant::now() < deadline, "the node never reports that its handler did not reply");
    }
    cluster.stop(2).await;
    assert_eq!(node_rpc.request(NodeId::new(2), Bytes::new(), soon()).await, Err(NodeRpcError::Unreachable));
}

#[tokio::test(flavor = "multi_thread")]
async fn request_to_a_crashed_node_fails_before_its_deadline() {
    let (mut cluster, request, _received) = waiting_request().await;
    cluster.crash(2).await;
    let reply = tokio::time::timeout(LONG_TIMEOUT / 2, request).await.expect("in time").expect("no panic");
    assert_eq!(reply, Err(NodeRpcError::Unreachable));
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_request_is_dropped_at_the_peer() {
    let (_cluster, request, mut received) = waiting_request().await;
    request.abort();
    assert_eq!(next(&mut received).await, "given up");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_rpcs_are_bounded_and_delay_no_change() {
    let cluster = Cluster::start(3).await;
    let (silent_handler, mut received) = Silent::new();
    cluster.node(2).node_rpc().set_handler(silent_handler);
    let node_rpc = cluster.node(1).node_rpc();
    let send = |bytes: usize| {
        let node_rpc = node_rpc.clone();
        async move { node_rpc.request(NodeId::new(2), vec![b'?'; bytes].into(), Instant::now() + LONG_TIMEOUT).await }
    };
    assert_eq!(send((128 << 10) + 1).await, Err(NodeRpcError::TooLarge));
    let requests: Vec<_> = (0..256).map(|_| tokio::spawn(send(128 << 10))).collect();
    for _ in 0..256 {
        assert_eq!(next(&mut received).await, "called");
    }
    assert_eq!(send(1).await, Err(NodeRpcError::Busy));
    cluster.node(1).propose(create_group(1)).await.expect("a quorum");
    cluster.node(2).read().await.expect("a quorum");
    requests.iter().for_each(JoinHandle::abort);
    cluster.node(2).node_rpc().set_handler(Arc::new(Echo("two")));
    within("the permits are released", || requests.iter().all(JoinHandle::is_finished)).await;
    assert_eq!(send(1).await, Ok("two: ?".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_reply_becomes_an_error() {
    struct Large;
    impl NodeRpcHandler for Large {
        fn reply(&self, _: Bytes, _: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
            Box::pin(async { vec![0; (128 << 10) + 1].into() })
        }
    }
    let cluster = Cluster::start(3).await;
    cluster.node(2).node_rpc().set_handler(Arc::new(Large));
    let reply = cluster.node(1).node_rpc().request(NodeId::new(2), Bytes::new(), Instant::now() + LONG_TIMEOUT).await;
    assert_eq!(reply, Err(NodeRpcError::TooLarge));
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_node_cancels_its_requests() {
    let (mut cluster, request, _received) = waiting_request().await;
    cluster.stop(1).await;
    assert_eq!(request.await.expect("no panic"), Err(NodeRpcError::Stopped));
}
