//! Explains the status of an agent. The command line and the console show this text.

use muster_api::ApiTimestamp;
use muster_api::agents::AgentTransition;
use muster_api::wazuh::agents::Agent;

/// Returns the status and its reason. `last_change` is the newest entry of the agent's history.
/// `is_closed` says that the connection of the agent's open session has closed.
pub(super) fn explain(agent: &Agent, last_change: Option<&AgentTransition>, is_closed: bool) -> String {
    let [name, status, node_name] =
        [&agent.name, &agent.status, &agent.node_name].map(|text| text.as_deref().unwrap_or_default());
    let last_status = last_change.map(|change| change.status.as_str());
    let last_reason = last_change.and_then(|change| change.reason.as_deref());
    let at =
        |time: Option<ApiTimestamp>| time.map_or_else(|| "an unknown time".to_owned(), ApiTimestamp::to_short_text);
    let has_no_node = matches!(node_name, "" | "unknown");
    let node = if has_no_node { "its node" } else { node_name };
    match (status, agent.status_code.unwrap_or_default()) {
        ("active" | "pending", code) if is_closed || (code == 5 && last_reason == Some("connection_lost")) => format!(
            "{name} is not connected: its connection to {node} closed after its last keepalive at {}. It stays {status} \
             for a short time, in case it reconnects.",
            at(agent.last_keep_alive)
        ),
        // Agents of Wazuh 5.x send each request to any node.
        ("active", _) if has_no_node => {
            format!("{name} is active. It sent its last request at {}.", at(agent.last_keep_alive))
        }
        ("pending", 0) if has_no_node => format!("{name} has started, and has not reported its operating system yet."),
        ("active", _) => {
            format!("{name} is connected to {node}, and sent its last keepalive at {}.", at(agent.last_keep_alive))
        }
        ("pending", 5) => {
            format!("{name} has not reconnected yet after {node} was drained, restarted or became unreachable.")
        }
        // The API shows an agent as pending until it has reported its system.
        ("pending", 0) if last_status == Some("active") => {
            format!("{name} is connected to {node}, and has not reported its operating system yet.")
        }
        ("pending", 0) => format!("{name} has connected to {node}, and has not sent a keepalive yet."),
        (_, 1) => format!(
            "{name} is not connected, because its version is newer than that of the cluster: upgrade the cluster, or set \
                 agents.allow_higher_versions."
        ),
        (_, 2) => format!("{name} is not connected, because it sent no valid version."),
        ("never_connected", _) => format!(
            "{name} has not connected since its registration at {}: check that it is running and can reach a node.",
            at(agent.date_add)
        ),
        (_, code) => {
            let why = match code {
                3 => "the agent shut down".to_owned(),
                4 if last_reason == Some("connection_lost") => format!(
                    "its connection to {node} closed, and it has not reconnected; check that the agent and its host are up"
                ),
                4 => {
                    format!("no message arrived after {}; check its host and the network", at(agent.last_keep_alive))
                }
                5 => format!("{node} was drained, restarted or became unreachable, and the agent has not reconnected"),
                _ => "its connection ended".to_owned(),
            };
            format!("{name} has been disconnected since {}: {why}.", at(agent.disconnection_time))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_status_has_a_reason() {
        let agent = |status: &str, status_code: u8| -> Agent {
            let agent = json!({
                "name": "web-01", "status": status, "status_code": status_code, "node_name": "node-2",
                "dateAdd": "2026-12-01T08:00:00+00:00", "lastKeepAlive": "2026-12-23T20:00:00Z",
                "disconnection_time": "2026-12-23T20:15:00.123Z",
            });
            serde_json::from_value(agent).unwrap()
        };
        let change = |status: &str, reason: Option<&str>| -> AgentTransition {
            let at = "2026-12-23T20:15:00.123Z";
            serde_json::from_value(json!({ "index": 1, "at": at, "status": status, "epoch": 1, "reason": reason }))
                .unwrap()
        };
        for (status, code, part) in [
            ("pending", 5, "web-01 has not reconnected yet after node-2 was drained, restarted or became unreachable"),
            ("active", 0, "web-01 is connected to node-2, and sent its last keepalive at 2026-12-23 20:00:00 UTC."),
            ("pending", 0, "web-01 has connected to node-2"),
            ("pending", 1, "is not connected, because its version is newer"),
            ("disconnected", 1, "its version is newer than that of the cluster"),
            ("never_connected", 2, "it sent no valid version."),
            ("never_connected", 0, "has not connected since its registration at 2026-12-01 08:00:00 UTC"),
            ("disconnected", 3, "web-01 has been disconnected since 2026-12-23 20:15:00 UTC: the agent shut down."),
            ("disconnected", 4, "no message arrived after 2026-12-23 20:00:00 UTC"),
            ("disconnected", 5, "node-2 was drained, restarted or became unreachable"),
            ("disconnected", 0, "its connection ended."),
        ] {
            let text = explain(&agent(status, code), None, false);
            assert!(text.contains(part) && text.ends_with('.'), "{text}");
        }
        let without_node = |status, code| {
            explain(&Agent { node_name: Some("unknown".to_owned()), ..agent(status, code) }, None, false)
        };
        let restored = without_node("pending", 5);
        assert!(restored.contains("after its node was drained, restarted or became unreachable"), "{restored}");
        assert_eq!(without_node("active", 0), "web-01 is active. It sent its last request at 2026-12-23 20:00:00 UTC.");
        assert_eq!(without_node("pending", 0), "web-01 has started, and has not reported its operating system yet.");
        let text = explain(&agent("pending", 0), Some(&change("active", None)), false);
        assert_eq!(text, "web-01 is connected to node-2, and has not reported its operating system yet.");
        let text = explain(&agent("disconnected", 4), Some(&change("disconnected", Some("connection_lost"))), false);
        assert!(text.contains("its connection to node-2 closed, and it has not reconnected"), "{text}");
        let before_its_node = explain(&agent("pending", 5), Some(&change("pending", Some("connection_lost"))), false);
        for text in [explain(&agent("active", 0), None, true), before_its_node] {
            assert!(text.starts_with("web-01 is not connected: its connection to node-2 closed"), "{text}");
        }
    }
}
