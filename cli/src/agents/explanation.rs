//! Explains the status of an agent in one sentence.

use serde::Deserialize;
use serde_json::Value;

/// Fields of an agent that explain its status.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct AgentStatus {
    name: String,
    status: String,
    #[serde(default)]
    status_code: u8,
    #[serde(default)]
    node_name: String,
    #[serde(rename = "dateAdd")]
    registered_at: Option<String>,
    #[serde(rename = "lastKeepAlive")]
    last_keepalive: Option<String>,
    disconnection_time: Option<String>,
}

impl AgentStatus {
    /// Returns one sentence with the status and its reason. `last_change` is the newest entry of the agent's history.
    pub(super) fn explain(&self, last_change: Option<&Value>) -> String {
        let last = |field: &str| last_change.and_then(|change| change[field].as_str());
        let Self { name, node_name, .. } = self;
        let at = |time: &Option<String>| time.as_deref().map_or_else(|| "an unknown time".to_owned(), moment);
        let has_no_node = matches!(&**node_name, "" | "unknown");
        let node: &str = if has_no_node { "its node" } else { node_name };
        match (&*self.status, self.status_code) {
            // Agents of Wazuh 5.x send each request to any node.
            ("active", _) if has_no_node => {
                format!("{name} is active. It sent its last request at {}.", at(&self.last_keepalive))
            }
            ("pending", 0) if has_no_node => format!("{name} has started, and has not reported its system yet."),
            ("active", _) => {
                format!("{name} is connected to {node}, and sent its last keepalive at {}.", at(&self.last_keepalive))
            }
            ("pending", 5) => {
                format!("{name} is on its way to another node, because {node} restarted or was lost a moment ago.")
            }
            // The API shows an agent as pending until it has reported its system.
            ("pending", 0) if last("status") == Some("active") => {
                format!("{name} is connected to {node}, and has not reported its system yet.")
            }
            ("pending", 0) => format!("{name} has connected to {node}, and has not sent a keepalive yet."),
            (_, 1) => format!(
                "{name} is not connected, because its version is newer than that of the cluster: upgrade the cluster, or set \
                 agents.allow_higher_versions."
            ),
            (_, 2) => format!("{name} is not connected, because it sent no valid version."),
            ("never_connected", _) => format!(
                "{name} has not connected since its registration at {}: check that it runs, and that it reaches a node.",
                at(&self.registered_at)
            ),
            (_, code) => {
                let why = match code {
                    3 => "the agent announced its shutdown".to_owned(),
                    4 if last("reason") == Some("connection_lost") => format!(
                        "its connection to {node} closed, and it did not connect again; check that the agent and its machine \
                         run"
                    ),
                    4 => format!(
                        "no message arrived after {}; check its machine and the network",
                        at(&self.last_keepalive)
                    ),
                    5 => format!("{node} restarted or was lost, and the agent has not connected again"),
                    _ => "its connection ended".to_owned(),
                };
                format!("{name} is disconnected since {}: {why}.", at(&self.disconnection_time))
            }
        }
    }
}

/// Shortens a timestamp of the API such as `2026-12-23T20:14:05+00:00`.
fn moment(time: &str) -> String {
    let time = time.trim_end_matches("+00:00").trim_end_matches('Z');
    format!("{} UTC", time.split('.').next().unwrap_or(time).replace('T', " "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_status_has_a_reason() {
        let agent = |status: &str, status_code| AgentStatus {
            name: "web-01".to_owned(),
            status: status.to_owned(),
            status_code,
            node_name: "node-2".to_owned(),
            registered_at: Some("2026-12-01T08:00:00+00:00".to_owned()),
            last_keepalive: Some("2026-12-23T20:00:00Z".to_owned()),
            disconnection_time: Some("2026-12-23T20:15:00.123Z".to_owned()),
        };
        for (status, code, part) in [
            ("pending", 5, "web-01 is on its way to another node, because node-2 restarted or was lost"),
            ("active", 0, "web-01 is connected to node-2, and sent its last keepalive at 2026-12-23 20:00:00 UTC."),
            ("pending", 0, "web-01 has connected to node-2"),
            ("pending", 1, "is not connected, because its version is newer"),
            ("disconnected", 1, "its version is newer than that of the cluster"),
            ("never_connected", 2, "it sent no valid version."),
            ("never_connected", 0, "has not connected since its registration at 2026-12-01 08:00:00 UTC"),
            (
                "disconnected",
                3,
                "web-01 is disconnected since 2026-12-23 20:15:00 UTC: the agent announced its shutdown.",
            ),
            ("disconnected", 4, "no message arrived after 2026-12-23 20:00:00 UTC"),
            ("disconnected", 5, "node-2 restarted or was lost"),
            ("disconnected", 0, "its connection ended."),
        ] {
            let text = agent(status, code).explain(None);
            assert!(text.contains(part) && text.ends_with('.'), "{text}");
        }
        let without_node = |status| AgentStatus { node_name: "unknown".to_owned(), ..agent(status, 0) }.explain(None);
        let restored = AgentStatus { node_name: "unknown".to_owned(), ..agent("pending", 5) }.explain(None);
        assert!(restored.contains("because its node restarted or was lost"), "{restored}");
        assert_eq!(without_node("active"), "web-01 is active. It sent its last request at 2026-12-23 20:00:00 UTC.");
        assert_eq!(without_node("pending"), "web-01 has started, and has not reported its system yet.");
        let text = agent("pending", 0).explain(Some(&json!({ "status": "active" })));
        assert_eq!(text, "web-01 is connected to node-2, and has not reported its system yet.");
        let text = agent("disconnected", 4).explain(Some(&json!({ "reason": "connection_lost" })));
        assert!(text.contains("its connection to node-2 closed, and it did not connect again"), "{text}");
    }
}
