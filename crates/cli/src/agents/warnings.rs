//! Describes the problems of an agent, with the next steps.

use muster_api::agents::{AgentHistory, AgentStagedVersion};
use muster_api::commands::Stage;

/// Returns a paragraph for each problem of an agent, and for group files that are on their way.
pub(super) fn warnings(facts: &AgentHistory) -> Vec<String> {
    let conflict = facts.warnings.key_conflict.as_ref().map(|conflict| {
        format!(
            "Duplicate key: another host at {} uses this agent's key, and was last refused at {}. This is usually a \
             clone: stop the agent there, empty its client.keys, and start it again.",
            conflict.refused_peer,
            conflict.last_refused_at.to_short_text()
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
            files.since.to_short_text()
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
}
