//! Staged changes of group files: their rollout, their rollback, and groups that require them.

use muster_control::{
    AgentId, AgentInfo, Change, LivenessUpdate, Millis, RecordLiveness, RefusedFiles, Shared, ShortText,
};
use serde_json::{Value, json};

use crate::security::permissions::assert_denied;
use crate::support::server::{ApiResponse, Server};

pub(super) const VERSIONS: &str = "POST /v1/groups/web/versions";

pub(super) fn conf(site: &str) -> String {
    format!("<agent_config>\n<labels><label key=\"site\">{site}</label></labels>\n</agent_config>\n")
}

/// Returns the body of a change of `agent.conf`, with further fields.
pub(super) fn change(site: &str, mut more: Value) -> Value {
    more["files"] = json!([{"path": "agent.conf", "text": conf(site)}]);
    more
}

#[track_caller]
pub(super) fn ok(response: &ApiResponse) -> Value {
    assert_eq!(response.status, 200, "{response:?}");
    response.json()
}

pub(super) async fn get(server: &Server, path: &str) -> Value {
    ok(&server.send(&format!("GET {path}")).await)
}

/// Starts a node with two active members of `web` that have its files.
pub(super) async fn fleet() -> (Server, [AgentId; 2]) {
    let server = Server::start().await;
    server.group("web").await;
    let agents = [server.active("canary", 1, "Wazuh v4.14.7").await, server.active("next", 1, "Wazuh v4.14.7").await];
    for agent in agents {
        server.assign(agent, "web").await;
        server.sync(agent).await;
    }
    (server, agents)
}

/// Lets an agent send a keepalive with the checksum of the files that it is offered, and reject a part of them.
pub(super) async fn report(server: &Server, agent: AgentId, rejected: Option<&str>) {
    let control = server.view().await.control;
    let record = control.agents().get(agent).unwrap();
    let checksum = ShortText::truncated(control.bundle_for(record).unwrap().checksum().as_str());
    let refused =
        |part: &str| Shared::new(RefusedFiles { checksum: checksum.clone(), part: ShortText::truncated(part) });
    let info = AgentInfo { refused_files: rejected.map(refused), merged_sum: Some(checksum), ..record.info.to_info() };
    // A time in the future counts as that of the entry.
    let keepalive_at = Some(control.clock().plus(Millis::from_secs(3_600)));
    let updates = vec![LivenessUpdate { agent, epoch: record.epoch, keepalive_at, info: Some(info), withholds: None }];
    server.propose(Change::RecordLiveness(RecordLiveness { updates, refused: None })).await;
}

/// Lets an agent confirm a version without a soak time.
pub(super) async fn confirm(server: &Server, agent: AgentId) {
    report(server, agent, None).await;
    report(server, agent, None).await;
}

/// Stages a change without a soak time, and returns the path of its command.
pub(super) async fn stage(server: &Server, site: &str) -> String {
    let body = change(site, json!({"message": "move", "rollout": {"soak_seconds": 0}}));
    let response = server.send_json(VERSIONS, body).await;
    let command = ok(&response)["command"].to_string();
    assert_eq!(response.header("muster-command"), Some(&*command));
    format!("/v1/commands/{command}")
}

/// Returns the version of `web` that each agent is offered.
async fn offered(server: &Server, agents: [AgentId; 2]) -> Value {
    let mut versions = Vec::new();
    for agent in agents {
        versions.push(get(server, &format!("/v1/agents/{agent}/group-files")).await["groups"][1]["version"].clone());
    }
    json!(versions)
}

async fn problems(server: &Server) -> Vec<Value> {
    let problems = get(server, "/v1/problems").await["problems"].as_array().unwrap().clone();
    let about_commands = problems.into_iter().filter(|problem| problem["command"].is_u64());
    about_commands.collect()
}

#[tokio::test]
async fn list_has_the_versions_of_readable_groups() {
    let (server, agents) = fleet().await;
    ok(&server.send_json("PUT /v1/groups/default/staging", json!({"required": true})).await);
    let command = stage(&server, "north").await;
    let groups = get(&server, "/v1/group-staging").await["groups"].clone();
    assert_eq!([&groups[0]["required"], &groups[1]["required"]], [true, false]);
    assert_eq!([&groups[1]["current_version"], &groups[1]["staged_version"]], [1, 2]);
    assert_eq!(format!("/v1/commands/{}", groups[1]["command"]), command);

    for agent in agents {
        confirm(&server, agent).await;
    }
    let tenant = server.user_with("tenant", &[("allow", &["group:read"], &["group:id:web"])]).await;
    let web = json!({"group": "web", "required": false, "current_version": 2, "staged_version": null, "command": null});
    assert_eq!(server.send_as(&tenant, "GET /v1/group-staging").await.json()["groups"], json!([web]));
    server.stop().await;
}

#[tokio::test]
async fn staged_change_reaches_the_canary_first() {
    let (server, agents) = fleet().await;
    let command = stage(&server, "new").await;
    let head = get(&server, &command).await["command"].clone();
    let expected = json!({"group": "web", "version": 2, "message": "move", "soak_seconds": 0, "rolled_back": false});
    assert_eq!((&head["kind"], &head["configuration"]), (&json!("configuration"), &expected));
    assert_eq!(offered(&server, agents).await, json!([2, 1]));
    assert!(!server.send("GET /groups/web/files/agent.conf?raw=true").await.text.contains("site"));
    let waiting = json!([{"group": "web", "version": 2, "command": head["id"], "stage": "held"}]);
    assert_eq!(get(&server, "/v1/agents/002/history").await["staged_versions"], waiting);
    let other = server.send_json(VERSIONS, change("other", json!({}))).await;
    assert_eq!(other.status, 409, "a group has one staged version: {other:?}");

    confirm(&server, agents[0]).await;
    assert_eq!(offered(&server, agents).await, json!([2, 2]));
    confirm(&server, agents[1]).await;
    let ended = get(&server, &command).await;
    assert_eq!(
        (&ended["command"]["outcome"], &ended["deliveries"][1]["reason"]),
        (&json!("succeeded"), &json!("soaked"))
    );
    let version = get(&server, "/v1/groups/web/versions/2").await["version"].clone();
    assert_eq!((&version["state"], &version["confirmed"]), (&json!("current"), &json!(2)), "{version}");
    assert_eq!(server.send("GET /groups/web/files/agent.conf?raw=true").await.text, conf("new"));
    assert_eq!(server.send(&format!("POST {command}/retry")).await.status, 409);
    server.stop().await;
}

#[tokio::test]
async fn rejected_change_is_rolled_back_and_can_be_retried() {
    let (server, agents) = fleet().await;
    let command = stage(&server, "new").await;
    report(&server, agents[0], Some("localfile")).await;
    let ended = get(&server, &command).await;
    let (head, canary) = (&ended["command"], &ended["deliveries"][0]);
    assert_eq!((&head["outcome"], &head["stopped_by"]), (&json!("rolled_back"), &json!("canary_failed")));
    assert_eq!((&canary["reason"], &canary["answer"]), (&json!("files_rejected"), &json!("localfile")));
    assert_eq!(offered(&server, agents).await, json!([1, 1]));
    let listed = problems(&server).await;
    let [problem] = &listed[..] else { panic!("{listed:?}") };
    assert_eq!((&problem["kind"], &problem["group"]), (&json!("rolled_back_change"), &json!("web")));
    assert!(
        problem["detail"].as_str().unwrap().ends_with("Agent canary rejected the <localfile> section."),
        "{problem}"
    );
    let metrics = ApiResponse::of(server.bare("GET", "/metrics")).await.text;
    assert!(metrics.contains("muster_staged_changes{state=\"rolled_back\"} 1"), "{metrics}");

    report(&server, agents[0], None).await;
    assert_eq!(ok(&server.send(&format!("POST {command}/retry?dry_run=true")).await)["targets"], 2);
    assert_eq!(offered(&server, agents).await, json!([1, 1]));
    let retried = ok(&server.send(&format!("POST {command}/retry")).await)["command"].clone();
    assert_eq!(offered(&server, agents).await, json!([3, 1]));
    ok(&server.send(&format!("POST /v1/commands/{retried}/cancel")).await);
    assert_eq!(get(&server, &format!("/v1/commands/{retried}")).await["command"]["outcome"], "rolled_back");
    assert_eq!(problems(&server).await, Vec::<Value>::new(), "a user has cancelled the newest version");

    ok(&server.send_json(VERSIONS, change("later", json!({}))).await);
    let late = server.send(&format!("POST {command}/retry")).await;
    assert!(late.status == 409 && late.text.contains("the group has changed since"), "{late:?}");
    server.stop().await;
}

#[tokio::test]
async fn retry_takes_the_stricter_values_that_the_group_now_requires() {
    let (server, _) = fleet().await;
    let earlier = json!({"canary": 2, "stop_after_failures": 2, "soak_seconds": 0, "report_within_seconds": 90});
    let command = ok(&server.send_json(VERSIONS, change("new", json!({"rollout": earlier}))).await)["command"].clone();
    ok(&server.send(&format!("POST /v1/commands/{command}/cancel")).await);
    let required = json!({"canary": 1, "max_in_flight": 7, "stop_after_failures": 1, "soak_seconds": 30});
    ok(&server.send_json("PUT /v1/groups/web/staging", json!({"required": true, "rollout": required})).await);
    ok(&server.send(&format!("POST /v1/commands/{command}/retry")).await);
    let expected = json!({
        "canary": 1, "max_in_flight": 7, "stop_after_failures": 1, "soak_seconds": 30, "report_within_seconds": 90,
        "finish_within_seconds": 604_800,
    });
    assert_eq!(get(&server, "/v1/groups/web/versions/3").await["version"]["rollout"], expected);
    server.stop().await;
}

#[tokio::test]
async fn older_routes_stage_if_the_group_requires_it() {
    let (server, _) = fleet().await;
    let configure = async |site: &str| {
        let request = server.request("PUT", "/groups/web/configuration").header("content-type", "application/xml");
        ApiResponse::of(request.body(conf(site))).await
    };
    let write =
        async |text: &'static str| ApiResponse::of(server.request("PUT", "/v1/groups/web/files/a").body(text)).await;
    let direct = configure("old").await;
    assert_eq!((direct.header("muster-command"), write("old").await.header("muster-command")), (None, None));
    let undo = format!("POST /v1/group-changes/{}/undo", direct.header("muster-index").unwrap());
    let before = server.send("GET /groups/web/files").await.text;

    let required = json!({"required": true, "rollout": {"canary": 2, "soak_seconds": 30}});
    ok(&server.send_json("PUT /v1/groups/web/staging", required).await);
    let cancel = async |response: ApiResponse| {
        let command = response.header("muster-command").unwrap_or_else(|| panic!("{response:?}"));
        assert_eq!(get(&server, "/v1/groups/web/staging").await["command"].to_string(), command);
        assert_eq!(get(&server, &format!("/v1/commands/{command}")).await["command"]["rollout"]["canary"], 2);
        ok(&server.send(&format!("POST /v1/commands/{command}/cancel")).await);
    };
    let staged = configure("new").await;
    assert_eq!(staged.text, direct.text);
    assert_eq!(configure("new").await.header("muster-command"), staged.header("muster-command"));
    cancel(staged).await;
    cancel(write("new").await).await;
    cancel(server.send("DELETE /v1/groups/web/files/a").await).await;
    cancel(server.send(&undo).await).await;
    cancel(server.send_json("POST /v1/groups/web/versions/1/restore", json!({})).await).await;
    assert_eq!(server.send("GET /groups/web/files").await.text, before);

    let weaker = server.send_json(VERSIONS, change("new", json!({"rollout": {"soak_seconds": 1}}))).await;
    assert_eq!(weaker.status, 400, "{weaker:?}");
    ok(&server.send_json("PUT /v1/groups/web/staging", json!({"required": false})).await);
    assert_eq!(configure("new").await.header("muster-command"), None);
    server.stop().await;
}

#[tokio::test]
async fn setting_keeps_unnamed_values_and_is_audited() {
    let server = Server::start().await;
    server.group("web").await;
    let set = async |plan: Value| {
        server.send_json("PUT /v1/groups/web/staging", json!({"required": true, "rollout": plan})).await
    };
    assert_eq!(get(&server, "/v1/groups/web/staging").await["required"], false);
    ok(&set(json!({"canary": 3})).await);
    ok(&set(json!({"stop_after_failures": 2})).await);
    for wrong in [
        json!({"max_in_flight": 0}),
        json!({"soak_seconds": 86_401}),
        json!({"soak_seconds": u64::MAX}),
        json!({"report_within_seconds": 0}),
        json!({"stop_after_failures": "101%"}),
        json!({"waves": 2}),
    ] {
        assert_eq!(set(wrong.clone()).await.status, 400, "{wrong}");
    }
    let expected = json!({
        "canary": 3, "max_in_flight": 100, "stop_after_failures": 2, "soak_seconds": 60, "report_within_seconds": 300,
        "finish_within_seconds": 604_800,
    });
    assert_eq!(get(&server, "/v1/groups/web/staging").await["rollout"], expected);
    let audit = server.send("GET /v1/audit").await.text;
    assert!(audit.contains("web: canaries 3, in flight 100, soak 60000 ms, stop after 2"), "{audit}");
    assert_eq!(server.send("GET /v1/groups/nowhere/staging").await.status, 404);
    assert_eq!(server.send_json("PUT /v1/groups/nowhere/staging", json!({"required": true})).await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn rollout_shows_only_what_the_caller_may_read() {
    let (server, _) = fleet().await;
    let command = stage(&server, "new").await;
    let of_group = server.user_with("groups", &[("allow", &["group:read"], &["group:id:web"])]).await;
    let of_agent = server.user_with("agents", &[("allow", &["agent:read"], &["agent:id:001"])]).await;
    let seen = ok(&server.send_as(&of_group, &format!("GET {command}")).await);
    assert_eq!((&seen["command"]["configuration"]["message"], &seen["total"]), (&json!("move"), &json!(0)));
    let seen = ok(&server.send_as(&of_agent, &format!("GET {command}")).await);
    assert_eq!(seen["command"]["configuration"], json!({"version": 2, "soak_seconds": 0, "rolled_back": false}));
    for (token, status) in [(&of_group, 403), (&of_agent, 404)] {
        assert_eq!(server.send_as(token, &format!("POST {command}/cancel")).await.status, status);
        let setting = server.send_json_as(token, "PUT /v1/groups/web/staging", json!({"required": false})).await;
        assert_denied(&setting, "setting");
    }
    ok(&server.send(&format!("POST {command}/cancel")).await);
    for query in ["", "?dry_run=true"] {
        assert_denied(&server.send_as(&of_group, &format!("POST {command}/retry{query}")).await, "retry");
    }
    server.stop().await;
}

#[tokio::test]
async fn dry_run_names_agents_that_wait_for_a_window() {
    let (server, agents) = fleet().await;
    let start = jiff::Timestamp::now() + std::time::Duration::from_secs(6 * 3_600);
    let window = format!("{0}:00-{0}:30", start.strftime("%H"));
    ok(&server.send_json("PUT /v1/groups/web/windows", json!({"time_zone": "UTC", "windows": [window]})).await);
    let body = |overrides: bool| change("new", json!({"rollout": {}, "override_windows": overrides}));
    let preview = ok(&server.send_json(&format!("{VERSIONS}?dry_run=true"), body(false)).await);
    assert_eq!((&preview["staged"], &preview["windows"]["agents"]), (&json!(true), &json!(2)), "{preview}");
    ok(&server.send_json(VERSIONS, body(true)).await);
    assert_eq!(offered(&server, agents).await, json!([2, 1]));
    server.stop().await;
}

#[tokio::test]
async fn large_lists_tell_the_canary_from_its_group() {
    let (server, _) = fleet().await;
    server.many(2_500, "Wazuh v4.14.7").await; // so that lists use the index
    stage(&server, "new").await;
    for (query, expected) in [
        ("group_config_status=synced", "002"),
        ("group_config_status=not%20synced", "001"),
        ("search=not%20synced", "001"),
    ] {
        let found = server.send(&format!("GET /agents?group=web&select=id&{query}")).await.items();
        assert_eq!(found, [json!({"id": expected})], "{query}");
    }
    server.stop().await;
}
