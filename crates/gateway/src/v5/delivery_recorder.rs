//! Proposes what the log has to know about commands: requests for permits, and results. Those of many agents share one
//! log entry.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_control::{AgentId, Change, LogIndex, MarkSent, Outcome, PerAgent, Receipt, Receipts, TaskOffer};
use muster_raft::{Proposed, Replica};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::limits::AgentRate;

/// Time for which requests and results are collected. Agents wait 10 s for a response.
const COLLECT_FOR: Duration = Duration::from_millis(100);

/// Delay before the next attempt if the log did not accept results.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Largest numbers of permits and results in one change. The smallest limit that the configuration permits for changes
/// is 64 KiB.
const PERMITS: usize = 1_000;
const RECEIPTS: usize = 40;

/// Collects requests and results, and proposes them in batches.
pub(crate) struct DeliveryRecorder {
    replica: Replica,
    pending: Mutex<Pending>,
    has_items: Notify,
    /// Limit for the results of each agent.
    rate: AgentRate,
}

#[derive(Default)]
struct Pending {
    permits: BTreeMap<AgentId, PermitRequest>,
    receipts: Vec<Receipt>,
}

/// Request for the permit to offer a command.
struct PermitRequest {
    offer: TaskOffer,
    /// Responses that wait for it.
    waiting: Vec<oneshot::Sender<LogIndex>>,
}

impl DeliveryRecorder {
    /// Creates an instance that proposes to `replica`.
    pub(crate) fn new(replica: Replica) -> Self {
        Self { replica, pending: Mutex::default(), has_items: Notify::new(), rate: AgentRate::default() }
    }

    /// Requests the permit for an offer. Returns the log index of the permit, or `None` if the log gives none.
    ///
    /// # Cancel safety
    /// A request without a caller is not proposed, unless that has begun.
    pub(crate) async fn permit(&self, offer: TaskOffer) -> Option<LogIndex> {
        let (sender, receiver) = oneshot::channel();
        {
            let mut pending = self.pending();
            let request = pending.permits.entry(offer.agent);
            let request = request.or_insert_with(|| PermitRequest { offer, waiting: Vec::new() });
            request.offer = offer;
            request.waiting.push(sender);
        }
        self.has_items.notify_one();
        receiver.await.ok()
    }

    /// Adds a result. It is proposed until the log accepts it. A command has one result, so an agent that sends hundreds
    /// loses nothing if the further ones are dropped.
    pub(crate) fn report(&self, receipt: Receipt) {
        if !self.rate.take(receipt.agent, receipt.command, Instant::now()) {
            return;
        }
        self.pending().receipts.push(receipt);
        self.has_items.notify_one();
    }

    /// Proposes the pending items until `stop`, and then once more.
    pub(crate) async fn run(&self, stop: CancellationToken) {
        while stop.run_until_cancelled(self.has_items.notified()).await.is_some() {
            sleep(COLLECT_FOR).await;
            if !self.propose().await {
                sleep(RETRY_DELAY).await;
                self.has_items.notify_one();
            }
        }
        self.propose().await;
    }

    /// Proposes all pending items. Returns `false` if some of them have to be proposed again.
    async fn propose(&self) -> bool {
        let Pending { permits, mut receipts } = std::mem::take(&mut *self.pending());
        let has_caller = |request: &PermitRequest| request.waiting.iter().any(|waiting| !waiting.is_closed());
        let mut permits: Vec<_> = permits.into_values().filter(has_caller).collect();
        while !permits.is_empty() {
            let rest = permits.split_off(permits.len().min(PERMITS));
            self.request(permits).await;
            permits = rest;
        }
        while !receipts.is_empty() {
            let rest = receipts.split_off(receipts.len().min(RECEIPTS));
            let change = Change::Receipts(Receipts { receipts: receipts.clone() });
            // The log ignores results that it has already.
            if let Err(error) = self.replica.propose(change).await {
                tracing::debug!(%error, "results of commands were not recorded");
                receipts.extend(rest);
                let mut pending = self.pending();
                receipts.append(&mut pending.receipts);
                pending.receipts = receipts;
                return false;
            }
            receipts = rest;
        }
        true
    }

    /// Requests permits in one change. Requests that the log refuses have no answer: the next response to the agent
    /// depends on the newer state.
    async fn request(&self, requests: Vec<PermitRequest>) {
        let sends = requests.iter().map(|request| request.offer.request()).collect();
        let proposed = self.replica.propose(Change::MarkSent(MarkSent { sends })).await;
        let Ok(Proposed { index, outcome: Outcome::Agents(PerAgent { refused, .. }) }) = proposed else { return };
        for PermitRequest { offer, waiting } in requests {
            // The refusals have the order of the requests.
            if refused.binary_search_by_key(&offer.agent, |refused| refused.agent).is_err() {
                waiting.into_iter().for_each(|waiting| _ = waiting.send(index));
            }
        }
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{CommandId, CommandKind, Epoch, Evidence, ShortText};

    use super::*;

    #[test]
    fn delivery_batch_stays_below_all_size_limits() {
        let (agent, epoch, command) = (AgentId::new(u32::MAX), Epoch::new(u64::MAX), CommandId::new(u64::MAX));
        let kind = CommandKind::Upgrade;
        let offer = TaskOffer { agent, epoch, command, kind, attempt: u32::MAX, is_permitted: false };
        let sends = vec![offer.request(); PERMITS];
        let evidence = Evidence::NotUpgraded(ShortText::truncated(&"x".repeat(2_000)));
        let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt: Some(u32::MAX) };
        let receipts = vec![receipt; RECEIPTS];
        for change in [Change::MarkSent(MarkSent { sends }), Change::Receipts(Receipts { receipts })] {
            assert!(change.to_bytes().len() <= 64 << 10, "{}", change.name());
        }
    }
}
