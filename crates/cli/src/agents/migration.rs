//! `muster agents migrate`: moves agents from 4.x to Wazuh 5.x.

use std::cmp::Reverse;

use clap::Args;
use muster_api::commands::{FailureThreshold, NewCommandKind, Obstacle, UpgradeTo};

use super::listing::Listing;
use super::rollout::{RolloutArgs, start};
use crate::output::{aligned, cell};

/// Number of agents that move first, if the user sets none.
const CANARIES: u32 = 5;

/// Share of failed agents that stops the command, if the user sets none.
const STOP_AFTER: &str = "5%";

/// What the user reads before the prompt.
pub(super) const WARNING: &str = "warning: an upgrade to Wazuh 5.x cannot be undone, and muster has never been tested with a real 5.x agent. If it fails, you have to reinstall the agent on its machine.";

/// Arguments of `muster agents migrate`.
#[derive(Debug, Args)]
pub struct MigrateArgs {
    #[command(flatten)]
    rollout: RolloutArgs,
    /// Version to install, for example v5.0.0.
    #[arg(long = "to", value_name = "VERSION", value_parser = version)]
    version: String,
}

/// Parses a version of Wazuh 5.x. The cluster checks the rest of the text.
pub(super) fn version(text: &str) -> Result<String, String> {
    if text.trim_start_matches('v').starts_with("5.") {
        Ok(text.to_owned())
    } else {
        Err("expected a version of Wazuh 5.x, for example v5.0.0".to_owned())
    }
}

/// Adds the reason of an obstacle to each of its agents.
pub(super) fn skip(listing: &mut Listing<'_>, obstacle: &Obstacle) {
    let reason = cell(&obstacle.reason);
    obstacle.agents.iter().filter_map(|id| id.parse().ok()).for_each(|agent| listing.skip(agent, &reason));
}

pub(super) async fn run(args: &MigrateArgs) -> anyhow::Result<()> {
    let mut rollout = args.rollout.clone();
    rollout.canary.get_or_insert(CANARIES);
    rollout.stop_after_failures.get_or_insert_with(|| FailureThreshold::Percent(STOP_AFTER.to_owned()));
    let upgrade = UpgradeTo { version: Some(args.version.clone()), ..UpgradeTo::default() };
    start(NewCommandKind::Upgrade, &rollout, Some(upgrade)).await
}

/// Returns the number of agents for each reason, the largest number first. The text is empty if there is no reason.
pub(super) fn counts(obstacles: &[Obstacle]) -> String {
    let mut obstacles: Vec<&Obstacle> = obstacles.iter().collect();
    obstacles.sort_by_key(|obstacle| Reverse(obstacle.agents.len()));
    let rows = obstacles.iter().map(|obstacle| [obstacle.agents.len().to_string(), cell(&obstacle.reason)]);
    let header = ["AGENTS", "CANNOT MIGRATE BECAUSE"].map(str::to_owned);
    let rows: Vec<[String; 2]> = std::iter::once(header).chain(rows).collect();
    if obstacles.is_empty() { String::new() } else { aligned(&rows) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::listing::Target;
    use super::*;

    #[test]
    fn reasons_are_counted_before_the_agents_are_listed() {
        let obstacles = json!([
            { "reason": "its key is too short", "agents": ["1000"] },
            { "reason": "its version is too old", "agents": ["002", "1000"] },
        ]);
        let obstacles: Vec<Obstacle> = serde_json::from_value(obstacles).unwrap();
        assert_eq!(
            counts(&obstacles),
            "AGENTS  CANNOT MIGRATE BECAUSE\n2       its version is too old\n1       its key is too short\n"
        );
        let agents =
            [("002", "web"), ("1000", "db")].map(|(id, name)| Target { id: id.parse().unwrap(), name: name.into() });
        let mut listing = Listing::new(&agents);
        obstacles.iter().for_each(|obstacle| skip(&mut listing, obstacle));
        assert_eq!(
            listing.whole(),
            "SKIPPED  NAME  REASON\n1000     db    its key is too short; its version is too old\n002      web   its version is too old\n"
        );
        assert_eq!(counts(&[]), "");
    }

    #[test]
    fn only_a_version_of_wazuh_5_is_a_migration() {
        assert!(version("v5.0.0").is_ok() && version("5.1.2").is_ok());
        for text in ["", "v4.14.9", "5", "50.0.0"] {
            assert!(version(text).is_err(), "{text}");
        }
    }
}
