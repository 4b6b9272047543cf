//! Sends the keepalives that are withheld from the log to all nodes.
//!
//! An owner sends those of each interval to every node with a lease, with about three bytes for each. Nothing is sent
//! again: the next keepalive replaces a lost one, and the last one enters the log. Only the last keepalives of a failed
//! owner do neither. So a node that gets its lease copies the times of another node.

use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use minicbor::{Decode, Encode};
use muster_control::{AgentId, Control, FeatureLevel, Node, NodeId, Timestamp};
use muster_raft::{NodeRpc, NodeRpcHandler, NodeRpcTopic, Replica};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// Most agents in one request or reply. They fit into the limit of node RPC with any ids and times.
const PAGE: usize = 10_000;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval of the check whether this node has a new lease.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Request to another node. Nodes of different versions exchange it, so the numbers must stay.
#[derive(Debug, Encode, Decode)]
enum Request {
    /// Add these keepalives. The reply is empty.
    #[n(0)]
    Add(#[n(0)] Packed),
    /// Reply with the [`Page`] of the agents after this id.
    #[n(1)]
    Read(#[n(0)] AgentId),
}

/// Keepalives of some agents that are later than those in the log.
#[derive(Debug, Encode, Decode)]
struct Page {
    #[n(0)]
    keepalives: Packed,
    /// Id after which the next page starts, if there is one.
    #[n(1)]
    next: Option<AgentId>,
}

/// Keepalives as small numbers, most of which take one byte.
#[derive(Debug, Encode, Decode)]
struct Packed {
    /// Newest time, in seconds since the Unix epoch.
    #[n(0)]
    newest: u64,
    /// Distance to the previous id, and seconds before `newest`.
    #[n(1)]
    steps: Vec<(u32, u32)>,
}

impl Packed {
    /// Packs keepalives, which should be in order of the ids.
    fn new(keepalives: &[(AgentId, Timestamp)]) -> Self {
        let newest = keepalives.iter().map(|(_, at)| at.as_secs()).max().unwrap_or_default();
        let mut previous = 0;
        let steps = keepalives.iter().map(|(agent, at)| {
            let distance = agent.get().wrapping_sub(std::mem::replace(&mut previous, agent.get()));
            (distance, u32::try_from(newest - at.as_secs()).unwrap_or(u32::MAX))
        });
        Self { newest, steps: steps.collect() }
    }

    fn unpack(&self) -> Vec<(AgentId, Timestamp)> {
        let mut id = 0_u32;
        let keepalives = self.steps.iter().map(|(distance, age)| {
            id = id.wrapping_add(*distance);
            (AgentId::new(id), Timestamp::from_secs(self.newest.saturating_sub((*age).into())))
        });
        keepalives.collect()
    }
}

/// This node's part of the exchange. It ends when it is dropped.
pub(super) struct KeepaliveExchange {
    replica: Arc<Replica>,
    /// Requests in flight. A node that does not reply gets no further ones meanwhile.
    sending: HashMap<NodeId, AbortOnDropHandle<()>>,
    _copying: AbortOnDropHandle<()>,
}

impl KeepaliveExchange {
    /// Starts to handle the requests of other nodes, and to copy their times.
    pub(super) fn start(replica: Replica) -> Self {
        let copying = AbortOnDropHandle::new(tokio::spawn(copy_with_each_lease(replica.clone())));
        let replica = Arc::new(replica);
        rpc(&replica).set_handler(Arc::new(Handler(Arc::downgrade(&replica))));
        Self { replica, sending: HashMap::new(), _copying: copying }
    }

    /// Adds keepalives to the views of this node, and starts to send them to the others.
    pub(super) fn share(&mut self, keepalives: &[(AgentId, Timestamp)]) {
        if keepalives.is_empty() {
            return;
        }
        self.replica.add_keepalives(keepalives);
        let requests: Arc<[Bytes]> =
            keepalives.chunks(PAGE).map(|page| encode(&Request::Add(Packed::new(page)))).collect();
        self.sending.retain(|_, task| !task.is_finished());
        let control = self.replica.view().control;
        for node in peers(&control, self.replica.node_id()).map(|node| node.id) {
            let sending = send(rpc(&self.replica), node, Arc::clone(&requests));
            self.sending.entry(node).or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(sending)));
        }
    }
}

async fn send(rpc: NodeRpc, node: NodeId, requests: Arc<[Bytes]>) {
    for request in requests.iter() {
        if let Err(error) = rpc.request(node, request.clone(), Instant::now() + REQUEST_TIMEOUT).await {
            tracing::debug!(peer = %node, %error, "keepalives not sent");
            return;
        }
    }
}

/// Copies the times of another node whenever this one gets its lease. Without a lease, it was sent none.
async fn copy_with_each_lease(replica: Replica) {
    let mut copied_for = None;
    loop {
        let (lease, sources) = lease_and_sources(&replica);
        if lease.is_some() && lease != copied_for && copy_from_any(&replica, sources).await {
            copied_for = lease;
        }
        sleep(LEASE_CHECK_INTERVAL).await;
    }
}

/// Returns since when this process has its lease, and the nodes to copy from. The one with the oldest lease is first,
/// because it has missed the least.
fn lease_and_sources(replica: &Replica) -> (Option<Timestamp>, Vec<NodeId>) {
    let control = replica.view().control;
    let is_held = |node: &&Node| node.generation == replica.generation() && node.lease_until.is_some();
    let own = control.node(replica.node_id()).filter(is_held);
    let mut sources: Vec<_> = peers(&control, replica.node_id()).collect();
    sources.retain(|_| control.feature_level() >= FeatureLevel::V0_3);
    sources.sort_by_key(|node| node.lease_changed_at);
    (own.and_then(|node| node.lease_changed_at), sources.iter().map(|node| node.id).collect())
}

/// Returns whether one of the nodes gave all its times, or there is no node.
async fn copy_from_any(replica: &Replica, sources: Vec<NodeId>) -> bool {
    for node in &sources {
        if copy_from(replica, *node).await.is_some() {
            return true;
        }
        tracing::debug!(peer = %node, "keepalives not copied");
    }
    sources.is_empty()
}

async fn copy_from(replica: &Replica, node: NodeId) -> Option<()> {
    let (rpc, mut next) = (rpc(replica), Some(AgentId::MANAGER));
    while let Some(after) = next {
        let reply = rpc.request(node, encode(&Request::Read(after)), Instant::now() + REQUEST_TIMEOUT).await.ok()?;
        let page: Page = minicbor::decode(&reply).ok()?;
        replica.add_keepalives(&page.keepalives.unpack());
        next = page.next;
    }
    Some(())
}

/// Handles the requests of other nodes. The replica owns the handler, so `Weak` avoids a reference cycle.
struct Handler(Weak<Replica>);

impl NodeRpcHandler for Handler {
    fn reply(&self, request: Bytes, _: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let reply = match (self.0.upgrade(), minicbor::decode(&request)) {
            (Some(replica), Ok(Request::Add(keepalives))) => {
                replica.add_keepalives(&keepalives.unpack());
                Bytes::new()
            }
            (Some(replica), Ok(Request::Read(after))) => encode(&page(&replica.view().control, after)),
            (None, _) | (_, Err(_)) => Bytes::new(),
        };
        Box::pin(std::future::ready(reply))
    }
}

fn page(control: &Control, after: AgentId) -> Page {
    let agents: Vec<_> = control.agents().after(after).take(PAGE).collect();
    let later = agents.iter().filter_map(|agent| {
        let at = control.keepalive_times().get(agent.id).filter(|at| Some(*at) > agent.last_keepalive)?;
        Some((agent.id, at))
    });
    Page { keepalives: Packed::new(&later.collect::<Vec<_>>()), next: agents.get(PAGE - 1).map(|agent| agent.id) }
}

/// Returns the other nodes that have a lease.
fn peers(control: &Control, me: NodeId) -> impl Iterator<Item = &Node> {
    control.nodes().filter(move |node| node.id != me && node.lease_until.is_some())
}

fn rpc(replica: &Replica) -> NodeRpc {
    replica.node_rpc().with_topic(NodeRpcTopic::Keepalives)
}

fn encode(message: &impl Encode<()>) -> Bytes {
    minicbor::to_vec(message).expect("writing to a vector does not fail").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the size of a request with a full page, after checking that it has the same keepalives.
    fn size_of_page(keepalive: impl Fn(u32) -> (u32, u32)) -> usize {
        let numbers = (1..).take(PAGE).map(keepalive);
        let keepalives: Vec<_> =
            numbers.map(|(id, secs)| (AgentId::new(id), Timestamp::from_secs(secs.into()))).collect();
        let bytes = encode(&Request::Add(Packed::new(&keepalives)));
        let Ok(Request::Add(packed)) = minicbor::decode(&bytes) else { panic!("the request does not decode") };
        assert_eq!(packed.unpack(), keepalives);
        bytes.len()
    }

    #[test]
    fn messages_keep_their_encoding() {
        let keepalives = [(7, 100), (9, 90)].map(|(id, secs)| (AgentId::new(id), Timestamp::from_secs(secs)));
        let packed = || Packed::new(&keepalives);
        assert_eq!(hex::encode(encode(&Request::Add(packed()))), "8200818218648282070082020a");
        assert_eq!(hex::encode(encode(&Request::Read(AgentId::new(7)))), "82018107");
        let page = Page { keepalives: packed(), next: Some(AgentId::new(9)) };
        assert_eq!(hex::encode(encode(&page)), "828218648282070082020a09");
    }

    #[test]
    fn keepalive_takes_three_bytes_between_nodes() {
        assert!(size_of_page(|number| (number * 12, 1_700_000_000 + number % 5)) < 3 * PAGE + 32);
    }

    #[test]
    fn page_of_sparse_ids_and_old_times_fits_a_request() {
        assert!(size_of_page(|number| (number * 400_000, number * 100_000)) < 128 << 10);
    }
}
