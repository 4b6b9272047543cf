//! Linearizable reads at a leader that has lost its majority, and readers that are dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use muster_control::NodeId;
use tokio::time::{Instant, sleep};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use super::scripted_cluster::ScriptedCluster;
use crate::reads::{read_index, read_index_with};

/// Longest time without an acknowledged write after a leader has lost its majority. It covers several elections, because
/// two candidates can start at the same time.
const REPLACED_WITHIN: Duration = Duration::from_secs(10);

#[tokio::test(start_paused = true)]
async fn delayed_responses_to_earlier_requests_confirm_no_read() {
    let cluster = ScriptedCluster::start(3).await;
    // Both followers store an entry of node 1, and their responses are delayed.
    let (old, others) = (cluster.node(1), [2, 3]);
    others.into_iter().for_each(|node| cluster.hold_responses(node, 1));
    let before = cluster.last_log(1);
    assert_eq!(cluster.write(1).await, None);
    cluster.until("the followers have the entry", || others.iter().all(|node| cluster.last_log(*node) > before)).await;

    // They follow another leader, which acknowledges a change.
    cluster.cut(1, others);
    let acknowledged = cluster.write_among(others).await;

    // The responses arrive while node 1 confirms a read. The first one commits the entry, so node 1 sends the new
    // commit index. The second one is older than this request, and must not count as the response to it.
    let reading = tokio::spawn(async move { read_index(&old).await });
    sleep(Duration::from_millis(10)).await;
    for node in others {
        cluster.deliver_responses(node, 1);
        sleep(Duration::from_millis(10)).await;
    }
    let read = reading.await.expect("the read ends");
    assert!(read.is_none_or(|read| read >= acknowledged), "{acknowledged} was acknowledged, then {read:?} was read");
}

#[tokio::test(start_paused = true)]
async fn a_vote_confirms_the_leader_until_its_node_votes_again() {
    let cluster = ScriptedCluster::start(3).await;
    let (old, written) = (cluster.node(1), cluster.write_among([1]).await);
    // Node 1 can send no heartbeats, so only the vote can confirm it.
    cluster.cut(1, [2, 3]);
    assert_eq!(read_index_with(&old, vec![cluster.vote(2).await]).await, Some(written));
    let unknown = vec![(NodeId::new(2), 0)];
    assert_eq!(read_index_with(&old, unknown).await, None, "a node that has never voted confirms nothing");

    let acknowledged = cluster.write_among([2, 3]).await;
    let read = read_index_with(&old, vec![cluster.vote(2).await]).await;
    assert_eq!(read, None, "{acknowledged} was acknowledged by another leader");
}

#[tokio::test(start_paused = true)]
async fn votes_confirm_a_leader_only_as_a_majority() {
    let cluster = ScriptedCluster::start(5).await;
    let (leader, written) = (cluster.node(1), cluster.write_among([1]).await);
    cluster.cut(1, 2..=5);
    let votes = [cluster.vote(2).await, cluster.vote(3).await];
    assert_eq!(read_index_with(&leader, votes.to_vec()).await, Some(written));
    assert_eq!(read_index_with(&leader, votes[..1].to_vec()).await, None);
}

#[tokio::test(start_paused = true)]
async fn reads_do_not_sustain_a_leader_without_a_quorum() {
    let cluster = ScriptedCluster::start(5).await;
    // Node 5 has failed. Node 1 reaches node 2 only, which reaches nodes 3 and 4.
    cluster.cut(5, 1..5);
    cluster.cut(1, 3..5);
    let old = cluster.node(1);
    let readers = tokio::spawn(async move {
        loop {
            read_index(&old).await;
            sleep(Duration::from_millis(5)).await;
        }
    });
    let began = Instant::now();
    cluster.write_among(2..5).await;
    let elapsed = began.elapsed();
    readers.abort();
    assert!(elapsed < REPLACED_WITHIN, "no acknowledged write for {elapsed:?}");
}

/// Counts the errors that this thread logs.
#[derive(Clone, Default)]
struct ErrorCounter(Arc<AtomicUsize>);

impl Subscriber for ErrorCounter {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::ERROR
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, _: &Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[tokio::test(start_paused = true)]
async fn dropped_reader_causes_no_error() {
    let cluster = ScriptedCluster::start(1).await;
    let (node, errors) = (cluster.node(1), ErrorCounter::default());
    let _guard = tracing::subscriber::set_default(errors.clone());
    assert_eq!(read_index_with(&node, Vec::new()).now_or_never(), None, "the engine has not responded yet");
    // The engine handles requests in order, so it has handled the first one before this one.
    read_index_with(&node, Vec::new()).await.expect("the node leads alone");
    assert_eq!(errors.0.load(Ordering::Relaxed), 0);
}
