//! Tells one receiver that this node has no quorum. The log accepts no notification then, so each node sends its own.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use muster_control::{ShortText, Timestamp};
use muster_raft::Replica;
use tokio::time::sleep;

use crate::config::ReceiverConfig;
use crate::message::Message;
use crate::metrics::Metrics;
use crate::receiver::{Accepted, Receiver};
use crate::sender::BACKOFF;

/// Interval for checking whether the node has a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Shortest time without a leader that is reported. An election needs less.
const MIN_DELAY: Duration = Duration::from_secs(10);

/// Returns whether a receiver gets the message. It stands in for `lost_node`, which needs a quorum.
pub(crate) fn is_wanted(receiver: &ReceiverConfig) -> bool {
    receiver.kinds.is_empty() || receiver.kinds.iter().any(|kind| ["no_quorum", "lost_node"].contains(&kind.as_str()))
}

/// Sends one message for each outage that lasts for `delay`, and retries while the outage lasts. Runs until it is cancelled.
pub(crate) async fn run(replica: Replica, receiver: Receiver, delay: Duration, metrics: Metrics) {
    loop {
        // A node without members has not joined its cluster yet.
        let lacks_quorum = || {
            let status = replica.status();
            status.leader.is_none() && !status.members.is_empty()
        };
        let (mut due_at, mut failures) = (Some(Instant::now() + delay.max(MIN_DELAY)), 0);
        let (since, mut reached) = (replica.now(), BTreeSet::<ShortText>::new());
        while lacks_quorum() {
            if due_at.is_some_and(|due_at| due_at <= Instant::now()) {
                let (name, message) = (receiver.name(), message(&replica, since));
                let sent = receiver.send(&message, replica.now(), &mut reached).await;
                let failure = match sent {
                    Ok(Accepted { refused_for_now, .. }) => refused_for_now.map(|refusal| (refusal, None)),
                    Err(error) => Some((error.to_string(), error.retry_after)),
                };
                metrics.count(name, failure.is_none());
                due_at = None;
                if let Some((error, retry_after)) = failure {
                    let retry_in = BACKOFF.delay(failures).max(retry_after.unwrap_or_default());
                    tracing::warn!(receiver = name, id = message.id, error, ?retry_in, "notification not sent");
                    (due_at, failures) = (Some(Instant::now() + retry_in), failures.saturating_add(1));
                } else {
                    tracing::info!(receiver = name, id = message.id, kind = message.kind, "notification sent");
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn message(replica: &Replica, since: Timestamp) -> Message {
    let (cluster, id) = (replica.cluster_id().as_str().to_owned(), replica.node_id());
    let node = replica.view().control.node_label(id);
    Message {
        id: format!("{cluster}-no-quorum-{id}-{}", since.as_millis()),
        kind: "no_quorum".to_owned(),
        severity: "critical",
        cluster,
        at: since,
        title: format!("No quorum on {node}"),
        detail: "The node cannot reach a majority of the voters, so logins and changes fail on it. Start the missing nodes, \
                 and do not restart a running node. For next steps, run on its host: muster problems --advice"
            .to_owned(),
        count: 1,
        examples: vec![node],
    }
}
