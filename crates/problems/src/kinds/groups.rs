//! Group files that agents do not get, reject, have refused, or do not take.

use muster_control::{FILES_OVERDUE_AFTER, FilePath, GroupName, Resource, StopCause, VersionState};
use muster_wazuh::agent_conf::{self, AgentConf};
use muster_wazuh::refused_files;

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Occurrences, Pace, Subject};
use crate::problem::{Object, Problem, Severity, id_of};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "withheld_files",
        meaning: "The first agents have joined a group that requires staged rollouts, but the rollout could not start. These agents do not have the group's files.",
        severity: "warning",
        subject: Subject::Groups,
        find: withheld,
        advice: Advice {
            action: "Open the history",
            steps: &[
                step(
                    "If too many rollouts are running, wait for a rollout to finish, or cancel one. The group's rollout then starts automatically.",
                    "muster commands list",
                ),
                step(
                    "If the group's files were rolled back, stage that version again.",
                    "muster groups history {group}\nmuster groups restore {group} VERSION",
                ),
            ],
            page: Some("groups/{group}/history"),
        },
        manual: "docs/reference/groups.md#tested-files",
        titles: ["The files of group {} are not rolled out", "The files of {} groups are not rolled out"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "lost_files",
        meaning: "A restore has recovered a group that is newer than the backup, but not its files. Its members keep the files that they have, and get no changes from any group.",
        severity: "warning",
        subject: Subject::Groups,
        find: lost,
        advice: Advice {
            action: "Edit agent.conf",
            steps: &[
                step(
                    "Upload the group's files again, and agent.conf last. Each member has a copy in etc/shared, merged with the files of its other groups.",
                    "muster groups put-file {group} PATH FILE\nmuster groups configure {group} agent.conf",
                ),
                step(
                    "If the group had no settings, reset its agent.conf.",
                    "muster groups remove-file {group} agent.conf",
                ),
            ],
            page: Some("groups/{group}"),
        },
        manual: "docs/reference/recovery.md#agents-that-enrolled-after-the-backup",
        titles: ["The files of group {} were lost in a restore", "The files of {} groups were lost in a restore"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "rejected_file",
        meaning: "A group's agent.conf has an error that makes agents reject the file. The agents keep their previous configuration.",
        severity: "warning",
        subject: Subject::Groups,
        find: rejected,
        advice: Advice {
            action: "Edit agent.conf",
            steps: &[
                step(
                    "Download the file and list its errors.",
                    "muster groups show {group} agent.conf > agent.conf\nmuster groups check agent.conf",
                ),
                step("Fix the errors and upload the file.", "muster groups configure {group} agent.conf"),
            ],
            page: Some("groups/{group}"),
        },
        manual: "docs/reference/agent-conf.md#3-usual-mistakes",
        titles: ["Invalid agent.conf in group {}", "Invalid agent.conf in {} groups"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "refused_files",
        meaning: "Agents have rejected their group files, and are still running their previous configuration.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| Vec::from_iter(refused(facts)),
        advice: Advice {
            action: "Open the agent",
            steps: &[step(
                "Check which section the agent rejected, and fix it in the group's agent.conf. If the agent could not unpack merged.mg, fix the error that its ossec.log reports, delete shared/merged.mg on the machine, and restart the agent.",
                "muster agents show {agent}",
            )],
            page: Some("agents/{agent}"),
        },
        manual: "docs/guide/configuration.md#when-agents-reject-a-change",
        titles: ["Agent {} rejected its group files", "{} agents rejected their group files"],
        pace: Pace::Spaced,
        released: Some(Occurrences {
            detail: "The previous configuration stays in effect. Fix the group's agent.conf.",
            current: |facts, id| Some(id_of(facts.agent(id)?.info.refused()?.checksum.as_str())),
            amend: None,
        }),
        alert: None,
    },
    Kind {
        name: "outstanding_files",
        meaning: "Active agents still report outdated group files 5 minutes after they connected or the files changed.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| Vec::from_iter(outstanding(facts)),
        advice: Advice {
            action: "Open the agents",
            steps: &[step(
                "On the agent's host, check the free disk space and the permissions on etc/shared, and read the log.",
                "df -h /var/ossec\nsudo ls -l /var/ossec/etc/shared\nsudo tail -n 50 /var/ossec/logs/ossec.log",
            )],
            page: Some("agents?status=active&files=not+synced"),
        },
        manual: "docs/guide/configuration.md#when-agents-reject-a-change",
        titles: ["Agent {} is out of sync", "{} agents are out of sync"],
        pace: Pace::Spaced,
        released: None,
        alert: Some("MusterGroupFilesNotApplied"),
    },
];

/// Advice if several agents have refused their files.
const OPEN_AGENTS: Advice = Advice {
    action: "Open the agents",
    steps: &[step(
        "Check which section the agents rejected, and fix it in the group's agent.conf.",
        "muster agents show {agent}",
    )],
    page: Some("agents?status=active&files=not+synced"),
};

fn withheld(facts: &Facts<'_>) -> Vec<Problem> {
    let control = facts.control;
    let problem = |group: &GroupName| {
        control.required_staging(group).filter(|_| facts.reader.groups.allows(Resource::Group(group)))?;
        let newest = control.group_versions(group).into_iter().next()?;
        let was_refused = newest.state == VersionState::RolledBack(StopCause::Unproven) && newest.command().is_none();
        let waits = control.has_untested_files(group)
            && control.staged_version(group).is_none()
            && !control.expects_rollout(group)
            && !control.staging_targets(group).is_empty();
        (was_refused || waits).then(|| {
            let detail = format!(
                "The agents in group {group} have not received the group's files, because the rollout could not start."
            );
            let problem = Problem::new(id_of(group.as_str()), group.as_str(), Severity::Warning, None, detail);
            Problem { group: Some(group.clone()), ..problem }
        })
    };
    control.groups().filter_map(|group| problem(&group.name)).collect()
}

fn lost(facts: &Facts<'_>) -> Vec<Problem> {
    let readable = facts.control.groups().filter(|group| facts.reader.groups.allows(Resource::Group(&group.name)));
    let problems = readable.filter(|group| facts.control.has_lost_files(&group.name)).map(|group| {
        let name = group.name.as_str();
        let detail = format!(
            "The backup did not contain group {name}. Its members get no files until you replace its agent.conf."
        );
        let problem = Problem::new(id_of(name), name, Severity::Warning, None, detail);
        Problem { group: Some(group.name.clone()), ..problem }
    });
    problems.collect()
}

fn rejected(facts: &Facts<'_>) -> Vec<Problem> {
    let path = FilePath::agent_conf();
    let readable = facts.control.groups().filter(|group| facts.reader.groups.allows(Resource::Group(&group.name)));
    let problems = readable.filter_map(|group| {
        let error = first_error(&facts.control.files().get(&group.name, &path)?.content)?;
        let name = group.name.as_str();
        let detail = format!("Agents will reject the agent.conf of group {name}: {error}");
        // The error may quote the file, which can contain secrets. So the notification has only the group.
        let object = Object::new(id_of(name), name, None);
        let problem = Problem::of(vec![object], Severity::Warning, group.files_changed_at, detail);
        Some(Problem { group: Some(group.name.clone()), ..problem })
    });
    problems.collect()
}

/// Returns the first error for which agents reject a file, with its line.
fn first_error(text: &[u8]) -> Option<String> {
    let findings = match AgentConf::parse(text) {
        Ok(conf) => conf.check(),
        Err(error) => return Some(format!("line {}, {}", error.line, error.cause)),
    };
    let fatal = findings.list().iter().filter(|finding| finding.severity >= agent_conf::Severity::Rejected);
    fatal.min_by_key(|finding| finding.line).map(|finding| format!("line {}, {}", finding.line, finding.message))
}

fn refused(facts: &Facts<'_>) -> Option<Problem> {
    let agents: Vec<_> = facts.troubled_agents().filter(|agent| agent.info.refused().is_some()).collect();
    let (first, count) = (agents.first()?, agents.len());
    let starts = agents.iter().filter_map(|agent| facts.control.files_due_since(agent).or(agent.disconnected_at()));
    let example = format!("{} rejected {}", first.name, rejected_part(first.info.refused()?.part.as_str()));
    let detail = match count {
        1 => format!("Agent {example}, so its new configuration is not in effect."),
        _ => format!("{count} agents have not applied their new configuration. For example, {example}."),
    };
    let problem =
        Problem::of_agents(&agents, |_, agent| Some(agent.info.refused()?.part.to_string()), starts.min(), detail);
    Some(Problem { advice: (count > 1).then_some(&OPEN_AGENTS), ..problem })
}

/// Returns the agents whose group files are overdue. The problem names the one that waits longest.
fn outstanding(facts: &Facts<'_>) -> Option<Problem> {
    let overdue = facts.agents(facts.candidates.unsynced.as_deref(), |agent| {
        facts.control.files_outstanding_since(agent).is_some_and(|since| facts.now.since(since) >= FILES_OVERDUE_AFTER)
            && !facts.control.awaits_lost_files(agent)
    });
    let first = overdue.iter().min_by_key(|agent| facts.control.files_due_since(agent))?;
    let subject = match overdue.len() {
        1 => format!("Agent {} has not applied its group files.", first.name),
        count => format!("{count} agents have not applied their group files, for example {}.", first.name),
    };
    let detail = format!(
        "{subject} On the agent's host, check the free disk space and the permissions on etc/shared, and read ossec.log."
    );
    let problem = Problem::of_agents(&overdue, |_, _| None, facts.control.files_due_since(first), detail);
    Some(Problem { agent: Some(first.id), ..problem })
}

/// Names what an agent has rejected: a section of `agent.conf`, or the bundle if it could not unpack it.
pub fn rejected_part(part: &str) -> String {
    if part == refused_files::BUNDLE { format!("the {part} bundle") } else { format!("the <{part}> section") }
}
