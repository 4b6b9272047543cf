//! `muster agents restart`, `reconnect` and `upgrade`: commands that go out in steps.

use std::collections::BTreeSet;
use std::io::{IsTerminal as _, stdin};

use anyhow::{Context, ensure};
use clap::Args;
use muster_api::commands::{
    CommandDryRun, CommandIssued, CreateCommand, CreateCommandResult, FailureThreshold, NewCommand, NewCommandKind,
    Obstacle, Offline, Targets, UpgradeTo,
};
use muster_api::query::DryRunQuery;
use muster_api::{Failure, Received};
use muster_control::AgentId;
use serde::Serialize;

use super::listing::{Listing, Target};
use super::selection::TargetArgs;
use super::{migration, share};
use crate::client::{CommonArgs, UNEXPECTED_RESPONSE, items};
use crate::commands::affected::canary_lines;
use crate::commands::report::{conclude, refusals, warn};
use crate::input::threshold;
use crate::output;
use crate::output::{Format, OutputArgs, print, structured};
use crate::terminal::confirm;

/// Number of agents from which the confirmation proposes a canary.
const MANY_AGENTS: usize = 5;

/// Side effect of a restart, which Wazuh's log collector causes.
const SKIPPED_LINES: &str = "note: an agent skips 6 to 12 s of log lines when it restarts, unless its log files have only-future-events set to no";

/// Arguments of `muster agents restart` and `reconnect`.
#[derive(Clone, Debug, Args)]
pub struct RolloutArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Target only this percentage of the selected active agents, sampled evenly by agent id.
    #[arg(long, value_name = "PERCENT", value_parser = share::percentage)]
    percent: Option<f64>,
    /// Number of canary agents, which go first. If a canary fails, the rollout stops. For upgrades, the number is per
    /// package.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) canary: Option<u32>,
    /// Maximum number of agents in progress at once.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    max_in_flight: Option<u32>,
    /// Stop the rollout after this number or percentage of failures, for example 5%.
    #[arg(long, value_name = "N|N%", value_parser = threshold::parse)]
    pub(super) stop_after_failures: Option<FailureThreshold>,
    /// Include offline agents that connect before the deadline: within an hour, or later in a large rollout.
    #[arg(long)]
    wait_for_offline: bool,
    /// Ignore maintenance windows. The override is recorded in the audit log.
    #[arg(long)]
    override_windows: bool,
    /// Print the command id, and return without waiting.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

/// Arguments of `muster agents upgrade`.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    #[command(flatten)]
    rollout: RolloutArgs,
    /// Version to install, for example v4.14.7. Default: the Wazuh version that the cluster reports.
    #[arg(long = "to", value_name = "VERSION")]
    version: Option<String>,
    /// Also upgrade agents that already run this version, and allow a version newer than the cluster's Wazuh version.
    #[arg(long)]
    force: bool,
}

/// Agents that a new command or its dry run reaches, and those that it skips.
struct Recipients {
    /// Number of the command. A dry run has none.
    command: Option<u64>,
    targets: usize,
    total_failed_items: usize,
    failed_items: Vec<Failure>,
    /// Agents that cannot move, for an upgrade to Wazuh 5.x.
    obstacles: Vec<Obstacle>,
}

/// Output of a dry run in JSON and YAML.
#[derive(Serialize)]
struct DryRunOutput<'a> {
    #[serde(flatten)]
    dry_run: &'a Received<CreateCommandResult>,
    agents: Vec<Reached<'a>>,
}

/// Agent that a command would reach.
#[derive(Serialize)]
struct Reached<'a> {
    id: String,
    name: &'a str,
}

pub(super) async fn upgrade(args: &UpgradeArgs) -> anyhow::Result<()> {
    let upgrade = UpgradeTo { version: args.version.clone(), force: args.force, package_type: None };
    start(NewCommandKind::Upgrade, &args.rollout, Some(upgrade)).await
}

pub(super) async fn start(kind: NewCommandKind, args: &RolloutArgs, upgrade: Option<UpgradeTo>) -> anyhow::Result<()> {
    args.targets.check()?;
    let mut client = args.common.cluster.log_in().await?;
    let agents = args.targets.read(&mut client).await?;
    let agents = share::of(&mut client, agents, args.percent.unwrap_or(100.0)).await?;
    let lacks_canary = args.canary.is_none() && !matches!(kind, NewCommandKind::Reconnect);
    let migrates = upgrade.iter().flat_map(|it| &it.version).any(|version| migration::version(version).is_ok());
    let is_restart = matches!(kind, NewCommandKind::Restart);
    let body = NewCommand { upgrade, ..args.command(kind, &agents) };
    let request = |dry_run| CreateCommand::request(&DryRunQuery { dry_run }, &body).keep_json();
    let dry_run = client.send(request(true)).await?;
    let preview = Recipients::from(dry_run.value.clone());
    let (kind, format) = (&output::cell(&kind), args.common.output.format);
    let effect = preview.effect(kind);
    let (obstacles, listing) = (migration::counts(&preview.obstacles), preview.listing(&agents));
    let canaries = match &dry_run.value {
        CreateCommandResult::DryRun(plan) => canary_lines(&plan.canaries),
        CreateCommandResult::Issued(_) => String::new(),
    };
    if args.targets.confirm.dry_run && format == Format::Table {
        print(&format!("would {effect}\n{canaries}{obstacles}{}", listing.whole()))?;
    } else {
        eprint!("{canaries}{obstacles}{}", listing.short());
    }
    warn(&dry_run.value);
    if is_restart && preview.targets > 0 {
        eprintln!("{SKIPPED_LINES}");
    }
    if migrates {
        eprintln!("{}", migration::WARNING);
    }
    if args.targets.confirm.dry_run || preview.targets == 0 {
        let reached = preview.reached(&agents);
        match format {
            Format::Table => {}
            Format::Name => print(&reached.iter().map(|agent| format!("{}\n", agent.id)).collect::<String>())?,
            format => print(&structured(&DryRunOutput { dry_run: &dry_run, agents: reached }, format)?)?,
        }
        // A dry run fails if the command would fail.
        ensure!(preview.targets > 0 || preview.is_up_to_date(), "no agent can {kind} now: {}", preview.short_reason());
        if !args.targets.confirm.dry_run {
            eprintln!("already up to date: {}", output::agents(preview.total_failed_items));
        }
        return Ok(());
    }
    if (preview.targets > 1 || (migrates && stdin().is_terminal())) && !args.targets.confirm.yes {
        if preview.targets >= MANY_AGENTS && lacks_canary {
            eprintln!("hint: --canary 1 tries one agent first, and stops the rollout if it fails");
        }
        confirm(&effect)?;
    }
    let issued = client.send_once(request(false)).await?;
    let recipients = Recipients::from(issued.value.clone());
    let command = recipients.command.context(UNEXPECTED_RESPONSE)?;
    eprintln!("command {command}: {}", recipients.effect(kind));
    eprint!("{}", recipients.listing(&agents).without_reasons_of(&listing).short_skipped());
    conclude(&mut client, command, &issued, !args.no_wait, format).await?;
    let reasons = recipients.refusals();
    ensure!(reasons.is_empty(), "command {command} skipped some agents: {}", reasons.join("; "));
    Ok(())
}

impl RolloutArgs {
    fn command(&self, kind: NewCommandKind, agents: &[Target]) -> NewCommand {
        let agents = Some(agents.iter().map(|agent| agent.id.to_string()).collect());
        NewCommand {
            canary: self.canary,
            max_in_flight: self.max_in_flight,
            stop_after_failures: self.stop_after_failures.clone(),
            offline: Some(if self.wait_for_offline { Offline::Wait } else { Offline::Fail }),
            override_windows: self.override_windows,
            ..NewCommand::new(kind, Targets { agents, ..Targets::default() })
        }
    }
}

impl From<CreateCommandResult> for Recipients {
    fn from(result: CreateCommandResult) -> Self {
        let command = match &result {
            CreateCommandResult::Issued(issued) => Some(issued.command),
            CreateCommandResult::DryRun(_) => None,
        };
        let (CreateCommandResult::Issued(CommandIssued {
            targets, total_failed_items, failed_items, obstacles, ..
        })
        | CreateCommandResult::DryRun(CommandDryRun {
            targets, total_failed_items, failed_items, obstacles, ..
        })) = result;
        Self { command, targets, total_failed_items, failed_items, obstacles: obstacles.unwrap_or_default() }
    }
}

impl Recipients {
    /// Returns the selected agents, with the reasons for those that the command skips.
    fn listing<'a>(&self, selected: &'a [Target]) -> Listing<'a> {
        let mut listing = Listing::new(selected);
        self.obstacles.iter().for_each(|obstacle| migration::skip(&mut listing, obstacle));
        listing.skip_failed(&self.failed_items);
        listing
    }

    /// Returns the selected agents that the command does not skip.
    fn reached<'a>(&self, selected: &'a [Target]) -> Vec<Reached<'a>> {
        let skipped: BTreeSet<AgentId> = self.failed_items.iter().flat_map(items::agents).collect();
        let reached = selected.iter().filter(|agent| !skipped.contains(&agent.id));
        reached.map(|agent| Reached { id: agent.id.to_string(), name: &agent.name }).collect()
    }

    /// Returns one line for each reason why agents cannot receive the command, except that they need no upgrade.
    fn refusals(&self) -> Vec<String> {
        refusals(&self.failed_items)
    }

    /// Returns why no agent can receive the command, for the line below the table of the skipped agents.
    fn short_reason(&self) -> String {
        if self.total_failed_items > 1 { "see the reasons above".to_owned() } else { self.refusals().join("; ") }
    }

    /// Returns whether all agents need no upgrade.
    fn is_up_to_date(&self) -> bool {
        self.targets == 0 && self.total_failed_items > 0 && self.refusals().is_empty()
    }

    /// Returns what the command does, for example `restart 3 agents; 1 other cannot receive the command now`.
    fn effect(&self, kind: &str) -> String {
        let up_to_date = items::failed_with(&self.failed_items, items::UP_TO_DATE).count();
        let mut effect = format!("{kind} {}", output::agents(self.targets));
        if up_to_date > 0 {
            effect += &format!("; {up_to_date} already up to date");
        }
        match self.total_failed_items.saturating_sub(up_to_date) {
            0 => effect,
            1 => effect + "; 1 other cannot receive the command now",
            others => format!("{effect}; {others} others cannot receive the command now"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns a response with these targets, and with the error code and the number of the other agents.
    fn recipients(targets: usize, others: &[(u32, usize)]) -> Recipients {
        let failed = |(code, count): &(u32, usize)| {
            let ids = vec!["002"; *count];
            json!({ "error": { "code": code, "message": "The reason" }, "id": ids })
        };
        let total: usize = others.iter().map(|(_, count)| count).sum();
        let failed: Vec<Value> = others.iter().map(failed).collect();
        let response = json!({ "command": 7, "targets": targets, "total_failed_items": total, "failed_items": failed, "index": 9 });
        serde_json::from_value::<CreateCommandResult>(response).unwrap().into()
    }

    #[test]
    fn skipped_agent_is_an_error_unless_it_is_up_to_date() {
        assert_eq!(recipients(0, &[(1707, 1), (1822, 2)]).refusals(), ["002: The reason"]);
        assert!(recipients(0, &[(1822, 2)]).is_up_to_date());
        assert!(!recipients(0, &[(1707, 1), (1822, 2)]).is_up_to_date() && !recipients(0, &[]).is_up_to_date());
    }

    #[test]
    fn error_does_not_repeat_the_table() {
        assert_eq!(recipients(0, &[(1707, 1)]).short_reason(), "002: The reason");
        assert_eq!(recipients(0, &[(1707, 40)]).short_reason(), "see the reasons above");
    }

    #[test]
    fn the_effect_counts_skipped_agents() {
        for (targets, others, effect) in [
            (1, &[][..], "upgrade 1 agent"),
            (3, &[(1707, 1)], "upgrade 3 agents; 1 other cannot receive the command now"),
            (0, &[(1822, 2)], "upgrade 0 agents; 2 already up to date"),
            (
                0,
                &[(1707, 2), (1822, 1)],
                "upgrade 0 agents; 1 already up to date; 2 others cannot receive the command now",
            ),
        ] {
            assert_eq!(recipients(targets, others).effect("upgrade"), effect);
        }
    }

    #[test]
    fn issued_command_has_its_number_and_its_recipients() {
        let recipients = recipients(2, &[]);
        assert_eq!((recipients.command, recipients.effect("restart").as_str()), (Some(7), "restart 2 agents"));
    }
}
