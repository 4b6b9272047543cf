//! Sends the notifications of the cluster to one receiver, while this node leads or stands in for the leader.
//!
//! The state contains the notifications that wait for a receiver, so a new leader continues. After the receiver has
//! accepted a notification, an entry in the log records this. If the leader fails between the two, or if the response
//! of the receiver gets lost, the notification is sent again with the same id.
//!
//! If a mail server refuses some recipients for now, only they get the mail later. The log contains the others.
//!
//! If a webhook responds with `Retry-After`, it gets nothing for this time. Each receiver has its own task, so the others do
//! not wait. The log does not contain this time: a new leader sends one request to learn it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use muster_control::{
    Change, Control, LogIndex, Notification, NotifyChange, ReceiverFailure, RecordNotification, RecordRecipients,
    ShortText,
};
use muster_net::Backoff;
use muster_raft::Replica;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::cluster_receivers;
use crate::message::Message;
use crate::metrics::Metrics;
use crate::receiver::{Accepted, Receiver, SendError};

/// Interval for checking whether notifications wait. The check reads memory only.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Delay after a failed attempt.
pub(crate) const BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(600) };

/// Task for one receiver.
pub(crate) struct Sender {
    replica: Replica,
    receiver: Receiver,
    metrics: Metrics,
    /// Failed attempts in a row.
    failures: u32,
    /// Time of the next attempt, if the last one failed.
    retry_at: Instant,
    /// End of the time in which the receiver wants no request, not even for a new notification.
    suspended_until: Option<Instant>,
    /// Newest notification of the last attempt. A newer one does not wait for the end of the delay.
    newest: LogIndex,
    /// Notifications that the receiver has accepted, but the log does not contain this yet.
    unrecorded: BTreeSet<LogIndex>,
    /// Recipients of a mail that have accepted it, for each notification that still waits.
    reached: BTreeMap<LogIndex, BTreeSet<ShortText>>,
}

impl Sender {
    pub(crate) fn new(replica: Replica, receiver: Receiver, metrics: Metrics) -> Self {
        Self {
            replica,
            receiver,
            metrics,
            failures: 0,
            retry_at: Instant::now(),
            suspended_until: None,
            newest: LogIndex::default(),
            unrecorded: BTreeSet::new(),
            reached: BTreeMap::new(),
        }
    }

    fn may_retry(&self) -> bool {
        self.failures == 0 || Instant::now() >= self.retry_at
    }

    /// Returns whether this node is the one that sends to the receiver.
    fn has_turn(&self) -> bool {
        let sender = |leader| cluster_receivers::sender(&self.replica.view().control, leader, self.receiver.name());
        self.replica.leads() || self.replica.status().leader.map(sender) == Some(self.replica.node_id())
    }

    /// Runs until `stop` is cancelled. It does not interrupt an attempt, because its result has to be recorded.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick() => {}
            }
            // Also if another node leads now, so that it does not repeat these notifications.
            if !self.unrecorded.is_empty() && !self.record(None).await {
                continue;
            }
            if !self.has_turn() {
                self.failures = 0;
                continue;
            }
            if self.suspended_until.is_some_and(|end| Instant::now() < end) {
                continue;
            }
            let newest = self.waiting(&self.replica.view().control).last().map(|waiting| waiting.id);
            if newest.is_some_and(|newest| self.may_retry() || newest > self.newest) {
                self.send_all(&stop).await;
            }
        }
    }

    /// Returns the notifications that wait for this receiver, the oldest first.
    fn waiting(&self, control: &Control) -> Vec<Notification> {
        let now = self.replica.now();
        let waits = |notification: &&Notification| {
            notification.waits_for(self.receiver.name(), now) && !self.unrecorded.contains(&notification.id)
        };
        control.notifications().iter().filter(waits).cloned().collect()
    }

    /// Sends all waiting notifications, until the receiver accepts no more.
    async fn send_all(&mut self, stop: &CancellationToken) {
        // The view of this node may be older than the last record of an earlier leader.
        let Ok(view) = self.replica.read().await else { return };
        let known = view.control.notifications().failure(self.receiver.name()).cloned();
        let mut failure: Option<ReceiverFailure> = None;
        let (mut is_refused_for_now, mut has_progress) = (false, false);
        let waiting = self.waiting(&view.control);
        self.reached.retain(|id, _| waiting.iter().any(|notification| notification.id == *id));
        self.newest = waiting.last().map_or(self.newest, |newest| newest.id);
        let mut round = Round::new(waiting);
        while let Some(notification) = round.waiting.pop_front() {
            if stop.is_cancelled() || !self.has_turn() {
                break;
            }
            let sent = self.send(&notification).await;
            round.record(sent.is_ok());
            match sent {
                // The others have the mail, so this is no failure of the receiver.
                Ok(Accepted { refused_for_now: Some(_), .. }) => is_refused_for_now = true,
                Ok(_) => {
                    self.unrecorded.insert(notification.id);
                    self.record(failure.clone()).await;
                    has_progress = true;
                }
                Err(error) => {
                    let new = || ReceiverFailure {
                        since: self.replica.now(),
                        error: ShortText::truncated(&error.to_string()),
                    };
                    failure.get_or_insert_with(|| known.clone().unwrap_or_else(new));
                    if let Some(retry_after) = error.retry_after {
                        self.suspended_until = Some(Instant::now() + retry_after);
                        // A receiver that only limits its rate gets the next notification as soon as it allows.
                        if has_progress {
                            self.failures = 0;
                        }
                        break;
                    }
                }
            }
        }
        if failure.is_none() && !is_refused_for_now {
            self.failures = 0;
            return;
        }
        self.retry_at = Instant::now() + BACKOFF.delay(self.failures);
        self.failures = self.failures.saturating_add(1);
        // One entry for each outage, not for each attempt.
        let is_known = self.replica.view().control.notifications().failure(self.receiver.name()).is_some();
        if failure.is_some() != is_known {
            self.record(failure).await;
        }
    }

    async fn send(&mut self, notification: &Notification) -> Result<Accepted, SendError> {
        let message = Message::new(self.replica.cluster_id().as_str(), notification);
        let reached = self.reached.entry(notification.id).or_default();
        reached.extend(notification.recipients(self.receiver.name()).iter().cloned());
        let sent = self.receiver.send(&message, self.replica.now(), reached).await;
        let (receiver, retry_in) = (self.receiver.name(), BACKOFF.delay(self.failures));
        let is_complete = matches!(sent, Ok(Accepted { refused_for_now: None, .. }));
        self.metrics.count(receiver, is_complete);
        match &sent {
            Ok(Accepted { refused_for_now: None, .. }) => {
                tracing::info!(receiver, id = message.id, kind = message.kind, "notification sent");
            }
            Ok(Accepted { refused_for_now: Some(refusal), .. }) => {
                tracing::warn!(
                    receiver,
                    id = message.id,
                    refusal,
                    ?retry_in,
                    "notification not sent to all recipients"
                );
            }
            Err(error) => {
                let retry_in = retry_in.max(error.retry_after.unwrap_or_default());
                tracing::warn!(receiver, id = message.id, %error, ?retry_in, "notification not sent");
            }
        }
        if !is_complete {
            self.record_recipients(notification).await;
        }
        sent
    }

    /// Records which recipients have accepted a mail, so that the next leader does not send it to them again.
    async fn record_recipients(&self, notification: &Notification) {
        let reached = self.reached.get(&notification.id).into_iter().flatten();
        let recipients: Vec<_> = reached.cloned().collect();
        if recipients.len() == notification.recipients(self.receiver.name()).len() {
            return;
        }
        let receiver = ShortText::truncated(self.receiver.name());
        let record = RecordRecipients { receiver, notification: notification.id, recipients };
        let change = NotifyChange::RecordRecipients(record);
        if let Err(error) = self.replica.propose(Change::Notify(change)).await {
            tracing::warn!(receiver = self.receiver.name(), %error, "result of a notification not recorded");
        }
    }

    /// Records the accepted notifications and the failure of the receiver. Returns whether the log contains them.
    async fn record(&mut self, failure: Option<ReceiverFailure>) -> bool {
        let receiver = ShortText::truncated(self.receiver.name());
        let sent = self.unrecorded.iter().copied().collect();
        let change = NotifyChange::Record(RecordNotification { receiver, sent, failure });
        match self.replica.propose(Change::Notify(change)).await {
            Ok(_) => {
                self.unrecorded.clear();
                true
            }
            Err(error) => {
                tracing::warn!(receiver = self.receiver.name(), %error, "result of a notification not recorded");
                false
            }
        }
    }
}

/// Notifications in the order in which they are sent, the oldest first.
///
/// If the receiver does not accept one, the newest follows. It shows whether the receiver accepts others. So a
/// notification that the receiver cannot process does not block the others until it expires.
struct Round<T> {
    waiting: VecDeque<T>,
    /// Whether the last attempt failed.
    has_failed: bool,
}

impl<T> Round<T> {
    fn new(waiting: Vec<T>) -> Self {
        Self { waiting: waiting.into(), has_failed: false }
    }

    /// Records the result of an attempt. The second failure in a row ends the round.
    fn record(&mut self, is_accepted: bool) {
        if !is_accepted && self.has_failed {
            self.waiting.clear();
        } else if !is_accepted && let Some(newest) = self.waiting.pop_back() {
            self.waiting.push_front(newest);
        }
        self.has_failed = !is_accepted;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_notification_does_not_block_later_ones() {
        let sent = |accepts: fn(u32) -> bool| {
            let (mut round, mut sent) = (Round::new(vec![1, 2, 3, 4, 5]), Vec::new());
            while let Some(notification) = round.waiting.pop_front() {
                sent.push(notification);
                round.record(accepts(notification));
            }
            sent
        };
        assert_eq!(sent(|_| true), [1, 2, 3, 4, 5]);
        assert_eq!(sent(|notification| notification != 1), [1, 5, 2, 3, 4]);
        assert_eq!(sent(|notification| notification > 2), [1, 5, 2, 4, 3]);
        assert_eq!(sent(|_| false), [1, 5], "the receiver does not work");
    }
}
