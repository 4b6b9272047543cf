//! Connections to peers.

use std::collections::HashMap;
use std::error::Error;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper_util::rt::TokioIo;
use muster_control::NodeId;
use rustls::pki_types::ServerName;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::http::Uri;
use tonic::codegen::{InterceptedService, Service};
use tonic::transport::{Channel, Endpoint};

use super::MESSAGE_BYTES_MAX;
use super::pace::Pace;
use super::replacement::ReplacedPeers;
use super::request_metadata::MetadataInterceptor;
use super::request_stream::RequestStream;
use super::restore_guard::RestoreGuard;
use super::tls::ClientTls;
use crate::config::ClusterId;
use crate::counters::Counters;
use crate::proto::peer_client::PeerClient as Generated;
use crate::store::Positions;
use crate::types::{MemberNode, StoreId};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which an idle connection is checked.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// The same for votes, heartbeats and reads, which must not wait for a dead connection.
const CONTROL_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for the response to a check. Peers that are paused or very busy also exceed it.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time after which a connection ends because the peer's network does not confirm the data.
const UNCONFIRMED_DATA_TIMEOUT: Duration = Duration::from_secs(2);
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

pub(crate) type Client = Generated<InterceptedService<Channel, MetadataInterceptor>>;

/// Connections to one peer. There are four, so that large transfers do not delay small urgent messages. Each one is
/// opened when it is first used, and reopened after a failure.
pub(crate) struct PeerClient {
    /// Votes, heartbeats and read index requests.
    pub(crate) control: Client,
    /// Log entries.
    pub(crate) log: Client,
    /// Snapshots and forwarded proposals.
    pub(crate) bulk: Client,
    /// Node RPC. It has its own connection, so it cannot delay the messages above.
    pub(crate) node_rpc: Client,
    /// Requests that linearizable reads need, on the control connection.
    pub(crate) reads: RequestStream,
    /// Forwarded proposals on the bulk connection.
    pub(crate) proposals: RequestStream,
    /// Pace of entries and heartbeats.
    pub(super) pace: Arc<Pace>,
    /// Whether the peer's disk is nearly full, by its last response.
    disk_is_full: AtomicBool,
    contact: Mutex<Contact>,
}

/// Time without a response to a heartbeat after which a peer counts as lost.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// Contact with a peer, by its responses to heartbeats.
#[derive(Default)]
struct Contact {
    /// Start of the first heartbeat without a response since the last response.
    silent_since: Option<Instant>,
    is_lost: bool,
}

impl PeerClient {
    /// Stores the result of a heartbeat that began at `began`. Logs once when a peer is lost, and once when it responds
    /// again.
    pub(super) fn record_heartbeat(
        &self,
        name: impl Fn() -> String,
        began: Instant,
        failure: Option<&impl std::fmt::Display>,
    ) {
        let mut contact = self.contact.lock().expect("no code panics while it holds this lock");
        let Some(error) = failure else {
            if std::mem::take(&mut *contact).is_lost {
                tracing::info!(peer = name(), "peer responds again");
            }
            return;
        };
        let silent_since = *contact.silent_since.get_or_insert(began);
        if !contact.is_lost && silent_since.elapsed() >= LOST_AFTER {
            contact.is_lost = true;
            tracing::warn!(peer = name(), %error, "peer does not respond to heartbeats");
        }
    }

    /// Checks whether the peer responded to the last heartbeat. It counts as responding until one fails.
    pub(crate) fn responds(&self) -> bool {
        self.contact.lock().expect("no code panics while it holds this lock").silent_since.is_none()
    }

    /// Stores the disk status from the peer's last response.
    pub(super) fn record_disk_status(&self, is_full: bool) {
        self.disk_is_full.store(is_full, Ordering::Relaxed);
    }
}

/// A peer, with the address and disk of its connections.
struct Known {
    address: String,
    store: Option<StoreId>,
    client: Arc<PeerClient>,
}

/// Connections to all peers, by node id.
pub(crate) struct Peers {
    tls: ClientTls,
    cluster: ClusterId,
    me: (NodeId, StoreId),
    counters: Arc<Counters>,
    guard: RestoreGuard,
    replaced: ReplacedPeers,
    clients: Mutex<HashMap<NodeId, Known>>,
    paces: Mutex<HashMap<NodeId, Arc<Pace>>>,
    /// Runtime that runs the connections.
    runtime: Handle,
}

impl Peers {
    /// Must be called in the runtime that will run the connections.
    pub(crate) fn new(
        tls: ClientTls,
        cluster: ClusterId,
        me: (NodeId, StoreId),
        positions: Positions,
        counters: Arc<Counters>,
    ) -> Self {
        let (guard, runtime) = (RestoreGuard::new(me, positions), Handle::current());
        let (replaced, clients, paces) = Default::default();
        Self { tls, cluster, me, counters, guard, replaced, clients, paces, runtime }
    }

    pub(crate) fn me(&self) -> NodeId {
        self.me.0
    }

    pub(crate) fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    /// Returns the certificates for new connections.
    pub(crate) fn tls(&self) -> &ClientTls {
        &self.tls
    }

    /// Returns the check that votes, heartbeats and entries have to pass.
    pub(crate) fn guard(&self) -> &RestoreGuard {
        &self.guard
    }

    /// Returns the peers whose hosts have restored a backup.
    pub(crate) fn replaced(&self) -> &ReplacedPeers {
        &self.replaced
    }

    /// Returns the connections to a member.
    pub(crate) fn member(&self, node: NodeId, peer: &MemberNode) -> Arc<PeerClient> {
        self.client(node, &peer.address, Some(peer.store))
    }

    /// Returns the pace of the messages to a member.
    pub(crate) fn pace(&self, node: NodeId) -> Arc<Pace> {
        Arc::clone(self.paces.lock().expect("no code panics while it holds this lock").entry(node).or_default())
    }

    /// Checks whether a member has free disk space, by its last response.
    pub(crate) fn has_disk_space(&self, node: NodeId) -> bool {
        let clients = self.clients.lock().expect("no code panics while it holds this lock");
        clients.get(&node).is_some_and(|known| !known.client.disk_is_full.load(Ordering::Relaxed))
    }

    /// Returns the connections to a node whose disk id is not known yet.
    pub(crate) fn non_member(&self, node: NodeId, address: &str) -> Arc<PeerClient> {
        self.client(node, address, None)
    }

    /// Closes the connections of [`Peers::non_member`] after their last use. Otherwise their checks would go on for ever.
    pub(crate) fn close_non_members(&self) {
        self.clients.lock().expect("no code panics while it holds this lock").retain(|_, known| known.store.is_some());
    }

    fn client(&self, node: NodeId, address: &str, store: Option<StoreId>) -> Arc<PeerClient> {
        let mut clients = self.clients.lock().expect("no code panics while it holds this lock");
        if let Some(known) = clients.get(&node)
            && known.address == address
            && known.store == store
        {
            return Arc::clone(&known.client);
        }
        let client = Arc::new(self.connect(node, address, store, self.me.1));
        clients.insert(node, Known { address: address.to_owned(), store, client: Arc::clone(&client) });
        client
    }

    /// Returns a connection for Hello requests to an address that a client has named. The recipient may be no member, so
    /// the requests do not contain the id of this disk.
    pub(crate) fn probe(&self, node: NodeId, address: &str, store: Option<StoreId>) -> Client {
        self.connect(node, address, store, StoreId::random()).control
    }

    fn connect(&self, node: NodeId, address: &str, store: Option<StoreId>, own_store: StoreId) -> PeerClient {
        let _runtime = self.runtime.enter();
        let connect = |keepalive_interval| {
            let connector = Connector {
                address: address.to_owned(),
                node,
                tls: self.tls.clone(),
                replaced: self.replaced.clone(),
                counters: Arc::clone(&self.counters),
            };
            let channel = Endpoint::from_static("http://peer")
                .http2_keep_alive_interval(keepalive_interval)
                .keep_alive_timeout(KEEPALIVE_TIMEOUT)
                .keep_alive_while_idle(true)
                .initial_stream_window_size(STREAM_WINDOW_BYTES)
                .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
                .connect_with_connector_lazy(connector);
            Generated::with_interceptor(
                channel,
                MetadataInterceptor::new(&self.cluster, (self.me.0, own_store), (node, store)),
            )
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
        };
        let (control, bulk) = (connect(CONTROL_KEEPALIVE_INTERVAL), connect(KEEPALIVE_INTERVAL));
        PeerClient {
            reads: RequestStream::new(control.clone(), self.runtime.clone()),
            proposals: RequestStream::new(bulk.clone(), self.runtime.clone()),
            control,
            log: connect(KEEPALIVE_INTERVAL),
            bulk,
            node_rpc: connect(KEEPALIVE_INTERVAL),
            pace: self.pace(node),
            disk_is_full: AtomicBool::default(),
            contact: Mutex::default(),
        }
    }
}

/// Checks whether a failed call certainly did not reach its handler.
pub(crate) fn never_arrived(status: &tonic::Status) -> bool {
    // The authorization refuses a call before the handler.
    status.code() == tonic::Code::PermissionDenied || never_connected(status)
}

/// Checks whether a call failed because there was no connection.
pub(super) fn never_connected(status: &tonic::Status) -> bool {
    let mut cause = status.source();
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}

/// Connects to one address, and accepts only one node there.
#[derive(Clone)]
struct Connector {
    address: String,
    node: NodeId,
    tls: ClientTls,
    replaced: ReplacedPeers,
    counters: Arc<Counters>,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let this = self.clone();
        // With the timeout of `Endpoint`, `never_connected` would not recognize the error.
        Box::pin(async move { timeout(CONNECT_TIMEOUT, this.connect()).await? })
    }
}

impl Connector {
    async fn connect(&self) -> io::Result<TokioIo<TlsStream<TcpStream>>> {
        let tcp = TcpStream::connect(&self.address).await?;
        tcp.set_nodelay(true)?;
        SockRef::from(&tcp).set_tcp_user_timeout(Some(UNCONFIRMED_DATA_TIMEOUT))?;
        let name = ServerName::try_from("peer").expect("the name is valid; the verifier checks the node id instead");
        let connector = TlsConnector::from(self.tls.towards(self.node).map_err(io::Error::other)?);
        let tls = connector.connect(name, tcp).await?;
        if self.tls.is_replaced(tls.get_ref().1) {
            self.replaced.add(self.node);
            return Err(io::Error::other("its host has restored a backup, and runs a new cluster"));
        }
        self.counters.peer_connections.increment();
        Ok(TokioIo::new(tls))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::peer::tls::tests::{certified, cluster};
    use crate::proto;

    #[tokio::test(start_paused = true)]
    async fn peer_with_a_stalled_handshake_is_not_connected() {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = silent.local_addr().expect("an address").to_string();
        let [tls] = certified([(2020, 2120)]);
        let tls = ClientTls::new(&tls, &cluster()).expect("usable");
        let peers =
            Peers::new(tls, cluster(), (NodeId::new(1), StoreId::random()), Positions::default(), Arc::default());
        let peer = peers.non_member(NodeId::new(2), &address);
        let error = peer.control.clone().vote(proto::VoteRequest::default()).await.expect_err("no response");
        assert!(never_connected(&error), "{error:?}");
    }
}
