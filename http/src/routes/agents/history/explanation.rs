//! Explains the status of an agent. The command line and the console show this text.

use muster_api::ApiTimestamp;
use muster_api::wazuh::agents::Agent;

use crate::routes::agents::row::absence::Absence;

/// Returns the status and its reason. `is_heard` says that the agent has sent a message after its startup.
pub(super) fn explain(agent: &Agent, absence: Option<Absence>, is_heard: bool) -> String {
    let [name, status, node_name] =
        [&agent.name, &agent.status, &agent.node_name].map(|text| text.as_deref().unwrap_or_default());
    let [last_keepalive, since] = [agent.last_keep_alive, agent.offline_since]
        .map(|time| time.map_or_else(|| "an unknown time".to_owned(), ApiTimestamp::to_short_text));
    let has_no_node = matches!(node_name, "" | "unknown");
    let node = if has_no_node { "its node" } else { node_name };
    let Some(absence) = absence else {
        return match status {
            // Agents of Wazuh 5.x send each request to any node.
            "active" if has_no_node => format!("{name} is active. It sent its last request at {last_keepalive}."),
            "active" => format!("{name} is connected to {node}, and sent its last keepalive at {last_keepalive}."),
            _ if has_no_node => format!("{name} has started, and has not reported its operating system yet."),
            // The API shows an agent as pending until it has reported its system.
            _ if is_heard => format!("{name} is connected to {node}, and has not reported its operating system yet."),
            _ => format!("{name} has connected to {node}, and has not sent a keepalive yet."),
        };
    };
    let reason = absence.reason();
    let disconnected = |why: &str| format!("{name} has been disconnected since {since}: {why}.");
    match (absence, status) {
        (Absence::ConnectionClosed, "active" | "pending") => format!(
            "{name} is not connected: its connection to {node} closed after its last keepalive at {last_keepalive}. It \
             stays {status} for a short time, in case it reconnects."
        ),
        (Absence::NodeLost, "pending") => {
            format!("{name} has not reconnected yet after {node} was drained, restarted or became unreachable.")
        }
        (Absence::TooNew, _) => {
            format!(
                "{name} is not connected, because {reason}: upgrade the cluster, or set agents.allow_higher_versions."
            )
        }
        (Absence::NoVersion, _) => format!("{name} is not connected, because {reason}."),
        (Absence::NeverConnected, _) => format!(
            "{name} has not connected since its registration at {since}: check that it is running and can reach a node."
        ),
        (Absence::ConnectionClosed, _) => disconnected(&format!(
            "its connection to {node} closed, and it has not reconnected; check that the agent and its host are up"
        )),
        (Absence::Silent, _) => disconnected(&format!("{reason}; check its host and the network")),
        (Absence::NodeLost, _) => disconnected(&format!(
            "{node} was drained, restarted or became unreachable, and the agent has not reconnected"
        )),
        (Absence::Shutdown | Absence::Ended, _) => disconnected(reason),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn agent(status: &str, node: &str) -> Agent {
        let agent = json!({
            "name": "web-01", "status": status, "node_name": node,
            "lastKeepAlive": "2026-12-23T20:00:00Z", "offlineSince": "2026-12-23T20:15:00.123Z",
        });
        serde_json::from_value(agent).unwrap()
    }

    #[test]
    fn offline_agent_has_a_reason() {
        for (status, absence, part) in [
            ("pending", Absence::NodeLost, "has not reconnected yet after node-2 was drained"),
            ("active", Absence::ConnectionClosed, "is not connected: its connection to node-2 closed"),
            ("pending", Absence::TooNew, "is not connected, because its version is newer"),
            ("never_connected", Absence::NoVersion, "it sent no valid version."),
            ("never_connected", Absence::NeverConnected, "since its registration at 2026-12-23 20:15:00 UTC"),
            ("disconnected", Absence::Shutdown, "disconnected since 2026-12-23 20:15:00 UTC: the agent shut down."),
            ("disconnected", Absence::Silent, "its keepalives stopped; check its host"),
            ("disconnected", Absence::ConnectionClosed, "its connection to node-2 closed, and it has not reconnected"),
            ("disconnected", Absence::NodeLost, "node-2 was drained, restarted or became unreachable, and"),
            ("disconnected", Absence::Ended, "its connection ended."),
        ] {
            let text = explain(&agent(status, "node-2"), Some(absence), false);
            assert!(text.starts_with("web-01 ") && text.contains(part) && text.ends_with('.'), "{text}");
        }
        let restored = explain(&agent("pending", "unknown"), Some(Absence::NodeLost), false);
        assert!(restored.contains("after its node was drained"), "{restored}");
    }

    #[test]
    fn connected_agent_has_its_node_and_its_progress() {
        for (status, node, is_heard, expected) in [
            (
                "active",
                "node-2",
                true,
                "is connected to node-2, and sent its last keepalive at 2026-12-23 20:00:00 UTC",
            ),
            ("active", "unknown", true, "is active. It sent its last request at 2026-12-23 20:00:00 UTC"),
            ("pending", "node-2", false, "has connected to node-2, and has not sent a keepalive yet"),
            ("pending", "node-2", true, "is connected to node-2, and has not reported its operating system yet"),
            ("pending", "unknown", false, "has started, and has not reported its operating system yet"),
        ] {
            assert_eq!(explain(&agent(status, node), None, is_heard), format!("web-01 {expected}."));
        }
    }
}
