//! Commands that roll out a staged version of a group.

use anyhow::{bail, ensure};
use muster_api::commands::{
    self as api, Command, CommandConfiguration, CommandDeliveries, CommandDelivery, RollbackProgress, StopCause,
    WaitReason,
};
use muster_control::Stage;

use super::affected::affected_line;
use crate::failure::RolledBack;
use crate::output::{Column, agents, cell};

/// A staged change that was not rolled back, but has not succeeded either.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unconfirmed(pub(crate) String);

/// What the stages mean in such a command.
pub(super) const STAGES: [(Stage, &str); 5] = [
    (Stage::Held, "keeps the previous version until the rollout reaches it"),
    (Stage::Sent, "was offered the new files, but has not reported them yet"),
    (Stage::Acknowledged, "has the new files; its daemons must answer after the soak time"),
    (Stage::Unproven, "did not report the new files in time; counts as a failure"),
    (Stage::Cancelled, "was not reached, or its test ended early; does not count as a failure"),
];

/// What an agent has reported about a version that was rolled back.
pub(super) const FILES: Column<CommandDelivery> = ("FILES", |row| {
    let text = match row.received.zip(row.restored) {
        Some((true, true)) => "received, restored",
        Some((true, false)) => "received, not restored yet",
        Some((false, true)) => "offered, restored",
        Some((false, false)) => "offered, not restored yet",
        None if row.received == Some(true) => "received",
        None if row.delivery.sent_at.is_some() => "offered",
        None => "never offered",
    };
    text.to_owned()
});

/// Returns a paragraph that says what the command rolls out, and which agents have it.
pub(super) fn description(shown: &CommandDeliveries, configuration: &CommandConfiguration) -> String {
    let message = configuration.message.as_ref().map(|message| format!(": {}", cell(message))).unwrap_or_default();
    let mut text = format!("\n{}, soak time {} s{message}\n", name(configuration), configuration.soak_seconds);
    text.extend(awaits_members(&shown.command).then(|| awaited_lines(&shown.command)));
    text + &evidence_lines(shown)
}

/// Returns a line for each agent whose daemons have stopped, but which has no verdict yet.
pub(super) fn silent_lines(open: &[CommandDelivery]) -> Vec<String> {
    let line = |row: &CommandDelivery| {
        let (name, daemons) = (row.name.as_ref().unwrap_or(&row.delivery.agent), row.silent_daemons.join(", "));
        let due = cell(&row.prove_by);
        format!(
            "{}: no response from {} since the change; the agent fails at {due} unless they start again",
            cell(name),
            cell(&daemons)
        )
    };
    open.iter().filter(|row| !row.silent_daemons.is_empty()).map(line).collect()
}

/// Returns lines about weaker evidence and about a rollback.
pub(super) fn evidence_lines(shown: &CommandDeliveries) -> String {
    let weak = shown.weakly_confirmed.map(|count| {
        format!("{} confirmed it, but nothing shows that all daemons run with the new files\n", agents(count))
    });
    weak.into_iter().chain(shown.rollback.as_ref().map(rollback_lines)).collect()
}

/// Returns lines that say who got a version that was rolled back, and who has the current files again.
fn rollback_lines(rollback: &RollbackProgress) -> String {
    let lines = [
        affected_line("received the new files", &rollback.received),
        affected_line("new files offered, but not confirmed", &rollback.offered),
        affected_line("rolled back", &rollback.restored),
        affected_line("rollback pending", &rollback.outstanding),
    ];
    lines.concat()
}

/// Checks whether this is a staged change for which only offline members remain.
pub(super) fn awaits_members(command: &Command) -> bool {
    let reason = command.waiting.as_ref().map(|wait| &wait.reason);
    command.configuration.is_some() && reason == Some(&WaitReason::OfflineAgents)
}

/// Returns lines that say how such a change continues.
fn awaited_lines(command: &Command) -> String {
    let (absent, deadline) = (agents(command.count(&api::Stage::Held) as usize), command.send_before);
    let end = match command.waiting.as_ref().and_then(|wait| wait.needed) {
        Some(0) => "enough agents have confirmed it, but the windows of the offline members are closed".to_owned(),
        Some(needed) => format!("it will be rolled back at {deadline}, unless at least {needed} of them confirm it"),
        None => format!("it will be rolled back at {deadline}, unless enough of them confirm it"),
    };
    let kinds = command.waiting.iter().flat_map(|wait| &wait.untested);
    let untested: String = kinds.map(|kind| ["no canary yet for ", &cell(kind), "\n"].concat()).collect();
    format!("not connected: {absent}; they get the version in waves when they return\n{untested}{end}\n")
}

/// Reports the end of the command, or that it [`awaits_members`].
///
/// # Errors
/// Fails with [`RolledBack`]. Fails with [`Unconfirmed`] if the version was superseded, has failed for some agents, or is still
/// staged.
pub(super) fn verdict(command: &Command, configuration: &CommandConfiguration) -> anyhow::Result<()> {
    let (name, id, failures) = (name(configuration), command.id, command.failures.unwrap_or_default());
    if let Some(cause) = &command.stopped_by {
        ensure!(
            *cause != StopCause::Superseded,
            Unconfirmed(format!("{name} did not become current, because {}", explain(cause)))
        );
        // The same files would fail again.
        let has_failed = matches!(cause, StopCause::CanaryFailed | StopCause::TooManyFailures) || failures > 0;
        let next = if has_failed {
            "to see what to correct: muster commands show"
        } else {
            "to stage it again: muster commands retry"
        };
        let user = command.cancelled_by.as_ref();
        let cause = user.map_or_else(|| explain(cause).to_owned(), |user| format!("{} cancelled it", cell(user)));
        let text = format!("{name} was rolled back, because {cause}; {next} {id}");
        return Err(RolledBack(text).into());
    }
    if !command.finished {
        eprintln!("{}the command continues: muster commands show {id}", awaited_lines(command));
        let confirmed = command.count(&api::Stage::Confirmed) as usize;
        ensure!(failures == 0, Unconfirmed(format!("{name} is still staged, and has failed for {}", agents(failures))));
        bail!(Unconfirmed(format!("{name} is still staged, not current; {} confirmed it", agents(confirmed))));
    }
    ensure!(failures == 0, Unconfirmed(format!("{name} is current, but failed for {}", agents(failures))));
    match command.count(&api::Stage::Cancelled) {
        0 => eprintln!("{name} is current"),
        untested => eprintln!("{name} is current; {} did not test it", agents(untested as usize)),
    }
    Ok(())
}

/// Returns the cause of a rollback as a clause.
pub(crate) fn explain(cause: &StopCause) -> &str {
    match cause {
        StopCause::CanaryFailed => "a canary failed",
        StopCause::TooManyFailures => "too many agents failed",
        StopCause::Cancelled => "it was cancelled",
        StopCause::DeadlinePassed => "its deadline passed",
        StopCause::NoneConfirmed => "no agent confirmed it",
        StopCause::TooFewConfirmed => "too few agents confirmed it",
        StopCause::Superseded => "a later version superseded it",
        StopCause::Other(keyword) => keyword,
    }
}

fn name(CommandConfiguration { group, version, .. }: &CommandConfiguration) -> String {
    format!("version {version} of {}", group.as_deref().unwrap_or("the group"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn ended(stopped_by: Value, failures: usize) -> anyhow::Result<()> {
        let at = "2027-01-15T08:00:00.000Z";
        let command: Command = serde_json::from_value(json!({
            "id": 17, "kind": "configuration", "selector": {}, "issued_at": at, "send_before": at, "revision": 17,
            "state": "finished", "finished": true, "deliveries": 5, "stages": { "cancelled": 2 },
            "stopped_by": stopped_by, "failures": failures,
            "configuration": { "group": "web", "version": 4, "soak_seconds": 60, "rolled_back": !stopped_by.is_null() },
        }))
        .unwrap();
        verdict(&command, command.configuration.as_ref().unwrap())
    }

    #[test]
    fn version_that_is_still_staged_is_no_success() {
        let at = "2027-01-15T08:00:00.000Z";
        for (confirmed, failures) in [(1, 0), (0, 0), (1, 1)] {
            let command: Command = serde_json::from_value(json!({
                "id": 17, "kind": "configuration", "selector": {}, "issued_at": at, "send_before": at, "revision": 17,
                "state": "running", "waiting": { "reason": "offline_agents", "needed": 9 }, "finished": false,
                "deliveries": 20, "stages": { "confirmed": confirmed, "held": 19 }, "failures": failures,
                "configuration": { "group": "web", "version": 4, "soak_seconds": 60, "rolled_back": false },
            }))
            .unwrap();
            assert!(awaits_members(&command) && awaited_lines(&command).contains(&format!("{at}, unless at least 9")));
            assert!(verdict(&command, command.configuration.as_ref().unwrap()).unwrap_err().is::<Unconfirmed>());
        }
        assert!(!ended(json!("superseded"), 0).unwrap_err().is::<RolledBack>());
    }

    #[test]
    fn a_rollback_differs_from_tolerated_failures() {
        assert!(ended(Value::Null, 0).is_ok(), "offline members are no failure");
        let tolerated = ended(Value::Null, 1).unwrap_err();
        assert!(!tolerated.is::<RolledBack>());
        assert_eq!(tolerated.to_string(), "version 4 of web is current, but failed for 1 agent");
        for cause in ["canary_failed", "cancelled", "of_a_later_version"] {
            assert!(ended(json!(cause), 0).unwrap_err().is::<RolledBack>(), "{cause}");
        }
    }

    #[test]
    fn files_that_have_failed_are_not_offered_again() {
        for (cause, failures, next) in
            [("canary_failed", 1, "show 17"), ("cancelled", 2, "show 17"), ("deadline_passed", 0, "retry 17")]
        {
            let error = ended(json!(cause), failures).unwrap_err().to_string();
            assert!(error.ends_with(next), "{error}");
        }
    }
}
