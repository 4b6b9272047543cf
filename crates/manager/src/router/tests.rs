//! Tests with the recordings of a real manager.

mod messages;
mod publishing;

use std::sync::Arc;

use muster_control::{
    Agent, AgentId, AgentInfo, Epoch, History, LogIndex, NodeId, Session, Shared, ShortText, Status, StatusCode,
    Timestamp,
};
use serde_json::Value;

/// Returns the recordings of the router's sockets.
fn recordings() -> Vec<Value> {
    let vectors: Value = serde_json::from_str(include_str!("../../tests/vectors/manager-host.json")).unwrap();
    vectors["recordings"].as_array().unwrap().iter().filter(|one| one["framing"] == "router").cloned().collect()
}

/// Returns the bytes of a recorded frame.
fn bytes(message: &Value) -> Vec<u8> {
    hex::decode(message["hex"].as_str().unwrap()).unwrap()
}

/// Returns the datagram for an event of the agent in the recordings.
fn datagram(event: &str) -> Vec<u8> {
    format!("{}[001] (web-01) any->{}", &event[..2], &event[2..]).into_bytes()
}

/// Returns the agent in the recordings.
fn agent() -> Arc<Agent> {
    let (epoch, node, at, index) = (Epoch::default(), NodeId::new(1), Timestamp::default(), LogIndex::default());
    let peer = ShortText::truncated("127.0.0.1:40000");
    let [version, address] = ["Wazuh v4.14.7", "192.0.2.7"].map(|text| Some(ShortText::truncated(text)));
    Arc::new(Agent {
        id: AgentId::new(1),
        name: "web-01".parse().unwrap(),
        key: "a".repeat(64).parse().unwrap(),
        address: "any".parse().unwrap(),
        groups: Shared::new(Vec::new()),
        registered_at: at,
        registered_from: None,
        epoch,
        session: Some(Shared::new(Session {
            epoch,
            node,
            opened_at: at,
            peer,
            kept_alive: true,
            counter: None,
            withholds: None,
            stopped_collector: None,
            closed: None,
        })),
        status: Status::Active,
        status_code: StatusCode::None,
        owner: Some(node),
        last_keepalive: None,
        info: AgentInfo { version, address, ..AgentInfo::default() }.into(),
        history: History::default(),
        revision: index,
        startup_at: index,
        counter: None,
        key_conflict: None,
        enrollment: None,
        previous_groups: None,
        polling: None,
        secrets: None,
        automatic_count: None,
        departure: None,
    })
}
