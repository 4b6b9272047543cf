//! `muster commands retry`: repeats a command for the agents for which it failed.

use anyhow::{bail, ensure};
use clap::Args;
use muster_api::commands::{CreateCommandResult, Offline, RetryCommand, RetryQuery};

use super::report::{conclude, refusals, warn};
use crate::client::{CommonArgs, UNEXPECTED_RESPONSE, items};
use crate::output::{Format, OutputArgs, agents, print, structured};
use crate::terminal::{ConfirmArgs, confirm};

/// Arguments of `muster commands retry`.
#[derive(Debug, Args)]
pub struct RetryArgs {
    /// Id of the command, from `muster commands list`.
    #[arg(value_name = "COMMAND")]
    command: u64,
    /// Include the agents that were cancelled when the rollout stopped.
    #[arg(long)]
    cancelled: bool,
    /// Include offline agents that connect before the deadline.
    #[arg(long)]
    wait_for_offline: bool,
    /// Ignore maintenance windows. The override is recorded in the audit log.
    #[arg(long)]
    override_windows: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    /// Print the command id, and return without waiting.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

pub(super) async fn run(args: &RetryArgs) -> anyhow::Result<()> {
    let (mut client, format) = (args.common.cluster.log_in().await?, args.common.output.format);
    let request = |dry_run| {
        let offline = args.wait_for_offline.then_some(Offline::Wait);
        let query = RetryQuery { dry_run, cancelled: args.cancelled, offline, override_windows: args.override_windows };
        RetryCommand::request(args.command, &query).keep_json()
    };
    let dry_run = client.send(request(true)).await?;
    let CreateCommandResult::DryRun(preview) = &dry_run.value else { bail!(UNEXPECTED_RESPONSE) };
    let effect = |targets| format!("retry command {} for {}", args.command, agents(targets));
    if args.confirm.dry_run || preview.targets == 0 {
        match format {
            Format::Json | Format::Yaml => print(&structured(&dry_run, format)?)?,
            Format::Table if args.confirm.dry_run => print(&format!("would {}\n", effect(preview.targets)))?,
            Format::Table | Format::Name => {}
        }
    }
    preview.failed_items.iter().for_each(|failure| eprintln!("skipped {}", items::describe(failure)));
    warn(&dry_run.value);
    let is_done = refusals(&preview.failed_items).is_empty();
    ensure!(preview.targets > 0 || is_done, "no agent can receive the command now");
    if args.confirm.dry_run || preview.targets == 0 {
        return Ok(());
    }
    if preview.targets > 1 && !args.confirm.yes {
        confirm(&effect(preview.targets))?;
    }
    let response = client.send_once(request(false)).await?;
    let CreateCommandResult::Issued(issued) = &response.value else { bail!(UNEXPECTED_RESPONSE) };
    eprintln!("command {}: {}", issued.command, effect(issued.targets));
    conclude(&mut client, issued.command, &response, !args.no_wait, format).await?;
    let reasons = refusals(&issued.failed_items);
    ensure!(reasons.is_empty(), "command {} skipped some agents: {}", issued.command, reasons.join("; "));
    Ok(())
}
