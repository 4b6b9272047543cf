//! Creating, changing and removing roles, policies and rules.

use serde_json::{Value, json};

use super::{assert_fails, assert_refused, failed, ids};
use crate::support::server::Server;

#[tokio::test]
async fn a_role_is_created_renamed_and_removed() {
    let server = Server::start().await;
    let create = async |name: &str| server.send_json("POST /security/roles", json!({"name": name})).await;
    let role = |name: &str| json!({"id": 100, "name": name, "policies": [], "users": [], "rules": []});
    assert_eq!(create("ops").await.items(), [role("ops")]);
    assert_fails(&create("ops").await, 4005, "ops", "the name exists");
    assert_fails(&create("administrator").await, 4005, "administrator", "the name of a reserved role");
    let rename = async |id: u64, body: Value| server.send_json(&format!("PUT /security/roles/{id}"), body).await;
    assert_eq!(rename(100, json!({"name": "operators"})).await.items(), [role("operators")]);
    assert_eq!(rename(100, json!({"name": "operators"})).await.error(), 0, "it can keep its own name");
    assert_fails(&rename(100, json!({"name": "readonly"})).await, 4005, 100, "the name exists");
    assert_fails(&rename(1, json!({"name": "mine"})).await, 4008, 1, "reserved");
    assert_fails(&rename(777, json!({"name": "mine"})).await, 4002, 777, "unknown");
    assert_refused(&rename(100, json!({})).await, 400, Some(4001), "nothing to change");
    for body in [json!({"name": ""}), json!({"name": "a b"}), json!({"name": "x".repeat(65)}), json!({"name": null})] {
        assert_refused(&rename(100, body.clone()).await, 400, None, &body.to_string());
        assert_refused(&server.send_json("POST /security/roles", body.clone()).await, 400, None, &body.to_string());
    }
    let removed = server.send("DELETE /security/roles?role_ids=1,777,100").await;
    assert_eq!((removed.error(), removed.items()), (2, vec![role("operators")]), "{removed:?}");
    assert_eq!(failed(&removed), [(4002, vec![json!(777)]), (4008, vec![json!(1)])]);
    let all = server.send("DELETE /security/roles?role_ids=all").await;
    assert_eq!((all.error(), ids(&all)), (0, vec![]), "reserved roles are not removed");
    server.stop().await;
}

fn policy(actions: &[&str], resources: &[&str], effect: &str) -> Value {
    json!({"actions": actions, "resources": resources, "effect": effect})
}

#[tokio::test]
async fn a_policy_is_created_changed_and_removed() {
    let server = Server::start().await;
    let create = async |name: &str, policy: Value| {
        server.send_json("POST /security/policies", json!({"name": name, "policy": policy})).await
    };
    let created = create("ops", policy(&["Agent:Read"], &["AGENT:id:001&agent:GROUP:Web"], "Allow")).await;
    let expected = policy(&["agent:read"], &["agent:id:001&agent:group:Web"], "allow");
    assert_eq!(created.items(), [json!({"id": 100, "name": "ops", "policy": expected, "roles": []})], "{created:?}");
    let other = policy(&["agent:read"], &["agent:id:002"], "maybe");
    assert_fails(&create("ops", other.clone()).await, 4009, "ops", "the name exists");
    assert_fails(&create("other", expected.clone()).await, 4009, "other", "another policy is equal");
    assert_eq!(create("other", other).await.items()[0]["policy"]["effect"], "maybe");
    let change = async |id: u64, body: Value| server.send_json(&format!("PUT /security/policies/{id}"), body).await;
    assert_eq!(change(100, json!({"name": "renamed"})).await.items()[0]["policy"], expected);
    let wider = policy(&["agent:read"], &["agent:id:*"], "allow");
    let changed = change(100, json!({"policy": wider})).await;
    assert_eq!(changed.items(), [json!({"id": 100, "name": "renamed", "policy": wider, "roles": []})]);
    assert_fails(&change(100, json!({"name": "other"})).await, 4013, 100, "the name exists");
    assert_fails(&change(101, json!({"policy": wider})).await, 4013, 101, "another policy is equal");
    assert_fails(&change(1, json!({"name": "mine"})).await, 4008, 1, "reserved");
    assert_fails(&change(777, json!({"name": "mine"})).await, 4007, 777, "unknown");
    assert_refused(&change(100, json!({})).await, 400, Some(4001), "nothing to change");
    let removed = server.send("DELETE /security/policies?policy_ids=101,777,36,100").await;
    assert_eq!((removed.error(), ids(&removed)), (2, vec![100, 101]), "sorted by id: {removed:?}");
    assert_eq!(failed(&removed), [(4007, vec![json!(777)]), (4008, vec![json!(36)])]);
    assert_eq!(server.done("DELETE /security/policies?policy_ids=all").await.items().len(), 0);
    server.stop().await;
}

#[tokio::test]
async fn invalid_and_malformed_policies_are_refused() {
    let server = Server::start().await;
    let id = server.policy("known", "allow", &["agent:read"], &["agent:id:001"]).await;
    let good = policy(&["agent:read"], &["agent:id:*"], "allow");
    let mut fourth = good.clone();
    fourth["more"] = json!(1);
    for malformed in [fourth, policy(&["agent"], &["agent:id:*"], "allow"), policy(&["agent:read"], &["*:*"], "allow")]
    {
        let created = server.send_json("POST /security/policies", json!({"name": "bad", "policy": malformed})).await;
        assert_fails(&created, 4006, "bad", &malformed.to_string());
        let changed = server.send_json(&format!("PUT /security/policies/{id}"), json!({"policy": malformed})).await;
        assert_fails(&changed, 4006, id, &malformed.to_string());
    }
    for body in [
        json!({"name": "bad"}),
        json!({"policy": good}),
        json!({"name": "bad", "policy": []}),
        json!({"name": "bad", "policy": {}}),
        json!({"name": "bad", "policy": {"actions": [], "resources": [1], "effect": "allow"}}),
        json!({"name": "bad", "policy": good, "more": 1}),
        json!({"name": "b d", "policy": good}),
    ] {
        assert_refused(&server.send_json("POST /security/policies", body.clone()).await, 400, None, &body.to_string());
    }
    let three = policy(&["agent:read"], &["agent:id:1&agent:id:2&agent:id:3"], "allow");
    let response = server.send_json("POST /security/policies", json!({"name": "bad", "policy": three})).await;
    assert_refused(&response, 400, Some(4500), "three parts");
    assert_eq!(server.view().await.control.security().policies().filter(|one| one.id.get() >= 100).count(), 1);
    server.stop().await;
}

#[tokio::test]
async fn rule_with_an_unusable_pattern_is_refused() {
    let server = Server::start().await;
    let body = |pattern: &str| json!({"name": "admins", "rule": {"NOT": {"FIND": {"name": [pattern]}}}});
    assert_eq!(server.send_json("POST /security/rules", body("r'adm-[a-z]{8}'")).await.error(), 0);
    for pattern in [r"r'adm-\w{8}'", "r'('", "r'open"] {
        for line in ["POST /security/rules", "PUT /security/rules/100"] {
            let refused = server.send_json(line, body(pattern)).await;
            assert_refused(&refused, 400, None, pattern);
            assert!(refused.json()["detail"].as_str().unwrap().contains(pattern), "{refused:?}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn a_rule_is_created_changed_and_removed() {
    let server = Server::start().await;
    let create = async |name: &str, rule: Value| {
        server.send_json("POST /security/rules", json!({"name": name, "rule": rule})).await
    };
    let demand = json!({"AND": [{"MATCH": {"b": 1, "a": [1, 2]}}, {"NOT": {"FIND$": {"r'^x'": "r'y$'"}}}]});
    let created = create("one", demand.clone()).await;
    assert_eq!(created.items(), [json!({"id": 100, "name": "one", "rule": demand, "roles": []})], "{created:?}");
    let same = json!({"AND": [{"MATCH": {"a": [1, 2], "b": 1}}, {"NOT": {"FIND$": {"r'^x'": "r'y$'"}}}]});
    assert_fails(&create("other", same).await, 4005, "other", "another rule is equal");
    assert_fails(&create("one", json!({"MATCH": {"a": 2}})).await, 4005, "one", "the name exists");
    for stored in [json!({}), json!({"nope": true})] {
        assert_eq!(
            create(&format!("stored-{}", stored.to_string().len()), stored.clone()).await.error(),
            0,
            "{stored}"
        );
    }
    for body in [
        json!({"name": "bad"}),
        json!({"rule": {}}),
        json!({"name": "bad", "rule": []}),
        json!({"name": "bad", "rule": "x"}),
        json!({"name": "bad", "rule": {"MATCH": {"a": "x".repeat(17_000)}}}),
        json!({"name": "bad", "rule": {}, "more": 1}),
    ] {
        assert_refused(&server.send_json("POST /security/rules", body.clone()).await, 400, None, "no rule");
    }
    let change = async |id: u64, body: Value| server.send_json(&format!("PUT /security/rules/{id}"), body).await;
    let renamed = change(100, json!({"name": "renamed", "rule": {"MATCH": {"c": 1}}})).await;
    assert_eq!(renamed.items(), [json!({"id": 100, "name": "renamed", "rule": {"MATCH": {"c": 1}}, "roles": []})]);
    assert_fails(&change(100, json!({"rule": {}})).await, 4005, 100, "another rule is equal");
    assert_fails(&change(1, json!({"name": "mine"})).await, 4008, 1, "reserved");
    assert_fails(&change(777, json!({"name": "mine"})).await, 4022, 777, "unknown");
    assert_refused(&change(100, json!({})).await, 400, Some(4001), "nothing to change");
    let removed = server.send("DELETE /security/rules?rule_ids=777,1,100").await;
    assert_eq!((removed.error(), ids(&removed)), (2, vec![100]), "{removed:?}");
    assert_eq!(failed(&removed), [(4008, vec![json!(1)]), (4022, vec![json!(777)])]);
    server.stop().await;
}

#[tokio::test]
async fn removing_an_object_removes_its_links() {
    let server = Server::start().await;
    let (role, other) = (server.role("one").await, server.role("two").await);
    let policy = server.policy("one", "allow", &["agent:read"], &["agent:id:001"]).await;
    let rule = server.rule_of("one").await;
    let user = server.create("/security/users", json!({"username": "operator", "password": "Secret.1"})).await;
    for role in [role, other] {
        server.done(&format!("POST /security/users/{user}/roles?role_ids={role}")).await;
        server.done(&format!("POST /security/roles/{role}/policies?policy_ids={policy}")).await;
        server.done(&format!("POST /security/roles/{role}/rules?rule_ids={rule}")).await;
    }
    let linked = json!({"id": role, "name": "one", "policies": [policy], "users": [user], "rules": [rule]});
    assert_eq!(
        server.done(&format!("DELETE /security/roles?role_ids={role}")).await.items(),
        [linked],
        "in its state before the removal"
    );
    assert_eq!(server.done(&format!("GET /security/users?user_ids={user}")).await.items()[0]["roles"], json!([other]));
    let rules = server.done(&format!("DELETE /security/rules?rule_ids={rule}")).await;
    assert_eq!(rules.items()[0]["roles"], json!([other]));
    server.done(&format!("DELETE /security/policies?policy_ids={policy}")).await;
    server.done(&format!("DELETE /security/users?user_ids={user}")).await;
    let bare = json!({"id": other, "name": "two", "policies": [], "users": [], "rules": []});
    assert_eq!(server.done(&format!("GET /security/roles?role_ids={other}")).await.items(), [bare]);
    server.stop().await;
}
