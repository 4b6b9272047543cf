//! `GET /v1/notifications`: what the cluster reported by webhook and mail, and to which receivers.

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_api::notifications::{self as api, NotificationState, Notifications, ReceiverFailure};
use muster_control::{Action, Notification, NotificationReceiver, Resource, Timestamp};
use muster_problems::Reader;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::Page;
use crate::request::declared::QueryOf;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

fn to_api(notification: &Notification, cluster: &str, now: Timestamp) -> api::Notification {
    let text = &*notification.text;
    let receiver = |receiver: &NotificationReceiver| api::NotificationReceiver {
        name: receiver.name.to_string(),
        state: match receiver.sent_at {
            Some(_) => NotificationState::Sent,
            None if notification.is_expired(now) => NotificationState::Expired,
            None => NotificationState::Waiting,
        },
        sent_at: receiver.sent_at.map(ApiTimestamp::millis),
    };
    api::Notification {
        id: notification.full_id(cluster),
        at: ApiTimestamp::millis(notification.at),
        kind: text.kind.as_str().to_owned(),
        critical: text.is_critical,
        title: text.title.to_string(),
        detail: text.detail.to_string(),
        count: text.count,
        examples: text.examples.iter().map(ToString::to_string).collect(),
        receivers: notification.receivers.iter().map(receiver).collect(),
    }
}

/// Lists notifications, newest first, and the receivers that accept none. The caller needs the permission to read all
/// nodes. Notifications about agents, groups or users are for callers who may read all of them.
pub(super) async fn notifications(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(page): QueryOf<api::ListNotifications>,
) -> Result<ApiResponse<Notifications>, Problem> {
    let (control, index) = (&caller.view.control, caller.view.index);
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    for node in control.nodes() {
        caller.authorize(Action::ClusterRead, Resource::Node(&node.name))?;
    }
    let reads = Reader::new(caller.permissions(), None).notification_filter(control);
    let is_readable = |notification: &&Notification| reads(notification.text.kind);
    let found: Vec<_> = control.notifications().iter().rev().filter(is_readable).collect();
    let (total, cluster) = (found.len(), app.replica().cluster_id().as_str());
    let notifications =
        Page::from(page).of(found.into_iter()).map(|found| to_api(found, cluster, control.clock())).collect();
    // The state also contains failures of receivers that are no longer configured.
    let is_used = |receiver: &str| {
        control.notifications().iter().any(|notification| notification.waits_for(receiver, control.clock()))
    };
    let failures = control.notifications().failures().filter(|(receiver, _)| is_used(receiver.as_str()));
    let failures = failures.map(|(receiver, failure)| ReceiverFailure {
        receiver: receiver.to_string(),
        since: ApiTimestamp::millis(failure.since),
        error: failure.error.to_string(),
    });
    ApiResponse::new(index, &Notifications { notifications, failures: failures.collect(), total, index: index.get() })
}
