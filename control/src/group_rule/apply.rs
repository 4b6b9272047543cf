//! Changes rules, and applies them to all agents in steps.
//!
//! The position of the pass is part of the state, and a timer starts each step. So any leader continues the pass.

use crate::base::{Action, AgentId, Millis, Refusal, Timer, Timestamp};
use crate::control::{ApplyContext, Control};
use crate::group_rule::{GroupRules, Pass, SetGroupRule};
use crate::log::Outcome;
use crate::security::Resource;

/// Largest number of agents whose groups one step changes, so that it does not delay other entries.
const STEP_MOVES: usize = 2_000;

/// Largest work of one step, in evaluated conditions.
const STEP_WORK: usize = 200_000;

/// Work to read the record of an agent, in the same unit.
const AGENT_WORK: usize = 10;

/// Shortest time between two steps.
const STEP_INTERVAL: Millis = Millis::new(50);

impl Control {
    /// Stores or removes a rule, and takes the first step. For most clusters, it is the only one.
    pub(crate) fn set_group_rule(&mut self, set: &SetGroupRule, context: &ApplyContext) -> Outcome {
        let is_new = self.group_rules.get(&set.group) != set.rule.as_ref();
        if let Err(refusal) = self.store_group_rule(set, context) {
            return Outcome::Refused(refusal);
        }
        if is_new {
            self.continue_rule_pass(context);
        }
        Outcome::Done
    }

    /// Stores or removes a rule. The following entries move the agents.
    ///
    /// # Errors
    /// If the author lacks a permission, the group is unknown, or it cannot have this rule. Nothing has changed then.
    pub(crate) fn store_group_rule(&mut self, set: &SetGroupRule, context: &ApplyContext) -> Result<(), Refusal> {
        let SetGroupRule { group, rule } = set;
        context.permissions.authorize(Action::GroupModifyAssignments, Resource::Group(group))?;
        // A rule can move any agent, also one that enrolls later.
        if !context.permissions.scope(Action::AgentModifyGroup).has_all_agents() {
            return Err(Refusal::Denied(Action::AgentModifyGroup));
        }
        if !self.groups.contains_key(group) {
            return Err(Refusal::UnknownGroup);
        }
        if self.group_rules.get(group) == rule.as_ref() {
            return Ok(());
        }
        self.group_rules = self.group_rules.with(group, rule.as_ref())?;
        self.group_rules.changed_at = Some(context.now);
        if let Some(group) = self.groups.get_mut(group) {
            group.revision = context.index;
        }
        self.start_rule_pass(context.now);
        Ok(())
    }

    /// Starts a pass over all agents with one of the next entries. It replaces a running one.
    pub(crate) fn start_rule_pass(&mut self, now: Timestamp) {
        self.set_rule_pass(Some(Pass { through: AgentId::MANAGER, checked: 0, due: now.plus(Millis::new(1)) }));
    }

    /// Takes one step of the pass.
    pub(crate) fn continue_rule_pass(&mut self, context: &ApplyContext) {
        let Some(mut pass) = self.group_rules.pass else { return };
        let rules = &self.group_rules;
        let mut moved = Vec::new();
        for agent in self.agents.after(pass.through).take(STEP_WORK / (AGENT_WORK + rules.conditions())) {
            (pass.through, pass.checked) = (agent.id, pass.checked + 1);
            if !rules.groups_for(agent).eq(agent.automatic_groups()) {
                moved.push(agent.id);
                if moved.len() == STEP_MOVES {
                    break;
                }
            }
        }
        self.follow_group_rules(&moved, context);
        let is_complete = self.agents.after(pass.through).next().is_none();
        pass.due = context.now.plus(STEP_INTERVAL);
        self.set_rule_pass((!is_complete).then_some(pass));
    }

    /// Updates the automatic groups of agents after a change by a user. They then get time to fetch their new files.
    pub(crate) fn follow_group_rules(&mut self, agents: &[AgentId], context: &ApplyContext) {
        let mut has_moved = false;
        for id in agents {
            self.agents.update(*id, |agent| has_moved |= self.group_rules.follow(agent, context.index));
        }
        if has_moved {
            self.bundles_changed_at = Some(context.now);
        }
    }

    /// Takes the rules from a snapshot.
    pub(crate) fn restore_group_rules(&mut self, rules: GroupRules) {
        let pass = rules.pass;
        self.group_rules = rules;
        self.set_rule_pass(pass);
    }

    fn set_rule_pass(&mut self, pass: Option<Pass>) {
        if let Some(before) = std::mem::replace(&mut self.group_rules.pass, pass) {
            self.timers.clear(before.due, Timer::GroupRules);
        }
        if let Some(pass) = pass {
            self.timers.set(pass.due, Timer::GroupRules);
        }
    }
}

#[cfg(test)]
mod tests;
