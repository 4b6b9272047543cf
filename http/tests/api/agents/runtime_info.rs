//! Configuration and statistics that agents report on request (`docs/internals/wazuh-api.md`, section 2.14).

use muster_control::{AgentId, NodeId};
use muster_http::{AgentQueryError, ComponentQuery};
use serde_json::json;

use crate::support::server::{ApiResponse, Server};

fn config_of(component: &'static str, section: &'static str) -> ComponentQuery {
    ComponentQuery { component, section: Some(section), is_next_page: false }
}

#[tokio::test]
async fn agent_configuration_is_returned_unchanged() {
    let server = Server::start().await;
    let agent = server.active("agent1", 2, "Wazuh v4.14.7").await;
    for (path, component_query, reply) in [
        ("agent/client", config_of("agent", "client"), json!({"client": {"notify_time": 20, "server": [{}]}})),
        ("agent/anti_tampering", config_of("agent", "anti_tampering"), json!({})),
        ("com/active-response", config_of("com", "active-response"), json!({"active-response": {"disabled": "no"}})),
        ("LogCollector/LocalFile", config_of("logcollector", "localfile"), json!({"localfile": []})),
        ("syscheck/rootcheck", config_of("syscheck", "rootcheck"), json!({"rootcheck": {}})),
        ("wmodules/wmodules", config_of("wmodules", "wmodules"), json!({"wmodules": []})),
    ] {
        server.agents.set_reply(Ok(&reply.to_string()));
        let actual = server.send(&format!("GET /agents/{agent}/config/{path}")).await;
        assert_eq!((actual.status.as_u16(), actual.json()), (200, json!({"data": reply, "error": 0})), "{path}");
        assert_eq!(server.agents.queries(), [(agent, component_query)], "{path}");
    }
    let unsorted = r#"{"client":{"notify_time":20,"crypto_method":"aes"}}"#;
    server.agents.set_reply(Ok(unsorted));
    assert!(server.send(&format!("GET /agents/{agent}/config/agent/client")).await.text.contains(unsorted));
    server.agents.set_reply(Ok(""));
    let nothing = server.send(&format!("GET /agents/{agent}/config/agent/labels?pretty=true")).await;
    assert_eq!(nothing.json(), json!({"data": {}, "error": 0}));
    server.stop().await;
}

#[tokio::test]
async fn only_documented_sections_are_queried() {
    let server = Server::start().await;
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    for (path, status, code) in [
        ("agent/localfile", 400, Some(1128)),
        ("com/client", 400, Some(1128)),
        ("nope/client", 400, None),
        ("agent/nope", 400, None),
        ("..%2Fsockets%2Fcom/internal", 400, None),
        ("com/internal%20x", 400, None),
        ("agent/client?nope=1", 400, None),
        ("analysis/rules", 400, Some(1117)), // a component that agents do not have
        ("wazuh-db/wdb", 400, Some(1117)),
    ] {
        let actual = server.send(&format!("GET /agents/{agent}/config/{path}")).await;
        assert_eq!((actual.status.as_u16(), actual.json()["error"].as_u64()), (status, code), "{path}: {actual:?}");
    }
    assert_eq!(server.agents.queries(), []);
    server.stop().await;
}

#[tokio::test]
async fn configuration_query_reports_unavailable_agents() {
    let server = Server::start().await;
    let never = server.never_connected("never").await;
    let old = server.active("old", 1, "Wazuh v3.6.1").await;
    let silent = server.silent("silent", 1).await;
    for (id, path, status, code) in [
        ("999", "agent/client", 404, 1701),
        ("99999999999", "agent/client", 404, 1701),
        (&*never.to_string(), "agent/client", 400, 1740),
        (&*old.to_string(), "agent/client", 500, 1735),
        ("000", "agent/client", 400, 1116),
        ("000", "analysis/global", 400, 1117),
        ("000", "com/internal", 400, 1117),
    ] {
        let actual = server.send(&format!("GET /agents/{id}/config/{path}")).await;
        assert_eq!((actual.status.as_u16(), actual.error()), (status, code), "{id} {path}: {actual:?}");
    }
    assert_eq!(server.agents.queries(), []);
    server.agents.set_reply(Ok("{}"));
    let actual = server.send(&format!("GET /agents/{silent}/config/agent/client")).await;
    assert_eq!(actual.status, 200, "an agent without a reported version receives the request: {actual:?}");
    assert_eq!(ApiResponse::of(server.bare("GET", "/agents/001/config/agent/client")).await.status, 401);
    let stale = server.request("GET", &format!("/agents/{silent}/config/agent/client"));
    assert_eq!(ApiResponse::of(stale.header("muster-consistency", "stale")).await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn each_cause_of_a_missing_reply_has_its_own_error() {
    let server = Server::start().await;
    let agent = server.active("agent1", 2, "Wazuh v4.14.7").await;
    for (why, status, code, cause) in [
        (AgentQueryError::NotActive, 400, 1740, "active"),
        (AgentQueryError::UnknownAgent, 404, 1701, "not exist"),
        (AgentQueryError::NotInTime, 400, 1118, "no answer"),
        (AgentQueryError::NotKnown("Could not get requested section".into()), 400, 1116, "requested section"),
        (AgentQueryError::Component("Connection refused".into()), 400, 1117, "Connection refused"),
        (AgentQueryError::Moving, 503, 1118, "moving"),
        (AgentQueryError::NodeUnreachable(NodeId::new(2)), 503, 3022, "the id 2"),
        (AgentQueryError::NotCarried(NodeId::new(2)), 500, 1000, ""),
        (AgentQueryError::Busy, 503, 1017, "too many"),
        (AgentQueryError::NoQuorum, 503, 1017, "no quorum"),
        (AgentQueryError::Stopping, 503, 1017, "shutting down"),
    ] {
        server.agents.set_reply(Err(why.clone()));
        let actual = server.send(&format!("GET /agents/{agent}/config/agent/client")).await;
        assert_eq!((actual.status.as_u16(), actual.error()), (status, code), "{why:?}: {actual:?}");
        let json = actual.json();
        assert!(json["detail"].as_str().is_some_and(|detail| detail.contains(cause)), "{why:?}: {actual:?}");
        assert_eq!(actual.header("retry-after").is_some(), status == 503, "{why:?}");
    }
    for garbage in ["not JSON", "[]", "\u{0}"] {
        server.agents.set_reply(Ok(garbage));
        let actual = server.send(&format!("GET /agents/{agent}/config/agent/client")).await;
        assert_eq!((actual.status.as_u16(), actual.error()), (400, 1118), "{garbage:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn the_state_of_a_component_is_one_item() {
    let server = Server::start().await;
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    let state = |time: &dyn Fn(&str) -> String| {
        json!({"status": "connected", "last_keepalive": time("08:15:55"), "last_ack": time("08:15:56"),
            "msg_count": 0, "msg_sent": 4, "msg_buffer": 0, "buffer_enabled": true})
    };
    let (of_agent, of_api) = (|time: &str| format!("2026-11-22 {time}"), |time: &str| format!("2026-11-22T{time}Z"));
    server.agents.set_reply(Ok(&json!({"error": 0, "data": state(&of_agent)}).to_string()));
    let actual = server.send(&format!("GET /agents/{agent}/stats/agent")).await;
    assert_eq!((actual.items(), actual.error()), (vec![state(&of_api)], 0));
    let first_page = |component| (agent, ComponentQuery { component, section: None, is_next_page: false });
    assert_eq!(server.agents.queries(), [first_page("agent")]);
    // Together, the files have more than the 64 KiB of one message.
    let file = |number: u32| json!({"location": format!("/var/log/{number}.log"), "events": number, "bytes": 1});
    let section = |time: &dyn Fn(&str) -> String, files: std::ops::Range<u32>| json!({"start": time("08:15:55"), "end": time("08:16:55"), "files": files.map(file).collect::<Vec<_>>()});
    let page = |files: std::ops::Range<u32>, remaining: bool| {
        let data = json!({"global": section(&of_agent, files.clone()), "interval": section(&of_agent, files)});
        json!({"error": 0, "remaining": remaining, "json_updated": false, "data": data}).to_string()
    };
    server.agents.set_replies(&[&page(0..500, true), &page(500..1_000, true), &page(1_000..1_200, false)]);
    let actual = server.send(&format!("GET /agents/{agent}/stats/logcollector")).await;
    let whole = section(&of_api, 0..1_200);
    assert_eq!(actual.items(), [json!({"global": whole, "interval": whole})]);
    let next_page = (agent, ComponentQuery { component: "logcollector", section: None, is_next_page: true });
    assert_eq!(server.agents.queries(), [first_page("logcollector"), next_page, next_page]);
    server.stop().await;
}

#[tokio::test]
async fn missing_statistics_are_failed_items() {
    let server = Server::start().await;
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    let never = server.never_connected("never").await;
    let old = server.active("old", 1, "Wazuh v4.1.5").await;
    let silent = server.silent("silent", 1).await;
    let (agent, never, old, silent) = (agent.to_string(), never.to_string(), old.to_string(), silent.to_string());
    for (id, component, code) in [
        ("999", "agent", 1701),
        ("99999999999", "agent", 1701),
        (&*never, "agent", 1707),
        (&*old, "agent", 1735),
        (&*silent, "logcollector", 1015),
        ("000", "agent", 1310),
        ("000", "logcollector", 1117),
    ] {
        let actual = server.send(&format!("GET /agents/{id}/stats/{component}")).await;
        assert_eq!((actual.status.as_u16(), actual.error()), (200, 1), "{id}: {actual:?}");
        assert_eq!(actual.failed(), [(code, vec![id.to_owned()])], "{component}");
    }
    assert_eq!(server.agents.queries(), []);
    for (why, code) in [
        (AgentQueryError::NotActive, 1707),
        (AgentQueryError::NotInTime, 1118),
        (AgentQueryError::Moving, 1118),
        (AgentQueryError::NotKnown("Unrecognized command".into()), 1116),
        (AgentQueryError::Component("No such file or directory".into()), 1117),
        (AgentQueryError::NodeUnreachable(NodeId::new(2)), 3022),
    ] {
        server.agents.set_reply(Err(why));
        let actual = server.send(&format!("GET /agents/{agent}/stats/agent")).await;
        assert_eq!(actual.failed(), [(code, vec![agent.clone()])]);
    }
    server.agents.set_reply(Ok(r#"{"error":1,"data":{},"message":"Statistics unavailable"}"#));
    let early = server.send(&format!("GET /agents/{agent}/stats/logcollector")).await;
    assert_eq!(early.failed(), [(1117, vec![agent.clone()])]);
    server.agents.set_reply(Err(AgentQueryError::Busy));
    assert_eq!(server.send(&format!("GET /agents/{agent}/stats/agent")).await.status, 503);
    assert_eq!(server.send(&format!("GET /agents/{agent}/stats/com")).await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn daemon_statistics_have_the_counts_of_an_active_agent() {
    let server = Server::start().await;
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    let never = server.never_connected("never").await;
    for (id, code) in [(never.to_string(), 1707), (AgentId::MANAGER.to_string(), 1703), ("999".to_owned(), 1701)] {
        for query in ["", "?daemons_list=wazuh-remoted", "?daemons_list=wazuh-analysisd,wazuh-remoted"] {
            let actual = server.send(&format!("GET /agents/{id}/daemons/stats{query}")).await;
            assert_eq!(
                (actual.items(), actual.failed(), actual.error()),
                (vec![], vec![(code, vec![id.clone()])], 1),
                "{id}"
            );
        }
    }
    let counted = server.send(&format!("GET /agents/{agent}/daemons/stats")).await;
    let messages = &counted.items()[0]["agents"][0]["metrics"]["messages"];
    let counts = ["/received_breakdown/event", "/received_breakdown/control", "/sent_breakdown/ack"];
    assert_eq!(counts.map(|count| messages.pointer(count).and_then(|it| it.as_u64())), [8, 4, 4].map(Some));
    assert_eq!((counted.items().len(), counted.error()), (1, 0));
    let analysis = server.send(&format!("GET /agents/{agent}/daemons/stats?daemons_list=wazuh-analysisd")).await;
    assert_eq!(analysis.failed(), [(1117, vec![agent.to_string()])]);
    for query in ["daemons_list=wazuh-db", "daemons_list=", "daemons_list=WAZUH-REMOTED", "nope=1"] {
        assert_eq!(server.send(&format!("GET /agents/{agent}/daemons/stats?{query}")).await.status, 400, "{query}");
    }
    server.stop().await;
}
