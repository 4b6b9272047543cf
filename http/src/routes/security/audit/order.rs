//! Commands and staged versions in words: what they were about, and how they ended.

use muster_api::audit::AuditOutcome;
use muster_control::{AuditEnd, AuditFacts, AuditFailure, AuditResult, AuditVersion, ShortText, SubjectKind, UserName};

use super::row::{Row, after, and, aside, count, number, quoted};

/// Returns the order that a record ends or controls, such as `the restart of web-01 (command 17, by ops)`.
pub(super) fn subject(row: Row<'_>) -> Option<String> {
    let facts = row.0.facts()?;
    let order = facts.order.as_ref()?;
    let by = after("by ", order.user.as_ref().map_or("", UserName::as_str));
    if let Some(version) = &facts.version {
        let group = row.the(SubjectKind::Group);
        return Some(format!("version {} of {group}{}", version.number, aside(&[&message(version), &by])));
    }
    let is_named = row.list(SubjectKind::Agent).len() > 0;
    let agents = (if is_named { row.agents() } else { count(order.agents, "agent") }) + &origin(row);
    let what = command(order.kind.as_str(), order.detail.as_ref().map_or("", ShortText::as_str), &agents);
    Some(format!("{what}{}", aside(&[&format!("command {}", order.index), &by])))
}

/// Returns words such as `the upgrade of web-01 to v4.14.7`.
fn command(kind: &str, detail: &str, agents: &str) -> String {
    match kind {
        "active_response" => format!("the active response{} on {agents}", after(" ", detail)),
        "upgrade" => format!("the upgrade of {agents}{}", after(" to ", detail)),
        "reconnect" => format!("the reconnection of {agents}"),
        _ => format!("the {kind} of {agents}"),
    }
}

/// Returns the groups or nodes that selected the agents of a command, such as ` in the group web`.
pub(super) fn origin(row: Row<'_>) -> String {
    let places = [(" in ", SubjectKind::Group), (" on ", SubjectKind::Node)].into_iter();
    places.filter(|(_, kind)| row.list(*kind).len() > 0).map(|(word, kind)| after(word, &row.the(kind))).collect()
}

pub(super) fn message(version: &AuditVersion) -> String {
    quoted(version.message.as_ref().map_or("", ShortText::as_str))
}

/// Returns what became of an order, such as `was confirmed by all 5 agents`. `facts` are those of its end.
pub(super) fn ending(facts: &AuditFacts) -> (AuditOutcome, String) {
    let ended = facts.order.as_ref().and_then(|order| Some((order.end.as_ref()?, order.agents)));
    match (ended, facts.version.is_some()) {
        (None, true) => (AuditOutcome::Pending, "is not current yet".to_owned()),
        (None, false) => (AuditOutcome::Pending, "has not ended yet".to_owned()),
        (Some((end, agents)), true) => of_version(end, agents),
        (Some((end, agents)), false) => of_command(end, agents, facts.result),
    }
}

fn of_version(end: &AuditEnd, agents: u32) -> (AuditOutcome, String) {
    let failure = end.failure.as_ref().map(failure).unwrap_or_default();
    match end.stopped_by.as_ref().map(ShortText::as_str) {
        Some("cancelled") => (AuditOutcome::Cancelled, format!("{} and rolled back", cancelled(end))),
        Some("superseded") => {
            (AuditOutcome::Superseded, "never became current, because a later version superseded it".to_owned())
        }
        Some(word) => {
            (AuditOutcome::RolledBack, format!("was rolled back because {}{}", cause(word), after(": ", &failure)))
        }
        None if end.confirmed == 0 => (AuditOutcome::Untested, "was stored with no agent to test it".to_owned()),
        None => {
            let who = if end.confirmed < agents {
                format!("{} of {}", number(end.confirmed.into()), count(agents, "agent"))
            } else {
                count(end.confirmed, "agent")
            };
            let mut words = format!("became current after {who} confirmed it");
            if end.unchecked > 0 {
                words += &format!(" ({} without a check of all daemons)", number(end.unchecked.into()));
            }
            match u64::from(end.failed) + u64::from(end.unproven) + u64::from(end.expired) {
                0 => (AuditOutcome::Current, words),
                failures => {
                    (AuditOutcome::Partial, format!("{words} and {} failed{}", number(failures), aside(&[&failure])))
                }
            }
        }
    }
}

fn of_command(end: &AuditEnd, agents: u32, result: AuditResult) -> (AuditOutcome, String) {
    if result == AuditResult::Done {
        let all = match agents {
            1 => "the agent".to_owned(),
            2 => "both agents".to_owned(),
            _ => format!("all {}", count(agents, "agent")),
        };
        return match end.written {
            0 => (AuditOutcome::Confirmed, format!("was confirmed by {all}")),
            _ if end.confirmed == 0 => (AuditOutcome::Sent, "was sent, and agents do not report the result".to_owned()),
            written => {
                let (confirmed, others) = (count(end.confirmed, "agent"), number(written.into()));
                (
                    AuditOutcome::Sent,
                    format!("was confirmed by {confirmed}, and sent to {others} that cannot confirm it"),
                )
            }
        };
    }
    let how = match (end.stopped_by.as_ref().map(ShortText::as_str), result) {
        (Some("cancelled"), _) | (None, AuditResult::Cancelled) => cancelled(end),
        (Some(word), _) => format!("was stopped because {}", cause(word)),
        (None, AuditResult::Partial) => "succeeded in part".to_owned(),
        (None, AuditResult::Unknown) => "is unproven".to_owned(),
        (None, _) => "did not succeed".to_owned(),
    };
    (result.as_str().into(), format!("{how}: {}", tally(end, agents)))
}

/// Returns words such as `3 agents confirmed it and 1 gave no proof`.
fn tally(end: &AuditEnd, agents: u32) -> String {
    let failed = format!("failed{}", aside(&[&end.failure.as_ref().map(failure).unwrap_or_default()]));
    let stages = [
        (end.confirmed, "confirmed it"),
        (end.written, "was sent the order"),
        (end.failed, failed.as_str()),
        (end.unproven, "gave no proof"),
        (end.expired, "could not be reached"),
    ];
    let rest = stages.iter().fold(agents, |rest, (agents, _)| rest.saturating_sub(*agents));
    let stages = stages.into_iter().chain([(rest, "was left out")]).filter(|(agents, _)| *agents > 0);
    let words = stages.enumerate().map(|(place, (agents, what))| {
        let who = if place == 0 { count(agents, "agent") } else { number(agents.into()) };
        match what.strip_prefix("was ") {
            Some(what) if agents > 1 => format!("{who} were {what}"),
            _ => format!("{who} {what}"),
        }
    });
    and(&words.collect::<Vec<_>>())
}

fn cancelled(end: &AuditEnd) -> String {
    format!("was cancelled{}", after(" by ", end.cancelled_by.as_ref().map_or("", UserName::as_str)))
}

fn cause(word: &str) -> &str {
    match word {
        "too_many_failures" => "too many agents failed",
        "canary_failed" => "a canary failed",
        "deadline_passed" => "its deadline passed",
        "none_confirmed" => "no agent confirmed it",
        "too_few_confirmed" => "too few agents confirmed it",
        other => other,
    }
}

fn failure(AuditFailure { agent, reason, detail }: &AuditFailure) -> String {
    let text = detail.as_ref().map_or("", ShortText::as_str);
    let detail = quoted(text);
    match reason.as_str() {
        "refused" => format!("{agent} refused it{}", after(" with ", &detail)),
        "files_rejected" => format!("{agent} rejected the files{}", after(" for an error in ", &detail)),
        "daemons_silent" => format!("{text} stopped answering on {agent}"),
        "disappeared" => format!("{agent} did not stay connected"),
        _ => format!("{agent} failed{}", after(" with ", &detail)),
    }
}
