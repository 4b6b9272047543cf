//! Lists of users, roles, policies and rules, and information about the caller.

use serde_json::json;

use super::{assert_refused, failed, ids, total};
use crate::security::permissions::AGENT_001;
use crate::support::recorded_samples::assert_like;
use crate::support::server::Server;

#[tokio::test]
async fn new_cluster_has_the_default_security_objects() {
    let server = Server::start().await;
    let users = server.done("GET /security/users").await;
    let user = |id: u64, name: &str| json!({"id": id, "username": name, "allow_run_as": true, "roles": [1]});
    assert_eq!(users.items(), [user(1, "wazuh"), user(2, "other")]);
    let roles = server.done("GET /security/roles").await;
    let names: Vec<_> = roles.items().iter().map(|role| role["name"].as_str().unwrap().to_owned()).collect();
    let expected = [
        "administrator",
        "readonly",
        "users_admin",
        "agents_readonly",
        "agents_admin",
        "cluster_readonly",
        "cluster_admin",
    ];
    assert_eq!(names, expected);
    let users_admin = json!({"id": 3, "name": "users_admin", "policies": [9, 10], "users": [], "rules": []});
    assert_eq!(roles.items()[2], users_admin);
    assert_eq!((&roles.items()[0]["users"], &roles.items()[0]["rules"]), (&json!([1, 2]), &json!([1, 2])));
    let policies = server.done("GET /security/policies?policy_ids=4").await;
    let policy = json!({"actions": ["agent:read"], "resources": ["agent:id:*", "agent:group:*"], "effect": "allow"});
    let agents_read = json!({"id": 4, "name": "agents_read_agents", "policy": policy, "roles": [2, 4]});
    assert_eq!(policies.items(), [agents_read]);
    let rule = json!({"id": 1, "name": "wui_elastic_admin", "rule": {"FIND": {"username": "elastic"}}, "roles": [1]});
    assert_eq!(server.done("GET /security/rules").await.items()[0], rule);
    server.stop().await;
}

#[tokio::test]
async fn lists_support_search_sort_select_and_paging() {
    let server = Server::start().await;
    for (line, expected) in [
        ("GET /security/roles?sort=-name&limit=2", vec![3, 2]),
        ("GET /security/roles?offset=5", vec![6, 7]),
        ("GET /security/roles?role_ids=5,2,5", vec![2, 5]),
        ("GET /security/roles?search=admin&sort=name", vec![1, 5, 7, 3]),
        ("GET /security/roles?q=name~readonly;policies=4", vec![2, 4]),
        ("GET /security/users?sort=username", vec![2, 1]),
        ("GET /security/policies?q=policy.actions=agent:create", vec![1]),
        ("GET /security/rules?q=rule.FIND.username=elastic", vec![1]),
        ("GET /security/rules?search=ELASTIC&select=name", vec![1]),
        ("GET /security/rules?offset=99999999999999999999", vec![]),
    ] {
        let response = server.send(line).await;
        assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{line}: {response:?}");
        assert_eq!(ids(&response), expected, "{line}");
    }
    assert_eq!(total(&server.done("GET /security/roles?limit=1").await), 7);
    let effects = server.done("GET /security/policies?select=policy.effect&distinct=true").await;
    assert_eq!(effects.items(), [json!({"policy": {"effect": "allow"}})]);
    let names = server.done("GET /security/users?select=username,nope&limit=1").await;
    assert_eq!(names.items(), [json!({"id": 1, "username": "wazuh"})]);
    for (line, code) in [
        ("GET /security/roles?sort=users", Some(1403)),
        ("GET /security/users?sort=name", Some(1403)),
        ("GET /security/users?select=nope", Some(1724)),
        ("GET /security/users?q=id", Some(1407)),
        ("GET /security/users?limit=0", None),
        ("GET /security/users?user_ids=x", None),
        ("GET /security/users?user_ids=", None),
        ("GET /security/users?user_ids=all", None),
        ("GET /security/users?role_ids=1", None),
        ("GET /security/rules?rule_ids=99999999999999999999", None),
    ] {
        assert_refused(&server.send(line).await, 400, code, line);
    }
    server.stop().await;
}

#[tokio::test]
async fn missing_ids_are_numbers_except_for_rules() {
    let server = Server::start().await;
    for (line, code, id) in [
        ("GET /security/users?user_ids=1,777", 5001, json!(777)),
        ("GET /security/roles?role_ids=1,777", 4002, json!(777)),
        ("GET /security/policies?policy_ids=1,777", 4007, json!(777)),
        ("GET /security/rules?rule_ids=1,777", 4022, json!("777")),
    ] {
        let response = server.send(line).await;
        assert_eq!(
            (response.error(), ids(&response), failed(&response)),
            (2, vec![1], vec![(code, vec![id])]),
            "{line}"
        );
    }
    server.stop().await;
}

#[tokio::test]
async fn ten_thousand_ids_are_reported_individually() {
    let server = Server::start().await;
    let numbers: Vec<String> = (1..=10_000).map(|number| number.to_string()).collect();
    let numbers = numbers.join(",");
    let listed = server.send(&format!("GET /security/roles?role_ids={numbers}")).await;
    assert_eq!((listed.error(), ids(&listed).len(), failed(&listed)[0].1.len()), (2, 7, 9_993));
    let removed = server.send(&format!("DELETE /security/roles?role_ids={numbers}")).await;
    let counts: Vec<_> = failed(&removed).iter().map(|(code, ids)| (*code, ids.len())).collect();
    assert_eq!((removed.error(), counts), (1, vec![(4002, 9_993), (4008, 7)]));
    let user = server.create("/security/users", json!({"username": "operator", "password": "Secret.1"})).await;
    let linked = server.send(&format!("POST /security/users/{user}/roles?role_ids={numbers}&position=0")).await;
    assert_eq!((linked.error(), total(&linked), failed(&linked)[0].1.len()), (2, 7, 9_993));
    assert_refused(&server.send(&format!("GET /security/roles?role_ids={numbers},x")).await, 400, None, "no number");
    server.stop().await;
}

#[tokio::test]
async fn caller_reads_its_own_user_and_permissions() {
    let server = Server::start().await;
    let token = server.user_with("ops", AGENT_001).await;
    let me = server.send_as(&token, "GET /security/users/me").await;
    let policy = json!({"actions": ["agent:read", "agent:restart"], "resources": ["agent:id:001"], "effect": "allow"});
    let role =
        json!({"id": 400, "name": "ops", "policies": [{"id": 400, "name": "ops-0", "policy": policy}], "rules": []});
    let expected = json!({"id": 400, "username": "ops", "allow_run_as": false, "roles": [role]});
    assert_eq!((me.items(), me.error()), (vec![expected], 0), "{me:?}");
    assert_like("users_me_policies", &server.send_as(&token, "GET /security/users/me/policies").await, &[]);
    let unknown = server.user_with("nobody", &[]).await;
    let policies = server.send_as(&unknown, "GET /security/users/me/policies").await.json();
    assert_eq!(policies["data"], json!({"rbac_mode": "white"}));
    let all = server.done("GET /security/users/me/policies?pretty=true").await.json();
    assert_eq!(all["data"]["agent:restart"], json!({"agent:id:*": "allow", "agent:group:*": "allow"}));
    assert_refused(
        &server.send("GET /security/users/me/policies?wait_for_complete=true").await,
        400,
        None,
        "pretty only",
    );
    assert_eq!(server.send("GET /security/users/me?wait_for_complete=true").await.status, 200);
    assert_eq!(server.done("GET /security/users/me").await.items()[0]["roles"][0]["rules"][1]["id"], 2);
    server.stop().await;
}
