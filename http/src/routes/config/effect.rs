//! What a plan does to agents: who joins or leaves a group, and who gets other files.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use muster_api::config::Location;
use muster_api::groups::affected::GroupEffect;
use muster_control::{
    Agent, ChangeGroupFiles, ConfigPart, ConfigStep, ConfigSteps, Control, GroupName, NewFiles, Scope, Status,
};

use super::findings::{Findings, Place};
use crate::routes::commands::affected::{ChangedFiles, add_affected};
use crate::routes::groups::rule::SELECTS_NONE;

/// Time for the comparison of the agents. Long rules can take a millisecond for each one.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Effect of a plan on agents.
#[derive(Default)]
pub(super) struct Effect {
    groups: BTreeMap<GroupName, GroupEffect>,
    /// Groups with untested files, whose rollout starts when their rules have brought the first members.
    pub(super) first_rollouts: BTreeSet<GroupName>,
}

impl Effect {
    /// Compares the agents before and after the steps. `places` has one item for each step.
    pub(super) fn of(
        before: &Control,
        (steps, places): (&ConfigSteps, &[Place]),
        readable: &Scope,
        findings: &mut Findings,
    ) -> Self {
        let (mut files, mut unmatched, mut moves_agents) = (BTreeMap::new(), Vec::new(), false);
        for (step, place) in steps.list.iter().zip(places) {
            match step {
                ConfigStep::ChangeFiles(ChangeGroupFiles { group, files: NewFiles::Edits(edits), .. }) => {
                    files.insert(
                        group.clone(),
                        ChangedFiles::new(group, edits.iter().map(|edit| edit.path.clone()).collect()),
                    );
                }
                ConfigStep::SetRule(set) => unmatched.extend(set.rule.as_ref().map(|rule| (rule, place))),
                _ => {}
            }
            moves_agents |= matches!(step, ConfigStep::SetRule(_) | ConfigStep::RemoveGroup(_));
        }
        let mut effect = Self::default();
        if files.is_empty() && !moves_agents {
            return effect;
        }
        let Some(after) = before.after_config(steps) else { return effect };
        let (rules, file) = (after.group_rules(), Place::of(&Location::Tables(ConfigPart::Groups)));
        if !readable.has_all_agents() {
            findings.warn(file.finding("the plan counts and names only the agents that you may read"));
            unmatched.clear();
        }
        let untested: BTreeSet<_> =
            rules.iter().map(|(group, _)| group).filter(|group| after.has_untested_files(group)).collect();
        let deadline = Instant::now() + TIMEOUT;
        // No step adds or removes an agent.
        for (old, agent) in before.agents().iter().zip(after.agents().iter()) {
            if Instant::now() > deadline {
                findings.warn(file.finding("the check timed out: the plan may affect more agents than it shows"));
                effect.first_rollouts.extend(untested.into_iter().cloned());
                return effect;
            }
            unmatched.retain(|(rule, _)| !rule.selects(agent));
            let groups = if moves_agents { rules.all_groups_for(agent) } else { agent.groups.clone() };
            if agent.status != Status::NeverConnected {
                effect.first_rollouts.extend(groups.iter().filter(|group| untested.contains(*group)).cloned());
            }
            if readable.allows(old.as_resource()) {
                effect.add(old, &groups, |group| files.get_mut(group).is_some_and(|it| it.reach(&groups, &after)));
            }
        }
        unmatched.into_iter().for_each(|(_, place)| findings.warn(place.finding(SELECTS_NONE)));
        effect
    }

    /// Adds an agent that will have these groups.
    fn add(&mut self, agent: &Agent, groups: &[GroupName], mut gets_files: impl FnMut(&GroupName) -> bool) {
        for group in agent.groups.iter().filter(|group| !groups.contains(group)) {
            add_affected(&mut self.group(group).leaving, agent);
        }
        for group in groups {
            if !agent.groups.contains(group) {
                add_affected(&mut self.group(group).joining, agent);
            } else if gets_files(group) {
                add_affected(&mut self.group(group).recipients, agent);
            }
        }
    }

    fn group(&mut self, group: &GroupName) -> &mut GroupEffect {
        let new = || GroupEffect { group: group.to_string(), ..GroupEffect::default() };
        self.groups.entry(group.clone()).or_insert_with(new)
    }

    /// Returns the groups with affected agents, in order of their names.
    pub(super) fn into_groups(self) -> Vec<GroupEffect> {
        self.groups.into_values().collect()
    }
}
