//! Rules that select members of groups.

use serde_json::{Value, json};

use crate::security::permissions::assert_denied;
use crate::support::server::{ApiResponse, Server, config, eventually};

async fn set(server: &Server, group: &str, rule: &str) -> ApiResponse {
    server.send_json(&format!("PUT /v1/groups/{group}/rule"), json!({ "rule": rule })).await
}

async fn members(server: &Server, group: &str) -> Vec<Value> {
    let agents = server.send(&format!("GET /groups/{group}/agents")).await.items();
    agents.iter().map(|agent| agent["name"].clone()).collect()
}

#[tokio::test]
async fn preview_shows_what_the_rule_then_does() {
    let server = Server::quiet(config()).await;
    server.group("web").await;
    for (name, version) in [("web-1", "Wazuh v4.9.0"), ("web-2", "Wazuh v4.14.7"), ("db-1", "Wazuh v4.14.7")] {
        server.active(name, 1, version).await;
    }
    let manual = server.never_connected("printer").await;
    server.assign(manual, "web").await;
    assert_eq!(server.send("GET /v1/groups/web/rule").await.json()["rule"], Value::Null);
    let second = server.send("GET /v1/groups/web/rule/preview?rule=name~web&offset=1&limit=1").await.json();
    assert_eq!(second["joining"], json!({ "total": 2, "agents": [{ "id": "002", "name": "web-2" }] }));
    assert!(second["warning"].as_str().unwrap().contains("hold a secret"));
    assert_eq!(members(&server, "web").await, ["printer"], "a preview changes nothing");

    assert!(set(&server, "web", "name~web").await.text.contains("hold a secret"));
    assert_eq!(members(&server, "web").await, ["web-1", "web-2", "printer"]);
    let rule = json!({ "group": "web", "rule": "name~web", "automatic_members": 2, "manual_members": 1 });
    let listed = server.send("GET /v1/group-rules").await.json();
    assert_eq!((&listed["rules"], &listed["progress"]), (&json!([rule]), &Value::Null));
    assert_eq!(server.send("DELETE /agents/group?group_id=web&agents_list=001").await.failed()[0].0, 1798);

    let other = server.send("GET /v1/groups/web/rule/preview?rule=version%3E4.10").await.json();
    assert_eq!([&other["joining"]["agents"][0]["name"], &other["leaving"]["agents"][0]["name"]], ["db-1", "web-1"]);
    assert_eq!([&other["staying"], &other["manual_members"], &other["over_limit"]], [1, 1, 0]);
    set(&server, "web", "version>4.10").await;
    assert_eq!(members(&server, "web").await, ["web-2", "db-1", "printer"]);

    assert_eq!(server.send("GET /v1/groups/web/rule/preview").await.json()["leaving"]["total"], 2);
    assert_eq!(server.send("DELETE /v1/groups/web/rule").await.status, 200);
    assert_eq!(members(&server, "web").await, ["printer"]);
    server.stop().await;
}

#[tokio::test]
async fn wrong_rules_are_refused_with_their_cause() {
    let server = Server::quiet(config()).await;
    server.group("web").await;
    for (group, rule, status, cause) in [
        ("web", "status=active", 400, "cannot use 'status'"),
        ("web", "(name~a", 400, "at character"),
        ("default", "name~a", 400, "default group cannot have a rule"),
        ("nowhere", "name~a", 404, "group"),
    ] {
        let preview = server.send(&format!("GET /v1/groups/{group}/rule/preview?rule={rule}")).await;
        for response in [preview, set(&server, group, rule).await] {
            assert!(response.status == status && response.text.contains(cause), "{rule}: {response:?}");
        }
    }
    assert_eq!(server.send("GET /v1/group-rules").await.json()["rules"], json!([]));
    server.stop().await;
}

#[tokio::test]
async fn rules_need_permissions_for_all_agents() {
    let server = Server::start().await;
    for group in ["web", "db"] {
        server.group(group).await;
        set(&server, group, "name~a").await;
    }
    let actions: &[&str] = &["group:read", "group:modify_assignments", "agent:modify_group"];
    let tenant = server.user_with("tenant", &[("allow", actions, &["group:id:web", "agent:group:web"])]).await;
    let blind = server.user_with("blind", &[("allow", actions, &["group:id:web", "agent:id:*"])]).await;
    let listed = server.send_as(&tenant, "GET /v1/group-rules").await.json();
    assert_eq!((listed["rules"].as_array().unwrap().len(), &listed["rules"][0]["group"]), (1, &json!("web")));
    for line in ["GET /v1/groups/db/rule", "GET /v1/groups/web/rule/preview", "DELETE /v1/groups/web/rule"] {
        assert_denied(&server.send_as(&tenant, line).await, line);
    }
    for rule in ["name~b", "wrong"] {
        assert_denied(&server.send_json_as(&tenant, "PUT /v1/groups/web/rule", json!({ "rule": rule })).await, rule);
    }
    assert_denied(&server.send_as(&blind, "GET /v1/groups/web/rule/preview").await, "a preview names agents");
    assert_eq!(server.send_as(&blind, "DELETE /v1/groups/web/rule").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn leader_finishes_a_large_rule_without_requests() {
    let server = Server::quiet(config()).await;
    server.group("web").await;
    let agents = server.many(4_100, "Wazuh v4.14.7").await;
    set(&server, "web", "name~many").await;
    eventually("all agents follow the rule", async || {
        let status = server.send("GET /v1/groups/web/rule").await.json();
        let (members, progress) = (&status["rule"]["automatic_members"], &status["progress"]);
        assert!(*progress == json!({ "checked": members, "total": agents }) || *members == agents, "{status}");
        progress.is_null()
    })
    .await;
    server.stop().await;
}

#[tokio::test]
async fn wildcards_and_networks_select_what_they_say() {
    let server = Server::quiet(config()).await;
    server.group("g1").await;
    for (name, ip) in [
        ("web-01", "10.1.2.5"),
        ("web-02", "10.1.20.7"),
        ("old-web-03", "110.1.2.9"),
        ("DC-01", "10.1.3.1"),
        ("mdc-build", "192.168.1.20"),
        ("srv_db1", "192.168.10.4"),
    ] {
        assert_eq!(server.send_json("POST /agents", json!({ "name": name, "ip": ip })).await.status, 200);
    }
    server.active("srvXdb3", 1, "Wazuh v4.14.7").await;
    for (rule, expected) in [
        ("ip=10.1.0.0/16", &["web-01", "web-02", "DC-01"][..]),
        ("registerIP=10.1.0.0/255.255.0.0", &["web-01", "web-02", "DC-01"]),
        ("ip!=10.1.0.0/16;name~web", &["old-web-03"]),
        ("ip=192.168.1.*", &["mdc-build"]),
        ("name=web-*", &["web-01", "web-02"]),
        ("name=*-01", &["web-01", "DC-01"]),
        ("name=dc-*,name=srv_*", &["DC-01", "srv_db1"]),
        ("name!=*-*", &["srv_db1", "srvXdb3"]),
        ("version=4.14.*", &["srvXdb3"]),
        ("name=web-", &[]),
    ] {
        let encoded = rule.bytes().fold(String::new(), |text, byte| format!("{text}%{byte:02X}"));
        let preview = server.send(&format!("GET /v1/groups/g1/rule/preview?rule={encoded}")).await;
        for response in [preview, set(&server, "g1", rule).await] {
            assert_eq!(response.status, 200, "{rule}: {response:?}");
            assert_eq!(response.text.contains("selects no agent"), expected.is_empty(), "{rule}: {response:?}");
        }
        assert_eq!(members(&server, "g1").await, expected, "{rule}");
    }
    assert!(server.send("GET /agents?q=ip=10.1.0.0/16").await.items().is_empty(), "q is that of Wazuh");
    assert_eq!(server.send("GET /agents?q=name=web-*").await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn rule_reports_agents_that_have_too_many_groups() {
    let server = Server::quiet(config()).await;
    server.group("web").await;
    let agent = server.never_connected("web-1").await;
    for group in (0..muster_control::GROUPS_LIMIT).map(|number| format!("site-{number}")) {
        server.group(&group).await;
        server.assign(agent, &group).await;
    }
    set(&server, "web", "name~web").await;
    let rule = server.send("GET /v1/groups/web/rule").await.json()["rule"].clone();
    assert_eq!(rule["warning"], "selected agents that cannot join, because they already have 128 groups: 1");
    server.stop().await;
}
