//! Tokens with the roles that the rules give for an authorization context.

use std::pin::pin;
use std::time::{Duration, Instant};

use muster_control::{
    Change, ImportSecurity, ImportedRole, ImportedRule, Outcome, RoleId, RuleId, SecurityChange, SecurityObject, UserId,
};
use serde_json::{Value, json};

use crate::security::login::claims;
use crate::support::recorded_samples::assert_like;
use crate::support::server::{ApiResponse, Server, USER, config, config_with};

const RUN_AS: &str = "/security/user/authenticate/run_as";

/// Second initial user. The built-in rules apply only to this user.
const DASHBOARD: &str = "other";

impl Server {
    async fn run_as(&self, user: &str, context: &Value) -> ApiResponse {
        ApiResponse::of(self.bare("POST", RUN_AS).basic_auth(user, Some(USER.1)).json(context)).await
    }

    /// Creates a role that denies the creation of groups.
    async fn restricting_role(&self) -> u64 {
        self.user_with("limited", &[("deny", &["group:create"], &["*:*:*"])]).await;
        self.view().await.control.security().roles().last().unwrap().id.get()
    }

    /// Creates a rule that gives a role.
    async fn rule(&self, name: &str, demand: &Value, role: u64) -> RuleId {
        let change = SecurityChange::CreateRule(name.parse().unwrap(), demand.to_string().parse().unwrap(), None);
        let outcome = self.propose(Change::Security(change)).await;
        let Outcome::Security(result) = &outcome else { panic!("{outcome:?}") };
        let [SecurityObject::Rule { id, .. }] = result.done[..] else { panic!("{result:?}") };
        let link = SecurityChange::LinkRules(RoleId::new(role), vec![id]);
        assert!(matches!(self.propose(Change::Security(link)).await, Outcome::Security(result) if result.count == 1));
        id
    }
}

#[track_caller]
fn roles(response: &ApiResponse) -> Vec<u64> {
    assert_eq!(response.status, 200, "{response:?}");
    let claims = claims(response.json()["data"]["token"].as_str().unwrap());
    claims["rbac_roles"].as_array().unwrap().iter().map(|role| role.as_u64().unwrap()).collect()
}

/// Returns a rule that exceeds its evaluation limit if the context has [`wearing_numbers`].
fn worn_rule() -> Value {
    json!({"MATCH": {"numbers": vec![1; 1_000]}})
}

fn wearing_numbers() -> Vec<u8> {
    [vec![0; 5_000], vec![1]].concat()
}

#[tokio::test]
async fn role_mappings_give_roles_to_a_run_as_login() {
    let server = Server::start().await;
    server.rule("agents", &json!({"FIND": {"r'groups?'": ["agents"]}}), 5).await;
    server.rule("not-guests", &json!({"NOT": {"MATCH": {"guest": true}}}), 2).await;
    server.rule("broken", &json!({"NOT": {"match": {"guest": true}}}), 7).await;
    for (user, context, expected) in [
        (USER.0, json!({}), vec![2]),
        (USER.0, json!({"guest": true}), vec![]),
        (USER.0, json!({"in": {"groups": ["web", "agents"]}}), vec![2, 5]),
        (USER.0, json!({"username": "elastic", "guest": true}), vec![]),
        (DASHBOARD, json!({"username": "elastic"}), vec![1, 2]),
        (DASHBOARD, json!({"in": [{"user_name": "admin"}], "guest": true}), vec![1]),
    ] {
        assert_eq!(roles(&server.run_as(user, &context).await), expected, "{user}: {context}");
    }
    let response = server.run_as(DASHBOARD, &json!({"user_name": "admin", "guest": true})).await;
    assert_like("authenticate_post_ok", &response, &[]);
    let token = response.json()["data"]["token"].as_str().unwrap().to_owned();
    let token_claims = claims(&token);
    assert_eq!((&token_claims["run_as"], &token_claims["sub"]), (&json!(true), &json!(DASHBOARD)));
    assert_eq!(token_claims["hash_auth_context"].as_str().unwrap().len(), 32);
    let agents = server.run_as(USER.0, &json!({"groups": ["agents"], "guest": true})).await.json();
    let me = server.send_as(agents["data"]["token"].as_str().unwrap(), "GET /security/users/me").await;
    let carried = (
        &me.items()[0]["username"],
        &me.items()[0]["roles"][0]["name"],
        me.items()[0]["roles"].as_array().unwrap().len(),
    );
    assert_eq!(carried, (&json!(USER.0), &json!("agents_admin"), 1), "the roles of the token: {me:?}");
    assert_eq!(server.send_json_as(&token, "POST /groups", json!({"group_id": "web"})).await.status, 200);
    let unmapped = server.run_as(USER.0, &json!({"guest": true})).await.json()["data"]["token"].clone();
    let unmapped = unmapped.as_str().unwrap();
    assert_eq!(server.send_json_as(unmapped, "POST /groups", json!({"group_id": "db"})).await.status, 403);
    assert_eq!(server.send_as(unmapped, "GET /agents").await.items().len(), 0);
    let raw = server.bare("POST", &format!("{RUN_AS}?raw=true")).basic_auth(USER.0, Some(USER.1)).json(&json!({}));
    assert_like("authenticate_raw", &ApiResponse::of(raw).await, &[]);
    server.stop().await;
}

#[tokio::test]
async fn run_as_token_ends_when_its_role_mapping_changes() {
    let server = Server::start().await;
    let rule = server.rule("agents", &json!({"MATCH": {"team": "agents"}}), 5).await;
    let user = server.view().await.control.user(&USER.0.parse().unwrap()).unwrap().id;
    for change in [
        SecurityChange::UnlinkRules(RoleId::new(5), None),
        SecurityChange::LinkRules(RoleId::new(5), vec![rule]),
        SecurityChange::ChangeRule(rule, Some("renamed".parse().unwrap()), None, None),
        SecurityChange::SetRunAs(user, true),
        SecurityChange::RevokeAll,
        SecurityChange::RemoveRules(Some(vec![rule])),
    ] {
        let response = server.run_as(USER.0, &json!({"team": "agents"})).await.json();
        let token = response["data"]["token"].as_str().unwrap();
        assert_eq!(server.send_as(token, "GET /agents").await.status, 200);
        server.propose(Change::Security(change.clone())).await;
        assert_eq!(server.send_as(token, "GET /agents").await.status, 401, "{change:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn member_of_many_groups_gets_only_the_roles_of_whole_matches() {
    let server = Server::start().await;
    server.rule("admins", &json!({"FIND": {"backend_roles": "r'wazuh-admin'"}}), 1).await;
    server.rule("readers", &json!({"FIND": {"backend_roles": "r'wazuh-.*'"}}), 2).await;
    let groups =
        (0..600).map(|number| format!("CN=Project {number:03},OU=Security Groups,OU=Berlin,DC=corp,DC=example"));
    for (group, expected) in [("wazuh-admin-trainees", vec![2]), ("wazuh-admin", vec![1, 2])] {
        let context = json!({"backend_roles": groups.clone().chain([group.to_owned()]).collect::<Vec<_>>()});
        assert_eq!(roles(&server.run_as(USER.0, &context).await), expected, "{group}");
    }
    server.stop().await;
}

#[tokio::test]
async fn member_of_many_groups_keeps_a_restriction() {
    let server = Server::start().await;
    let limited = server.restricting_role().await;
    server.rule("staff", &json!({"FIND": {"groups": "staff"}}), 1).await;
    server.rule("contractors", &json!({"FIND": {"groups": r"r'CN=contractor-\w+,OU=\w+,.*'"}}), limited).await;
    let group = |number: u32| format!("CN=Project {number:04},OU=Security Groups,OU=Berlin,DC=corp,DC=example");
    for (last, status) in [("CN=contractor-ann,OU=External,DC=corp", 403), ("CN=employee-bob,OU=Berlin,DC=corp", 200)] {
        let groups: Vec<_> = (0..990).map(group).chain(["staff", last].map(str::to_owned)).collect();
        let login = server.run_as(USER.0, &json!({"groups": groups})).await.json();
        let token = login["data"]["token"].as_str().unwrap();
        assert_eq!(server.send_json_as(token, "POST /groups", json!({"group_id": "web"})).await.status, status);
    }
    server.stop().await;
}

#[tokio::test]
async fn undecided_denial_refuses_a_run_as_login() {
    let server = Server::start().await;
    let limited = server.restricting_role().await;
    let context = json!({"numbers": wearing_numbers()});
    for (rule, fault) in [
        (worn_rule(), "exceeds its evaluation limit"),
        (json!({"NOT": {"MATCH": {"groups": "r'employees"}}}), "is invalid"),
    ] {
        let id = server.rule("contractors", &rule, limited).await;
        let refused = server.run_as(USER.0, &context).await;
        assert_eq!(refused.status, 403, "{refused:?}");
        let reason = format!("the role mapping contractors {fault}, and its role limited may restrict you");
        assert!(refused.json()["detail"].as_str().unwrap().contains(&reason), "{refused:?}");
        server.propose(Change::Security(SecurityChange::RemoveRules(Some(vec![id])))).await;
    }
    assert_eq!(roles(&server.run_as(USER.0, &context).await), [0_u64; 0]);
    server.stop().await;
}

#[tokio::test]
async fn expensive_patterns_time_out_and_give_no_role() {
    let server = Server::start().await;
    for (name, pattern) in [("nested", "(a+)+$"), ("alternatives", "(a|aa)+$"), ("huge", "((a{99}){99}){99}")] {
        server.rule(name, &json!({"FIND": {"key": format!("r'{pattern}'")}}), 5).await;
    }
    let context = json!({"key": format!("{}!", "a".repeat(8_000)), "numbers": wearing_numbers()});
    let start = Instant::now();
    assert_eq!(roles(&server.run_as(USER.0, &context).await), [0_u64; 0]);
    assert!(start.elapsed() < config().settings.request_timeout, "{:?}", start.elapsed());
    // As many patterns as fit into a rule, each with the maximum size, and the same patterns in a rule that gives no
    // role.
    let costly = |rule: &str| (0..400).map(|number| format!("r'[a-z]{{3000}}{rule}x{number}'")).collect::<Vec<_>>();
    server.rule("costly", &json!({"FIND": {"key": costly("a")}}), 5).await;
    server.rule("costly-keys", &json!({"NOT": {"FIND": {"r'[a-z]{2999}'": costly("b")}}}), 5).await;
    // No patterns, but many steps.
    server.rule("worn", &json!({"NOT": worn_rule()}), 5).await;
    server.rule("good", &json!({"MATCH": {"r'k.*'": "r'a+!?'"}}), 2).await;
    let start = Instant::now();
    assert_eq!(
        roles(&server.run_as(USER.0, &context).await),
        [2],
        "expensive rules give no role and do not affect other rules"
    );
    assert!(start.elapsed() < config().settings.request_timeout, "{:?}", start.elapsed());
    assert_eq!(roles(&server.run_as(USER.0, &json!({"key": "aa"})).await), [2, 5], "this context needs fewer steps");
    server.stop().await;
}

#[tokio::test]
async fn role_mapping_times_out_and_blocks_no_other_login() {
    const EVALUATION_TIMEOUT: Duration = Duration::from_secs(6);
    let server = Server::start_with(config_with(|api| api.request_timeout = EVALUATION_TIMEOUT)).await;
    assert_eq!(
        server.many(2_100, "Wazuh v4.14.0").await,
        2_100,
        "more agents than a scan reads on the connection's thread"
    );
    let pattern = |rule: u64, number: u64| format!("r'[a-z]{{3000}}{rule}x{number}'");
    let rule = |rule: u64| ImportedRule {
        id: RuleId::new(rule),
        name: format!("costly-{rule}").parse().unwrap(),
        body: json!({"FIND": {"key": (0..8).map(|number| pattern(rule, number)).collect::<Vec<_>>()}})
            .to_string()
            .parse()
            .unwrap(),
    };
    let ids = 100..2_000;
    let role = ImportedRole {
        id: RoleId::new(100),
        name: "costly".parse().unwrap(),
        policies: vec![],
        rules: ids.clone().map(RuleId::new).collect(),
    };
    let import = ImportSecurity {
        users: vec![],
        roles: vec![role],
        policies: vec![],
        rules: ids.map(rule).collect(),
        skip_conflicts: false,
        reserved_passwords: false,
    };
    let outcome = server.propose(Change::Security(SecurityChange::Import(import))).await;
    assert!(matches!(&outcome, Outcome::Security(result) if result.count == 1_901), "{outcome:?}");
    let context = json!({"key": "a".repeat(8_000)});
    let start = Instant::now();
    let (mut since, mut completed) = (start, 0);
    let timed_out = {
        let mut timed_out = pin!(server.run_as(USER.0, &context));
        loop {
            tokio::select! {
                biased;
                timed_out = &mut timed_out => break timed_out,
                listed = server.send("GET /agents?limit=1") => {
                    assert_eq!(listed.json()["data"]["total_affected_items"], 2_101, "{listed:?}");
                    // By then, the password is checked, and the node evaluates the rules.
                    completed += u32::from(since.duration_since(start) > EVALUATION_TIMEOUT / 2);
                    since = Instant::now();
                }
            }
        }
    };
    assert_eq!((timed_out.status.as_u16(), timed_out.error()), (503, 1017), "{timed_out:?}");
    assert!(completed > 0, "the other requests waited for the rules");
    server.stop().await;
}

#[tokio::test]
async fn run_as_flag_is_checked_after_password_and_body() {
    let server = Server::start().await;
    server.user_with("ops", &[]).await;
    assert_like("run_as_refused", &server.run_as("ops", &json!({})).await, &[]);
    let unknown = server.bare("POST", RUN_AS).basic_auth("ops", Some("wrong")).json(&json!([]));
    assert_like("authenticate_bad_password", &ApiResponse::of(unknown).await, &[]);
    assert_eq!(server.run_as("ops", &json!([])).await.status, 400);
    let none = SecurityChange::SetRunAs(UserId::new(1), false);
    server.propose(Change::Security(none)).await;
    assert_like("run_as_refused", &server.run_as(USER.0, &json!({})).await, &[]);
    server.stop().await;
}

#[tokio::test]
async fn a_context_is_one_object_of_64_kib() {
    let server = Server::start().await;
    let large = |length: usize| json!({"key": "x".repeat(length - r#"{"key":""}"#.len())});
    assert_eq!(roles(&server.run_as(USER.0, &large(65_536)).await), [0_u64; 0]);
    assert_like("context_too_large", &server.run_as(USER.0, &large(65_537)).await, &[]);
    for body in ["", "[]", "null", "\"x\"", "{", "{}{}", &"[".repeat(2_000)] {
        let request = server.bare("POST", RUN_AS).basic_auth(USER.0, Some(USER.1)).body(body.to_owned());
        let response = ApiResponse::of(request).await;
        assert_eq!((response.status.as_u16(), response.json().get("error")), (400, None), "{body}: {response:?}");
    }
    let text = server.bare("POST", RUN_AS).basic_auth(USER.0, Some(USER.1)).header("content-type", "text/plain");
    assert_eq!(ApiResponse::of(text.body("{}")).await.status, 415);
    let unknown = server.bare("POST", &format!("{RUN_AS}?pretty=true")).basic_auth(USER.0, Some(USER.1));
    assert_eq!(ApiResponse::of(unknown.json(&json!({}))).await.status, 400);
    server.stop().await;
}
