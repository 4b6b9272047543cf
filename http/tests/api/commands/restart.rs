//! Restart and reconnect commands, and their representation in `/v1/commands`.

use muster_control::{
    Change, CommandId, Epoch, Evidence, LogIndex, MarkSent, Probe, Receipt, Receipts, Send, ShortText,
};
use serde_json::{Value, json};

use crate::support::recorded_samples::assert_like;
use crate::support::server::{ApiResponse, Server, config};

fn none() -> Vec<Value> {
    Vec::new()
}

#[tokio::test]
async fn each_listed_agent_is_accepted_or_refused_individually() {
    let server = Server::start().await;
    server.disconnected("gone", 1).await;
    server.active("there", 1, "Wazuh v4.14.7").await;
    let mixed = server.send("PUT /agents/restart?agents_list=002,001,000,9999").await;
    assert_like("restart_mixed", &mixed, &[]);
    assert_eq!(mixed.items(), [json!("002")]);
    let failed = [("9999", 1701), ("000", 1703), ("001", 1707)].map(|(id, code)| (code, vec![id.to_owned()]));
    assert_eq!(mixed.failed(), failed);
    assert_like("restart_none", &server.send("PUT /agents/restart?agents_list=001,9999").await, &[]);
    assert_like("restart_one_inactive", &server.send("PUT /agents/001/restart").await, &[]);
    assert_eq!(server.send("PUT /agents/000/restart").await.failed(), [(1703, vec!["000".to_owned()])]);
    assert_eq!(server.send("PUT /agents/002/restart").await.items(), [json!("002")]);
    let beyond = server.send("PUT /agents/99999999999/restart").await;
    assert_eq!(beyond.failed(), [(1701, vec!["99999999999".to_owned()])]);
    assert_eq!(server.send("PUT /agents/restart?agents_list=all").await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn restart_of_only_offline_agents_has_failed() {
    let server = Server::start().await;
    server.disconnected("gone", 1).await;
    let restart = server.send("PUT /agents/restart?agents_list=001").await;
    let id = restart.header("muster-command").unwrap();
    let shown = server.send(&format!("GET /v1/commands/{id}")).await;
    assert_eq!(shown.json()["command"]["outcome"], "failed", "{shown:?}");
    server.stop().await;
}

#[tokio::test]
async fn restarting_all_reaches_active_agents_and_hides_the_others() {
    let server = Server::start().await;
    let empty = server.send("PUT /agents/restart").await;
    assert_eq!((empty.items(), empty.error()), (none(), 0));
    server.active("there", 1, "Wazuh v4.14.7").await;
    server.disconnected("gone", 1).await;
    server.never_connected("never").await;
    server.silent("silent", 2).await; // active, without a reported version
    let pending = server.never_connected("pending").await;
    server.open(pending, 1, false).await;
    let all = server.send("PUT /agents/restart").await;
    assert_like("restart_all", &all, &[]);
    assert_eq!(all.items(), [json!("001"), json!("004")]);
    server.stop().await;
}

#[tokio::test]
async fn group_and_node_restarts_omit_inactive_agents() {
    let server = Server::start().await;
    server.group("g1").await;
    server.group("g2").await;
    for (name, group) in [("one", "g1"), ("two", "g1")] {
        let agent = server.active(name, 1, "Wazuh v4.14.7").await;
        server.assign(agent, group).await;
    }
    let gone = server.disconnected("gone", 1).await;
    server.assign(gone, "g1").await;
    server.assign(gone, "g2").await;
    server.silent("elsewhere", 2).await;
    let group = server.send("PUT /agents/group/g1/restart").await;
    assert_like("restart_group", &group, &[]);
    assert_eq!(group.items(), [json!("001"), json!("002")]);
    assert_like("restart_group_inactive_only", &server.send("PUT /agents/group/g2/restart").await, &[]);
    assert_like("restart_group_unknown", &server.send("PUT /agents/group/G1/restart").await, &[]);
    let node = server.send("PUT /agents/node/node02/restart").await;
    assert_like("restart_node", &node, &[]);
    assert_eq!(node.items(), [json!("004")]);
    assert_like("restart_node_unknown", &server.send("PUT /agents/node/nope/restart").await, &[]);
    let long = "x".repeat(80);
    assert_eq!(server.send(&format!("PUT /agents/node/{long}/restart")).await.failed(), [(1730, vec![long])]);
    server.stop().await;
}

#[tokio::test]
async fn reconnect_responds_like_restart() {
    let server = Server::start().await;
    server.disconnected("gone", 1).await;
    server.silent("there", 1).await;
    assert_like("reconnect_mixed", &server.send("PUT /agents/reconnect?agents_list=001,000,9999").await, &[]);
    let all = server.send("PUT /agents/reconnect").await;
    assert_eq!((all.items(), all.error()), (vec![json!("002")], 0));
    let command = server.send(&format!("GET /v1/commands/{}", all.header("muster-command").unwrap())).await;
    assert_eq!(command.json()["command"]["kind"], "reconnect");
    server.stop().await;
}

#[tokio::test]
async fn reconnect_fails_for_agents_without_support() {
    let server = Server::quiet(config()).await;
    server.active("old", 1, "Wazuh v4.2.7").await;
    server.active("new", 1, "Wazuh v4.3.0").await;
    let response = server.send("PUT /agents/reconnect?agents_list=001,002").await;
    let failure = response.json()["data"]["failed_items"][0].clone();
    assert_eq!((response.items(), &failure["error"]["code"]), (vec![json!("002")], &json!(1735)), "{failure}");
    assert_eq!(failure["id"], json!(["001"]));
    assert_eq!(server.send("PUT /agents/restart?agents_list=001").await.items(), [json!("001")]);
    server.stop().await;
}

#[tokio::test]
async fn agent_is_not_active_right_after_its_startup() {
    let server = Server::start().await;
    let pending = server.never_connected("pending").await;
    server.open(pending, 1, false).await;
    assert_eq!(server.send("GET /agents?agents_list=001").await.items()[0]["status"], "pending");
    for operation in ["restart", "reconnect", "upgrade"] {
        let response = server.send(&format!("PUT /agents/{operation}?agents_list=001")).await;
        assert_eq!(response.failed(), [(1707, vec!["001".to_owned()])], "{operation}");
    }
    let body = json!({"command": "!firewall-drop"});
    let response = server.send_json("PUT /active-response?agents_list=001", body).await;
    assert_eq!(response.failed(), [(1707, vec!["001".to_owned()])]);
    let configuration = server.send("GET /agents/001/config/agent/client").await;
    assert_eq!((configuration.status.as_u16(), configuration.error()), (400, 1740));
    assert_eq!(server.agents.queries(), []);
    server.stop().await;
}

#[tokio::test]
async fn request_body_never_causes_a_restart_of_all_agents() {
    let server = Server::start().await;
    server.group("g1").await;
    let agent = server.silent("there", 1).await;
    server.assign(agent, "g1").await;
    let before = server.send("GET /v1/commands").await.json()["total"].clone();
    for line in [
        "PUT /agents/restart",
        "PUT /agents/001/restart",
        "PUT /agents/group/g1/restart",
        "PUT /agents/node/node01/restart",
        "PUT /agents/reconnect",
        "PUT /agents/group?group_id=g1",
        "DELETE /agents?agents_list=all&status=all&older_than=0s",
    ] {
        let named = json!({"wait_for_complete": true, "agents_list": ["001"]});
        for body in [named, json!({"agents": ["001"]}), json!(["001"]), json!([]), json!("x")] {
            let response = server.send_json(line, body).await;
            assert_eq!(response.status, 400, "{line}: {response:?}");
        }
    }
    let chunked = server.request("PUT", "/agents/restart").header("transfer-encoding", "chunked").body("[\"001\"]");
    assert_eq!(ApiResponse::of(chunked).await.status, 400);
    assert_eq!(server.send("GET /v1/commands").await.json()["total"], before);
    assert_eq!(server.send("GET /agents/summary/status").await.json()["data"]["connection"]["active"], 1);
    server.stop().await;
}

#[tokio::test]
async fn body_without_values_counts_as_no_body() {
    let server = Server::start().await;
    server.group("g1").await;
    server.silent("there", 1).await;
    for line in [
        "PUT /agents/001/group/g1",
        "PUT /agents/001/restart",
        "PUT /agents/restart?agents_list=001",
        "PUT /agents/restart",
        "PUT /agents/reconnect",
        "DELETE /agents/001/group/g1",
        "DELETE /agents?agents_list=001&status=all&older_than=0s",
    ] {
        let parameters = json!({"wait_for_complete": true, "pretty": false});
        for body in [json!({}), json!(""), json!(null), parameters] {
            server.send("PUT /agents/001/group/g1").await; // the agent may have left it
            let response = server.send_json(line, body).await;
            assert_eq!(response.status, 200, "{line}: {response:?}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn command_is_readable_by_the_id_in_the_header() {
    let server = Server::start().await;
    for number in 0..5 {
        server.silent(&format!("agent{number}"), 1).await;
    }
    let response = server.send("PUT /agents/restart").await;
    let id = response.header("muster-command").unwrap().to_owned();
    assert_eq!(response.header("muster-index").unwrap(), id);
    let command = server.send(&format!("GET /v1/commands/{id}?limit=2&offset=1")).await.json();
    assert_eq!(command["total"], 5);
    let agents: Vec<&Value> = command["deliveries"].as_array().unwrap().iter().map(|life| &life["agent"]).collect();
    assert_eq!(agents, ["002", "003"]);
    assert_eq!(command["deliveries"][0]["stage"], "queued");
    let head = &command["command"];
    assert_eq!((&head["id"], &head["issuer"]), (&json!(id.parse::<u64>().unwrap()), &json!("wazuh")));
    assert_eq!((&head["selector"], &head["finished"]), (&json!({"all": true}), &json!(false)));
    assert_eq!((&head["stages"]["queued"], &head["stages"]["confirmed"]), (&json!(5), &json!(0)));
    let queued = server.send(&format!("GET /v1/commands/{id}?stage=queued,sent")).await.json();
    assert_eq!(queued["total"], 5);
    let confirmed = server.send(&format!("GET /v1/commands/{id}?stage=confirmed")).await.json();
    assert_eq!((&confirmed["total"], &confirmed["deliveries"]), (&json!(0), &json!([])));
    assert_eq!(server.send(&format!("GET /v1/commands/{id}?stage=done")).await.status, 400);
    let second = server.send("PUT /agents/001/restart").await;
    let list = server.send("GET /v1/commands?limit=1").await.json();
    assert_eq!(list["total"], 2);
    assert_eq!(list["commands"][0]["id"].to_string(), second.header("muster-command").unwrap());
    assert_eq!(server.send("GET /v1/commands?kind=reconnect").await.json()["total"], 0);
    assert_eq!(server.send("GET /v1/commands?finished=false&kind=restart").await.json()["total"], 2);
    server.stop().await;
}

#[tokio::test]
async fn delivery_reports_its_message_format() {
    let server = Server::start().await;
    let agent = server.silent("there", 1).await;
    let response = server.send("PUT /agents/restart").await;
    let id = response.header("muster-command").unwrap().to_owned();
    let (epoch, command) = (Epoch::new(1), CommandId::new(id.parse().unwrap()));
    let delivery = async || server.send(&format!("GET /v1/commands/{id}")).await.json()["deliveries"][0].clone();
    let queued = delivery().await;
    assert_eq!((queued.get("form"), queued.get("prove_by")), (None, None), "it was not sent yet");
    let probe = Some(Probe::answered_at(LogIndex::new(command.get())));
    let send = Send { agent, epoch, command, attempt: Some(1), heard: None, probe };
    server.propose(Change::MarkSent(MarkSent { sends: vec![send] })).await;
    let sent = delivery().await;
    assert_eq!((&sent["stage"], &sent["form"], sent.get("fell_back")), (&json!("sent"), &json!("com_restart"), None));
    assert!(sent["prove_by"].as_str() > sent["sent_at"].as_str(), "{sent}");
    let evidence = Evidence::Refused(ShortText::truncated("Connection refused"));
    let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt: Some(1) };
    server.propose(Change::Receipts(Receipts { receipts: vec![receipt] })).await;
    let refused = delivery().await;
    assert_eq!((&refused["reason"], &refused["answer"]), (&json!("refused"), &json!("Connection refused")));
    server.stop().await;
}
