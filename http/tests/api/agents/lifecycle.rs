//! Changes of a registration: another name, another enrollment, and removal by a policy.

use muster_control::{Change, EnrollAgent, EnrollAgents, EnrollmentOutcome, Outcome, ShortText};
use serde_json::json;

use crate::security::permissions::assert_denied;
use crate::support::server::{ApiResponse, Server};

#[tokio::test]
async fn a_renamed_agent_has_the_new_name_everywhere_but_in_its_key() {
    let server = Server::start().await;
    let agent = server.never_connected("web-01").await;
    server.never_connected("web-02").await;
    let key = server.send("GET /agents/001/key").await.items();
    let rename = async |agent: &str, name: &str| {
        let response = server.send_json(&format!("PUT /v1/agents/{agent}/name"), json!({"name": name})).await;
        response.status.as_u16()
    };
    assert_eq!(rename("001", "shop").await, 200);
    let named = server.send("GET /agents?name=shop").await.items();
    assert_eq!((named.len(), &named[0]["id"]), (1, &json!(agent.to_string())));
    assert_eq!(server.send("GET /agents/001/key").await.items(), key);
    assert_eq!(server.send("GET /v1/agents/001/history").await.json()["own_name"], "web-01");
    for (agent, name, status) in
        [("001", "web-02", 400), ("001", "node01", 400), ("001", "a b", 400), ("099", "x1", 404), ("000", "x1", 400)]
    {
        assert_eq!(rename(agent, name).await, status, "{agent} to {name}");
    }
    assert_eq!(rename("99999999999", "x1").await, 404);
    server.stop().await;
}

#[tokio::test]
async fn an_approved_agent_keeps_its_registration_when_it_enrolls_again() {
    let server = Server::start().await;
    let agent = server.disconnected("web-01", 1).await;
    let path = "/v1/agents/reenrollment?agents_list=001,099";
    let approved = server.send(&format!("PUT {path}&valid_for=2h")).await;
    assert_eq!((approved.items(), approved.failed()), (vec![json!("001")], vec![(1701, vec!["099".to_owned()])]));
    let until = async || server.send("GET /v1/agents/001/history").await.json()["may_enroll_until"].clone();
    assert!(until().await.is_string());
    assert_eq!(server.send(&format!("PUT {path}&valid_for=0s")).await.items(), [json!("001")]);
    assert!(until().await.is_null());

    server.send(&format!("PUT {path}&address=10.0.0.0/24")).await;
    let request = EnrollAgent {
        registered_from: Some(ShortText::truncated("10.0.0.5")),
        ..EnrollAgent::new("web-01".parse().unwrap(), "ab".repeat(32).parse().unwrap())
    };
    let outcome = server.propose(Change::EnrollAgents(EnrollAgents { enrollments: vec![request] })).await;
    let Outcome::Enrollments(results) = outcome else { panic!("{outcome:?}") };
    assert!(
        matches!(&results[..], [EnrollmentOutcome::Continued(continued)] if continued.agent == agent),
        "{results:?}"
    );
    let used = &server.send("GET /v1/audit?object=agent%20001").await.json()["deeds"][0];
    assert_eq!((&used["change"], &used["target"]), (&json!("reenroll_agent"), &json!("001 from 10.0.0.5")), "{used}");
    for wrong in ["PUT /v1/agents/reenrollment", "PUT /v1/agents/reenrollment?agents_list=001&valid_for=31d"] {
        assert_eq!(server.send(wrong).await.status, 400, "{wrong}");
    }
    server.stop().await;
}

#[tokio::test]
async fn retry_of_a_registration_returns_no_later_key() {
    let server = Server::start().await;
    let token = server.user_with("ops", &[("allow", &["agent:create"], &["*:*:*"])]).await;
    let register = async |name: &str| {
        let request = server.bare("POST", "/agents").bearer_auth(&token).header("idempotency-key", name);
        ApiResponse::of(request.json(&json!({"name": name}))).await
    };
    let first = register("web-01").await;
    server.group("web").await;
    server.assign("001".parse().unwrap(), "web").await;
    assert_eq!((first.status.as_u16(), &first.text), (200, &register("web-01").await.text));

    server.send("PUT /v1/agents/reenrollment?agents_list=001&address=10.0.0.0/24").await;
    let reinstalled = EnrollAgent {
        registered_from: Some(ShortText::truncated("10.0.0.5")),
        ..EnrollAgent::new("web-01".parse().unwrap(), "ab".repeat(32).parse().unwrap())
    };
    server.propose(Change::EnrollAgents(EnrollAgents { enrollments: vec![reinstalled] })).await;
    assert_eq!(register("web-01").await.status, 409, "the agent has enrolled again");

    assert_eq!(register("web-02").await.status, 200);
    server.send("DELETE /agents?agents_list=002&status=all&older_than=0s").await;
    assert_eq!(server.send_json("POST /agents/insert", json!({"name": "web-02", "id": "002"})).await.status, 200);
    assert_eq!(register("web-02").await.status, 409, "the agent was inserted again");
    server.stop().await;
}

#[tokio::test]
async fn insertion_with_a_random_key_can_be_repeated() {
    let server = Server::start().await;
    let token = server.user_with("ops", &[("allow", &["agent:create"], &["*:*:*"])]).await;
    let insert = async |body: serde_json::Value| {
        let request = server.bare("POST", "/agents/insert").bearer_auth(&token).header("idempotency-key", "one");
        ApiResponse::of(request.json(&body)).await
    };
    let first = insert(json!({"name": "web-01", "id": "007"})).await;
    let again = insert(json!({"name": "web-01", "id": "007"})).await;
    assert_eq!((first.status.as_u16(), &first.text), (200, &again.text));
    assert_eq!(insert(json!({"name": "web-01", "id": "008"})).await.status, 409);
    assert_eq!(insert(json!({"name": "web-01", "id": "007", "key": "a".repeat(64)})).await.status, 409);
    server.stop().await;
}

#[tokio::test]
async fn a_policy_is_previewed_before_it_is_set_and_lists_what_it_will_remove() {
    let server = Server::start().await;
    server.group("web").await;
    let agent = server.never_connected("web-01").await;
    server.assign(agent, "web").await;
    server.never_connected("db-01").await;
    server.active("db-02", 1, "Wazuh v4.14.7").await;
    let soon = || json!({"never_connected_for": "5d"});
    let counts = |policy: &serde_json::Value| (policy["due"].as_u64(), policy["due_within_7_days"].as_u64());

    let preview = server.send_json("PUT /v1/agents/retention/all?dry_run=true", soon()).await.json();
    assert_eq!((counts(&preview["policy"]), &preview["total"]), ((Some(0), Some(2)), &json!(2)), "{preview}");
    assert_eq!((&preview["agents"][0]["id"], &preview["agents"][0]["name"]), (&json!("001"), &json!("web-01")));
    let short = json!({"never_connected_for": "1s"});
    let waiting = server.send_json("PUT /v1/agents/retention/all?dry_run=true", short).await.json();
    assert!(
        waiting["waits_until"].is_null() && waiting["agents"][0]["due_at"].is_string(),
        "no node was down: {waiting}"
    );
    assert_eq!(server.send("GET /v1/agents/retention").await.json()["policies"], json!([]));
    assert_eq!(server.send("GET /v1/agents/retention/all").await.status, 404);

    for (group, policy) in [("all", soon()), ("web", json!({}))] {
        let response = server.send_json(&format!("PUT /v1/agents/retention/{group}"), policy).await;
        assert_eq!(response.status, 200, "{response:?}");
    }
    let without_unit = server.send_json("PUT /v1/agents/retention/all", json!({"never_connected_for": "5"})).await;
    assert_eq!(without_unit.status, 400);
    assert!(without_unit.json()["detail"].as_str().unwrap().contains("30d"), "{without_unit:?}");
    let confirmed = server.send("POST /v1/agents/retention/all/confirm").await.json();
    assert!(confirmed["message"].as_str().unwrap().contains("is not paused"), "{confirmed}");
    let listed = server.send("GET /v1/agents/retention").await.json();
    assert!(listed["next_check"].is_string(), "{listed}");
    let policies = listed["policies"].as_array().unwrap();
    let actual: Vec<_> = policies.iter().map(|policy| (&policy["group"], counts(policy))).collect();
    assert_eq!(actual, [(&json!(null), (Some(0), Some(1))), (&json!("web"), (Some(0), Some(0)))]);
    assert_eq!(server.send("GET /v1/agents/retention/all").await.json()["agents"][0]["name"], "db-01");

    for (line, status) in [
        ("POST /v1/agents/retention/all/confirm", 200),
        ("DELETE /v1/agents/retention/web", 200),
        ("DELETE /v1/agents/retention/web", 404),
        ("POST /v1/agents/retention/web/confirm", 404),
    ] {
        assert_eq!(server.send(line).await.status, status, "{line}");
    }
    for path in ["/v1/agents/retention/nope", "/v1/agents/retention/nope?dry_run=true"] {
        assert_eq!(server.send_json(&format!("PUT {path}"), soon()).await.status, 404, "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn group_name_is_hidden_without_read_permission() {
    let server = Server::start().await;
    for group in ["web", "secret"] {
        server.group(group).await;
        let path = format!("PUT /v1/agents/retention/{group}");
        assert_eq!(server.send_json(&path, json!({"never_connected_for": "5d"})).await.status, 200);
    }
    let reader = server.user_with("reader", &[("allow", &["agent:read"], &["agent:group:web"])]).await;
    let listed = server.send_as(&reader, "GET /v1/agents/retention").await.json();
    let groups: Vec<_> = listed["policies"].as_array().unwrap().iter().map(|policy| &policy["group"]).collect();
    assert_eq!(groups, [&json!("web")]);
    server.stop().await;
}

#[tokio::test]
async fn reader_cannot_change_registrations() {
    let server = Server::start().await;
    server.never_connected("web-01").await;
    let reader = server.user_with("reader", &[("allow", &["agent:read"], &["agent:id:*"])]).await;
    assert_eq!(server.send_as(&reader, "GET /v1/agents/retention").await.status, 200);
    for (line, body) in [
        ("PUT /v1/agents/001/name", json!({"name": "shop"})),
        ("PUT /v1/agents/001/name", json!({"name": "a b"})),
        ("PUT /v1/agents/retention/all", json!({"disconnected_for": "30d"})),
        ("PUT /v1/agents/retention/all", json!({"disconnected_for": "soon"})),
        ("PUT /v1/agents/retention/all?dry_run=true", json!({"disconnected_for": "30d"})),
    ] {
        assert_denied(&server.send_json_as(&reader, line, body).await, line);
    }
    for line in ["PUT /v1/agents/reenrollment?agents_list=001", "DELETE /v1/agents/retention/all"] {
        assert_denied(&server.send_as(&reader, line).await, line);
    }
    let unprivileged = server.user_with("nobody", &[]).await;
    assert_denied(&server.send_as(&unprivileged, "GET /v1/agents/retention").await, "no agents");
    server.stop().await;
}

#[tokio::test]
async fn list_says_on_request_why_an_agent_is_offline() {
    let server = Server::start().await;
    server.active("active", 1, "Wazuh v4.14.7").await;
    server.disconnected("stopped", 1).await;
    server.never_connected("new").await;
    let usual = server.send("GET /agents?agents_list=001,002,003").await;
    assert!(!usual.text.contains("offline"), "{usual:?}");
    let usual = usual.items();
    let expected = [
        json!({"id": "001"}),
        json!({"id": "002", "offlineReason": "the agent shut down", "offlineSince": usual[1]["disconnection_time"]}),
        json!({"id": "003", "offlineReason": "it has never connected", "offlineSince": usual[2]["dateAdd"]}),
    ];
    assert_eq!(server.send("GET /agents?q=id!=000&select=offlineReason,offlineSince").await.items(), expected);
    assert_eq!(server.send("GET /agents?q=offlineReason~shut&select=id").await.items(), [json!({"id": "002"})]);
    let record = &server.send("GET /v1/agents/002/history").await.json()["record"];
    assert_eq!(*record, server.send("GET /agents?agents_list=002&select=all").await.items()[0]);
    server.stop().await;
}
