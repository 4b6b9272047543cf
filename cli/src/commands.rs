//! `muster commands`: commands to agents and their progress.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use clap::{Args, Subcommand};
use muster_control::Stage;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::client::{Client, ClusterArgs, encoded_path};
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

const COLUMNS: [Column; 7] = [
    ("ID", "/id"),
    ("KIND", "/kind"),
    ("STATE", "/state"),
    ("AGENTS", "/deliveries"),
    ("CONFIRMED", "/stages/confirmed"),
    ("USER", "/issuer"),
    ("SINCE", "/issued_at"),
];

const OPEN: [Column; 4] = [("AGENT", "/agent"), ("STAGE", "/stage"), ("SINCE", "/since"), ("UNTIL", "/prove_by")];

const FAILED: [Column; 4] = [("AGENT", "/agent"), ("STAGE", "/stage"), ("REASON", "/reason"), ("ANSWER", "/answer")];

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
    #[derive(Deserialize)]
    struct Listing {
        commands: Vec<Value>,
    }
    let limit = args.limit.to_string();
    let mut parameters = vec![("limit", limit.as_str())];
    if args.running {
        parameters.push(("finished", "false"));
    }
    let mut client = Client::log_in(&args.cluster).await?;
    let listing: Listing = client.ask_for(Method::GET, &encoded_path("/v1/commands", &parameters)).await?;
    print_list(&listing.commands, args.output.format, &COLUMNS, "id")
}

async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    if args.follow {
        return follow(&mut client, args.command).await;
    }
    let progress = progress(&mut client, args.command).await?;
    let command = &progress.command;
    let text = match args.output.format {
        Format::Table => {
            let open = open_deliveries(&mut client, args.command).await?;
            let head = table(std::slice::from_ref(command), &COLUMNS);
            let stages = explained(|stage| command["stages"][stage.as_str()].as_u64() > Some(0));
            let (open, failed) = (open.section("Waits for", &OPEN), progress.section("Failed or cancelled", &FAILED));
            format!("{head}\n{}\n{stages}{open}{failed}", summary(command)?)
        }
        Format::Name => format!("{}\n", cell(&command["id"])),
        format => structured(&progress, format)?,
    };
    Ok(print(&text)?)
}

async fn control(args: &ControlArgs, verb: &str) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let path = format!("/v1/commands/{}/{verb}", args.command);
    let response: Value = client.send_once(Method::POST, &path, None).await?;
    Ok(print(&format!("{}\n", cell(&response["message"])))?)
}

/// Response of `/v1/commands/{id}`, with the deliveries in some stages.
#[derive(Deserialize, Serialize)]
struct Progress {
    command: Value,
    deliveries: Vec<Value>,
    total: usize,
}

/// Fields of a command that show its progress.
#[derive(Deserialize)]
struct Head {
    state: String,
    finished: bool,
    deliveries: usize,
    stages: Map<String, Value>,
}

impl Progress {
    /// Returns a table of the deliveries with a title. It is empty if there are none.
    fn section(&self, title: &str, columns: &[Column]) -> String {
        if self.total == 0 {
            return String::new();
        }
        let more = self.total.saturating_sub(self.deliveries.len());
        let more = if more > 0 { format!("and {more} more\n") } else { String::new() };
        format!("\n{title}:\n{}{more}", table(&self.deliveries, columns))
    }

    /// Returns the first agents, and until when the command waits for those that have received it.
    fn waits_for(&self) -> String {
        let agents: Vec<String> = self.deliveries.iter().take(NAMED).map(|delivery| cell(&delivery["agent"])).collect();
        if agents.is_empty() {
            return String::new();
        }
        let others = self.total.saturating_sub(agents.len());
        let others = if others > 0 { format!(" and {others} more") } else { String::new() };
        let sent = self.deliveries.iter().filter(|delivery| delivery["stage"] != "queued");
        // The time limit is some minutes, so the date is not necessary.
        let until = sent.filter_map(|delivery| delivery["prove_by"].as_str()).max().and_then(|time| time.get(11..19));
        let until = until.map(|time| format!(" until {time} UTC")).unwrap_or_default();
        format!("; waits for {}{others}{until}", agents.join(", "))
    }
}

/// Returns the progress of a command, with the deliveries that failed or were cancelled.
async fn progress(client: &mut Client, command: u64) -> anyhow::Result<Progress> {
    deliveries(client, command, |stage| stage.is_failure() || stage == Stage::Cancelled).await
}

/// Returns the progress of a command, with the deliveries that it waits for. Each has its time limit.
async fn open_deliveries(client: &mut Client, command: u64) -> anyhow::Result<Progress> {
    let mut open = deliveries(client, command, Stage::is_in_flight).await?;
    for delivery in open.deliveries.iter_mut().filter(|delivery| delivery["stage"] == "queued") {
        delivery["prove_by"] = open.command["send_before"].clone();
    }
    Ok(open)
}

async fn deliveries(client: &mut Client, command: u64, is_wanted: fn(Stage) -> bool) -> anyhow::Result<Progress> {
    let stages: Vec<&str> = Stage::ALL.into_iter().filter(|stage| is_wanted(*stage)).map(Stage::as_str).collect();
    client.ask_for(Method::GET, &format!("/v1/commands/{command}?stage={}&limit={SHOWN}", stages.join(","))).await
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
        let Progress { command: head, deliveries, total } = progress(client, command).await?;
        let text = summary(&head)?;
        let head: Head = serde_json::from_value(head)?;
        if text != last {
            (last, changed_at) = (text.clone(), Instant::now());
        }
        if !head.finished && changed_at.elapsed() >= STALLED_AFTER {
            line.show(&(text + &open_deliveries(client, command).await?.waits_for()));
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
fn explained(is_wanted: impl Fn(Stage) -> bool) -> String {
    let stages = STAGES.into_iter().filter(|(stage, _)| is_wanted(*stage));
    let rows: Vec<[String; 2]> =
        stages.map(|(stage, text)| [format!("  {}", stage.as_str()), text.to_owned()]).collect();
    aligned(&rows)
}

/// Returns the state and the number of agents in each stage.
fn summary(command: &Value) -> anyhow::Result<String> {
    let head: Head = serde_json::from_value(command.clone())?;
    let stages = head.stages.iter().filter(|(_, count)| count.as_u64() != Some(0));
    let stages: Vec<String> = stages.map(|(stage, count)| format!("{count} {stage}")).collect();
    Ok(format!("{}: {}", head.state, if stages.is_empty() { "no agents".to_owned() } else { stages.join(", ") }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_progress_names_only_stages_with_agents() {
        let stages = json!({ "sent": 2, "confirmed": 3, "failed": 0 });
        let command = json!({ "state": "running", "finished": false, "deliveries": 5, "stages": stages });
        let text = summary(&command).unwrap();
        assert!(text.starts_with("running: ") && text.contains("2 sent") && text.contains("3 confirmed"), "{text}");
        assert!(!text.contains("failed"), "{text}");
    }

    #[test]
    fn a_command_names_the_agents_that_it_waits_for_and_the_time_limit() {
        let delivery =
            |agent: &str, stage: &str, until: &str| json!({ "agent": agent, "stage": stage, "prove_by": until });
        let open = |deliveries: Vec<Value>, total| Progress { command: json!({}), deliveries, total };
        let sent = delivery("003", "sent", "2027-01-15T08:02:00.000Z");
        let queued = delivery("004", "queued", "2027-01-15T09:00:00.000Z");
        assert_eq!(open(vec![], 0).waits_for() + &open(vec![], 0).section("Waits for", &OPEN), "");
        let both = open(vec![sent, queued.clone()], 5);
        assert_eq!(both.waits_for(), "; waits for 003, 004 and 3 more until 08:02:00 UTC");
        let table = both.section("Waits for", &OPEN);
        assert!(table.contains("003") && table.contains("2027-01-15T08:02:00.000Z"), "{table}");
        assert!(table.ends_with("and 3 more\n"), "{table}");
        assert_eq!(open(vec![queued], 1).waits_for(), "; waits for 004");
    }

    #[test]
    fn stages_are_explained() {
        let all = explained(|_| true);
        assert!(["held", "sent", "acknowledged", "unproven"].iter().all(|stage| all.contains(stage)), "{all}");
        assert_eq!(explained(|stage| stage == Stage::Held).lines().count(), 1);
    }
}
