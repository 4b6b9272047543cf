//! `muster commands`: commands to agents and their progress.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use clap::{Args, Subcommand};
use muster_api::commands::{
    self as api, Command, CommandDeliveries, CommandDelivery, ControlCommand, GetCommand, ListCommands,
};
use muster_api::{Received, Request, received_field};
use muster_control::Stage;
use serde::Serialize;

use crate::client::{Client, ClusterArgs};
use crate::output::{Column, Format, OutputArgs, aligned, cell, print, print_list, structured, table};
use crate::terminal::ProgressLine;

/// Interval between two requests for the progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Largest number of agents in one table.
const SHOWN: usize = 20;

/// Largest number of agents that the progress line names.
const NAMED: usize = 3;

/// Time without progress after which the progress line names the agents that the command waits for.
const STALLED_AFTER: Duration = Duration::from_secs(5);

const COLUMNS: [Column<Command>; 7] = [
    ("ID", |command| cell(&command.id)),
    ("KIND", |command| cell(&command.kind)),
    ("STATE", |command| cell(&command.state)),
    ("AGENTS", |command| cell(&command.deliveries)),
    ("CONFIRMED", |command| cell(&command.stages.get(&api::Stage::Confirmed))),
    ("USER", |command| cell(&command.issuer)),
    ("SINCE", |command| cell(&command.issued_at)),
];

const OPEN: [Column<CommandDelivery>; 4] = [
    ("AGENT", |row| cell(&row.delivery.agent)),
    ("STAGE", |row| cell(&row.delivery.stage)),
    ("SINCE", |row| cell(&row.delivery.since)),
    ("UNTIL", |row| cell(&row.prove_by)),
];

const FAILED: [Column<CommandDelivery>; 4] = [
    ("AGENT", |row| cell(&row.delivery.agent)),
    ("STAGE", |row| cell(&row.delivery.stage)),
    ("REASON", |row| cell(&row.delivery.reason)),
    ("ANSWER", |row| cell(&row.delivery.answer)),
];

/// Stages that an agent can have, except those that need no explanation.
const STAGES: [(Stage, &str); 7] = [
    (Stage::Held, "waits for its turn: for canary agents, a free place, or its connection"),
    (Stage::Queued, "waits until the agent can receive the command"),
    (Stage::Sent, "the command was sent, and the agent has not answered yet"),
    (Stage::Acknowledged, "the agent accepted the command, and has not proved yet that it executed it"),
    (Stage::Unproven, "the agent did not prove in time that it executed the command; this is a failure"),
    (Stage::Expired, "the command was not sent in time; this is a failure"),
    (Stage::Written, "the command was sent, and agents do not report its result"),
];

/// Shows, pauses, resumes and cancels commands to agents.
#[derive(Debug, Subcommand)]
pub enum CommandsCommand {
    /// Lists commands, newest first.
    List(ListArgs),
    /// Shows a command, the agents that it waits for, and those for which it failed.
    #[command(after_long_help = format!("Stages of an agent:\n{}", explained(|_| true)))]
    Show(ShowArgs),
    /// Pauses a command: it is sent to no more agents.
    Pause(ControlArgs),
    /// Resumes a paused command.
    Resume(ControlArgs),
    /// Cancels a command. Agents that have received it still execute it.
    Cancel(ControlArgs),
}

/// Arguments of `muster commands list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only commands that have not ended.
    #[arg(long)]
    running: bool,
    /// Largest number of commands.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster commands show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Number of the command.
    #[arg(value_name = "COMMAND")]
    command: u64,
    /// Show the progress until the command has ended. Ctrl-C ends only the display.
    #[arg(short, long, conflicts_with = "format")]
    follow: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster commands pause`, `resume` and `cancel`.
#[derive(Debug, Args)]
pub struct ControlArgs {
    /// Number of the command.
    #[arg(value_name = "COMMAND")]
    command: u64,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Runs `muster commands`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, or if a command failed for an agent.
pub async fn run(command: &CommandsCommand) -> anyhow::Result<()> {
    match command {
        CommandsCommand::List(args) => list(args).await,
        CommandsCommand::Show(args) => show(args).await,
        CommandsCommand::Pause(args) => control(args, "pause").await,
        CommandsCommand::Resume(args) => control(args, "resume").await,
        CommandsCommand::Cancel(args) => control(args, "cancel").await,
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let request = ListCommands::request().with_parameter("limit", args.limit);
    let request = request.with_optional_parameter("finished", args.running.then_some(false));
    let response = args.cluster.log_in().await?.send(request.keep_json()).await?;
    let commands = received_field!(response, commands).into_items();
    print_list(&commands, args.output.format, &COLUMNS, |command| cell(&command.id))
}

async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    if args.follow {
        return follow(&mut client, args.command).await;
    }
    let failed = client.send(failed_deliveries(args.command).keep_json()).await?;
    let command = &failed.value.command;
    let text = match args.output.format {
        Format::Table => {
            let open = open_deliveries(&mut client, args.command).await?;
            let head = table([command], &COLUMNS);
            let stages = explained(|stage| command.count(&stage.as_str().into()) > 0);
            let open = section("Waits for", &open.deliveries, open.total, &OPEN);
            let failed = section("Failed or cancelled", &failed.value.deliveries, failed.value.total, &FAILED);
            format!("{head}\n{}\n{stages}{open}{failed}", summary(command))
        }
        Format::Name => format!("{}\n", command.id),
        format => structured(&ShowOutput::new(failed), format)?,
    };
    Ok(print(&text)?)
}

async fn control(args: &ControlArgs, verb: &str) -> anyhow::Result<()> {
    let response = args.cluster.log_in().await?.send_once(ControlCommand::request(args.command, verb)).await?;
    Ok(print(&format!("{}\n", cell(&response.message)))?)
}

/// Output of `muster commands show` in JSON and YAML.
#[derive(Serialize)]
struct ShowOutput {
    command: Received<Command>,
    deliveries: Received<Vec<CommandDelivery>>,
    total: usize,
}

impl ShowOutput {
    fn new(response: Received<CommandDeliveries>) -> Self {
        let (total, command) = (response.value.total, received_field!(response.clone(), command));
        Self { command, deliveries: received_field!(response, deliveries), total }
    }
}

/// Returns a table of the first of `total` deliveries, with a title. It is empty if there are none.
fn section(title: &str, deliveries: &[CommandDelivery], total: usize, columns: &[Column<CommandDelivery>]) -> String {
    if total == 0 {
        return String::new();
    }
    let more = total.saturating_sub(deliveries.len());
    let more = if more > 0 { format!("and {more} more\n") } else { String::new() };
    format!("\n{title}:\n{}{more}", table(deliveries, columns))
}

/// Returns the first of `total` agents, and until when the command waits for those that have received it.
fn waits_for(open: &[CommandDelivery], total: usize) -> String {
    let agents: Vec<String> = open.iter().take(NAMED).map(|open| cell(&open.delivery.agent)).collect();
    if agents.is_empty() {
        return String::new();
    }
    let others = total.saturating_sub(agents.len());
    let others = if others > 0 { format!(" and {others} more") } else { String::new() };
    let sent = open.iter().filter(|open| open.delivery.stage != api::Stage::Queued);
    let until = sent.filter_map(|sent| sent.prove_by).map(|time| time.to_string()).max().unwrap_or_default();
    // The time limit is some minutes, so the date is not necessary.
    let until = until.get(11..19).map(|time| format!(" until {time} UTC")).unwrap_or_default();
    format!("; waits for {}{others}{until}", agents.join(", "))
}

/// Returns the request for a command, with the deliveries that failed or were cancelled.
fn failed_deliveries(command: u64) -> Request<CommandDeliveries> {
    deliveries(command, |stage| stage.is_failure() || stage == Stage::Cancelled)
}

/// Reads a command, with the deliveries that it waits for. Each has its time limit.
async fn open_deliveries(client: &mut Client, command: u64) -> anyhow::Result<CommandDeliveries> {
    let mut open = client.send(deliveries(command, Stage::is_in_flight)).await?;
    for queued in open.deliveries.iter_mut().filter(|open| open.delivery.stage == api::Stage::Queued) {
        queued.prove_by = Some(open.command.send_before);
    }
    Ok(open)
}

fn deliveries(command: u64, is_selected: fn(Stage) -> bool) -> Request<CommandDeliveries> {
    let stages: Vec<&str> = Stage::ALL.into_iter().filter(|stage| is_selected(*stage)).map(Stage::as_str).collect();
    GetCommand::request(command).with_compact_parameter("stage", stages.join(",")).with_parameter("limit", SHOWN)
}

/// Shows the progress of a command until it has ended.
///
/// # Errors
/// Fails if the cluster is unreachable, if the command failed for an agent, or if the user ends the display.
pub(crate) async fn follow(client: &mut Client, command: u64) -> anyhow::Result<()> {
    let mut line = ProgressLine::new();
    tokio::select! {
        ended = show_until_end(client, command, &mut line) => ended,
        _ = tokio::signal::ctrl_c() => {
            line.interrupt();
            bail!("the command continues; to see its progress again: muster commands show {command} --follow")
        }
    }
}

async fn show_until_end(client: &mut Client, command: u64, line: &mut ProgressLine) -> anyhow::Result<()> {
    let (mut last, mut changed_at) = (String::new(), Instant::now());
    loop {
        client.keep_login().await?;
        let CommandDeliveries { command: head, deliveries, total, .. } =
            client.send(failed_deliveries(command)).await?;
        let text = summary(&head);
        if text != last {
            (last, changed_at) = (text.clone(), Instant::now());
        }
        if !head.finished && changed_at.elapsed() >= STALLED_AFTER {
            let open = open_deliveries(client, command).await?;
            line.show(&(text + &waits_for(&open.deliveries, open.total)));
        } else {
            line.show(&text);
        }
        if head.finished {
            line.end();
            if total > 0 {
                eprint!("{}", table(&deliveries, &FAILED));
            }
            ensure!(total == 0, "command {command} did not succeed for {total} of {} agents", head.deliveries);
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns a line for each of these stages that needs an explanation.
fn explained(is_selected: impl Fn(Stage) -> bool) -> String {
    let stages = STAGES.into_iter().filter(|(stage, _)| is_selected(*stage));
    let rows: Vec<[String; 2]> =
        stages.map(|(stage, text)| [format!("  {}", stage.as_str()), text.to_owned()]).collect();
    aligned(&rows)
}

/// Returns the state and the number of agents in each stage, in alphabetical order.
fn summary(command: &Command) -> String {
    let mut stages: Vec<_> = command.stages.iter().filter(|(_, count)| **count > 0).collect();
    stages.sort_by_key(|(stage, _)| stage.as_str());
    let stages: Vec<String> = stages.iter().map(|(stage, count)| format!("{count} {stage}")).collect();
    format!("{}: {}", command.state, if stages.is_empty() { "no agents".to_owned() } else { stages.join(", ") })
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
        assert_eq!(summary(&serde_json::from_value(command).unwrap()), "running: 3 confirmed, 2 sent");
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
        assert_eq!(waits_for(&[], 0) + &section("Waits for", &[], 0, &OPEN), "");
        let both = [sent, queued.clone()];
        assert_eq!(waits_for(&both, 5), "; waits for 003, 004 and 3 more until 08:02:00 UTC");
        let table = section("Waits for", &both, 5, &OPEN);
        assert!(table.contains("003") && table.contains("2027-01-15T08:02:00.000Z"), "{table}");
        assert!(table.ends_with("and 3 more\n"), "{table}");
        assert_eq!(waits_for(&[queued], 1), "; waits for 004");
    }

    #[test]
    fn stages_are_explained() {
        let all = explained(|_| true);
        assert!(["held", "sent", "acknowledged", "unproven"].iter().all(|stage| all.contains(stage)), "{all}");
        assert_eq!(explained(|stage| stage == Stage::Held).lines().count(), 1);
    }
}
