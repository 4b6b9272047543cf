//! `muster commands`: commands to agents and their progress.

pub(crate) mod affected;
pub(crate) mod progress;
pub(crate) mod report;
mod retry;
pub(crate) mod staged;
pub(crate) mod windows;

use clap::{Args, Subcommand};
use muster_api::commands::{
    self as api, Command, CommandDeliveries, CommandDelivery, CommandQuery, CommandsQuery, ControlCommand, GetCommand,
    ListCommands,
};
use muster_api::query::PageQuery;
use muster_api::{Request, received_field};
use muster_control::Stage;

use crate::client::CommonArgs;
use crate::output::{Column, Format, ListOutput, OutputArgs, aligned, cell, print, structured, table};
use progress::{FAILED, failed_deliveries, follow, open_deliveries, state, summary};
use report::Report;

const COLUMNS: [Column<Command>; 8] = [
    ("ID", |command| cell(&command.id)),
    ("KIND", |command| cell(&command.kind)),
    ("STATE", |command| cell(state(command)).replace(' ', "_")),
    ("AGENTS", |command| cell(&command.deliveries)),
    ("CONFIRMED", |command| cell(&command.stages.get(&api::Stage::Confirmed))),
    ("USER", |command| cell(&command.issuer)),
    ("SINCE", |command| cell(&command.issued_at)),
    ("FAILED", |command| {
        let failures = Stage::ALL.into_iter().filter(|stage| stage.is_failure());
        cell(&failures.map(|stage| command.count(&stage.as_str().into())).sum::<u32>())
    }),
];

const OPEN: [Column<CommandDelivery>; 5] = [
    ("AGENT", |row| cell(&row.delivery.agent)),
    ("STAGE", |row| cell(&row.delivery.stage)),
    ("SINCE", |row| cell(&row.delivery.since)),
    ("UNTIL", |row| cell(&row.prove_by)),
    ("NAME", |row| cell(&row.name)),
];

/// Stages that an agent can have, except those that need no explanation.
const STAGES: [(Stage, &str); 7] = [
    (Stage::Held, "waiting for the canaries, a free slot, a maintenance window, or the agent to connect"),
    (Stage::Queued, "waiting until the agent can receive the command"),
    (Stage::Sent, "the command was sent, and the agent has not answered yet"),
    (Stage::Acknowledged, "the agent accepted the command, but has not confirmed the result yet"),
    (Stage::Unproven, "the agent did not confirm the result in time; counts as a failure"),
    (Stage::Expired, "the command was not sent in time; counts as a failure"),
    (Stage::Written, "the command was sent, and agents do not report its result"),
];

/// Shows, pauses, resumes, cancels and retries commands to agents.
#[derive(Debug, Subcommand)]
pub enum CommandsCommand {
    /// Lists commands, newest first.
    List(ListArgs),
    /// Shows a command with its pending and failed agents.
    #[command(after_long_help = format!("Stages of an agent:\n{}", explained(&STAGES, |_| true)))]
    Show(ShowArgs),
    /// Pauses a command, so that no more agents receive it.
    Pause(ControlArgs),
    /// Resumes a paused command.
    Resume(ControlArgs),
    /// Cancels a command. Agents that have received it still execute it. A staged change is rolled back.
    Cancel(ControlArgs),
    /// Lets a command continue outside its agents' maintenance windows. The override is recorded in the audit log.
    OverrideWindows(ControlArgs),
    /// Retries a command on the agents where it failed, with the same settings, and shows the progress.
    ///
    /// If you retry a staged change that was rolled back, it is staged again for the whole group.
    Retry(retry::RetryArgs),
}

/// Arguments of `muster commands list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only commands that have not finished.
    #[arg(long)]
    running: bool,
    /// Maximum number of commands.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Arguments of `muster commands show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Id of the command, from `muster commands list`.
    #[arg(value_name = "COMMAND")]
    command: u64,
    /// Show the progress until the command ends. For a staged change, stop when only offline agents remain. If you
    /// press Ctrl-C, the rollout continues in the background.
    #[arg(short, long)]
    follow: bool,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

/// Arguments of `muster commands pause`, `resume`, `cancel` and `override-windows`.
#[derive(Debug, Args)]
pub struct ControlArgs {
    /// Id of the command, from `muster commands list`.
    #[arg(value_name = "COMMAND")]
    command: u64,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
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
        CommandsCommand::OverrideWindows(args) => control(args, "override-windows").await,
        CommandsCommand::Retry(args) => retry::run(args).await,
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let (finished, page) = (args.running.then_some(false), PageQuery::first(args.limit));
    let request = ListCommands::request(&CommandsQuery { finished, page, ..CommandsQuery::default() });
    let response = args.common.cluster.log_in().await?.send(request.keep_json()).await?;
    let total = response.value.total;
    if total > args.limit as usize {
        eprintln!("showing only the newest {} of {total} commands; raise --limit to list or sort more", args.limit);
    }
    let commands = received_field!(response, commands).into_items();
    args.common.output.print(commands, &COLUMNS, |command| cell(&command.id))
}

async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let followed = if args.follow { follow(&mut client, args.command).await } else { Ok(()) };
    let text = match args.common.output.format {
        Format::Table if args.follow => String::new(),
        Format::Table => {
            let failed = client.send(failed_deliveries(args.command, progress::SHOWN)).await?;
            let (command, open) = (&failed.command, open_deliveries(&mut client, args.command).await?);
            let head = table([command], &COLUMNS);
            let is_used = |stage: Stage| command.count(&stage.as_str().into()) > 0;
            let stages = match &command.configuration {
                Some(configuration) => {
                    explained(&staged::STAGES, is_used) + &staged::description(&failed, configuration)
                }
                None => explained(&STAGES, is_used),
            };
            let waiting: String = failed.windows.iter().flat_map(windows::wait_lines).map(|line| line + "\n").collect();
            let silent: String = staged::silent_lines(&open.deliveries).into_iter().map(|line| line + "\n").collect();
            let open = section("Waiting for", &open.deliveries, open.total, &OPEN) + &silent;
            let columns: Vec<_> =
                FAILED.into_iter().chain(failed.rollback.is_some().then_some(staged::FILES)).collect();
            let failed = section("Failed or cancelled", &failed.deliveries, failed.total, &columns);
            format!("{head}\n{}\n{stages}{waiting}{open}{failed}", summary(command))
        }
        Format::Name => format!("{}\n", client.send(head(args.command)).await?.command.id),
        format => structured(&Report::read(&mut client, args.command).await?, format)?,
    };
    print(&text)?;
    followed
}

async fn control(args: &ControlArgs, verb: &str) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let response = client.send_once(ControlCommand::request(args.command, verb)).await?;
    let text = match args.common.output.format {
        Format::Table => format!("{}\n", cell(&response.message)),
        Format::Name => format!("{}\n", args.command),
        format => {
            let response = client.send(head(args.command).keep_json()).await?;
            structured(&received_field!(response, command), format)?
        }
    };
    Ok(print(&text)?)
}

/// Returns the request for a command with as few deliveries as possible.
fn head(command: u64) -> Request<CommandDeliveries> {
    GetCommand::request(command, &CommandQuery { page: PageQuery::first(1), ..CommandQuery::default() })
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

/// Returns a line for each of these stages that needs an explanation.
fn explained(stages: &[(Stage, &str)], is_selected: impl Fn(Stage) -> bool) -> String {
    let stages = stages.iter().copied().filter(|(stage, _)| is_selected(*stage));
    let rows: Vec<[String; 2]> =
        stages.map(|(stage, text)| [format!("  {}", stage.as_str()), text.to_owned()]).collect();
    aligned(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_has_names_and_counts_the_rest() {
        let at = "2027-01-15T08:02:00.000Z";
        let sent = serde_json::json!({
            "agent": "003", "name": "web-01", "stage": "sent", "prove_by": at, "attempts": 1, "since": at, "revision": 1,
        });
        let table = section("Waiting for", &[serde_json::from_value(sent).unwrap()], 4, &OPEN);
        assert!(table.contains("003    sent") && table.ends_with("web-01\nand 3 more\n"), "{table}");
        assert_eq!(section("Waiting for", &[], 0, &OPEN), "");
    }

    #[test]
    fn stages_are_explained() {
        let all = explained(&STAGES, |_| true);
        assert!(["held", "sent", "acknowledged", "unproven"].iter().all(|stage| all.contains(stage)), "{all}");
        assert_eq!(explained(&STAGES, |stage| stage == Stage::Held).lines().count(), 1);
    }
}
