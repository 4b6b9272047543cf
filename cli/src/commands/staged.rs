//! Commands that roll out a staged version of a group.

use anyhow::ensure;
use muster_api::commands::{self as api, Command, CommandConfiguration, StopCause};
use muster_control::Stage;

use crate::failure::RolledBack;
use crate::output::{agents, cell};

/// What the stages mean in such a command.
pub(super) const STAGES: [(Stage, &str); 5] = [
    (Stage::Held, "keeps the previous version until its turn"),
    (Stage::Sent, "gets the new files, and has not reported them yet"),
    (Stage::Acknowledged, "has the new files, and must stay connected for the soak time"),
    (Stage::Unproven, "did not report the new files in time; this is a failure"),
    (Stage::Cancelled, "has not tested the version; this is no failure"),
];

/// Returns a paragraph that says what the command rolls out.
pub(super) fn description(configuration: &CommandConfiguration) -> String {
    let message = configuration.message.as_ref().map(|message| format!(": {}", cell(message))).unwrap_or_default();
    format!("\n{}, soak time {} s{message}\n", name(configuration), configuration.soak_seconds)
}

/// Reports the end of the command.
///
/// # Errors
/// Fails with [`RolledBack`], or with another error if the version is current although it failed for some agents.
pub(super) fn verdict(command: &Command, configuration: &CommandConfiguration) -> anyhow::Result<()> {
    let name = name(configuration);
    if let Some(cause) = &command.stopped_by {
        let (cause, id) = (explain(cause), command.id);
        let text = format!("{name} was rolled back, because {cause}; to stage it again: muster commands retry {id}");
        return Err(RolledBack(text).into());
    }
    let failures = command.failures.unwrap_or_default();
    ensure!(failures == 0, "{name} is current, but failed for {}", agents(failures));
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
    fn a_rollback_differs_from_tolerated_failures() {
        assert!(ended(Value::Null, 0).is_ok(), "offline members are no failure");
        let tolerated = ended(Value::Null, 1).unwrap_err();
        assert!(!tolerated.is::<RolledBack>());
        assert_eq!(tolerated.to_string(), "version 4 of web is current, but failed for 1 agent");
        for cause in ["canary_failed", "cancelled", "of_a_later_version"] {
            assert!(ended(json!(cause), 0).unwrap_err().is::<RolledBack>(), "{cause}");
        }
    }
}
