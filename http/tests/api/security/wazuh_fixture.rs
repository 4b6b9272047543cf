//! The users, roles, policies and rules that Wazuh's API integration tests assume, as an import, and their permission
//! sets for `/security`. With the same data, the results can be compared.
//!
//! Ids start at 100, in the order of the tables. Each role has the rule with its own id. Some policies have actions that
//! no operation uses, or a malformed resource (`*:*`). muster must still store and list them.

use serde_json::{Value, json};

use super::{failed, ids};
use crate::support::server::{ApiResponse, Server, USER};

/// Role of the test user.
const TESTING: u64 = 200;

/// A policy: actions, resources, effect.
type PolicySpec<'a> = (&'a [&'a str], &'a [&'a str], &'a str);

const POLICIES: [(&str, PolicySpec<'_>); 10] = [
    ("wazuhPolicy", (&["*:*"], &["*:*"], "allow")),
    ("wazuh-wuiPolicy", (&["agent:create"], &["agent:id:001", "agent:id:002", "agent:id:003"], "allow")),
    ("technicalPolicy", (&["agent:create"], &["*:*:*"], "allow")),
    ("administratorPolicy", (&["agent:update", "agent:delete"], &["agent:id:*"], "allow")),
    ("normalPolicy", (&["agent:update", "agent:delete"], &["agent:id:*"], "deny")),
    ("ossecPolicy", (&["role:read"], &["role:id:*"], "allow")),
    ("policy1", (&["role:read"], &["role:id:*"], "deny")),
    ("policy2", (&["role:read"], &["role:id:1"], "allow")),
    ("policy3", (&["policy:read"], &["policy:id:1"], "allow")),
    ("policy4", (&["policy:delete"], &["policy:id:*"], "deny")),
];

const ROLES: [(&str, &[u64]); 6] = [
    ("wazuh", &[100]),
    ("wazuh-wui", &[100]),
    ("technical", &[101, 100, 107, 104]),
    ("administrator_test", &[104, 103]),
    ("normalUser", &[101, 102, 109]),
    ("ossec", &[101, 107, 106, 109, 104, 108, 100, 105, 102, 103]),
];

const USERS: [(&str, &[u64]); 6] = [
    ("administrator", &[100, 101]),
    ("normal", &[104, 105, 103]),
    ("ossec", &[101, 104]),
    ("python", &[101]),
    ("rbac", &[104, 102, 103]),
    ("guest", &[]),
];

fn policy(id: u64, name: &str, (actions, resources, effect): PolicySpec<'_>) -> Value {
    json!({"id": id, "name": name, "policy": {"actions": actions, "resources": resources, "effect": effect}})
}

fn rules() -> Vec<Value> {
    let demands = [
        json!({"FIND": {"r'^auth[a-zA-Z]+$'": ["administrator"]}}),
        json!({"FIND": {"r'^auth[a-zA-Z]+$'": ["administrator-app"]}}),
        json!({"MATCH": {"definition": "technicalRule"}}),
        json!({"MATCH": {"definition": "administratorRule"}}),
        json!({"MATCH": {"definition": "normalRule"}}),
        json!({"MATCH": {"definition": "ossecRule"}}),
    ];
    let rule = |(id, rule): (u64, Value)| json!({"id": id, "name": format!("rule{}", id - 99), "rule": rule});
    (100..).zip(demands).map(rule).collect()
}

/// Imports everything, and creates the user `testing`, which has a role with these policies in this order.
async fn populate(server: &Server, statements: &[PolicySpec<'_>]) -> String {
    let hash = server.view().await.control.user(&USER.0.parse().unwrap()).unwrap().password_hash.to_string();
    let own = (TESTING..).zip(statements).map(|(id, statements)| policy(id, &format!("testing{id}"), *statements));
    let policies: Vec<_> =
        (100..).zip(POLICIES).map(|(id, (name, statements))| policy(id, name, statements)).chain(own).collect();
    let role = |(id, name, policies, rules): (u64, &str, Vec<u64>, Vec<u64>)| json!({"id": id, "name": name, "policies": policies, "rules": rules});
    let roles = (100..).zip(ROLES).map(|(id, (name, policies))| role((id, name, policies.to_vec(), vec![id])));
    let testing = role((TESTING, "testing", (TESTING..).take(statements.len()).collect(), vec![]));
    let user = |id: u64, name: &str, roles: &[u64]| json!({"id": id, "username": name, "password_hash": hash, "roles": roles, "allow_run_as": false});
    let users = (100..).zip(USERS).map(|(id, (name, roles))| user(id, name, roles));
    let users: Vec<_> = users.chain([user(TESTING, "testing", &[TESTING])]).collect();
    let roles: Vec<_> = roles.chain([testing]).collect();
    let import = json!({"users": users, "roles": roles, "policies": policies, "rules": rules()});
    let response = server.send_json("POST /v1/import/security", import).await.json();
    assert_eq!((&response["written"], &response["conflicts"]), (&json!(true), &json!([])), "{response}");
    server.log_in("testing").await
}

#[tokio::test]
async fn wazuh_fixture_is_imported_and_listed_unchanged() {
    let server = Server::with_permissions_of_wazuh().await;
    populate(&server, &[]).await;
    let item = async |line: &str| server.done(line).await.items()[0].clone();
    let rbac = json!({"id": 104, "username": "rbac", "allow_run_as": false, "roles": [104, 102, 103]});
    assert_eq!(item("GET /security/users?user_ids=104").await, rbac);
    let normal = json!({
        "id": 104, "name": "normalUser", "policies": [101, 102, 109], "users": [101, 102, 104], "rules": [104],
    });
    assert_eq!(item("GET /security/roles?role_ids=104").await, normal);
    let wazuh = json!({"actions": ["*:*"], "resources": ["*:*"], "effect": "allow"});
    let everything = json!({"id": 100, "name": "wazuhPolicy", "policy": wazuh, "roles": [100, 101, 102, 105]});
    assert_eq!(item("GET /security/policies?policy_ids=100").await, everything);
    let rule = json!({"id": 105, "name": "rule6", "rule": {"MATCH": {"definition": "ossecRule"}}, "roles": [105]});
    assert_eq!(item("GET /security/rules?rule_ids=105").await, rule);
    let new = json!({"username": "new-user", "password": USER.1});
    assert_eq!(server.send_json("POST /security/users", new).await.error(), 0);
    server.stop().await;
}

#[tokio::test]
async fn invalid_linked_rule_stops_an_import() {
    let server = Server::with_permissions_of_wazuh().await;
    let import = |rules: &[u64], dry_run: bool| {
        let rule = json!({"id": 1_000, "name": "unknown", "rule": {"IS": {"definition": "one"}}});
        let role = json!({"id": 1_000, "name": "one", "policies": [], "rules": rules});
        json!({"roles": [role], "rules": [rule], "dry_run": dry_run})
    };
    for dry_run in [true, false] {
        let refused = server.send_json("POST /v1/import/security", import(&[1_000], dry_run)).await;
        assert_eq!(refused.status, 400, "{refused:?}");
        assert_eq!(refused.json()["detail"], "body: rule 1000: this rule grants a role, but muster cannot parse it");
    }
    let ops = server.user_with("ops", &[]).await;
    assert_eq!(server.send_json_as(&ops, "POST /v1/import/security", import(&[1_000], false)).await.status, 403);
    let imported = server.send_json("POST /v1/import/security", import(&[], false)).await.json();
    assert_eq!(
        (&imported["written"], &imported["added"]),
        (&json!(true), &json!(2)),
        "the rule gives no role: {imported}"
    );
    server.stop().await;
}

/// Sends requests as the test user. Returns the listed ids and the failed ones, or `None` if the request is denied.
struct Caller<'a>(&'a Server, String);

impl Caller<'_> {
    async fn ids(&self, line: &str) -> Option<Vec<u64>> {
        self.summarize(&self.0.send_as(&self.1, line).await, line)
    }

    async fn with(&self, line: &str, body: Value) -> Option<Vec<u64>> {
        self.summarize(&self.0.send_json_as(&self.1, line, body).await, line)
    }

    #[track_caller]
    fn summarize(&self, response: &ApiResponse, line: &str) -> Option<Vec<u64>> {
        match response.status.as_u16() {
            200 => Some(ids(response)),
            403 => None,
            _ => panic!("{line}: {response:?}"),
        }
    }

    async fn denied_items(&self, line: &str) -> Vec<Value> {
        match &failed(&self.0.send_as(&self.1, line).await)[..] {
            [(4000, ids)] => ids.clone(),
            other => panic!("{line}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn wazuh_white_set_for_security_is_enforced() {
    let statements: &[PolicySpec<'_>] = &[
        (&["security:read"], &["user:id:100", "user:id:101", "user:id:103", "user:id:105"], "allow"),
        (&["security:read"], &["role:id:*", "rule:id:*"], "allow"),
        (&["security:read"], &["policy:id:*"], "deny"),
        (&["security:update"], &["user:id:*"], "deny"),
        (&["security:update"], &["role:id:102", "role:id:103", "role:id:105", "rule:id:102"], "allow"),
        (&["security:update"], &["policy:id:102", "policy:id:104", "policy:id:107"], "allow"),
        (&["security:update"], &["policy:id:102", "policy:id:107"], "deny"),
        (&["security:delete"], &["user:id:2", "user:id:101", "user:id:105"], "allow"),
        (&["security:delete"], &["policy:id:*"], "allow"),
        (&["security:delete"], &["policy:id:*", "role:id:*"], "deny"),
        (&["security:create_user"], &["*:*:*"], "deny"),
        (
            &["security:create", "security:read_config", "security:update_config", "security:edit_run_as"],
            &["*:*:*"],
            "allow",
        ),
    ];
    let server = Server::with_permissions_of_wazuh().await;
    let token = populate(&server, statements).await;
    let asking = Caller(&server, token);
    assert_eq!(asking.ids("GET /security/users").await, Some(vec![100, 101, 103, 105]));
    assert_eq!(asking.ids("GET /security/users?user_ids=102").await, None);
    assert_eq!(asking.denied_items("GET /security/users?user_ids=100,102,777").await, [json!(102), json!(777)]);
    assert_eq!(asking.ids("GET /security/roles").await.unwrap().len(), 14);
    assert_eq!(asking.ids("GET /security/policies").await, Some(vec![]));
    assert_eq!(asking.ids("GET /security/policies?policy_ids=1").await, None);
    assert_eq!(asking.ids("GET /security/rules").await.unwrap().len(), 8);
    assert_eq!(asking.with("PUT /security/users/100", json!({"password": "Other.Password.2"})).await, None);
    assert_eq!(asking.with("PUT /security/users/100", json!({})).await, None, "the permission is checked first");
    assert_eq!(asking.with("POST /security/users", json!({"username": "new-user", "password": "simple"})).await, None);
    assert_eq!(asking.with("PUT /security/roles/104", json!({"name": "mine"})).await, None);
    assert_eq!(asking.with("PUT /security/roles/102", json!({"name": "mine"})).await, Some(vec![102]));
    assert_eq!(asking.with("PUT /security/policies/102", json!({"name": "mine"})).await, None);
    assert_eq!(asking.with("PUT /security/policies/104", json!({"name": "mine"})).await, Some(vec![104]));
    assert_eq!(asking.with("PUT /security/rules/103", json!({"name": "mine"})).await, None);
    assert_eq!(asking.with("PUT /security/rules/102", json!({"name": "mine"})).await, Some(vec![102]));
    assert_eq!(asking.ids("DELETE /security/users?user_ids=2").await, Some(vec![]), "reserved");
    assert_eq!(asking.denied_items("DELETE /security/users?user_ids=100,101").await, [json!(100)]);
    assert_eq!(asking.ids("DELETE /security/users?user_ids=all").await, Some(vec![105]));
    assert_eq!(asking.ids("DELETE /security/policies?policy_ids=all").await, Some(vec![]));
    assert_eq!(asking.ids("DELETE /security/policies?policy_ids=100").await, None);
    assert_eq!(asking.ids("DELETE /security/roles?role_ids=100").await, None);
    assert_eq!(asking.ids("DELETE /security/rules?rule_ids=100").await, None);
    assert_eq!(asking.ids("POST /security/users/100/roles?role_ids=102").await, None);
    assert_eq!(asking.ids("POST /security/roles/102/policies?policy_ids=102").await, None);
    assert_eq!(asking.ids("POST /security/roles/103/policies?policy_ids=104&position=0").await, Some(vec![103]));
    assert_eq!(asking.ids("DELETE /security/roles/102/policies?policy_ids=all").await, None);
    assert_eq!(asking.with("POST /security/roles", json!({"name": "new"})).await, Some(vec![201]));
    assert_eq!(asking.ids("PUT /security/users/100/run_as?allow_run_as=true").await, Some(vec![100]));
    assert_eq!(asking.ids("PUT /security/user/revoke").await, None);
    assert_eq!(server.send_as(&asking.1, "GET /security/config").await.status, 200);
    assert_eq!(server.send_as(&asking.1, "DELETE /security/config").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn wazuh_black_set_for_security_is_enforced() {
    let statements: &[PolicySpec<'_>] = &[
        (&["security:read"], &["user:id:100", "user:id:101", "user:id:103", "user:id:105"], "deny"),
        (&["security:read"], &["role:id:*", "rule:id:103"], "deny"),
        (&["security:update"], &["role:id:102", "role:id:103", "role:id:105", "rule:id:104"], "deny"),
        (&["security:update"], &["policy:id:102", "policy:id:104", "policy:id:107"], "deny"),
        (&["security:update"], &["policy:id:102", "policy:id:107", "user:id:*"], "allow"),
        (&["security:delete"], &["user:id:2", "user:id:99", "user:id:101", "user:id:105", "rule:id:105"], "deny"),
        (&["security:delete"], &["policy:id:*"], "deny"),
        (&["security:delete"], &["policy:id:*", "role:id:*"], "allow"),
        (&["security:create_user"], &["*:*:*"], "allow"),
        (
            &["security:create", "security:read_config", "security:update_config", "security:edit_run_as"],
            &["*:*:*"],
            "deny",
        ),
    ];
    let server = Server::with_permissions_of_wazuh().await;
    populate(&server, statements).await;
    let black = server.send_json("PUT /security/config", json!({"rbac_mode": "black"})).await;
    assert_eq!(black.status, 200, "{black:?}");
    let asking = Caller(&server, server.log_in("testing").await);
    assert_eq!(asking.ids("GET /security/users").await, Some(vec![1, 2, 102, 104, 200]));
    assert_eq!(asking.ids("GET /security/roles").await, Some(vec![]));
    assert_eq!(asking.ids("GET /security/roles?role_ids=1").await, None);
    assert_eq!(asking.ids("GET /security/policies").await.unwrap().len(), 36 + 10 + statements.len());
    assert_eq!(asking.denied_items("GET /security/rules?rule_ids=102,103").await, [json!(103)]);
    assert_eq!(asking.with("PUT /security/roles/102", json!({"name": "mine"})).await, None);
    assert_eq!(asking.with("PUT /security/policies/104", json!({"name": "mine"})).await, None);
    assert_eq!(asking.with("PUT /security/policies/102", json!({"name": "mine"})).await, Some(vec![102]));
    assert_eq!(asking.with("PUT /security/rules/104", json!({"name": "mine"})).await, None);
    assert_eq!(asking.with("PUT /security/users/100", json!({"password": "Other.Password.2"})).await, Some(vec![100]));
    let new = json!({"username": "new-user", "password": "Other.Password.2"});
    assert_eq!(asking.with("POST /security/users", new).await, Some(vec![201]));
    assert_eq!(asking.with("POST /security/roles", json!({"name": "new"})).await, None);
    assert_eq!(asking.ids("PUT /security/users/100/run_as?allow_run_as=true").await, None);
    for line in ["GET /security/config", "DELETE /security/config"] {
        assert_eq!(server.send_as(&asking.1, line).await.status, 403, "{line}");
    }
    assert_eq!(asking.ids("DELETE /security/users?user_ids=2,101").await, None);
    assert_eq!(asking.ids("DELETE /security/users?user_ids=all").await, Some(vec![100, 102, 103, 104, 201]));
    assert_eq!(asking.ids("DELETE /security/rules?rule_ids=105").await, None);
    assert_eq!(asking.ids("DELETE /security/policies?policy_ids=100").await, Some(vec![100]));
    server.stop().await;
}
