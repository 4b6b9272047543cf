//! Changes rules, and applies them to all agents in steps.
//!
//! The position of the pass is part of the state, and a timer starts each step. So any leader continues the pass.

use crate::base::{Action, AgentId, MILLISECOND, Millis, Refusal, Timer, Timestamp, Work};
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

/// Largest cost of one step, which also depends on the lengths of patterns and facts.
const STEP_COST: usize = 20 * MILLISECOND;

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
        self.reserve_work(context, || self.rule_storage_cost())?;
        self.group_rules = self.group_rules.with(group, rule.as_ref(), context.level)?;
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
        // The step has its own limit, so that it takes nothing from the change in the same entry.
        let (mut moved, work) = (Vec::new(), Work::default());
        for agent in self.agents.after(pass.through).take(STEP_WORK / (AGENT_WORK + rules.conditions())) {
            (pass.through, pass.checked) = (agent.id, pass.checked + 1);
            if !rules.evaluate(agent, &work.rules).into_iter().eq(agent.automatic_groups()) {
                moved.push(agent.id);
                work.rules.add(self.update_cost(agent.id));
            }
            if moved.len() == STEP_MOVES || (context.work.is_limited && work.rules.get() >= STEP_COST) {
                break;
            }
        }
        self.move_agents(&moved, &work, context);
        let is_complete = self.agents.after(pass.through).next().is_none();
        let pause = if context.work.is_limited { work.pause().max(STEP_INTERVAL) } else { STEP_INTERVAL };
        pass.due = context.now.plus(pause);
        self.set_rule_pass((!is_complete).then_some(pass));
    }

    /// Updates the automatic groups of agents after a change by a user. They then get time to fetch their new files.
    pub(crate) fn follow_group_rules(&mut self, agents: &[AgentId], context: &ApplyContext) {
        self.move_agents(agents, &context.work, context);
    }

    fn move_agents(&mut self, agents: &[AgentId], work: &Work, context: &ApplyContext) {
        let mut has_moved = false;
        for id in agents {
            self.agents.update(*id, |agent| {
                if work.allows_rules() {
                    has_moved |= self.group_rules.follow(agent, context.index, work);
                } else {
                    // It leaves the groups that have no rule any more.
                    self.group_rules.change_manual_groups(agent, context.index, work, |_| {});
                    has_moved = true;
                }
            });
        }
        if has_moved {
            self.bundles_changed_at = Some(context.now);
        }
    }

    /// Adds the agents for which this entry has skipped the rules to the backlog.
    pub(crate) fn defer_skipped_agents(&mut self, context: &ApplyContext) {
        for agent in context.work.skipped_agents.take() {
            self.backlog.agents.insert(agent, ());
        }
    }

    /// Handles skipped agents of an import's draft. They are not registered yet, so the commit has to start a pass, as it
    /// does after a change of the rules.
    pub(crate) fn defer_drafted_agents(&mut self, context: &ApplyContext) {
        if !context.work.skipped_agents.take().is_empty() {
            self.group_rules.changed_at = Some(context.now);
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
