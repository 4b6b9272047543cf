//! Reports the result of a command to agents.

use muster_api::commands::{Command, CommandDelivery, CreateCommandResult};
use muster_api::{Failure, Received, received_field};
use serde::Serialize;

use super::progress::{failed_deliveries, follow};
use super::windows::wait_lines;
use crate::client::{Client, MAX_LIMIT, items};
use crate::output::{Format, print, structured};

/// A command with its failed and cancelled deliveries.
#[derive(Serialize)]
pub(crate) struct Report {
    command: Received<Command>,
    deliveries: Received<Vec<CommandDelivery>>,
    total: usize,
}

impl Report {
    /// Reads the present state of a command.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable, or does not store the command.
    pub(crate) async fn read(client: &mut Client, command: u64) -> anyhow::Result<Self> {
        let response = client.send(failed_deliveries(command, MAX_LIMIT).keep_json()).await?;
        let (total, command) = (response.value.total, received_field!(response.clone(), command));
        Ok(Self { command, deliveries: received_field!(response, deliveries), total })
    }
}

/// The response to a new command, and its result if the program has waited for it.
#[derive(Serialize)]
struct Issued<'a> {
    #[serde(flatten)]
    issued: &'a Received<CreateCommandResult>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Report>,
}

/// Follows a new command if `waits` is set, and prints it. Programs get the output also if the command fails.
///
/// # Errors
/// Fails if the cluster is unreachable, if the command failed for an agent, or if the user ends the display.
pub(crate) async fn conclude(
    client: &mut Client,
    command: u64,
    issued: &Received<CreateCommandResult>,
    waits: bool,
    format: Format,
) -> anyhow::Result<()> {
    let mut followed = if waits { follow(client, command).await } else { Ok(()) };
    match format {
        Format::Table if waits => {}
        Format::Table | Format::Name => print(&format!("{command}\n"))?,
        Format::Json | Format::Yaml => {
            let mut result = None;
            if waits {
                followed = followed.and(Report::read(client, command).await.map(|report| result = Some(report)));
            }
            print(&structured(&Issued { issued, result }, format)?)?;
        }
    }
    followed
}

/// Prints the agents for which a command may fail or has to wait, if this is the response to a dry run.
pub(crate) fn warn(response: &CreateCommandResult) {
    let CreateCommandResult::DryRun(dry_run) = response else { return };
    for warning in dry_run.warnings.iter().flatten() {
        eprintln!("warning: the command may fail for {}", items::describe(warning));
    }
    dry_run.windows.iter().flat_map(wait_lines).for_each(|line| eprintln!("{line}"));
}

/// Returns one line for each reason why agents cannot receive a command, except that they need no upgrade.
pub(crate) fn refusals(failures: &[Failure]) -> Vec<String> {
    failures.iter().filter(|failure| failure.error.code != items::UP_TO_DATE).map(items::describe).collect()
}
