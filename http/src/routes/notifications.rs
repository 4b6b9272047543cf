//! `GET /v1/notifications`: what the cluster reported by webhook and mail, and to which receivers.

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_control::{Action, Notification, NotificationKind, NotificationReceiver, Resource, Timestamp};
use serde::Serialize;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::{Overflow, Page};
use crate::request::params::{FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

pub(super) struct NotificationsParams(Page);

impl FromQuery for NotificationsParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Page::take(query, Overflow::Empty).map(Self)
    }
}

#[derive(Serialize)]
struct Item<'a> {
    id: String,
    at: ApiTimestamp,
    kind: &'static str,
    /// Whether an operator has to act at once.
    critical: bool,
    title: &'a str,
    detail: &'a str,
    count: u32,
    examples: Vec<&'a str>,
    receivers: Vec<Receiver<'a>>,
}

#[derive(Serialize)]
struct Receiver<'a> {
    name: &'a str,
    state: &'static str,
    sent_at: Option<ApiTimestamp>,
}

/// A receiver that accepts no notifications, although some wait for it.
#[derive(Serialize)]
struct Failure<'a> {
    receiver: &'a str,
    since: ApiTimestamp,
    error: &'a str,
}

impl<'a> Item<'a> {
    fn new(notification: &'a Notification, cluster: &str, now: Timestamp) -> Self {
        let text = &*notification.text;
        let receiver = |receiver: &'a NotificationReceiver| Receiver {
            name: receiver.name.as_str(),
            state: match receiver.sent_at {
                Some(_) => "sent",
                None if notification.is_expired(now) => "expired",
                None => "waiting",
            },
            sent_at: receiver.sent_at.map(ApiTimestamp::millis),
        };
        Self {
            id: notification.full_id(cluster),
            at: ApiTimestamp::millis(notification.at),
            kind: text.kind.as_str(),
            critical: text.is_critical,
            title: text.title.as_str(),
            detail: text.detail.as_str(),
            count: text.count,
            examples: text.examples.iter().map(|example| example.as_str()).collect(),
            receivers: notification.receivers.iter().map(receiver).collect(),
        }
    }
}

/// Lists notifications, newest first, and the receivers that accept none. The caller needs the permission to read all
/// nodes. Notifications about agents are for callers who may read all agents.
pub(super) async fn notifications(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(NotificationsParams(page)): Params<NotificationsParams>,
) -> Result<ApiResponse, Problem> {
    #[derive(Serialize)]
    struct Body<'a> {
        notifications: Vec<Item<'a>>,
        failures: Vec<Failure<'a>>,
        total: usize,
        index: u64,
    }
    let (control, index) = (&caller.view.control, caller.view.index);
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    for node in control.nodes() {
        caller.authorize(Action::ClusterRead, Resource::Node(&node.name))?;
    }
    let sees_agents = caller.scope(Action::AgentRead).has_all_agents();
    let is_readable = |notification: &&Notification| {
        let kind = notification.text.kind;
        sees_agents || !(kind.is_about_agents() || kind == NotificationKind::StoppedCommand)
    };
    let found: Vec<_> = control.notifications().iter().rev().filter(is_readable).collect();
    let (total, cluster) = (found.len(), app.replica().cluster_id().as_str());
    let notifications = page.of(found.into_iter()).map(|found| Item::new(found, cluster, control.clock())).collect();
    // The state also contains failures of receivers that are no longer configured.
    let is_used = |receiver: &str| {
        control.notifications().iter().any(|notification| notification.waits_for(receiver, control.clock()))
    };
    let failures = control.notifications().failures().filter(|(receiver, _)| is_used(receiver.as_str()));
    let failures = failures.map(|(receiver, failure)| Failure {
        receiver: receiver.as_str(),
        since: ApiTimestamp::millis(failure.since),
        error: failure.error.as_str(),
    });
    ApiResponse::json(index, &Body { notifications, failures: failures.collect(), total, index: index.get() })
}
