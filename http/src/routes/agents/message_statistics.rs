//! The message counts of one agent, in the format of `wazuh-remoted`.

use muster_api::ApiTimestamp;
use muster_control::{AgentId, Timestamp};
use serde_json::{Value, json};

use crate::agent_query::MessageCounts;

/// Returns the statistics of one agent's connection. Discarded messages are counted only for the whole node.
pub(super) fn of_agent(agent: AgentId, counts: &MessageCounts, now: Timestamp) -> Value {
    let count = |kind: &str| counts.by_kind.get(kind).copied().unwrap_or(0);
    let control = ["keepalive", "answer", "shutdown", "startup"].map(count);
    let [keepalive, request, shutdown, startup] = control;
    let received = json!({
        "control": control.iter().sum::<u64>(),
        "control_breakdown":
            {"keepalive": keepalive, "request": request, "shutdown": shutdown, "startup": startup},
        "event": count("event") + count("started"),
    });
    let sent = json!({
        "ack": count("ack"),
        "ar": count("active_response"),
        "discarded": 0,
        "request": count("request"),
        "sca": count("sca"),
        "shared": count("group_files"),
    });
    let age = u64::try_from(counts.age.as_millis()).unwrap_or(u64::MAX);
    let of_agent = json!({
        "uptime": ApiTimestamp::offset(Timestamp::from_millis(now.as_millis().saturating_sub(age))),
        "id": agent.get(),
        "metrics": {"messages": {"received_breakdown": received, "sent_breakdown": sent}},
    });
    json!({"timestamp": ApiTimestamp::offset(now), "name": "wazuh-remoted", "agents": [of_agent]})
}
