//! Upgrades from 4.x to Wazuh 5.x: the agents that cannot move, and the reasons.

use muster_control::{
    AgentListener, Change, NodeFacts, NodeId, NotifyChange, Outcome, Poll, PollKind, RecordPolls, Shared, ShortText,
    Timestamp,
};
use reqwest::header;
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, agent_info};

const DRY_RUN: &str = "POST /v1/commands?dry_run=true";

fn upgrade(selector: Value) -> Value {
    json!({"kind": "upgrade", "selector": selector, "upgrade": {"version": "v5.0.0"}})
}

/// Lets a node report a listener with a certificate for this host.
async fn listen(server: &Server, node: u64, host: &str, fault: Option<&str>) {
    let listener = AgentListener {
        hosts: vec![ShortText::truncated(host)],
        expires_at: Timestamp::from_secs(4_000_000_000),
        fault: fault.map(ShortText::truncated),
    };
    let agent_listener = Some(Shared::new(listener));
    let facts = NodeFacts {
        node: NodeId::new(node),
        low_disk: None,
        certificates: vec![],
        agent_listener,
        faults: None,
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: None,
    };
    assert_eq!(server.propose(Change::Notify(NotifyChange::Node(Shared::new(facts)))).await, Outcome::Done);
}

/// Returns the agents with a reason that contains this text.
#[track_caller]
fn agents(response: &Value, reason: &str) -> Value {
    let obstacles = response["obstacles"].as_array().unwrap_or_else(|| panic!("{response}"));
    let found = obstacles.iter().find(|obstacle| obstacle["reason"].as_str().unwrap().contains(reason));
    found.unwrap_or_else(|| panic!("{reason}: {response}"))["agents"].clone()
}

#[tokio::test]
async fn agents_that_cannot_move_are_listed_by_reason_and_left_out() {
    let server = Server::start().await;
    listen(&server, 1, "node-1", None).await;
    server.group("web").await;
    let conf = "<agent_config><global><white_list>10.0.0.1</white_list></global></agent_config>";
    let request = server.request("PUT", "/groups/web/configuration").header(header::CONTENT_TYPE, "application/xml");
    let stored = ApiResponse::of(request.body(conf)).await;
    assert!(stored.text.contains("agents of Wazuh 5.x may reject the whole file"), "{stored:?}");
    for (name, node, version) in [
        ("good", 1, "Wazuh v4.14.7"),
        ("old", 1, "Wazuh v4.9.0"),
        ("web", 1, "Wazuh v4.14.7"),
        ("elsewhere", 2, "Wazuh v4.14.7"),
    ] {
        server.active(name, node, version).await;
    }
    server.assign("003".parse().unwrap(), "web").await;
    server.disconnected("gone", 1).await;

    let preview = server.send_json(DRY_RUN, upgrade(json!({"all": true}))).await.json();
    assert_eq!(preview["targets"], 1, "{preview}");
    for (reason, expected) in [
        ("below 4.14.0", "002"),
        ("agent.conf of group web: line 1, global", "003"),
        ("node02: its port for Wazuh 5.x agents is disabled", "004"),
        ("the agent is not active", "005"),
    ] {
        assert_eq!(agents(&preview, reason), json!([expected]), "{reason}");
    }

    let agent = server.never_connected("moved").await;
    let (at, read_at) = (server.replica().now(), server.view().await.index);
    let startup =
        Poll { agent, kind: PollKind::Startup, at, read_at, info: Some(agent_info("Wazuh v5.0.0")), started_at: None };
    server.propose(Change::RecordPolls(RecordPolls { polls: vec![startup] })).await;
    let list = json!({"agents": ["001", "002", "003", "006"]});
    let created = server.send_json("POST /v1/commands", upgrade(list)).await.json();
    assert_eq!((&created["targets"], &created["total_failed_items"]), (&json!(1), &json!(3)), "{created}");
    for (group, code, ids) in [(0, 1822, json!(["006"])), (1, 1899, json!(["002", "003"]))] {
        let failed = &created["failed_items"][group];
        assert_eq!((&failed["error"]["code"], &failed["id"]), (&json!(code), &ids), "{created}");
    }
    assert_eq!(agents(&created, "below 4.14.0"), json!(["002"]));
    let restart = server.send_json(DRY_RUN, json!({"kind": "restart", "selector": {"all": true}})).await.json();
    assert_eq!(restart.get("obstacles"), None);
    server.stop().await;
}

#[tokio::test]
async fn upgrade_without_force_reports_migration_blockers() {
    let server = Server::start().await;
    listen(&server, 1, "node-1", None).await;
    for (name, node, version) in
        [("good", 1, "Wazuh v4.14.7"), ("old", 1, "Wazuh v4.9.0"), ("elsewhere", 2, "Wazuh v4.14.7")]
    {
        server.active(name, node, version).await;
    }
    server.disconnected("gone", 1).await;
    let request = |list: &str| format!("PUT /agents/upgrade?upgrade_version=5.0.0&agents_list={list}");
    let failed = |response: &ApiResponse, position: usize| {
        let response = response.json();
        let failed = &response["data"]["failed_items"][position];
        (failed["id"].clone(), failed["error"]["message"].as_str().unwrap().to_owned())
    };

    let all = server.send(&request("all")).await;
    assert_eq!((all.items(), all.error()), (vec![json!({"agent": "001", "task_id": 1})], 2));
    assert_eq!(all.failed().len(), 2, "{all:?}");
    for (position, agent, reason) in [(0, "003", "node02: its port for Wazuh"), (1, "002", "below 4.14.0")] {
        let (agents, message) = failed(&all, position);
        assert!(agents == json!([agent]) && message.contains(reason), "{all:?}");
    }

    let listed = server.send(&request("001,002,003,004,999")).await;
    let expected = [(1701, "999"), (1707, "004"), (1820, "001"), (1899, "003"), (1899, "002")];
    assert_eq!(listed.failed(), expected.map(|(code, id)| (code, vec![id.to_owned()])));
    let token = server.user_with("ops", &[("allow", &["agent:read", "agent:upgrade"], &["agent:id:003"])]).await;
    let permitted = server.send_as(&token, &request("001,003")).await;
    assert_eq!(permitted.failed(), [(1899, vec!["003".to_owned()]), (4000, vec!["001".to_owned()])]);

    let forced = server.send(&format!("{}&force=true", request("002,003"))).await;
    assert_eq!(forced.items(), [json!({"agent": "003", "task_id": 2})], "nodes are not checked");
    assert_eq!(forced.failed(), [(1899, vec!["002".to_owned()])]);
    server.stop().await;
}

#[tokio::test]
async fn agent_that_has_just_changed_its_node_is_left_out() {
    let server = Server::start().await;
    listen(&server, 1, "node-1", None).await;
    server.active("stayed", 1, "Wazuh v4.14.7").await;
    let moved = server.active("moved", 2, "Wazuh v4.14.7").await;
    server.open(moved, 1, false).await;
    let restart = server.send_json(DRY_RUN, json!({"kind": "restart", "selector": {"all": true}})).await.json();
    assert_eq!(restart["targets"], 2, "{restart}");

    let created = server.send_json("POST /v1/commands", upgrade(json!({"all": true}))).await.json();
    assert_eq!(created["targets"], 1, "{created}");
    assert_eq!(agents(&created, "the agent is not active"), json!(["002"]));
    server.stop().await;
}

#[tokio::test]
async fn custom_5x_package_is_checked_like_a_release() {
    let server = Server::start().await;
    for name in ["one", "two"] {
        server.active(name, 1, "Wazuh v4.14.7").await;
    }
    let upgrade = async |agent: &str, file: &str| {
        server.send(&format!("PUT /agents/upgrade_custom?agents_list={agent}&file_path=/var/ossec/{file}")).await
    };
    let checked = upgrade("001", "wazuh_agent_v5.0.0_linux_x86_64.deb.wpk").await;
    assert_eq!((checked.items(), checked.failed()), (Vec::new(), vec![(1899, vec!["001".to_owned()])]));
    assert!(checked.text.contains("node01: its port for Wazuh 5.x agents is disabled"), "{checked:?}");
    let forced = upgrade("001", "wazuh_agent_v5.0.0_linux_x86_64.deb.wpk&force=true").await;
    assert_eq!(forced.items(), [json!({"agent": "001", "task_id": 1})]);
    let unknown = upgrade("002", "custom.wpk").await;
    assert_eq!(unknown.items(), [json!({"agent": "002", "task_id": 2})], "the version is unknown");
    server.stop().await;
}

#[tokio::test]
async fn trap_3_the_certificate_must_name_the_address_that_agents_use() {
    let server = Server::start().await;
    server.active("one", 1, "Wazuh v4.14.7").await;
    server.agents.set_reply(Ok(r#"{"client":{"server":[{"address":"wazuh.example.com","port":1514}]}}"#));
    let preview = async || server.send_json(DRY_RUN, upgrade(json!({"agents": ["001"]}))).await.json();
    for (host, fault, reason) in [
        ("node-1", None, "does not name wazuh.example.com"),
        ("wazuh.example.com", Some("https_agents.ca is missing"), "node01: https_agents.ca is missing"),
    ] {
        listen(&server, 1, host, fault).await;
        let preview = preview().await;
        assert_eq!((&preview["targets"], agents(&preview, reason)), (&json!(0), json!(["001"])), "{preview}");
    }
    listen(&server, 1, "wazuh.example.com", None).await;
    let preview = preview().await;
    assert_eq!((&preview["targets"], &preview["obstacles"]), (&json!(1), &json!([])), "{preview}");
    server.stop().await;
}
