//! Permissions: what callers can do, and what responses contain for callers without a permission.

use muster_control::{
    Change, Configure, ImportSecurity, ImportedPolicy, ImportedRole, ImportedUser, Mode, Outcome, PolicyBody, PolicyId,
    RoleId, SecurityChange, ShortText, UserAccess, UserId,
};
use serde_json::{Value, json};

use crate::support::recorded_samples::assert_like;
use crate::support::server::{ApiResponse, Server, config, eventually};

/// A policy: effect, actions, resources.
pub(crate) type PolicySpec<'a> = (&'a str, &'a [&'a str], &'a [&'a str]);

/// Policies of the user in the recorded samples.
pub(crate) const AGENT_001: &[PolicySpec<'_>] = &[("allow", &["agent:read", "agent:restart"], &["agent:id:001"])];

impl Server {
    /// Creates a user with these policies and returns its token. The password is that of the other users.
    pub(crate) async fn user_with(&self, name: &str, statements: &[PolicySpec<'_>]) -> String {
        let state = self.view().await.control;
        let id = 200 + 100 * state.security().users().count() as u64;
        let labels = |texts: &[&str]| texts.iter().map(|text| ShortText::truncated(text)).collect();
        let policy = |(number, (effect, actions, resources)): (u64, &PolicySpec<'_>)| ImportedPolicy {
            id: PolicyId::new(id + number),
            name: format!("{name}-{number}").parse().unwrap(),
            body: PolicyBody {
                actions: labels(actions),
                resources: labels(resources),
                effect: ShortText::truncated(effect),
            },
        };
        let policies: Vec<_> = (0..).zip(statements).map(policy).collect();
        let role = ImportedRole {
            id: RoleId::new(id),
            name: name.parse().unwrap(),
            policies: policies.iter().map(|policy| policy.id).collect(),
            rules: vec![],
        };
        let known = state.user(&"wazuh".parse().unwrap()).unwrap().clone();
        let user = ImportedUser {
            id: UserId::new(id),
            name: name.parse().unwrap(),
            password_hash: known.password_hash,
            access: UserAccess { roles: vec![role.id], allow_run_as: false },
        };
        let import = ImportSecurity {
            users: vec![user],
            roles: vec![role],
            policies,
            rules: vec![],
            skip_conflicts: false,
            reserved_passwords: false,
        };
        let outcome = self.propose(Change::Security(SecurityChange::Import(import))).await;
        assert!(matches!(&outcome, Outcome::Security(result) if result.refused.is_empty()), "{outcome:?}");
        self.log_in(name).await
    }

    /// Sends a request like [`Server::send`], with another token.
    pub(crate) async fn send_as(&self, token: &str, line: &str) -> ApiResponse {
        let (method, path) = line.split_once(' ').unwrap();
        ApiResponse::of(self.bare(method, path).bearer_auth(token)).await
    }

    pub(crate) async fn send_json_as(&self, token: &str, line: &str, body: Value) -> ApiResponse {
        let (method, path) = line.split_once(' ').unwrap();
        ApiResponse::of(self.bare(method, path).bearer_auth(token).json(&body)).await
    }
}

#[track_caller]
pub(crate) fn assert_denied(response: &ApiResponse, what: &str) {
    assert_eq!((response.status.as_u16(), response.error()), (403, 4000), "{what}: {response:?}");
}

#[tokio::test]
async fn denials_have_the_format_of_wazuh() {
    let server = Server::start().await;
    for name in ["agent1", "agent2", "agent3"] {
        server.never_connected(name).await;
    }
    let token = server.user_with("ops", AGENT_001).await;
    let response = async |line: &str| server.send_as(&token, line).await;
    assert_like("denied_all_explicit", &response("GET /agents?agents_list=003").await, &[]);
    assert_like("denied_some_explicit", &response("GET /agents?agents_list=001,003&select=name").await, &[]);
    assert_like("denied_implicit", &response("GET /groups").await, &[]);
    assert_like("denied_restart_mixed", &response("PUT /agents/restart?agents_list=001,003").await, &[]);
    let create = server.send_json_as(&token, "POST /groups", json!({"group_id": "zz"})).await;
    assert_like("denied_static", &create, &[]);
    server.stop().await;
}

#[tokio::test]
async fn user_without_permissions_reads_and_changes_nothing() {
    let server = Server::start().await;
    let token = server.user_with("nobody", &[]).await;
    assert_powerless(server, token).await;
}

#[tokio::test]
async fn api_key_reads_and_changes_nothing_outside_its_grants() {
    let server = Server::start().await;
    let (_, key) = server.api_key("of-admin", "1d", json!({"actions": ["mitre:read"]})).await;
    assert_powerless(server, key).await;
}

async fn assert_powerless(server: Server, token: String) {
    let agent = server.silent("agent1", 1).await;
    server.group("web").await;
    server.assign(agent, "web").await;
    server.send("PUT /agents/restart").await;
    for line in [
        "GET /agents/001/key",
        "GET /agents?agents_list=001",
        "GET /agents/001/config/agent/client",
        "GET /agents/001/stats/agent",
        "GET /agents/001/daemons/stats",
        "GET /groups?groups_list=web",
        "GET /groups/web/agents",
        "GET /groups/nowhere/agents",
        "GET /cluster/status",
        "GET /cluster/local/info",
        "GET /cluster/nodes?nodes_list=node01",
        "GET /v1/cluster",
        "GET /v1/cluster/history",
        "GET /v1/cluster/state",
        "GET /v1/cluster/snapshot",
        "GET /v1/cluster/members",
        "PUT /v1/cluster/members/4?peer_address=192.0.2.4:1516",
        "DELETE /v1/cluster/members/1",
        "PUT /v1/cluster/members/1/vote",
        "PUT /v1/cluster/members/1/draining",
        "PUT /v1/cluster/leader",
        "PUT /v1/cluster/rebalance",
        "POST /v1/cluster/signing-key",
        "PUT /cluster/restart?nodes_list=node01",
        "PUT /manager/restart",
        "GET /v1/audit",
        "GET /v1/notifications",
        "GET /v1/history",
        "GET /v1/agents/001/history",
        "GET /agents/enrollment-tokens",
        "DELETE /agents/enrollment-tokens",
        "DELETE /agents/enrollment-tokens/AAEAAAAAAAAAAAAAAAAAAA",
        "GET /v1/agents/001/deliveries",
        "GET /tasks/status",
        "GET /agents/upgrade_result?agents_list=001",
        "PUT /agents/upgrade?agents_list=001",
        "PUT /agents/upgrade_custom?agents_list=001&file_path=/a.wpk",
        "GET /v1/export/client-keys",
        "PUT /agents/restart?agents_list=001",
        "PUT /agents/001/restart",
        "PUT /agents/group/web/restart",
        "PUT /agents/group/nowhere/restart",
        "PUT /agents/node/node01/restart",
        "PUT /agents/node/nowhere/restart",
        "PUT /agents/reconnect?agents_list=001",
        "PUT /agents/group?group_id=web&agents_list=001",
        "PUT /agents/group?group_id=nowhere",
        "PUT /agents/001/group/web",
        "DELETE /agents/group?group_id=web&agents_list=all",
        "DELETE /agents/001/group",
        "DELETE /agents/001/group/web",
        "DELETE /agents/99999999999/group/web",
        "DELETE /agents/000/group/web",
        "DELETE /agents?agents_list=001&status=all&older_than=0s",
        "DELETE /agents?agents_list=99999999999&status=all&older_than=0s",
        "PUT /agents/group?group_id=web&agents_list=99999999999",
        "PUT /agents/99999999999/group/web",
        "DELETE /agents/group?group_id=web&agents_list=99999999999",
        "DELETE /groups?groups_list=web",
        "PUT /agents/restart?agents_list=99999999999",
        "GET /security/users?user_ids=1",
        "GET /security/roles?role_ids=777",
        "GET /security/policies?policy_ids=1",
        "GET /security/rules?rule_ids=1",
        "DELETE /security/users?user_ids=1",
        "DELETE /security/roles?role_ids=777",
        "DELETE /security/policies?policy_ids=1",
        "DELETE /security/rules?rule_ids=1",
        "PUT /security/users/1/run_as",
        "PUT /security/user/revoke",
        "POST /security/users/1/roles?role_ids=1",
        "DELETE /security/users/777/roles?role_ids=1",
        "POST /security/roles/1/policies?policy_ids=1",
        "DELETE /security/roles/777/policies?policy_ids=all",
        "POST /security/roles/1/rules?rule_ids=1",
        "DELETE /security/roles/1/rules?rule_ids=777",
        "POST /v1/imports/moving?parts=1",
        "DELETE /v1/imports/moving",
    ] {
        assert_denied(&server.send_as(&token, line).await, line);
    }
    for (line, body) in [
        ("PUT /active-response?agents_list=99999999999", json!({"command": "!x"})),
        ("POST /agents", json!({"name": "agent2"})),
        ("POST /agents", json!({"name": "agent2", "ip": "nowhere"})),
        ("POST /agents/insert", json!({"name": "agent2", "id": "007"})),
        ("POST /agents/insert", json!({"name": "agent2", "id": "000"})),
        ("POST /agents/insert/quick?agent_name=agent2", json!({})),
        ("POST /agents/enrollment-tokens", json!({"address": "wazuh.example.com"})),
        ("POST /groups", json!({"group_id": "db"})),
        ("POST /groups", json!({"group_id": "ar.conf"})),
        ("POST /v1/import/agents", json!({"through": "009"})),
        ("POST /v1/import/agents", json!({"through": "009", "dry_run": true})),
        ("POST /v1/import/agents?import=moving&part=0", json!({"through": "009"})),
        ("POST /v1/import/security?import=moving&part=0", json!({})),
        ("POST /security/users", json!({"username": "wazuh", "password": "Secret.Password.1"})),
        ("POST /security/users", json!({"username": "operator", "password": "simple"})),
        ("PUT /security/users/400", json!({"password": "Secret.Password.1"})),
        ("PUT /security/users/777", json!({})),
        ("POST /security/roles", json!({"name": "administrator"})),
        ("PUT /security/roles/1", json!({"name": "mine"})),
        ("PUT /security/roles/777", json!({})),
        (
            "POST /security/policies",
            json!({"name": "mine", "policy": {"actions": ["x"], "resources": [], "effect": ""}}),
        ),
        (
            "PUT /security/policies/1",
            json!({"policy": {"actions": [], "resources": ["a:b:c&d:e:f&g:h:i"], "effect": ""}}),
        ),
        ("PUT /security/policies/777", json!({})),
        ("POST /security/rules", json!({"name": "mine", "rule": {}})),
        ("PUT /security/rules/1", json!({"rule": {}})),
        ("PUT /security/rules/777", json!({})),
        ("POST /v1/commands", json!({"kind": "restart", "selector": {"agents": ["001"]}})),
        ("POST /v1/commands", json!({"kind": "restart", "selector": {"agents": ["99999999999"]}})),
        ("POST /v1/commands", json!({"kind": "restart", "selector": {"all": true}})),
        ("POST /v1/commands", json!({"kind": "restart", "selector": {"q": "id=001"}})),
        ("POST /v1/commands", json!({"kind": "reconnect", "selector": {"groups": ["nowhere"]}})),
        ("POST /v1/commands?dry_run=true", json!({"kind": "restart", "selector": {"nodes": ["nowhere"]}})),
    ] {
        let response = server.send_json_as(&token, line, body.clone()).await;
        assert_denied(&response, &format!("{line} {body}"));
    }
    for line in [
        "GET /agents",
        "GET /agents?sort=name",
        "GET /groups",
        "GET /cluster/nodes",
        "GET /cluster/healthcheck",
        "GET /security/users",
        "GET /security/roles",
        "GET /security/policies",
        "GET /security/rules",
        "DELETE /security/users?user_ids=all",
        "DELETE /security/roles?role_ids=all",
        "DELETE /security/policies?policy_ids=all",
        "DELETE /security/rules?rule_ids=all",
        "PUT /agents/restart",
        "PUT /agents/reconnect",
        "DELETE /groups?groups_list=all",
        "DELETE /agents?agents_list=all&status=all&older_than=0s",
        "DELETE /agents?agents_list=all&status=all&older_than=0s&name=agent1",
    ] {
        let response = server.send_as(&token, line).await;
        assert_eq!(
            (response.status.as_u16(), response.error(), response.items().len()),
            (200, 0, 0),
            "{line}: {response:?}"
        );
    }
    let summary = server.send_as(&token, "GET /agents/summary/status").await.json();
    assert_eq!(summary["data"]["connection"]["total"], 0);
    let commands = server.send_as(&token, "GET /v1/commands").await.json();
    assert_eq!((&commands["total"], &commands["commands"]), (&json!(0), &json!([])));
    assert_eq!(server.send_as(&token, "GET /").await.status, 200, "it requires only a token");
    let after = server.view().await;
    assert_eq!(after.control.agents().len(), 1);
    assert_eq!(after.control.groups().count(), 2);
    assert_eq!(after.control.commands().count(), 1);
    server.stop().await;
}

#[tokio::test]
async fn caller_sees_and_commands_only_permitted_agents() {
    let server = Server::start().await;
    server.group("web").await;
    let mut agents = Vec::new();
    for name in ["agent1", "agent2", "agent3"] {
        agents.push(server.silent(name, 1).await);
    }
    server.assign(agents[0], "web").await;
    server.assign(agents[2], "web").await;
    let statements: &[PolicySpec<'_>] = &[
        ("allow", &["agent:read", "agent:restart", "agent:delete"], &["agent:group:web"]),
        ("deny", &["agent:restart"], &["agent:id:003"]),
        ("allow", &["group:read"], &["group:id:web"]),
        ("allow", &["cluster:read"], &["node:id:node01"]),
    ];
    let token = server.user_with("ops", statements).await;
    let response = async |line: &str| server.send_as(&token, line).await;
    let ids = |response: &ApiResponse| response.items().iter().map(|item| item["id"].clone()).collect::<Vec<_>>();
    let list = response("GET /agents?sort=-name").await;
    assert_eq!(
        (ids(&list), list.json()["data"]["total_affected_items"].clone()),
        (vec![json!("003"), json!("001")], json!(2))
    );
    assert_eq!(ids(&response("GET /agents?limit=1").await), ["001"]);
    assert_eq!(response("GET /agents/summary/status").await.json()["data"]["connection"]["active"], 2);
    assert_eq!(
        response("GET /agents?agents_list=001,002,999").await.failed(),
        [(4000, vec!["002".into(), "999".into()])]
    );
    let restart = response("PUT /agents/restart").await;
    assert_eq!((restart.items(), restart.error()), (vec![json!("001")], 0));
    let group = response("PUT /agents/group/web/restart").await;
    assert_eq!((group.items(), group.failed()), (vec![json!("001")], vec![(4000, vec!["003".into()])]));
    let node = response("PUT /agents/node/node01/restart").await;
    assert_eq!((node.items(), node.failed()), (vec![json!("001")], vec![(4000, vec!["002".into(), "003".into()])]));
    server.send("PUT /agents/002/restart").await;
    server.send("PUT /agents/restart").await;
    let commands = response("GET /v1/commands").await.json();
    let counts: Vec<_> = commands["commands"].as_array().unwrap().iter().map(|one| one["deliveries"].clone()).collect();
    assert_eq!(counts, [2, 1, 1, 1], "newest first, without the command for agent 002 only");
    let id = commands["commands"][0]["id"].clone();
    let newest = response(&format!("GET /v1/commands/{id}")).await.json();
    assert_eq!(newest["total"], 2);
    assert_eq!(newest["deliveries"][1]["agent"], "003");
    assert_eq!(response("GET /cluster/nodes?nodes_list=node01,node02").await.failed(), [(4000, vec!["node02".into()])]);
    let impossible = response("GET /cluster/nodes?nodes_list=node01,no%25de").await;
    assert_eq!(impossible.failed(), [(4000, vec!["no%de".into()])], "the caller may not read it either");
    assert_eq!(response("GET /cluster/healthcheck").await.items().len(), 1);
    assert_eq!(response("GET /groups").await.items().len(), 1);
    assert_eq!(response("GET /groups?groups_list=web,default").await.failed(), [(4000, vec!["default".into()])]);
    assert_eq!(ids(&response("GET /groups/web/agents").await), ["001", "003"]);
    let removed = response("DELETE /agents?agents_list=all&status=all&older_than=0s&name=agent2").await;
    assert_eq!((removed.items().len(), removed.error()), (0, 0), "with a filter, the selection is still implicit");
    let removed = response("DELETE /agents?agents_list=all&status=all&older_than=0s").await;
    assert_eq!(removed.items(), [json!("001"), json!("003")]);
    server.stop().await;
}

#[tokio::test]
async fn removal_filter_results_require_delete_permission() {
    let server = Server::start().await;
    for name in ["agent1", "agent2", "agent3"] {
        server.silent(name, 1).await;
    }
    let unprivileged = server.user_with("nobody", &[]).await;
    let ops = server.user_with("ops", &[("allow", &["agent:delete"], &["agent:id:001", "agent:id:003"])]).await;
    for name in ["agent2", "agent9"] {
        let line = format!("DELETE /agents?agents_list=002,999&status=all&older_than=0s&name={name}");
        assert_denied(&server.send_as(&unprivileged, &line).await, &line);
        assert_denied(&server.send_as(&ops, &line).await, &line);
        let line = format!("DELETE /agents?agents_list=001,002&status=all&older_than=0s&name={name}");
        let response = server.send_as(&ops, &line).await;
        assert_eq!(response.failed(), [(1731, vec!["001".into()]), (4000, vec!["002".into()])], "{line}");
    }
    let line = "DELETE /agents?agents_list=001,002,003&status=all&older_than=0s&name=agent3";
    let response = server.send_as(&ops, line).await;
    assert_eq!(response.items(), [json!("003")]);
    assert_eq!(response.failed(), [(1731, vec!["001".into()]), (4000, vec!["002".into()])]);
    server.stop().await;
}

#[tokio::test]
async fn impossible_ids_are_denied_like_existing_ones() {
    let server = Server::start().await;
    server.group("web").await;
    server.silent("agent1", 1).await;
    let actions = &["agent:delete", "agent:restart", "agent:modify_group", "active-response:command"];
    let statements: &[PolicySpec<'_>] =
        &[("allow", actions, &["agent:id:001"]), ("allow", &["group:modify_assignments"], &["group:id:*"])];
    let token = server.user_with("ops", statements).await;
    let denied = [(4000, vec!["99999999999".to_owned()])];
    for line in [
        "PUT /agents/restart?agents_list=001,99999999999",
        "PUT /agents/group?group_id=web&agents_list=001,99999999999",
        "DELETE /agents/group?group_id=web&agents_list=001,99999999999",
        "DELETE /agents?agents_list=001,99999999999&status=all&older_than=0s&name=agent1",
    ] {
        let response = server.send_as(&token, line).await;
        assert_eq!((response.items(), response.failed()), (vec![json!("001")], denied.to_vec()), "{line}");
    }
    server.stop().await;
}

#[tokio::test]
async fn black_mode_allows_only_wazuh_actions_by_default() {
    let server = Server::start().await;
    for name in ["agent1", "agent2"] {
        server.never_connected(name).await;
    }
    let configure = Configure { mode: Mode::Black, token_lifetime: None };
    assert_eq!(server.propose(Change::Security(SecurityChange::Configure(configure))).await, Outcome::Done);
    let statements: &[PolicySpec<'_>] =
        &[("deny", &["agent:read"], &["agent:id:001"]), ("deny", &["group:create"], &["*:*:*"])];
    let token = server.user_with("ops", statements).await;
    let list = server.send_as(&token, "GET /agents?select=id").await;
    assert_eq!(list.items(), [json!({"id": "000"}), json!({"id": "002"})]);
    assert_eq!(server.send_as(&token, "GET /agents?agents_list=001,009").await.failed().len(), 2);
    assert_denied(&server.send_json_as(&token, "POST /groups", json!({"group_id": "db"})).await, "POST /groups");
    assert_eq!(server.send_as(&token, "DELETE /groups?groups_list=all").await.status, 200);
    assert_denied(&server.send_as(&token, "GET /v1/export/client-keys").await, "keys");
    assert_denied(&server.send_json_as(&token, "POST /v1/import/agents", json!({"through": "009"})).await, "import");
    assert_eq!(server.send("GET /agents").await.status, 401, "a token contains its RBAC mode");
    server.stop().await;
}

#[tokio::test]
async fn revoked_permission_applies_to_the_next_request() {
    let server = Server::start().await;
    let statements: &[PolicySpec<'_>] = &[("allow", &["group:create"], &["*:*:*"])];
    let token = server.user_with("ops", statements).await;
    let create = async |token: &str, name: &str| {
        server.send_json_as(token, "POST /groups", json!({"group_id": name})).await.status.as_u16()
    };
    assert_eq!(create(&token, "one").await, 200);
    let user = server.view().await.control.user(&"ops".parse().unwrap()).unwrap().id;
    server.propose(Change::Security(SecurityChange::UnlinkRoles(user, None))).await;
    assert_eq!(create(&token, "two").await, 401);
    let fresh = server.log_in("ops").await;
    assert_eq!(create(&fresh, "two").await, 403);
    server.stop().await;
}

/// Hash of `Secret.Password.1`, computed with `hashlib.pbkdf2_hmac` of Python.
const IMPORTED_HASH: &str =
    "pbkdf2:sha256:1000$NaCl4salt$2c942bb7713dbfc6f9b5eabf993ddac1e71bb1f5365b1d0fee930fdc0fb5258b";

fn import_of(id: u64, name: &str) -> Value {
    json!({
        "users": [{"id": id, "username": name, "password_hash": IMPORTED_HASH, "roles": [id, 4], "allow_run_as": false}],
        "roles": [{"id": id, "name": name, "policies": [id], "rules": []}],
        "policies": [{
            "id": id,
            "name": name,
            "policy": {"actions": ["group:create"], "resources": ["*:*:*"], "effect": "allow"},
        }],
    })
}

#[tokio::test]
async fn imported_user_keeps_password_and_permissions() {
    let server = Server::start().await;
    let response = server.send_json("POST /v1/import/security", import_of(105, "ops")).await.json();
    assert_eq!(response, json!({"written": true, "added": 3, "unchanged": 0, "conflicts": []}));
    let hash = async || {
        let state = server.view().await.control;
        state.user(&"ops".parse().unwrap()).unwrap().password_hash.to_string()
    };
    let wrong = server.bare("POST", "/security/user/authenticate").basic_auth("ops", Some("wrong"));
    assert_eq!(ApiResponse::of(wrong).await.status, 401);
    assert_eq!(hash().await, IMPORTED_HASH);
    let token = server.log_in("ops").await;
    crate::support::server::eventually("the hash is replaced by argon2id", async || {
        hash().await.starts_with("$argon2id$")
    })
    .await;
    let created = server.send_json_as(&token, "POST /groups", json!({"group_id": "web"})).await;
    assert_eq!(created.status, 200, "a new hash revokes no token: {created:?}");
    assert_denied(&server.send_as(&token, "DELETE /groups?groups_list=web").await, "without the permission");
    server.log_in("ops").await;
    let again = server.send_json("POST /v1/import/security", import_of(105, "ops")).await.json();
    assert_eq!(again, json!({"written": true, "added": 0, "unchanged": 3, "conflicts": []}));
    assert!(hash().await.starts_with("$argon2id$"), "a second run changes nothing");
    server.stop().await;
}

/// Hash of `Secret.Password.1`, computed with `hashlib.scrypt` of Python.
const SCRYPT_HASH: &str = "scrypt:32768:8:1$NaCl4salt$\
    d0f704e7195220b9a07b053e375aa9a99d9bb7632ea4517f6c8f9f372934e6f3\
    e2b944c270f7a6e836fcb816857e615243f55d4419fdb264a82c874adf9d9a04";

#[tokio::test]
async fn user_imported_from_wazuh_4_9_can_log_in() {
    let server = Server::quiet(config()).await;
    let mut import = import_of(105, "ops");
    import["users"][0]["password_hash"] = json!(SCRYPT_HASH);
    let response = server.send_json("POST /v1/import/security", import.clone()).await.json();
    assert_eq!(response["written"], true, "{response}");
    let wrong = server.bare("POST", "/security/user/authenticate").basic_auth("ops", Some("wrong"));
    assert_eq!(ApiResponse::of(wrong).await.status, 401);
    server.log_in("ops").await;
    let hash = async || server.view().await.control.user(&"ops".parse().unwrap()).unwrap().password_hash.to_string();
    eventually("the hash is replaced by argon2id", async || hash().await.starts_with("$argon2id$")).await;
    import["users"][0]["password_hash"] = json!(SCRYPT_HASH.replace(":8:1$", ":1024:1$"));
    let refused = server.send_json("POST /v1/import/security", import).await;
    assert!(refused.status == 400 && refused.json().to_string().contains("at most 64 MiB"), "{refused:?}");
    server.stop().await;
}

#[tokio::test]
async fn conflicting_security_import_is_refused() {
    let server = Server::start().await;
    server.send_json("POST /v1/import/security", import_of(105, "ops")).await;
    let other = import_of(105, "other");
    let mut dry_run = other.clone();
    dry_run["dry_run"] = true.into();
    for body in [dry_run, other] {
        let response = server.send_json("POST /v1/import/security", body).await.json();
        assert_eq!((&response["written"], &response["added"]), (&json!(false), &json!(0)), "{response}");
        let kinds: Vec<_> = response["conflicts"].as_array().unwrap().iter().map(|one| one["kind"].clone()).collect();
        assert_eq!(kinds, ["policy", "role", "user"], "{response}");
    }
    assert_eq!(server.view().await.control.security().users().count(), 3);
    for body in
        [json!({"nope": 1}), json!({"users": [{"id": 1}]}), json!({"rules": [{"id": 1, "name": "a", "rule": []}]})]
    {
        assert_eq!(server.send_json("POST /v1/import/security", body.clone()).await.status, 400, "{body}");
    }
    let token = server.user_with("nobody", &[]).await;
    for body in [
        import_of(300, "mine"),
        json!({"users": [{"id": 300, "username": "a", "password_hash": "x", "roles": [], "allow_run_as": true}]}),
    ] {
        assert_denied(&server.send_json_as(&token, "POST /v1/import/security", body).await, "import");
    }
    server.stop().await;
}

#[tokio::test]
async fn denial_of_manager_read_hides_the_log() {
    let reader: PolicySpec<'_> = ("allow", &["cluster:read"], &["node:id:*"]);
    let denial: PolicySpec<'_> = ("deny", &["manager:read"], &["*:*:*"]);
    for (name, policies, status) in [("reader", &[reader][..], 200), ("denied", &[reader, denial], 403)] {
        let server = Server::start().await; // two policies cannot have the same statement
        let token = server.user_with(name, policies).await;
        assert_eq!(server.send_as(&token, "GET /manager/logs").await.status, status);
    }
}
