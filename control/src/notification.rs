//! Notifications: messages of the cluster about conditions that an operator has to know, such as a lost node.
//!
//! The leader finds the conditions and sends the notifications. The state stores what the next leader needs to
//! continue: the conditions that were reported, and the receivers that got each notification.

mod agent_listener;
mod apply;
mod backup;
mod change;
mod host_facts;
mod kind;
mod node_facts;

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::base::{LogIndex, Millis, NodeId, Shared, ShortText, Timestamp, levels};

pub use agent_listener::AgentListener;
pub use backup::{BackupFailure, BackupStatus, ReportBackups};
pub use change::{NewNotification, NotifyChange, RecordNotification, RecordRecipients, ReportConditions};
pub use host_facts::{HostFacts, LocalEdit, ReceiverFact, SettingsDigest};
pub use kind::{KindName, NotificationKind};
pub use node_facts::{
    AgentPorts, CertificateFact, InterfaceFault, LowDiskSpace, NodeFacts, OpenEnrollment, RefusedCertificate,
    WorkingAnalysis, WrongClock,
};

/// Largest number of stored notifications. The oldest ones are removed first.
const MAX_NOTIFICATIONS: usize = 500;

/// A condition: its kind, and the id of the object that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ConditionKey {
    /// Kind of the condition.
    #[n(0)]
    pub kind: NotificationKind,
    /// Id of the object, such as a node, a command or an agent. Zero for the cluster.
    #[n(1)]
    pub object: u64,
}
levels! { struct ConditionKey { FLEET_MAINTENANCE: kind, object } }

/// A condition that a notification has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportedCondition {
    /// The condition.
    #[n(0)]
    pub key: ConditionKey,
    /// Number that distinguishes this occurrence of the condition from earlier ones, for example its start.
    #[n(1)]
    pub occurrence: u64,
}
levels! { struct ReportedCondition { FLEET_MAINTENANCE: key, occurrence } }

/// Text of a notification.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NotificationText {
    /// Kind of the notification.
    #[n(0)]
    pub kind: NotificationKind,
    /// Whether an operator has to act at once.
    #[n(1)]
    pub is_critical: bool,
    /// The condition in one sentence.
    #[n(2)]
    pub title: ShortText,
    /// Effect of the condition, and what to do.
    #[n(3)]
    pub detail: ShortText,
    /// Number of objects that have the condition.
    #[n(4)]
    pub count: u32,
    /// The first of these objects.
    #[n(5)]
    pub examples: Vec<ShortText>,
}
levels! { struct NotificationText { FLEET_MAINTENANCE: kind, is_critical, title, detail, count, examples } }

/// A notification, and its state for each receiver.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Notification {
    /// Log index of the change that created the notification. It identifies the notification for receivers.
    #[n(0)]
    pub id: LogIndex,
    /// Time of this change.
    #[n(1)]
    pub at: Timestamp,
    /// Text of the notification.
    #[n(2)]
    pub text: Shared<NotificationText>,
    /// Receivers of the notification.
    #[n(3)]
    pub receivers: Vec<NotificationReceiver>,
}

/// A receiver of one notification.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NotificationReceiver {
    /// Name of the receiver in the configuration.
    #[n(0)]
    pub name: ShortText,
    /// Time of the log entry after which no leader sends the notification again. `None` if the receiver has not
    /// accepted it.
    #[n(1)]
    pub sent_at: Option<Timestamp>,
    /// Addresses that have accepted the mail, while others have to get it later. `None` if there were no such others.
    #[n(2)]
    pub recipients: Option<Vec<ShortText>>,
}

impl Notification {
    /// Time after which a notification is not sent any more: 24 h.
    const LIFETIME: Millis = Millis::from_secs(86_400);

    /// Returns the id for receivers and clients. It is unique among all clusters with different ids.
    pub fn full_id(&self, cluster: &str) -> String {
        format!("{cluster}-{}", self.id)
    }

    /// Returns whether it is too late to send the notification.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        now.since(self.at) >= Self::LIFETIME
    }

    /// Returns whether the notification has to be sent to a receiver.
    pub fn waits_for(&self, receiver: &str, now: Timestamp) -> bool {
        let waits = |known: &NotificationReceiver| known.sent_at.is_none() && known.name.as_str() == receiver;
        !self.is_expired(now) && self.receivers.iter().any(waits)
    }

    /// Returns the recipients of a mail that do not get it again.
    pub fn recipients(&self, receiver: &str) -> &[ShortText] {
        let known = self.receivers.iter().find(|known| known.name.as_str() == receiver);
        known.and_then(|known| known.recipients.as_deref()).unwrap_or_default()
    }
}

/// A receiver that accepts no notifications.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReceiverFailure {
    /// Time of the first failed attempt.
    #[n(0)]
    pub since: Timestamp,
    /// Reason for this failure.
    #[n(1)]
    pub error: ShortText,
}
levels! { struct ReceiverFailure { FLEET_MAINTENANCE: since, error } }

/// All that the state contains about notifications.
#[derive(Clone, Debug, Default)]
pub struct Notifications {
    /// Log index of the last change of `reported`.
    revision: LogIndex,
    /// Reported conditions with their occurrences.
    reported: OrdMap<ConditionKey, u64>,
    stored: OrdMap<LogIndex, Shared<Notification>>,
    /// Receivers that accept nothing, by name.
    failures: OrdMap<ShortText, ReceiverFailure>,
    nodes: OrdMap<NodeId, Shared<NodeFacts>>,
    backups: OrdMap<NodeId, Shared<ReportBackups>>,
}

/// One record of [`Notifications`] in a snapshot.
#[derive(Clone, Debug, Encode, Decode)]
pub enum NotificationRecord {
    /// Log index of the last report.
    #[n(0)]
    Revision(#[n(0)] LogIndex),
    /// A reported condition.
    #[n(1)]
    Reported(#[n(0)] ReportedCondition),
    /// A notification.
    #[n(2)]
    Notification(#[n(0)] Shared<Notification>),
    /// A receiver that accepts nothing.
    #[n(3)]
    Failure(#[n(0)] ShortText, #[n(1)] ReceiverFailure),
    /// Facts of a node.
    #[n(4)]
    Node(#[n(0)] Shared<NodeFacts>),
    /// Backups of a node.
    #[n(5)]
    Backups(#[n(0)] Shared<ReportBackups>),
}

impl Notifications {
    /// Returns the log index of the last report. A new report names it: see [`ReportConditions::revision`].
    pub fn revision(&self) -> LogIndex {
        self.revision
    }

    /// Returns the reported conditions.
    pub fn reported(&self) -> impl Iterator<Item = ReportedCondition> {
        self.reported.iter().map(|(key, occurrence)| ReportedCondition { key: *key, occurrence: *occurrence })
    }

    /// Returns the reported conditions of one kind.
    pub fn reported_of(&self, kind: NotificationKind) -> impl Iterator<Item = ReportedCondition> {
        let keys = ConditionKey { kind, object: 0 }..=ConditionKey { kind, object: u64::MAX };
        self.reported.range(keys).map(|(key, occurrence)| ReportedCondition { key: *key, occurrence: *occurrence })
    }

    /// Returns the reported occurrence of a condition.
    pub fn occurrence(&self, key: ConditionKey) -> Option<u64> {
        self.reported.get(&key).copied()
    }

    /// Returns the stored notifications, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Notification> {
        self.stored.values().map(|notification| &**notification)
    }

    /// Returns the receivers that accept nothing, in order of their names.
    pub fn failures(&self) -> impl Iterator<Item = (&ShortText, &ReceiverFailure)> {
        self.failures.iter()
    }

    /// Returns the failure of a receiver, if it accepts nothing.
    pub fn failure(&self, receiver: &str) -> Option<&ReceiverFailure> {
        self.failures.get(receiver)
    }

    /// Returns the facts that a node has reported.
    pub fn node(&self, node: NodeId) -> Option<&NodeFacts> {
        self.nodes.get(&node).map(|facts| &**facts)
    }

    /// Returns the state of a node's scheduled backups, if it writes any.
    pub fn backups(&self, node: NodeId) -> Option<&BackupStatus> {
        self.backups.get(&node)?.status.as_ref()
    }

    /// Stores which conditions are reported now, and the notification that reports them.
    ///
    /// A report has no effect if another one came first, because its leader did not know that one. The leader then
    /// compares the conditions again. Therefore two leaders never report one condition in two notifications.
    pub(crate) fn report(&mut self, report: &ReportConditions, index: LogIndex, now: Timestamp) {
        if report.revision != self.revision {
            return;
        }
        self.revision = index;
        for key in &report.ended {
            self.reported.remove(key);
        }
        for condition in &report.reported {
            self.reported.insert(condition.key, condition.occurrence);
        }
        if let Some(NewNotification { text, receivers }) = &report.notification {
            let receiver =
                |name: &ShortText| NotificationReceiver { name: name.clone(), sent_at: None, recipients: None };
            let receivers = receivers.iter().map(receiver).collect();
            let notification = Notification { id: index, at: now, text: text.clone(), receivers };
            self.stored.insert(index, Shared::new(notification));
        }
        while self.stored.len() > MAX_NOTIFICATIONS
            && let Some(oldest) = self.stored.get_min().map(|(id, _)| *id)
        {
            self.stored.remove(&oldest);
        }
    }

    /// Stores the result of sending notifications to one receiver.
    pub(crate) fn record(&mut self, record: &RecordNotification, now: Timestamp) {
        for id in &record.sent {
            let Some(notification) = self.stored.get_mut(id) else { continue };
            for receiver in &mut notification.make_mut().receivers {
                if receiver.name == record.receiver {
                    receiver.sent_at.get_or_insert(now);
                }
            }
        }
        match &record.failure {
            Some(failure) => _ = self.failures.insert(record.receiver.clone(), failure.clone()),
            None => _ = self.failures.remove(&record.receiver),
        }
    }

    /// Stores which recipients have accepted a mail. A former leader may report late, so none is removed.
    pub(crate) fn record_recipients(&mut self, record: &RecordRecipients) {
        let Some(notification) = self.stored.get_mut(&record.notification) else { return };
        for receiver in &mut notification.make_mut().receivers {
            if receiver.name == record.receiver {
                let known = receiver.recipients.get_or_insert_default();
                let new: Vec<_> = record.recipients.iter().filter(|new| !known.contains(new)).cloned().collect();
                known.extend(new);
            }
        }
    }

    /// Stores the facts of a node.
    pub(crate) fn set_node(&mut self, facts: &Shared<NodeFacts>) {
        self.nodes.insert(facts.node, facts.clone());
    }

    /// Stores the state of a node's backups.
    pub(crate) fn set_backups(&mut self, report: &Shared<ReportBackups>) {
        self.backups.insert(report.node, report.clone());
    }

    /// Removes the facts of a node that left the cluster.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.nodes.remove(&node);
        self.backups.remove(&node);
    }

    /// Returns the records for a snapshot. There are none before the first change of this kind, so that earlier
    /// versions can read the snapshot.
    pub(crate) fn records(&self) -> impl Iterator<Item = NotificationRecord> {
        let revision = (self.revision > LogIndex::default()).then_some(NotificationRecord::Revision(self.revision));
        let failures = self.failures.iter().map(|(name, failure)| (name.clone(), failure.clone()));
        revision
            .into_iter()
            .chain(self.reported().map(NotificationRecord::Reported))
            .chain(self.stored.values().cloned().map(NotificationRecord::Notification))
            .chain(failures.map(|(name, failure)| NotificationRecord::Failure(name, failure)))
            .chain(self.nodes.values().cloned().map(NotificationRecord::Node))
            .chain(self.backups.values().cloned().map(NotificationRecord::Backups))
    }

    /// Adds a record of a snapshot.
    pub(crate) fn restore(&mut self, record: NotificationRecord) {
        match record {
            NotificationRecord::Revision(revision) => self.revision = revision,
            NotificationRecord::Reported(condition) => {
                self.reported.insert(condition.key, condition.occurrence);
            }
            NotificationRecord::Notification(notification) => {
                self.stored.insert(notification.id, notification);
            }
            NotificationRecord::Failure(receiver, failure) => {
                self.failures.insert(receiver, failure);
            }
            NotificationRecord::Node(facts) => {
                self.nodes.insert(facts.node, facts);
            }
            NotificationRecord::Backups(report) => self.set_backups(&report),
        }
    }
}

#[cfg(test)]
mod tests;
