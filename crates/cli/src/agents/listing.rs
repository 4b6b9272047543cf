//! Names the agents that an operation changes, and those that it skips.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io::{IsTerminal, stderr};

use anyhow::Context;
use muster_api::Failure;
use muster_api::wazuh::agents::Agent;
use muster_control::AgentId;
use serde_json::{Value, json};

use crate::client::items;
use crate::output::aligned;

/// Largest number of agents above a confirmation prompt, and for one reason.
const SHOWN: usize = 20;

/// Agent that the user has selected.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub(super) id: AgentId,
    pub(super) name: String,
}

impl Target {
    /// Reads the id and the name of an agent of the API.
    ///
    /// # Errors
    /// Fails if the agent has no id.
    pub(super) fn of(agent: &Agent) -> anyhow::Result<Self> {
        Self::new(agent.id.as_deref().unwrap_or_default(), agent.name.as_deref().unwrap_or("-"))
    }

    /// Creates a target from an id and a name in a response.
    ///
    /// # Errors
    /// Fails if the id is invalid.
    pub(super) fn new(id: &str, name: &str) -> anyhow::Result<Self> {
        Ok(Self { id: id.parse().ok().context("an agent has no id")?, name: name.to_owned() })
    }
}

/// Selected agents, and the reasons for which an operation skips some of them.
pub(super) struct Listing<'a> {
    selected: &'a [Target],
    reasons: BTreeMap<AgentId, String>,
}

impl<'a> Listing<'a> {
    /// Creates a listing that skips no agent.
    pub(super) fn new(selected: &'a [Target]) -> Self {
        Self { selected, reasons: BTreeMap::new() }
    }

    /// Adds a reason to skip an agent.
    pub(super) fn skip(&mut self, agent: AgentId, reason: &str) {
        self.reasons.entry(agent).and_modify(|known| *known += &format!("; {reason}")).or_insert_with(|| reason.into());
    }

    /// Skips the agents that the cluster has refused. Those that have a reason already keep it.
    pub(super) fn skip_failed(&mut self, failed: &[Failure]) {
        for failure in failed {
            for agent in items::agents(failure) {
                self.reasons.entry(agent).or_insert_with(|| items::reason(failure).to_owned());
            }
        }
    }

    /// Removes the reasons that another listing has shown already.
    pub(super) fn without_reasons_of(mut self, shown: &Self) -> Self {
        self.reasons.retain(|agent, _| !shown.reasons.contains_key(agent));
        self
    }

    /// Returns the agents that the operation reaches, and the skipped ones with their reasons, for `-o json`.
    pub(super) fn to_json(&self) -> Value {
        let (mut agents, mut skipped) = (Vec::new(), Vec::new());
        for Target { id, name } in self.selected {
            match self.reasons.get(id) {
                Some(reason) => skipped.push(json!({ "id": id.to_string(), "name": name, "reason": reason })),
                None => agents.push(json!({ "id": id.to_string(), "name": name })),
            }
        }
        json!({ "agents": agents, "skipped": skipped })
    }

    /// Returns all agents, for a dry run.
    pub(super) fn whole(&self) -> String {
        self.reached(usize::MAX) + &self.skipped(usize::MAX)
    }

    /// Returns the first agents and the skipped ones, for standard error.
    pub(super) fn short(&self) -> String {
        self.reached(SHOWN) + &self.short_skipped()
    }

    /// Returns the skipped agents for standard error: the first of each reason on a terminal, and all for a log.
    pub(super) fn short_skipped(&self) -> String {
        self.skipped(if stderr().is_terminal() { SHOWN } else { usize::MAX })
    }

    fn reached(&self, limit: usize) -> String {
        let reached: Vec<&Target> =
            self.selected.iter().filter(|agent| !self.reasons.contains_key(&agent.id)).collect();
        let rows = reached.iter().take(limit).map(|agent| [agent.id.to_string(), agent.name.clone()]);
        let more = reached.len().saturating_sub(limit);
        let more = if more > 0 { format!("and {more} more; --dry-run lists all\n") } else { String::new() };
        table(["ID", "NAME"], rows.collect()) + &more
    }

    /// Returns at most `limit` agents for each reason.
    fn skipped(&self, limit: usize) -> String {
        let mut by_reason: BTreeMap<&str, BTreeSet<&Target>> = BTreeMap::new();
        for agent in self.selected {
            if let Some(reason) = self.reasons.get(&agent.id) {
                by_reason.entry(reason).or_default().insert(agent);
            }
        }
        let mut rows = Vec::new();
        for (reason, agents) in by_reason {
            let first = agents.iter().take(limit);
            rows.extend(first.map(|agent| [agent.id.to_string(), agent.name.clone(), reason.to_owned()]));
            if agents.len() > limit {
                rows.push([String::new(), format!("and {} more", agents.len() - limit), reason.to_owned()]);
            }
        }
        table(["SKIPPED", "NAME", "REASON"], rows)
    }
}

/// Returns a table. It is empty if there is no row.
fn table<const N: usize>(header: [&str; N], mut rows: Vec<[String; N]>) -> String {
    if rows.is_empty() {
        return String::new();
    }
    rows.insert(0, header.map(str::to_owned));
    aligned(&rows)
}

/// Returns the first items and the number of the others, for an error message.
pub(super) fn first_of(items: &[impl Display], separator: &str) -> String {
    let first: Vec<String> = items.iter().take(SHOWN).map(ToString::to_string).collect();
    match items.len() - first.len() {
        0 => first.join(separator),
        more => format!("{}{separator}and {more} more", first.join(separator)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_lists_20_agents_and_a_dry_run_lists_all() {
        let fleet: Vec<Target> =
            (1..=50_000).map(|id| Target { id: AgentId::new(id), name: format!("web-{id}") }).collect();
        let mut listing = Listing::new(&fleet);
        (1..=30_000).for_each(|id| listing.skip(AgentId::new(id), "not connected"));
        listing.skip(AgentId::new(50_000), "too old");
        listing.skip(AgentId::new(50_000), "short key");
        assert_eq!(listing.whole().lines().count(), 50_002);
        let reached = listing.reached(SHOWN);
        assert!(reached.starts_with("ID     NAME\n30001  web-30001\n"), "{reached}");
        assert!(reached.ends_with("30020  web-30020\nand 19979 more; --dry-run lists all\n"), "{reached}");
        let skipped = listing.skipped(SHOWN);
        let end = "         and 29980 more  not connected\n50000    web-50000       too old; short key\n";
        assert!(skipped.ends_with(end) && skipped.lines().count() == 23, "{skipped}");
    }
}
