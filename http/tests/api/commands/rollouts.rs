//! Commands with a rollout plan: `POST /v1/commands`, and pause, resume and cancel.

use muster_control::{
    Change, CloseCause, CloseSession, CloseSessions, CommandId, Epoch, LogIndex, MarkSent, Probe, Send,
};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, config};

fn restart(selector: Value, more: Value) -> Value {
    let mut body = json!({"kind": "restart", "selector": selector});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}

async fn issue(server: &Server, body: Value) -> (u64, Value) {
    let response = server.send_json("POST /v1/commands", body).await;
    assert_eq!(response.status, 200, "{response:?}");
    let json = response.json();
    assert_eq!(response.header("muster-command"), Some(&*json["command"].to_string()));
    assert_eq!(response.header("muster-index"), Some(&*json["index"].to_string()));
    (json["command"].as_u64().unwrap(), json)
}

async fn command(server: &Server, id: u64) -> Value {
    server.send(&format!("GET /v1/commands/{id}")).await.json()
}

async fn commands(server: &Server) -> Value {
    server.send("GET /v1/commands").await.json()["total"].clone()
}

#[tokio::test]
async fn rollout_proceeds_in_steps_and_reports_progress() {
    let server = Server::start().await;
    for number in 0..5 {
        server.silent(&format!("agent{number}"), 1).await;
    }
    let plan = json!({
        "max_in_flight": 2, "stop_after_failures": "40%", "canary": 1, "offline": "wait", "deadline": "2090-01-01T00:00:00Z",
    });
    let far = server.send_json("POST /v1/commands", restart(json!({"all": true}), plan)).await;
    assert_eq!(far.status, 400, "{far:?}");
    let plan = json!({"max_in_flight": 2, "stop_after_failures": "40%", "canary": 1, "offline": "wait"});
    let (id, created) = issue(&server, restart(json!({"all": true}), plan)).await;
    assert_eq!((&created["targets"], &created["failed_items"]), (&json!(5), &json!([])));
    let actual = command(&server, id).await["command"].clone();
    let rollout = json!({
        "max_in_flight": 2, "stop_after_failures": "40%", "canary": 1, "not_before": null, "offline": "wait",
    });
    assert_eq!(actual["rollout"], rollout);
    assert_eq!(
        (&actual["state"], &actual["in_flight"], &actual["failures"]),
        (&json!("running"), &json!(1), &json!(0))
    );
    assert_eq!((&actual["stages"]["queued"], &actual["stages"]["held"]), (&json!(1), &json!(4)));
    let (agent, epoch, command_id) = ("001".parse().unwrap(), Epoch::new(1), CommandId::new(id));
    let probe = Some(Probe::answered_at(LogIndex::new(command_id.get())));
    let send = Send { agent, epoch, command: command_id, attempt: Some(1), heard: None, probe };
    server.propose(Change::MarkSent(MarkSent { sends: vec![send] })).await;
    let close = CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at: None };
    server.propose(Change::CloseSessions(CloseSessions { closes: vec![close] })).await;
    server.open(agent, 1, true).await;
    let actual = command(&server, id).await["command"].clone();
    assert_eq!((&actual["stages"]["confirmed"], &actual["in_flight"]), (&json!(1), &json!(2)), "{actual}");
    server.stop().await;
}

#[tokio::test]
async fn a_command_is_paused_resumed_and_cancelled() {
    let server = Server::start().await;
    for number in 0..3 {
        server.silent(&format!("agent{number}"), 1).await;
    }
    let (id, _) = issue(&server, restart(json!({"agents": ["001", "002"]}), json!({"max_in_flight": 1}))).await;
    let state = async || command(&server, id).await["command"]["state"].clone();
    for (verb, actual) in [("pause", "paused"), ("pause", "paused"), ("resume", "running")] {
        let response = server.send(&format!("POST /v1/commands/{id}/{verb}")).await;
        assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{response:?}");
        assert_eq!(state().await, actual);
    }
    assert_eq!(server.send(&format!("POST /v1/commands/{id}/cancel")).await.status, 200);
    let actual = command(&server, id).await;
    assert_eq!(
        (&actual["command"]["state"], &actual["command"]["stopped_by"]),
        (&json!("stopped"), &json!("cancelled"))
    );
    assert_eq!(
        (&actual["deliveries"][1]["stage"], &actual["deliveries"][1]["reason"]),
        (&json!("cancelled"), &json!("cancelled"))
    );
    for (line, status, kind) in [
        (format!("POST /v1/commands/{id}/resume"), 409, "/problems/conflict"),
        ("POST /v1/commands/999999/pause".to_owned(), 404, "/problems/not-found"),
        ("POST /v1/commands/x/pause".to_owned(), 400, "/problems/schema"),
        (format!("POST /v1/commands/{id}/stop"), 404, "/problems/no-route"),
        (format!("PUT /v1/commands/{id}/pause"), 405, "/problems/method"),
    ] {
        let response = server.send(&line).await;
        assert_eq!(
            (response.status.as_u16(), &response.json()["type"]),
            (status, &json!(kind)),
            "{line}: {response:?}"
        );
    }
    let plain = server.send("PUT /agents/003/restart").await;
    let plain = plain.header("muster-command").unwrap();
    assert_eq!(
        server.send(&format!("POST /v1/commands/{plain}/pause")).await.status,
        409,
        "it has no waiting delivery"
    );
    assert_eq!(server.send(&format!("POST /v1/commands/{plain}/cancel")).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn listed_agents_are_accepted_or_fail_individually() {
    let server = Server::start().await;
    server.disconnected("gone", 1).await;
    server.active("there", 1, "Wazuh v4.14.7").await;
    let list = json!({"agents": ["002", "001", "000", "9999", "99999999999", "002"]});
    let (_, created) = issue(&server, restart(list.clone(), json!({}))).await;
    let failed: Vec<_> = created["failed_items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|group| (&group["error"]["code"], &group["id"]))
        .collect();
    let expected = [(1701, json!(["9999", "99999999999"])), (1703, json!(["000"])), (1707, json!(["001"]))];
    let expected: Vec<_> = expected.into_iter().map(|(code, ids)| (json!(code), ids)).collect();
    assert_eq!(failed, expected.iter().map(|(code, ids)| (code, ids)).collect::<Vec<_>>());
    assert_eq!((&created["targets"], &created["total_failed_items"]), (&json!(1), &json!(4)));
    let (_, waiting) = issue(&server, restart(list, json!({"offline": "wait"}))).await;
    assert_eq!((&waiting["targets"], &waiting["total_failed_items"]), (&json!(2), &json!(3)));
    server.stop().await;
}

#[tokio::test]
async fn selector_accepts_several_existing_groups_or_nodes() {
    let server = Server::start().await;
    for (name, group) in [("one", "g1"), ("two", "g2"), ("three", "g3")] {
        server.group(group).await;
        let agent = server.active(name, 1, "Wazuh v4.14.7").await;
        server.assign(agent, group).await;
    }
    server.silent("elsewhere", 2).await;
    let targets = async |selector: Value| issue(&server, restart(selector, json!({}))).await.1["targets"].clone();
    assert_eq!(targets(json!({"groups": ["g1", "g2", "g1"]})).await, 2);
    assert_eq!(targets(json!({"groups": ["default", "g3"]})).await, 4);
    assert_eq!(targets(json!({"nodes": ["node01", "node02"]})).await, 4);
    let before = commands(&server).await;
    for (selector, status) in [(json!({"groups": ["g1", "nope"]}), 404), (json!({"nodes": ["node01", "nope"]}), 400)] {
        let response = server.send_json("POST /v1/commands", restart(selector, json!({}))).await;
        assert_eq!(response.status, status, "{response:?}");
    }
    assert_eq!(commands(&server).await, before);
    server.stop().await;
}

#[tokio::test]
async fn query_selects_only_reachable_agents() {
    let server = Server::start().await;
    for (name, version) in [("web-1", "Wazuh v4.14.7"), ("web-2", "Wazuh v4.9.0"), ("db-1", "Wazuh v4.9.0")] {
        server.active(name, 1, version).await;
    }
    server.disconnected("web-3", 1).await;
    let selector = || json!({"q": "name~web;version!=Wazuh v4.14.7"});
    let (id, created) = issue(&server, restart(selector(), json!({}))).await;
    assert_eq!((&created["targets"], &created["total_failed_items"]), (&json!(1), &json!(0)));
    assert_eq!(command(&server, id).await["deliveries"][0]["agent"], "002");
    let actual =
        server.send_json("POST /v1/commands?dry_run=true", restart(selector(), json!({"offline": "wait"}))).await;
    assert_eq!(actual.json()["targets"], 1, "{actual:?}");
    let both = server.send_json("POST /v1/commands?dry_run=true", restart(json!({"q": "name~web"}), json!({}))).await;
    assert_eq!(both.json()["targets"], 2, "{both:?}");
    let wrong = server.send_json("POST /v1/commands", restart(json!({"q": "nope=1"}), json!({}))).await;
    assert_eq!((wrong.status.as_u16(), wrong.error()), (400, 1408), "{wrong:?}");
    server.stop().await;
}

#[tokio::test]
async fn dry_run_lists_the_selection_and_writes_nothing() {
    let server = Server::quiet(config()).await;
    server.group("g1").await;
    for (name, node, version) in
        [("one", 1, "Wazuh v4.14.7"), ("two", 1, "Wazuh v4.14.7"), ("three", 2, "Wazuh v4.9.0")]
    {
        server.active(name, node, version).await;
    }
    server.assign("001".parse().unwrap(), "g1").await;
    server.silent("silent", 2).await;
    server.disconnected("gone", 1).await;
    let index = server.send("GET /v1/commands").await.json()["index"].clone();
    let list = json!({"agents": ["001", "002", "003", "004", "005", "999"]});
    let actual = server.send_json("POST /v1/commands?dry_run=true", restart(list, json!({"offline": "wait"}))).await;
    assert_eq!(actual.status, 200, "{actual:?}");
    let actual = actual.json();
    assert_eq!((&actual["targets"], &actual["connected"]), (&json!(5), &json!(4)));
    let share = |name: Value, agents: u64| json!({"name": name, "agents": agents});
    assert_eq!(actual["nodes"], json!([share(json!(null), 1), share(json!("node01"), 2), share(json!("node02"), 2)]));
    assert_eq!(actual["groups"], json!([share(json!("default"), 5), share(json!("g1"), 1)]));
    let versions = [share(json!(null), 1), share(json!("Wazuh v4.14.7"), 3), share(json!("Wazuh v4.9.0"), 1)];
    assert_eq!(actual["versions"], json!(versions));
    assert_eq!(actual["systems"], json!([share(json!(null), 1), share(json!("Debian GNU/Linux 12"), 4)]));
    assert_eq!(actual["failed_items"][0]["id"], json!(["999"]));
    let unknown = restart(json!({"groups": ["nope"]}), json!({}));
    assert_eq!(server.send_json("POST /v1/commands?dry_run=true", unknown).await.status, 404);
    let after = server.send("GET /v1/commands").await.json();
    assert_eq!((&after["total"], &after["index"]), (&json!(0), &index), "nothing was written");
    server.stop().await;
}

#[tokio::test]
async fn issuing_and_controlling_commands_needs_permission() {
    let server = Server::start().await;
    for number in 1..3 {
        server.silent(&format!("agent{number}"), 1).await;
    }
    let token = server.user_with("ops", &[("allow", &["agent:restart"], &["agent:id:001"])]).await;
    let both = restart(json!({"agents": ["001", "002"]}), json!({"max_in_flight": 1}));
    let own = server.send_json_as(&token, "POST /v1/commands", both.clone()).await.json();
    assert_eq!((&own["targets"], &own["failed_items"][0]["error"]["code"]), (&json!(1), &json!(4000)));
    let actual = server.send_json_as(&token, "POST /v1/commands?dry_run=true", both.clone()).await.json();
    assert_eq!((&actual["targets"], &actual["nodes"]), (&json!(1), &json!([])), "the caller may read no node");
    let (id, _) = issue(&server, both).await;
    let any = || restart(json!({"q": "id>000"}), json!({}));
    for line in ["POST /v1/commands", "POST /v1/commands?dry_run=true"] {
        let blind = server.send_json_as(&token, line, any()).await;
        assert_eq!(blind.status, 403, "a query needs the permission to read: {blind:?}");
    }
    let token = server.user_with("eyes", &[("allow", &["agent:restart", "agent:read"], &["agent:id:001"])]).await;
    let mine = server.send_json_as(&token, "POST /v1/commands", any()).await.json();
    assert_eq!((&mine["targets"], &mine["total_failed_items"]), (&json!(1), &json!(0)));
    let (foreign, _) = issue(&server, restart(json!({"agents": ["002"]}), json!({}))).await;
    for (command, status) in [(mine["command"].as_u64().unwrap(), 200), (id, 403), (foreign, 404)] {
        let response = server.send_as(&token, &format!("POST /v1/commands/{command}/cancel")).await;
        assert_eq!(response.status, status, "{response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn query_requires_read_and_command_permission() {
    let server = Server::start().await;
    for name in ["seen", "told", "both", "none"] {
        server.silent(name, 1).await;
    }
    let statements: [(&str, &[&str], &[&str]); 2] = [
        ("allow", &["agent:read"], &["agent:id:001", "agent:id:003"]),
        ("allow", &["agent:restart"], &["agent:id:002", "agent:id:003"]),
    ];
    let token = server.user_with("half", &statements).await;
    for (query, selected) in [("id>000", 1), ("name=both", 1), ("name=seen", 0), ("name=told", 0), ("name=none", 0)] {
        let body = || restart(json!({"q": query}), json!({}));
        let actual = server.send_json_as(&token, "POST /v1/commands?dry_run=true", body()).await.json();
        assert_eq!(actual["targets"], selected, "{query}: {actual}");
        let issued = server.send_json_as(&token, "POST /v1/commands", body()).await.json();
        assert_eq!(issued["targets"], selected, "{query}: {issued}");
        let kept = command(&server, issued["command"].as_u64().unwrap()).await;
        assert_eq!(kept["command"]["selector"], json!({"among": selected}), "{query}: other agents are not counted");
    }
    for (name, action) in [("reads", "agent:read"), ("restarts", "agent:restart")] {
        let token = server.user_with(name, &[("allow", &[action], &["agent:id:*"])]).await;
        for line in ["POST /v1/commands", "POST /v1/commands?dry_run=true"] {
            let response = server.send_json_as(&token, line, restart(json!({"q": "id>000"}), json!({}))).await;
            assert_eq!(response.status, 403, "{name}: {response:?}");
        }
    }
    assert_eq!(commands(&server).await, 5);
    server.stop().await;
}

#[tokio::test]
async fn command_does_not_leak_group_or_node_names() {
    let server = Server::start().await;
    for group in ["g1", "g2"] {
        server.group(group).await;
    }
    let agent = server.silent("one", 1).await;
    server.assign(agent, "g1").await;
    server.silent("two", 2).await;
    let mut ids = Vec::new();
    for selector in [json!({"groups": ["g1", "g2"]}), json!({"nodes": ["node01", "node02"]})] {
        ids.push(issue(&server, restart(selector, json!({}))).await.0);
    }
    for line in ["PUT /agents/group/g1/restart", "PUT /agents/node/node01/restart"] {
        let response = server.send(line).await;
        ids.push(response.header("muster-command").unwrap().parse().unwrap());
    }
    let read = ("allow", &["agent:read"][..], &["agent:id:001"][..]);
    let some = [
        read,
        ("allow", &["group:read"][..], &["group:id:g2"][..]),
        ("allow", &["cluster:read"][..], &["node:id:node01"][..]),
    ];
    let only = ("allow", &["agent:read"][..], &["agent:id:001", "agent:id:002"][..]);
    let tokens = [server.user_with("none", &[only]).await, server.user_with("some", &some).await];
    let expected = [
        [json!({"groups": []}), json!({"nodes": []}), json!({"group": null}), json!({"node": null})],
        [json!({"groups": ["g2"]}), json!({"nodes": ["node01"]}), json!({"group": null}), json!({"node": "node01"})],
    ];
    for (token, expected) in tokens.iter().zip(expected) {
        let list = server.send_as(token, "GET /v1/commands").await.json();
        for (id, expected) in ids.iter().zip(expected) {
            let actual = server.send_as(token, &format!("GET /v1/commands/{id}")).await.json();
            assert_eq!(actual["command"]["selector"], expected, "{actual}");
            let listed = list["commands"].as_array().unwrap().iter().find(|command| command["id"] == *id);
            assert_eq!(listed.unwrap()["selector"], expected, "{list}");
        }
    }
    server.stop().await;
}

/// Sends a body with an idempotency key.
async fn send_under(server: &Server, key: &str, line: &str, body: Value) -> ApiResponse {
    let (method, path) = line.split_once(' ').unwrap();
    ApiResponse::of(server.request(method, path).header("idempotency-key", key).json(&body)).await
}

#[tokio::test]
async fn request_with_an_idempotency_key_runs_once() {
    let server = Server::start().await;
    server.active("one", 1, "Wazuh v4.14.7").await;
    let line = "POST /v1/commands";
    let body = || restart(json!({"q": "name=one"}), json!({"max_in_flight": 1}));
    let first = send_under(&server, "deploy-7", line, body()).await;
    assert_eq!(first.status, 200, "{first:?}");
    server.disconnected("two", 1).await;
    for _ in 0..2 {
        let again = send_under(&server, "deploy-7", line, body()).await;
        assert_eq!((again.status, &again.text), (first.status, &first.text));
        for header in ["muster-command", "muster-index"] {
            assert_eq!(again.header(header), first.header(header));
        }
    }
    let other = send_under(&server, "deploy-7", line, restart(json!({"all": true}), json!({}))).await;
    assert_eq!((other.status.as_u16(), &other.json()["type"]), (409, &json!("/problems/conflict")));
    let id = first.json()["command"].clone();
    let elsewhere = send_under(&server, "deploy-7", &format!("POST /v1/commands/{id}/cancel"), json!({})).await;
    assert_eq!(elsewhere.status, 409, "{elsewhere:?}");
    assert_eq!(commands(&server).await, 1);
    let next = send_under(&server, "deploy-8", line, body()).await;
    assert_ne!(next.json()["command"], id);
    let actual = send_under(&server, "deploy-7", "POST /v1/commands?dry_run=true", body()).await;
    assert_eq!(
        (actual.status.as_u16(), &actual.json()["targets"]),
        (200, &json!(1)),
        "a dry run ignores the idempotency key"
    );
    for key in ["", "a b", &"x".repeat(256)] {
        assert_eq!(send_under(&server, key, line, body()).await.status, 400, "{key:?}");
    }
    let twice = server.request("POST", "/v1/commands").header("idempotency-key", "a").header("idempotency-key", "b");
    assert_eq!(ApiResponse::of(twice.json(&body())).await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn idempotency_keys_cover_file_and_group_writes() {
    let server = Server::start().await;
    let put = async |key: &str, text: &'static str| {
        let path = "/v1/groups/default/files/a.txt";
        ApiResponse::of(server.request("PUT", path).header("idempotency-key", key).body(text)).await
    };
    let first = put("file", "one").await;
    assert_eq!(put("other", "two").await.status, 200);
    let again = put("file", "one").await;
    assert_eq!((again.status, again.header("muster-index")), (first.status, first.header("muster-index")));
    let kept = server.send("GET /groups/default/files/a.txt?raw=true").await;
    assert_eq!(kept.text, "two", "{kept:?}");
    assert_eq!(put("file", "three").await.status, 409);
    for (name, status) in [("one", 200), ("one", 200), ("two", 409)] {
        let response = send_under(&server, "same", "POST /groups", json!({"group_id": name})).await;
        assert_eq!(response.status, status, "{response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn invalid_request_issues_no_command() {
    let server = Server::start().await;
    server.silent("there", 1).await;
    let all = || json!({"all": true});
    for body in [
        json!({}),
        json!([]),
        json!(null),
        json!({"kind": "restart"}),
        json!({"kind": "active_response", "selector": {"all": true}}),
        restart(json!({"agents": []}), json!({})),
        restart(json!({"all": true, "nodes": ["node01"]}), json!({})),
        restart(json!({"all": false}), json!({})),
        restart(all(), json!({"max_in_flight": 0})),
        restart(all(), json!({"stop_after_failures": "0%"})),
        restart(all(), json!({"deadline": "2020-01-01T00:00:00Z"})),
        restart(all(), json!({"agents_list": ["001"]})),
    ] {
        let response = server.send_json("POST /v1/commands", body.clone()).await;
        assert_eq!((response.status.as_u16(), &response.json()["type"]), (400, &json!("/problems/schema")), "{body}");
    }
    let unknown = server.send_json("POST /v1/commands?dry=true", restart(all(), json!({}))).await;
    assert_eq!(unknown.status, 400);
    let anonymous = ApiResponse::of(server.bare("POST", "/v1/commands").json(&restart(all(), json!({})))).await;
    assert_eq!(anonymous.status, 401);
    assert_eq!(commands(&server).await, 0);
    server.stop().await;
}

#[tokio::test]
async fn dry_run_of_a_restart_names_its_canary() {
    let server = Server::start().await;
    server.disconnected("offline", 1).await;
    for name in ["first", "second"] {
        server.active(name, 1, "Wazuh v4.14.7").await;
    }
    let body =
        json!({"kind": "restart", "selector": {"agents": ["003", "002", "001"]}, "canary": 1, "offline": "wait"});
    let planned = server.send_json("POST /v1/commands?dry_run=true", body.clone()).await.json();
    assert_eq!(planned["canaries"][0]["canaries"]["agents"][0]["name"], "first", "{planned}");
    let command = &server.send_json("POST /v1/commands", body).await.json()["command"];
    let released = server.send(&format!("GET /v1/commands/{command}?stage=queued")).await.json();
    assert_eq!((&released["total"], &released["deliveries"][0]["name"]), (&json!(1), &json!("first")), "{released}");
    server.stop().await;
}

#[tokio::test]
async fn default_deadline_leaves_time_for_every_agent() {
    let server = Server::start().await;
    server.many(90, "Wazuh v4.14.7").await;
    for number in 0..30 {
        server.never_connected(&format!("gets-no-delivery-{number}")).await;
    }
    for (max_in_flight, hours) in [(90, 1), (1, 3)] {
        let body = json!({"kind": "restart", "selector": {"all": true}, "max_in_flight": max_in_flight});
        let id = server.send_json("POST /v1/commands", body).await.json()["command"].to_string();
        let view = server.view().await;
        let head = &view.control.command(id.parse().unwrap()).unwrap().head;
        assert_eq!((head.send_before.since(head.issued_at).get() + 600_000) / 3_600_000, hours);
    }
    server.stop().await;
}
