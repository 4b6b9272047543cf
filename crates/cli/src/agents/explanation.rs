//! Explains the status of an agent, and its problems with the next steps.

use muster_api::ApiTimestamp;
use muster_api::agents::{AgentHistory, AgentStagedVersion, AgentTransition};
use muster_api::commands::Stage;
use muster_api::wazuh::agents::Agent;

/// Returns the status and its reason. `last_change` is the newest entry of the agent's history.
/// `is_closed` says that the connection of the agent's open session has closed.
pub(super) fn explain(agent: &Agent, last_change: Option<&AgentTransition>, is_closed: bool) -> String {
    let [name, status, node_name] =
        [&agent.name, &agent.status, &agent.node_name].map(|text| text.as_deref().unwrap_or_default());
    let last_status = last_change.map(|change| change.status.as_str());
    let last_reason = last_change.and_then(|change| change.reason.as_deref());
    let at = |time: Option<ApiTimestamp>| time.map_or_else(|| "an unknown time".to_owned(), short_time);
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

/// Returns a paragraph for each problem of an agent, and for group files that are on their way.
pub(super) fn warnings(facts: &AgentHistory) -> Vec<String> {
    let conflict = facts.warnings.key_conflict.as_ref().map(|conflict| {
        format!(
            "Duplicate key: another host at {} uses this agent's key, and was last refused at {}. This is usually a \
             clone: stop the agent there, empty its client.keys, and start it again.",
            conflict.refused_peer,
            short_time(conflict.last_refused_at)
        )
    });
    let refused = facts.warnings.refused_files.as_ref().map(|files| match files.part.as_str() {
        "merged.mg" => "The agent could not unpack its group files. Check its disk space and ossec.log.".to_owned(),
        part => format!(
            "The agent rejected the <{part}> section, and still runs its previous configuration. Fix the agent.conf of \
             its groups."
        ),
    });
    let collector = (facts.warnings.stopped_collector == Some(true)).then(|| {
        "Its log collector is not responding, so it collects no logs. See ossec.log on its host for the cause. Fix the \
         agent.conf of its groups, or restart the agent."
            .to_owned()
    });
    let stopped = facts.warnings.stopped_by_command.map(|command| {
        format!(
            "It stopped for the restart of command {command}, and did not return. See ossec.log on its host for the cause, \
             and start the agent there."
        )
    });
    let outstanding = facts.outstanding_files.map(|files| {
        if !files.overdue {
            return "It has not reported its new group files yet.".to_owned();
        }
        format!(
            "Its group files have been out of sync since {}, so it runs its previous configuration. The cluster keeps retrying. \
             On its host, check the free disk space and that the agent can write to etc/shared. See its ossec.log for the cause.",
            short_time(files.since)
        )
    });
    [stopped, conflict, collector, refused, outstanding]
        .into_iter()
        .flatten()
        .chain(facts.staged_versions.iter().map(staged))
        .collect()
}

/// Returns what a staged version of one of its groups means for an agent.
fn staged(staged: &AgentStagedVersion) -> String {
    let AgentStagedVersion { group, version, command, stage } = staged;
    let effect = match stage {
        Some(Stage::Held) => "The agent keeps the previous version until the rollout reaches it.",
        Some(Stage::Sent) => "It is the agent's turn, and it has not reported the new files yet.",
        Some(Stage::Acknowledged) => "The agent has the new files. It can confirm them after the soak time.",
        Some(Stage::Confirmed) => "The agent has confirmed it.",
        Some(Stage::Failed | Stage::Unproven | Stage::Expired) => "It has failed for this agent.",
        _ => "The agent is not part of the rollout, and gets the version if it succeeds.",
    };
    format!("Version {version} of group {group} is staged. {effect} Details: muster commands show {command}")
}

/// Shortens a timestamp of the API such as `2026-12-23T20:14:05+00:00`.
fn short_time(time: ApiTimestamp) -> String {
    let time = time.to_string();
    let time = time.trim_end_matches("+00:00").trim_end_matches('Z');
    format!("{} UTC", time.split('.').next().unwrap_or(time).replace('T', " "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn files_that_are_not_accepted_have_a_next_step() {
        let text = |field: &str, fact| {
            let mut facts = json!({ "agent": "001", "history": [], "record": {}, "complete": true, "index": 1 });
            facts[field] = fact;
            warnings(&serde_json::from_value(facts).unwrap()).concat()
        };
        let outstanding =
            |overdue| text("outstanding_files", json!({ "since": "2026-12-23T20:00:00Z", "overdue": overdue }));
        assert_eq!(outstanding(false), "It has not reported its new group files yet.");
        assert!(outstanding(true).starts_with("Its group files have been out of sync since 2026-12-23 20:00:00 UTC"));
        let refused = text("refused_files", json!({ "part": "localfile", "sum": "0" }));
        assert!(refused.contains("rejected the <localfile> section"), "{refused}");
        assert!(text("stopped_collector", json!(true)).starts_with("Its log collector is not responding"));
        assert!(text("stopped_by_command", json!(17)).starts_with("It stopped for the restart of command 17"));
        assert_eq!(text("own_name", json!("web")), "");
    }

    #[test]
    fn a_staged_version_says_whether_the_agent_has_it() {
        let text = |stage| staged(&AgentStagedVersion { group: "web".to_owned(), version: 4, command: 17, stage });
        assert!(text(Some(Stage::Held)).starts_with("Version 4 of group web is staged. The agent keeps the previous"));
        assert!(text(Some(Stage::Acknowledged)).contains("has the new files"));
        assert!(text(None).contains("is not part of") && text(None).ends_with("muster commands show 17"));
    }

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
