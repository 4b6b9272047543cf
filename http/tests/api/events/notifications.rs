//! Notifications, with the receivers that got them.

use muster_control::{
    Change, LogIndex, NewNotification, NotificationKind, NotificationText, NotifyChange, ReceiverFailure,
    RecordNotification, ReportConditions, Shared, ShortText, Timestamp,
};
use serde_json::json;

use crate::support::server::Server;

/// Stores a notification for the receivers `chat` and `mail`. Returns its log index.
async fn notify(server: &Server, kind: NotificationKind, title: &str) -> LogIndex {
    let label = |text: &str| ShortText::truncated(text);
    let (title, detail, examples) = (label(title), label("detail"), vec![label("example")]);
    let text = Shared::new(NotificationText { kind, is_critical: true, title, detail, count: 1, examples });
    let receivers = vec![label("chat"), label("mail")];
    let seen = server.view().await.control.notifications().revision();
    let notification = Some(NewNotification { text, receivers });
    let report = ReportConditions { revision: seen, notification, reported: vec![], ended: vec![] };
    server.propose(Change::Notify(NotifyChange::Report(report))).await;
    server.view().await.control.notifications().revision()
}

#[tokio::test]
async fn notifications_are_listed_with_the_receivers_that_got_them() {
    let server = Server::start().await;
    let empty = server.send("GET /v1/notifications").await.json();
    assert_eq!((&empty["notifications"], &empty["total"]), (&json!([]), &json!(0)));
    let first = notify(&server, NotificationKind::LostNode, "Node node02 is lost").await;
    notify(&server, NotificationKind::SilentAgents, "Agent web-01 is silent").await;
    let failure = ReceiverFailure { since: Timestamp::from_secs(1), error: ShortText::truncated("status 500") };
    for (receiver, sent, failure) in
        [("chat", vec![first], None), ("mail", vec![], Some(failure.clone())), ("removed", vec![], Some(failure))]
    {
        let record = RecordNotification { receiver: ShortText::truncated(receiver), sent, failure };
        server.propose(Change::Notify(NotifyChange::Record(record))).await;
    }
    let body = server.send("GET /v1/notifications").await.json();
    let titles: Vec<_> = body["notifications"].as_array().unwrap().iter().map(|found| &found["title"]).collect();
    assert_eq!(titles, ["Agent web-01 is silent", "Node node02 is lost"]);
    let found = &body["notifications"][1];
    assert!(found["id"].as_str().unwrap().ends_with(&format!("-{first}")), "{found}");
    assert_eq!((&found["kind"], &found["critical"]), (&json!("lost_node"), &json!(true)));
    let states: Vec<_> = found["receivers"].as_array().unwrap().iter().map(|receiver| &receiver["state"]).collect();
    assert_eq!(states, ["sent", "waiting"]);
    let failure = json!({"receiver": "mail", "since": "1970-01-01T00:00:01.000Z", "error": "status 500"});
    assert_eq!(body["failures"], json!([failure]));

    // A caller who may not read all agents sees no names of agents. The same holds for groups and users.
    for name in ["stopped_collector", "rejected_file", "expiring_api_key", "of_a_later_version"] {
        notify(&server, NotificationKind::from_name(name).unwrap(), name).await;
    }
    assert_eq!(server.send("GET /v1/notifications").await.json()["total"], 6);
    let token = server.user_with("nodes", &[("allow", &["cluster:read"], &["node:id:*"])]).await;
    let body = server.send_as(&token, "GET /v1/notifications").await.json();
    assert_eq!((&body["total"], &body["notifications"][0]["title"]), (&json!(1), &json!("Node node02 is lost")));
    server.stop().await;
}
