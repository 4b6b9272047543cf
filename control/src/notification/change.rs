//! Changes of notifications. Only nodes propose them.

use minicbor::{Decode, Encode};

use crate::base::{FeatureLevel, LogIndex, Shared, ShortText};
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
    /// Stores the state of a node's scheduled backups. It needs [`FeatureLevel::V0_3`](crate::FeatureLevel::V0_3).
    #[n(4)]
    Backups(#[n(0)] Shared<ReportBackups>),
}

impl NotifyChange {
    /// Returns the feature level from which the log may contain this change.
    pub(crate) fn needs(&self) -> FeatureLevel {
        match self {
            Self::Report(report) => {
                let keys = report.reported.iter().map(|condition| &condition.key).chain(&report.ended);
                let kinds = keys.map(|key| key.kind).chain(report.notification.as_ref().map(|new| new.text.kind));
                kinds.map(|kind| kind.needs()).fold(FeatureLevel::FLEET_MAINTENANCE, Ord::max)
            }
            Self::Node(facts) => facts.needs(),
            Self::Backups(_) => FeatureLevel::V0_3,
            Self::Record(_) | Self::RecordRecipients(_) => FeatureLevel::FLEET_MAINTENANCE,
        }
    }
}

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
