//! Follows a command until it has ended.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use muster_api::Request;
use muster_api::client::{Refusal, is_unavailable};
use muster_api::commands::{
    self as api, Command, CommandDeliveries, CommandDelivery, CommandOutcome, CommandQuery, GetCommand, StopCause,
    WaitReason,
};
use muster_api::query::PageQuery;
use muster_control::Stage;

use super::staged;
use super::windows::wait_lines;
use crate::client::{Client, POLL_INTERVAL};
use crate::input::suggestion::some_of;
use crate::output::{Column, cell, table};
use crate::terminal::ProgressLine;

/// Largest number of agents in one table.
pub(super) const SHOWN: u32 = 20;

/// Largest number of agents that the progress line names.
const NAMED: usize = 3;

/// Time without progress after which the progress line names the agents that the command waits for.
const STALLED_AFTER: Duration = Duration::from_secs(5);

/// Time for which a staged change must wait only for offline members before the display ends. Agents that restart are
/// offline for a moment.
const ABSENT_AFTER: Duration = Duration::from_secs(5);

pub(super) const FAILED: [Column<CommandDelivery>; 5] = [
    ("AGENT", |row| cell(&row.delivery.agent)),
    ("STAGE", |row| cell(&row.delivery.stage)),
    ("REASON", |row| cell(&row.delivery.reason)),
    ("ANSWER", |row| cell(&row.delivery.answer)),
    ("NAME", |row| cell(&row.name)),
];

/// Returns the first of `total` agents, and until when the command waits for those that have received it.
fn waits_for(open: &[CommandDelivery], total: usize) -> String {
    if open.is_empty() {
        return String::new();
    }
    let agents = open.iter().take(NAMED).map(|open| cell(open.name.as_ref().unwrap_or(&open.delivery.agent)));
    let sent = open.iter().filter(|open| open.delivery.stage != api::Stage::Queued);
    let until = sent.filter_map(|sent| sent.prove_by).map(|time| time.to_string()).max().unwrap_or_default();
    // The time limit is some minutes, so the date is not necessary.
    let until = until.get(11..19).map(|time| format!(" until {time} UTC")).unwrap_or_default();
    format!("; waiting for {}{until}", some_of(agents, total))
}

/// Returns the request for a command, with at most `limit` deliveries that failed or were cancelled.
pub(super) fn failed_deliveries(command: u64, limit: u32) -> Request<CommandDeliveries> {
    deliveries(command, limit, |stage| stage.is_failure() || stage == Stage::Cancelled)
}

/// Returns the request for a command, with the first deliveries that failed.
fn failures(command: u64) -> Request<CommandDeliveries> {
    deliveries(command, SHOWN, Stage::is_failure)
}

/// Reads a command, with the deliveries that it waits for. Each has its time limit.
pub(super) async fn open_deliveries(client: &mut Client, command: u64) -> anyhow::Result<CommandDeliveries> {
    let mut open = client.send(deliveries(command, SHOWN, Stage::is_in_flight)).await?;
    for queued in open.deliveries.iter_mut().filter(|open| open.delivery.stage == api::Stage::Queued) {
        queued.prove_by = Some(open.command.send_before);
    }
    Ok(open)
}

fn deliveries(command: u64, limit: u32, is_selected: fn(Stage) -> bool) -> Request<CommandDeliveries> {
    let stage = Stage::ALL.into_iter().filter(|stage| is_selected(*stage)).map(|stage| stage.as_str().into()).collect();
    GetCommand::request(command, &CommandQuery { stage, agents_list: Vec::new(), page: PageQuery::first(limit) })
}

/// Shows the progress of a command until it has ended, or until a staged change waits only for offline members.
///
/// # Errors
/// Fails if the cluster is unreachable, if the command failed for an agent, or if the user ends the display.
pub(crate) async fn follow(client: &mut Client, command: u64) -> anyhow::Result<()> {
    let mut line = ProgressLine::new();
    let continues =
        format!("the command continues; to see its progress again: muster commands show {command} --follow");
    tokio::select! {
        ended = show_until_end(client, command, &mut line) => match ended {
            // The error of a read says that nothing was changed, which is not true of the command.
            Err(error) if is_unavailable(&error) || error.is::<Refusal>() => Err(error.context(continues)),
            ended => ended,
        },
        _ = tokio::signal::ctrl_c() => {
            line.interrupt();
            bail!(continues)
        }
    }
}

async fn show_until_end(client: &mut Client, command: u64, line: &mut ProgressLine) -> anyhow::Result<()> {
    let (mut last, mut changed_at) = (String::new(), Instant::now());
    let (mut waited, mut warned) = (Vec::new(), Vec::new());
    loop {
        client.keep_login().await?;
        let CommandDeliveries { command: head, deliveries, windows, total, .. } =
            client.send(failed_deliveries(command, SHOWN)).await?;
        let waiting = windows.as_ref().map(wait_lines).unwrap_or_default();
        if waiting != waited && !waiting.is_empty() {
            line.end();
            eprintln!("{}", waiting.join("\n"));
        }
        waited = waiting;
        let text = summary(&head);
        if text != last {
            (last, changed_at) = (text.clone(), Instant::now());
        }
        if !head.finished && changed_at.elapsed() >= STALLED_AFTER {
            let open = open_deliveries(client, command).await?;
            let silent = staged::silent_lines(&open.deliveries);
            for new in silent.iter().filter(|text| !warned.contains(*text)) {
                line.end();
                eprintln!("{new}");
            }
            warned = silent;
            line.show(&(text + &waits_for(&open.deliveries, open.total)));
        } else {
            line.show(&text);
        }
        if head.finished || (staged::awaits_members(&head) && changed_at.elapsed() >= ABSENT_AFTER) {
            line.end();
            if let Some(configuration) = &head.configuration {
                let failed = client.send(failures(command)).await?;
                if failed.total > 0 {
                    eprint!("{}", table(&failed.deliveries, &FAILED));
                }
                eprint!("{}", staged::evidence_lines(&failed));
                return staged::verdict(&head, configuration);
            }
            if total > 0 {
                eprint!("{}", table(&deliveries, &FAILED));
                if head.failures.is_some_and(|failures| failures > 0) {
                    let cancelled = if head.stopped_by.is_some() { " --cancelled" } else { "" };
                    eprintln!("to retry on these agents: muster commands retry {command}{cancelled}");
                }
            }
            ensure!(total == 0, "command {command} did not succeed for {total} of {} agents", head.deliveries);
            let has_skipped = head.skipped.is_some() || head.outcome == Some(CommandOutcome::PartlyFailed);
            ensure!(!has_skipped, "command {command} skipped some agents, which could not receive it");
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the state of a command. Only a command without failures is `finished`, and only one with progress is `running`.
pub(super) fn state(command: &Command) -> &str {
    match command.outcome {
        _ if command.stopped_by == Some(StopCause::Superseded) => "superseded",
        Some(CommandOutcome::Failed) => "failed",
        Some(CommandOutcome::PartlyFailed) => "partly failed",
        Some(CommandOutcome::Cancelled) => "cancelled",
        Some(CommandOutcome::RolledBack) => "rolled back",
        _ => activity(command),
    }
}

/// Returns what a command waits for, or else its state without its outcome.
pub(crate) fn activity(command: &Command) -> &str {
    match command.waiting.as_ref().map(|wait| &wait.reason) {
        Some(WaitReason::StartTime) => "scheduled",
        Some(WaitReason::MaintenanceWindow) => "waiting for window",
        Some(WaitReason::OfflineAgents) => "waiting for agents",
        Some(WaitReason::Other(_)) => "waiting",
        None => command.state.as_str(),
    }
}

/// Returns the state and the number of agents in each stage, in their natural order.
pub(super) fn summary(command: &Command) -> String {
    let stages: Vec<String> = command
        .stages
        .iter()
        .filter(|(_, count)| **count > 0)
        .map(|(stage, count)| format!("{count} {stage}"))
        .chain(command.skipped.map(|count| format!("{count} skipped")))
        .collect();
    let stages = if stages.is_empty() { "no agents".to_owned() } else { stages.join(", ") };
    let cause = match command.stopped_by {
        Some(StopCause::CanaryFailed) => "; stopped because a canary failed",
        Some(StopCause::TooManyFailures) => "; stopped at the failure threshold",
        Some(StopCause::DeadlinePassed) => "; stopped at the deadline",
        Some(StopCause::NoneConfirmed) => "; no agent confirmed the command",
        Some(StopCause::TooFewConfirmed) => "; too few agents confirmed the command",
        _ => "",
    };
    let user = command.cancelled_by.as_ref().map(|user| format!("; cancelled by {}", cell(user)));
    format!("{}: {stages}{cause}{}", state(command), user.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const AT: &str = "2027-01-15T08:00:00.000Z";

    #[test]
    fn the_progress_names_only_stages_with_agents() {
        let stages = json!({ "sent": 2, "confirmed": 3, "failed": 0 });
        let command = json!({
            "id": 17, "kind": "restart", "selector": {}, "issued_at": AT, "send_before": AT, "revision": 17,
            "state": "running", "finished": false, "deliveries": 5, "stages": stages,
        });
        assert_eq!(summary(&serde_json::from_value(command).unwrap()), "running: 2 sent, 3 confirmed");
    }

    #[test]
    fn a_command_that_waits_is_not_called_running() {
        for (reason, state) in [("maintenance_window", "waiting for window"), ("of_a_later_version", "waiting")] {
            let command = json!({
                "id": 17, "kind": "restart", "selector": {}, "issued_at": AT, "send_before": AT, "revision": 17,
                "state": "running", "waiting": { "reason": reason }, "finished": false, "deliveries": 5,
                "stages": { "held": 5 },
            });
            assert_eq!(summary(&serde_json::from_value(command).unwrap()), format!("{state}: 5 held"));
        }
    }

    #[test]
    fn a_command_with_failures_is_not_called_finished() {
        let command = json!({
            "id": 17, "kind": "restart", "selector": {}, "issued_at": AT, "send_before": AT, "revision": 17,
            "state": "finished", "finished": true, "outcome": "partly_failed", "deliveries": 5,
            "stages": { "confirmed": 3, "unproven": 2 },
        });
        assert_eq!(summary(&serde_json::from_value(command).unwrap()), "partly failed: 3 confirmed, 2 unproven");
    }

    #[test]
    fn progress_names_open_deliveries_and_their_deadline() {
        let delivery = |agent: &str, stage: &str, until: &str| -> CommandDelivery {
            let delivery =
                json!({ "agent": agent, "stage": stage, "prove_by": until, "attempts": 1, "since": AT, "revision": 1 });
            serde_json::from_value(delivery).unwrap()
        };
        let sent = delivery("003", "sent", "2027-01-15T08:02:00.000Z");
        let queued = delivery("004", "queued", "2027-01-15T09:00:00.000Z");
        assert_eq!(waits_for(&[], 0), "");
        let both = [sent, queued.clone()];
        assert_eq!(waits_for(&both, 5), "; waiting for 003, 004 and 3 more until 08:02:00 UTC");
        let named = CommandDelivery { name: Some("web-01".to_owned()), ..queued.clone() };
        assert_eq!(waits_for(&[named], 1), "; waiting for web-01");
        assert_eq!(waits_for(&[queued], 1), "; waiting for 004");
    }
}
