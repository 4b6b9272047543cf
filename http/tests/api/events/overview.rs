//! The fleet history, and problems from the facts of nodes.

use muster_control::{Change, NodeFacts, NodeId, NotifyChange, OpenEnrollment, Shared, ShortText, Timestamp};
use serde_json::json;

use crate::support::server::Server;

#[tokio::test]
async fn history_needs_the_permission_to_read_all_agents() {
    let server = Server::start().await;
    for (range, buckets, step) in [("?range=1h", 120, 30), ("", 288, 300), ("?range=30d", 360, 7_200)] {
        let body = server.send(&format!("GET /v1/history{range}")).await.json();
        assert_eq!((body["buckets"].as_array().unwrap().len(), &body["step_seconds"]), (buckets, &json!(step)));
        assert_eq!(body["buckets"][0].get("counts"), Some(&json!(null)), "the cluster did not exist");
    }
    assert_eq!(server.send("GET /v1/history?range=7d").await.status, 400);
    for (user, resource, status) in [("some", "agent:group:web", 403), ("every", "agent:id:*", 200)] {
        let token = server.user_with(user, &[("allow", &["agent:read"], &[resource])]).await;
        assert_eq!(server.send_as(&token, "GET /v1/history").await.status, status);
    }
    server.stop().await;
}

#[tokio::test]
async fn problems_say_whether_permissions_may_hide_some() {
    let server = Server::start().await;
    assert_eq!(server.send("GET /v1/problems").await.json()["complete"], true);
    let token = server.user_with("agents", &[("allow", &["agent:read"], &["agent:id:*"])]).await;
    assert_eq!(server.send_as(&token, "GET /v1/problems").await.json()["complete"], false);
    server.stop().await;
}

#[tokio::test]
async fn open_enrollment_is_a_problem_with_severity_and_start() {
    let server = Server::start().await;
    for (listen, severity) in
        [("203.0.113.7:1515", json!("critical")), ("0.0.0.0:1515", json!("warning")), ("10.0.0.1:1515", json!(null))]
    {
        let open_enrollment =
            Some(OpenEnrollment { listen: ShortText::truncated(listen), since: Timestamp::from_secs(1) });
        let (node, certificates) = (NodeId::new(1), vec![]);
        let facts = NodeFacts {
            node,
            low_disk: None,
            certificates,
            agent_listener: None,
            faults: None,
            open_enrollment,
            wrong_clock: None,
            drops_events_since: None,
            analysis: None,
            host: None,
            agent_ports: None,
        };
        server.propose(Change::Notify(NotifyChange::Node(Shared::new(facts)))).await;
        let body = server.send("GET /v1/problems").await.json();
        let found = body["problems"].as_array().unwrap().iter().find(|problem| problem["kind"] == "open_enrollment");
        assert_eq!(found.map_or(&json!(null), |problem| &problem["severity"]), &severity, "{body}");
        assert!(found.is_none_or(|problem| problem["since"] == "1970-01-01T00:00:01.000Z"), "{body}");
    }
    server.stop().await;
}
