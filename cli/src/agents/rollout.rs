//! `muster agents restart`, `reconnect` and `upgrade`: commands that go out in steps.

use anyhow::ensure;
use clap::Args;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::listing::{Listing, Target};
use super::migration;
use super::migration::Obstacle;
use super::selection::TargetArgs;
use crate::client::{Client, ClusterArgs, FailedItems};
use crate::commands::follow;
use crate::output;
use crate::output::print;
use crate::terminal::confirm;

const COMMANDS: &str = "/v1/commands";

/// Arguments of `muster agents restart` and `reconnect`.
#[derive(Debug, Args)]
pub struct RolloutArgs {
    #[command(flatten)]
    targets: TargetArgs,
    /// Number of agents that come first. If one of them fails, the command stops.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    canary: Option<u32>,
    /// Largest number of agents at the same time.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    max_in_flight: Option<u32>,
    /// Number of failures after which the command stops, or their percentage, for example 5%.
    #[arg(long, value_name = "N|N%", value_parser = threshold)]
    stop_after_failures: Option<Value>,
    /// Also reach agents that are not connected, when they connect within the next hour.
    #[arg(long)]
    wait_for_offline: bool,
    /// Print the number of the command, and do not wait for its end.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster agents upgrade`.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    #[command(flatten)]
    rollout: RolloutArgs,
    /// Version to install, for example v4.14.7. Default: the version that the cluster reports.
    #[arg(long = "to", value_name = "VERSION")]
    version: Option<String>,
    /// Also upgrade agents that have the version already, and accept a version newer than that of the cluster.
    #[arg(long)]
    force: bool,
}

/// Parses a number or a percentage. The cluster checks its range.
fn threshold(text: &str) -> Result<Value, String> {
    match text.strip_suffix('%').unwrap_or(text).parse::<u32>() {
        Ok(_) if text.ends_with('%') => Ok(json!(text)),
        Ok(count) => Ok(json!(count)),
        Err(_) => Err("expected a number or a percentage, for example 5 or 5%".to_owned()),
    }
}

/// Limits of a command that apply if the user sets none.
#[derive(Default)]
pub(super) struct Caution {
    pub(super) canary: Option<u32>,
    pub(super) stop_after_failures: Value,
}

/// Response to a new command, or to its dry run.
#[derive(Deserialize)]
struct Recipients {
    targets: usize,
    total_failed_items: usize,
    failed_items: Vec<FailedItems>,
    /// Agents that cannot move, for an upgrade to Wazuh 5.x.
    #[serde(default)]
    obstacles: Vec<Obstacle>,
}

/// Response to a new command.
#[derive(Deserialize)]
struct Created {
    command: u64,
    #[serde(flatten)]
    recipients: Recipients,
}

pub(super) async fn upgrade(args: &UpgradeArgs) -> anyhow::Result<()> {
    let upgrade = json!({ "version": args.version, "force": args.force });
    start("upgrade", &args.rollout, upgrade, Caution::default()).await
}

/// Runs a command of this kind: `restart` or `reconnect`.
pub(super) async fn run(kind: &str, args: &RolloutArgs) -> anyhow::Result<()> {
    start(kind, args, Value::Null, Caution::default()).await
}

pub(super) async fn start(kind: &str, args: &RolloutArgs, upgrade: Value, caution: Caution) -> anyhow::Result<()> {
    args.targets.check()?;
    let mut client = Client::log_in(&args.cluster).await?;
    let agents = args.targets.read(&mut client).await?;
    let body = args.body(kind, &agents, upgrade, caution);
    let preview: Recipients = client.post(&format!("{COMMANDS}?dry_run=true"), &body).await?;
    let effect = preview.effect(kind);
    let (obstacles, listing) = (migration::counts(&preview.obstacles), preview.listing(&agents));
    if args.targets.dry_run {
        return Ok(print(&format!("would {effect}\n{obstacles}{}", listing.whole()))?);
    }
    eprint!("{obstacles}{}", listing.short());
    if preview.targets == 0 {
        ensure!(preview.is_up_to_date(), "no agent can {kind} now: {}", preview.refusals().join("; "));
        eprintln!("up to date already: {}", output::agents(preview.total_failed_items));
        return Ok(());
    }
    if preview.targets > 1 && !args.targets.yes {
        confirm(&effect)?;
    }
    let Created { command, recipients } = client.send_once(Method::POST, COMMANDS, Some(&body)).await?;
    eprintln!("command {command}: {}", recipients.effect(kind));
    eprint!("{}", recipients.listing(&agents).without_reasons_of(&listing).short_skipped());
    if args.no_wait {
        print(&format!("{command}\n"))?;
    } else {
        follow(&mut client, command).await?;
    }
    let reasons = recipients.refusals();
    ensure!(reasons.is_empty(), "command {command} left out agents: {}", reasons.join("; "));
    Ok(())
}

impl RolloutArgs {
    fn body(&self, kind: &str, agents: &[Target], upgrade: Value, caution: Caution) -> Value {
        let agents: Vec<String> = agents.iter().map(|agent| agent.id.to_string()).collect();
        let mut body = json!({
            "kind": kind,
            "selector": { "agents": agents },
            "canary": self.canary.or(caution.canary),
            "max_in_flight": self.max_in_flight,
            "stop_after_failures": self.stop_after_failures.clone().unwrap_or(caution.stop_after_failures),
            "offline": if self.wait_for_offline { "wait" } else { "fail" },
        });
        if !upgrade.is_null() {
            body["upgrade"] = upgrade;
        }
        body
    }
}

impl Recipients {
    /// Returns the selected agents, with the reasons for those that the command skips.
    fn listing<'a>(&self, selected: &'a [Target]) -> Listing<'a> {
        let mut listing = Listing::new(selected);
        self.obstacles.iter().for_each(|obstacle| obstacle.add_to(&mut listing));
        listing.skip_failed(&self.failed_items);
        listing
    }

    /// Returns one line for each reason why agents cannot receive the command, except that they need no upgrade.
    fn refusals(&self) -> Vec<String> {
        self.failed_items.iter().filter(|items| !items.are_up_to_date()).map(FailedItems::reason).collect()
    }

    /// Returns whether all agents need no upgrade.
    fn is_up_to_date(&self) -> bool {
        self.targets == 0 && self.total_failed_items > 0 && self.refusals().is_empty()
    }

    /// Returns what the command does, for example `restart 3 agents; 1 other cannot receive the command now`.
    fn effect(&self, kind: &str) -> String {
        let up_to_date: usize =
            self.failed_items.iter().filter(|items| items.are_up_to_date()).map(FailedItems::count).sum();
        let mut effect = format!("{kind} {}", output::agents(self.targets));
        if up_to_date > 0 {
            effect += &format!("; {up_to_date} up to date already");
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
    use super::*;

    #[test]
    fn a_threshold_is_a_number_or_a_percentage() {
        assert_eq!(threshold("5"), Ok(json!(5)));
        assert_eq!(threshold("5%"), Ok(json!("5%")));
        for text in ["", "%", "five", "-1", "5%%"] {
            assert!(threshold(text).is_err(), "{text}");
        }
    }

    /// Returns a response with these targets, and with the error code and the number of the other agents.
    fn recipients(targets: usize, others: &[(u32, usize)]) -> Recipients {
        let failed = |(code, count): &(u32, usize)| {
            let ids = vec!["002"; *count];
            json!({ "error": { "code": code, "message": "The reason" }, "id": ids })
        };
        let total: usize = others.iter().map(|(_, count)| count).sum();
        let failed: Vec<Value> = others.iter().map(failed).collect();
        let response = json!({ "targets": targets, "total_failed_items": total, "failed_items": failed });
        serde_json::from_value(response).unwrap()
    }

    #[test]
    fn an_agent_that_is_left_out_is_an_error_unless_it_is_up_to_date() {
        assert_eq!(recipients(0, &[(1707, 1), (1822, 2)]).refusals(), ["002: The reason"]);
        assert!(recipients(0, &[(1822, 2)]).is_up_to_date());
        assert!(!recipients(0, &[(1707, 1), (1822, 2)]).is_up_to_date() && !recipients(0, &[]).is_up_to_date());
    }

    #[test]
    fn the_effect_counts_agents_that_are_left_out() {
        for (targets, others, effect) in [
            (1, &[][..], "upgrade 1 agent"),
            (3, &[(1707, 1)], "upgrade 3 agents; 1 other cannot receive the command now"),
            (0, &[(1822, 2)], "upgrade 0 agents; 2 up to date already"),
            (
                0,
                &[(1707, 2), (1822, 1)],
                "upgrade 0 agents; 1 up to date already; 2 others cannot receive the command now",
            ),
        ] {
            assert_eq!(recipients(targets, others).effect("upgrade"), effect);
        }
    }

    #[test]
    fn the_response_to_a_new_command_has_its_number_and_its_recipients() {
        let response = json!({ "command": 7, "targets": 2, "total_failed_items": 0, "failed_items": [], "index": 9 });
        let Created { command, recipients } = serde_json::from_value(response).unwrap();
        assert_eq!((command, recipients.effect("restart").as_str()), (7, "restart 2 agents"));
    }
}
