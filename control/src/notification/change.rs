//! Changes of notifications. Only nodes propose them.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, Shared, ShortText, levels};
use crate::notification::{
    ConditionKey, NodeFacts, NotificationText, ReceiverFailure, ReportBackups, ReportedCondition,
};

/// See [`Change::Notify`](crate::Change::Notify).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum NotifyChange {
    /// Stores reported conditions, and the notification that reports them.
    #[n(0)]
    Report(#[n(0)] ReportConditions),
    /// Stores the result of sending notifications to one receiver.
    #[n(1)]
    Record(#[n(0)] RecordNotification),
    /// Stores facts that only one node knows. The node proposes them when they change.
    #[n(2)]
    Node(#[n(0)] Shared<NodeFacts>),
    /// Stores which recipients have accepted a mail, while others have to get it later.
    #[n(3)]
    RecordRecipients(#[n(0)] RecordRecipients),
    /// Stores the state of a node's scheduled backups.
    #[n(4)]
    Backups(#[n(0)] Shared<ReportBackups>),
}
levels! { enum NotifyChange {
    FLEET_MAINTENANCE: Report(a), Record(a), Node(a), RecordRecipients(a);
    V0_3: Backups(a)
} }

/// See [`NotifyChange::Report`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportConditions {
    /// [`Notifications::revision`](crate::Notifications::revision) of the state in which the leader found the
    /// conditions. If it has changed, the report has no effect.
    #[n(0)]
    pub revision: LogIndex,
    /// The notification. Without it, the change only removes conditions that have ended.
    #[n(1)]
    pub notification: Option<NewNotification>,
    /// Conditions that the notification reports.
    #[n(2)]
    pub reported: Vec<ReportedCondition>,
    /// Reported conditions that have ended. If they occur again, they are reported again.
    #[n(3)]
    pub ended: Vec<ConditionKey>,
}
levels! { struct ReportConditions { FLEET_MAINTENANCE: revision, notification, reported, ended } }

/// A notification that is not stored yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewNotification {
    /// Text of the notification.
    #[n(0)]
    pub text: Shared<NotificationText>,
    /// Names of the receivers.
    #[n(1)]
    pub receivers: Vec<ShortText>,
}
levels! { struct NewNotification { FLEET_MAINTENANCE: text, receivers } }

/// See [`NotifyChange::Record`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordNotification {
    /// Name of the receiver.
    #[n(0)]
    pub receiver: ShortText,
    /// Notifications that the receiver has accepted.
    #[n(1)]
    pub sent: Vec<LogIndex>,
    /// Failure of the receiver. `None` if it accepts notifications.
    #[n(2)]
    pub failure: Option<ReceiverFailure>,
}
levels! { struct RecordNotification { FLEET_MAINTENANCE: receiver, sent, failure } }

/// See [`NotifyChange::RecordRecipients`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordRecipients {
    /// Name of the receiver.
    #[n(0)]
    pub receiver: ShortText,
    /// The notification that the mail contains.
    #[n(1)]
    pub notification: LogIndex,
    /// Addresses that have accepted the mail.
    #[n(2)]
    pub recipients: Vec<ShortText>,
}
levels! { struct RecordRecipients { FLEET_MAINTENANCE: receiver, notification, recipients } }
