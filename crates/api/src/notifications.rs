//! `GET /v1/notifications`: what the cluster reported by webhook and mail, and to which receivers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ApiTimestamp;
use crate::query::PageQuery;

operations! {
    /// Lists notifications, newest first, and the receivers that accept none.
    ListNotifications: GET "/v1/notifications" query PageQuery -> Notifications;
}

/// Stored notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Notifications {
    /// One page of the notifications, newest first.
    pub notifications: Vec<Notification>,
    /// Receivers that accept no notifications.
    pub failures: Vec<ReceiverFailure>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// A notification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Notification {
    /// Id of the notification, as receivers get it.
    pub id: String,
    /// Time of the notification.
    pub at: ApiTimestamp,
    /// Kind of the event, such as `lost_node`.
    pub kind: String,
    /// Whether an operator has to act at once.
    pub critical: bool,
    /// Summary in one line.
    pub title: String,
    /// Description of the event.
    pub detail: String,
    /// Number of affected objects.
    pub count: u32,
    /// Some of the affected objects.
    pub examples: Vec<String>,
    /// State for each receiver.
    pub receivers: Vec<NotificationReceiver>,
}

/// State of a notification for one receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NotificationReceiver {
    /// Name of the receiver.
    pub name: String,
    /// Whether the receiver has accepted the notification.
    pub state: NotificationState,
    /// Time at which the receiver accepted it.
    pub sent_at: Option<ApiTimestamp>,
}

keywords! {
    /// State of a notification for one receiver.
    NotificationState {
        /// The receiver has not accepted it yet.
        Waiting = "waiting",
        /// The receiver has accepted it.
        Sent = "sent",
        /// The receiver did not accept it in time.
        Expired = "expired",
    }
}

/// A receiver that accepts no notifications, although some wait for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReceiverFailure {
    /// Name of the receiver.
    pub receiver: String,
    /// Time of the first failed attempt.
    pub since: ApiTimestamp,
    /// Description of the error.
    pub error: String,
}
