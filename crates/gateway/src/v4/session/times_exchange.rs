//! Sends the times of agents' keepalives or events to all nodes, without the log.
//!
//! After each interval, an owner sends the new times to every node with a lease, in about three bytes per agent. The owner repeats
//! a request until the receiver has the times or loses its lease. If the receiver does not reply, the leader relays the request.
//! Both nodes can reach the leader, or they could not renew their leases.
//!
//! A node without a lease gets nothing, and a node that starts may have later times on its disk than the others. So two nodes copy
//! each other's times whenever either node gets its lease.

use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use minicbor::{Decode, Encode};
use muster_control::{Activity, AgentId, Control, Generation, Node, NodeId, Timestamp};
use muster_raft::{NodeRpc, NodeRpcHandler, NodeRpcTopic, Replica};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// Most agents in one request or reply. They fit into the limit of node RPC with any ids and times.
const PAGE: usize = 10_000;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval of the check for new leases, and delay after a failed request.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Time after which a node that did not reply gets requests directly again.
const RELAY_TIME: Duration = Duration::from_secs(60);

/// Most requests that wait for one node. Further ones are dropped, and later times replace them.
const BACKLOG: usize = 256;

/// Request to another node. Nodes of different versions exchange it, so the numbers must stay.
#[derive(Debug, Encode, Decode)]
enum Request {
    /// Add these times. The reply is empty.
    #[n(0)]
    Add(#[n(0)] Packed),
    /// Reply with the [`Page`] of the agents after this id.
    #[n(1)]
    Read(#[n(0)] AgentId),
    /// Send these times to that node. The reply is `true` if it has them.
    #[n(2)]
    Relay(#[n(0)] NodeId, #[n(1)] Packed),
}

/// Times of some agents that are later than those in the log.
#[derive(Debug, Encode, Decode)]
struct Page {
    #[n(0)]
    times: Packed,
    /// Id after which the next page starts, if there is one.
    #[n(1)]
    next: Option<AgentId>,
}

/// Times as small numbers, most of which take one byte.
#[derive(Clone, Debug, Encode, Decode)]
struct Packed {
    /// Newest time, in seconds since the Unix epoch.
    #[n(0)]
    newest: u64,
    /// Distance to the previous id, and seconds before `newest`.
    #[n(1)]
    steps: Vec<(u32, u32)>,
}

impl Packed {
    /// Packs times, which should be in order of the ids.
    fn new(times: &[(AgentId, Timestamp)]) -> Self {
        let newest = times.iter().map(|(_, at)| at.as_secs()).max().unwrap_or_default();
        let mut previous = 0;
        let steps = times.iter().map(|(agent, at)| {
            let distance = agent.get().wrapping_sub(std::mem::replace(&mut previous, agent.get()));
            (distance, u32::try_from(newest - at.as_secs()).unwrap_or(u32::MAX))
        });
        Self { newest, steps: steps.collect() }
    }

    fn unpack(&self) -> Vec<(AgentId, Timestamp)> {
        let mut id = 0_u32;
        let times = self.steps.iter().map(|(distance, age)| {
            id = id.wrapping_add(*distance);
            (AgentId::new(id), Timestamp::from_secs(self.newest.saturating_sub((*age).into())))
        });
        times.collect()
    }
}

/// This node's part of the exchange. It ends when it is dropped.
pub(super) struct TimesExchange {
    replica: Arc<Replica>,
    activity: Activity,
    /// The queue of each other node with a lease, and the task that sends it.
    sending: HashMap<NodeId, (mpsc::Sender<Arc<Packed>>, AbortOnDropHandle<()>)>,
    _copying: AbortOnDropHandle<()>,
}

impl TimesExchange {
    /// Starts to handle the requests of other nodes, and to copy their times.
    pub(super) fn start(replica: Replica, activity: Activity) -> Self {
        let copying = AbortOnDropHandle::new(tokio::spawn(copy_with_each_lease(replica.clone(), activity)));
        let replica = Arc::new(replica);
        rpc(&replica, activity).set_handler(Arc::new(Handler(Arc::downgrade(&replica), activity)));
        Self { replica, activity, sending: HashMap::new(), _copying: copying }
    }

    /// Adds times to the views of this node, and starts to send them to the others.
    pub(super) fn share(&mut self, times: &[(AgentId, Timestamp)]) {
        let (control, activity) = (self.replica.view().control, self.activity);
        self.sending.retain(|node, _| control.node(*node).is_some_and(|node| node.lease_until.is_some()));
        if times.is_empty() {
            return;
        }
        self.replica.add_times(activity, times);
        let pages: Vec<_> = times.chunks(PAGE).map(|page| Arc::new(Packed::new(page))).collect();
        for node in peers(&control, self.replica.node_id()).map(|node| node.id) {
            let (queue, _) = self.sending.entry(node).or_insert_with(|| {
                let (queue, waiting) = mpsc::channel(BACKLOG);
                (
                    queue,
                    AbortOnDropHandle::new(tokio::spawn(send_all(
                        Replica::clone(&self.replica),
                        activity,
                        node,
                        waiting,
                    ))),
                )
            });
            if pages.iter().any(|page| queue.try_send(Arc::clone(page)).is_err()) {
                tracing::debug!(peer = %node, "times dropped");
            }
        }
    }
}

/// Sends each page to a node until it has it. After a failure, the next attempt takes the other route.
async fn send_all(replica: Replica, activity: Activity, node: NodeId, mut waiting: mpsc::Receiver<Arc<Packed>>) {
    let (rpc, mut relay_until) = (rpc(&replica, activity), None);
    while let Some(page) = waiting.recv().await {
        loop {
            let is_relayed = relay_until.is_some_and(|until| Instant::now() < until);
            let leader = is_relayed.then(|| replica.status().leader).flatten();
            let (page, deadline) = (Packed::clone(&page), Instant::now() + REQUEST_TIMEOUT);
            let is_sent = match leader {
                Some(leader) => {
                    let reply = rpc.request(leader, encode(&Request::Relay(node, page)), deadline).await;
                    reply.is_ok_and(|reply| minicbor::decode(&reply).unwrap_or(false))
                }
                None => send(&rpc, node, page, deadline).await,
            };
            if is_sent {
                break;
            }
            tracing::debug!(peer = %node, is_relayed, "times not sent");
            relay_until = (!is_relayed).then(|| Instant::now() + RELAY_TIME);
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns whether the node has added the times.
async fn send(rpc: &NodeRpc, node: NodeId, page: Packed, deadline: Instant) -> bool {
    rpc.request(node, encode(&Request::Add(page)), deadline).await.is_ok()
}

/// Start of this node's lease, the generation of another node, and the start of that node's lease.
type Leases = (Option<Timestamp>, Generation, Option<Timestamp>);

/// Copies the times of each other node once for each pair of leases.
async fn copy_with_each_lease(replica: Replica, activity: Activity) {
    let mut copied = HashMap::new();
    loop {
        for (node, leases) in sources(&replica) {
            if copied.get(&node) != Some(&leases) && copy_from(&replica, activity, node).await.is_some() {
                copied.insert(node, leases);
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns the nodes to copy from. There are none while this process has no lease.
fn sources(replica: &Replica) -> Vec<(NodeId, Leases)> {
    let control = replica.view().control;
    let is_held = |node: &&Node| node.generation == replica.generation() && node.lease_until.is_some();
    let Some(own) = control.node(replica.node_id()).filter(is_held) else { return Vec::new() };
    let leases = |node: &Node| (node.id, (own.lease_changed_at, node.generation, node.lease_changed_at));
    peers(&control, own.id).map(leases).collect()
}

async fn copy_from(replica: &Replica, activity: Activity, node: NodeId) -> Option<()> {
    let (rpc, mut next) = (rpc(replica, activity), Some(AgentId::MANAGER));
    while let Some(after) = next {
        let reply = rpc.request(node, encode(&Request::Read(after)), Instant::now() + REQUEST_TIMEOUT).await.ok()?;
        let page: Page = minicbor::decode(&reply).ok()?;
        replica.add_times(activity, &page.times.unpack());
        next = page.next;
    }
    Some(())
}

/// Handles the requests of other nodes. The replica owns the handler, so `Weak` avoids a reference cycle.
struct Handler(Weak<Replica>, Activity);

impl NodeRpcHandler for Handler {
    fn reply(&self, request: Bytes, deadline: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let activity = self.1;
        let reply = match (self.0.upgrade(), minicbor::decode(&request)) {
            (Some(replica), Ok(Request::Add(times))) => {
                replica.add_times(activity, &times.unpack());
                Bytes::new()
            }
            (Some(replica), Ok(Request::Read(after))) => encode(&page(&replica.view().control, activity, after)),
            (Some(replica), Ok(Request::Relay(node, times))) => {
                let rpc = rpc(&replica, activity);
                return Box::pin(async move { encode(&send(&rpc, node, times, deadline).await) });
            }
            (None, _) | (_, Err(_)) => Bytes::new(),
        };
        Box::pin(std::future::ready(reply))
    }
}

fn page(control: &Control, activity: Activity, after: AgentId) -> Page {
    let times: Vec<_> = control.unlogged_times(activity, after).take(PAGE).collect();
    Page { times: Packed::new(&times), next: times.get(PAGE - 1).map(|(agent, _)| *agent) }
}

/// Returns the other nodes that have a lease.
fn peers(control: &Control, me: NodeId) -> impl Iterator<Item = &Node> {
    control.nodes().filter(move |node| node.id != me && node.lease_until.is_some())
}

fn rpc(replica: &Replica, activity: Activity) -> NodeRpc {
    replica.node_rpc().with_topic(match activity {
        Activity::Keepalive => NodeRpcTopic::Keepalives,
        Activity::Event => NodeRpcTopic::EventTimes,
    })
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
        assert_eq!(hex::encode(encode(&Request::Relay(NodeId::new(3), packed()))), "820282038218648282070082020a");
        let page = Page { times: packed(), next: Some(AgentId::new(9)) };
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
