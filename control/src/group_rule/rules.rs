//! The rules of all groups, and the automatic groups that follow from them.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use foldhash::fast::FixedState;
use minicbor::{Decode, Encode};

use crate::agent::Agent;
use crate::base::{
    AgentId, FeatureLevel, GroupName, GroupRuleRefusal, LogIndex, MILLISECOND, Meter, Shared, Timestamp, Work,
};
use crate::group::GROUPS_LIMIT;
use crate::group_rule::GroupRule;

/// Work to add an agent to a group whose rule selects it.
const SELECTION_COST: usize = 500;

/// Largest work for the rules in an entry that counts as quick.
const QUICK_WORK: usize = MILLISECOND / 2;

/// The rules of all groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct GroupRules {
    /// Rules change rarely and are read for each agent, so the map is copied for a change.
    #[n(0)]
    by_group: Shared<BTreeMap<GroupName, GroupRule>>,
    /// Time of the last change. It is `None` if no group ever had a rule.
    #[n(1)]
    pub(super) changed_at: Option<Timestamp>,
    #[n(2)]
    pub(super) pass: Option<Pass>,
    /// See [`GroupRules::has_secrets`]. It is `None` instead of empty.
    #[n(3)]
    with_secrets: Option<Shared<BTreeSet<GroupName>>>,
}

/// Position of the pass that applies changed rules to all agents, in the order of their ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Pass {
    /// The agents up to this id follow the rules.
    #[n(0)]
    pub(super) through: AgentId,
    /// Number of agents that the pass has checked.
    #[n(1)]
    pub(super) checked: u64,
    /// Time of the next step.
    #[n(2)]
    pub(super) due: Timestamp,
}

impl GroupRules {
    /// Largest number of conditions in all rules. Each change of an agent's facts may evaluate all of them.
    pub const CONDITIONS_LIMIT: usize = 1_000;

    /// Returns the rule of a group.
    pub fn get(&self, group: &GroupName) -> Option<&GroupRule> {
        self.by_group.get(group)
    }

    /// Returns the rules, in the order of the names of their groups.
    pub fn iter(&self) -> impl Iterator<Item = (&GroupName, &GroupRule)> {
        self.by_group.iter()
    }

    /// Returns whether the files of a group hold a secret, so that no agent joins it on its own word.
    pub fn has_secrets(&self, group: &GroupName) -> bool {
        self.with_secrets.as_ref().is_some_and(|groups| groups.contains(group))
    }

    /// Returns whether the files of any group hold a secret.
    pub fn has_any_secrets(&self) -> bool {
        self.with_secrets.is_some()
    }

    pub(crate) fn set_has_secrets(&mut self, group: &GroupName, has_secrets: bool, now: Timestamp) {
        let mut groups = self.with_secrets.take().unwrap_or_default();
        _ = if has_secrets { groups.make_mut().insert(group.clone()) } else { groups.make_mut().remove(group) };
        self.with_secrets = Some(groups).filter(|groups| !groups.is_empty());
        if self.by_group.contains_key(group) {
            self.changed_at = Some(now);
        }
    }

    /// Returns how many agents were checked since the rules changed. It is `None` if all agents follow the rules.
    pub fn checked_agents(&self) -> Option<u64> {
        self.pass.map(|pass| pass.checked)
    }

    /// Returns the number of conditions in all rules.
    pub fn conditions(&self) -> usize {
        self.by_group.values().map(GroupRule::conditions).sum()
    }

    /// Returns the rules with another rule for one group. `None` removes its rule.
    ///
    /// # Errors
    /// If the group cannot have a rule, or the rules would have too many conditions. Stored rules with longer
    /// patterns than the limit allows can still be replaced by ones that cost no more.
    pub fn with(
        &self,
        group: &GroupName,
        rule: Option<&GroupRule>,
        level: FeatureLevel,
    ) -> Result<Self, GroupRuleRefusal> {
        let mut next = self.clone();
        match rule {
            Some(_) if group.is_default() => return Err(GroupRuleRefusal::DefaultGroup),
            Some(rule) => _ = next.by_group.make_mut().insert(group.clone(), rule.clone()),
            None => _ = next.by_group.make_mut().remove(group),
        }
        if next.conditions() > Self::CONDITIONS_LIMIT {
            return Err(GroupRuleRefusal::Full);
        }
        let grows = level >= FeatureLevel::V0_4 && rule.map(GroupRule::weight) > self.get(group).map(GroupRule::weight);
        if grows && next.by_group.values().map(GroupRule::weight).sum::<usize>() > Self::CONDITIONS_LIMIT {
            return Err(GroupRuleRefusal::LongPatterns);
        }
        Ok(next)
    }

    /// Checks whether the rules are evaluated quickly for this number of agents, whatever their facts are.
    pub(crate) fn are_quick_for(&self, agents: usize) -> bool {
        let mut work = 0;
        self.by_group.values().all(|rule| {
            work += SELECTION_COST + rule.branches.iter().map(|branch| branch.condition.highest_cost()).sum::<usize>();
            work * agents <= QUICK_WORK
        })
    }

    /// Returns the automatic groups that an agent should have: those whose rules select it, except its manual groups,
    /// and groups with secrets that it has not joined yet. If it would have too many groups, the last ones are left out.
    pub fn groups_for<'a>(&'a self, agent: &'a Agent) -> impl Iterator<Item = &'a GroupName> {
        self.evaluate(agent, &Meter::default()).into_iter()
    }

    /// Returns all groups that an agent has when it follows these rules, in order of priority.
    pub fn all_groups_for(&self, agent: &Agent) -> Shared<Vec<GroupName>> {
        let mut moved = agent.clone();
        moved.set_automatic_groups(self.groups_for(agent).cloned().collect());
        moved.groups
    }

    /// Works like [`GroupRules::groups_for`], and counts the work.
    pub(super) fn evaluate(&self, agent: &Agent, meter: &Meter) -> Vec<&GroupName> {
        let selecting = self.iter().filter(|(_, rule)| rule.evaluate(agent, meter)).map(|(group, _)| group);
        let selecting = selecting.filter(|group| self.admits(agent, group));
        as_automatic(agent, selecting.inspect(|_| meter.add(SELECTION_COST)))
    }

    /// Returns whether the rule of a group may make the agent a member. With secrets, it only keeps its members.
    fn admits(&self, agent: &Agent, group: &GroupName) -> bool {
        !self.has_secrets(group) || agent.automatic_groups().binary_search(group).is_ok()
    }

    /// Returns the rules for a snapshot, unless no group ever had one, and none has secrets.
    pub(crate) fn record(&self) -> Option<Self> {
        (self.changed_at.is_some() || self.has_any_secrets()).then(|| self.clone())
    }

    /// Returns whether the rules may have changed after an entry with this time.
    pub(crate) fn changed_since(&self, at: Timestamp) -> bool {
        self.changed_at >= Some(at)
    }

    /// Removes the rule of a group that is removed. It needs no pass, because all members leave with the group.
    pub(crate) fn remove_group(&mut self, group: &GroupName, now: Timestamp) {
        if self.by_group.contains_key(group) {
            self.by_group.make_mut().remove(group);
            self.changed_at = Some(now);
        }
    }

    /// Updates the automatic groups of an agent. Every change of an [`AgentFact`](crate::AgentFact) must call it.
    /// Returns whether they changed. If the entry has reached its limit of work, a later one updates them.
    pub(crate) fn follow(&self, agent: &mut Agent, index: LogIndex, work: &Work) -> bool {
        if self.by_group.is_empty() && agent.automatic_count.is_none() {
            return false;
        }
        if !work.allows_rules() {
            work.skipped_agents.borrow_mut().push(agent.id);
            return false;
        }
        let groups: Vec<GroupName> = self.evaluate(agent, &work.rules).into_iter().cloned().collect();
        let has_changed = groups != agent.automatic_groups();
        if has_changed {
            agent.set_automatic_groups(groups);
            agent.revision = index;
        }
        has_changed
    }

    /// Changes the manual groups of an agent. The automatic ones follow.
    pub(crate) fn change_manual_groups(
        &self,
        agent: &mut Agent,
        index: LogIndex,
        work: &Work,
        change: impl FnOnce(&mut Vec<GroupName>),
    ) {
        // An agent that has to wait for the rules stays in all its groups that have one, with their files and windows.
        // It could not return to a group with secrets.
        let stays = |group: &&GroupName| {
            (!work.allows_rules() || self.has_secrets(group)) && self.get(group).is_some() && self.admits(agent, group)
        };
        let mut kept: Vec<_> = agent.groups.iter().filter(stays).cloned().collect();
        kept.sort_unstable();
        agent.set_automatic_groups(Vec::new());
        change(agent.groups.make_mut());
        agent.prune_assignments();
        // An agent waits for the default group only while it has no other group.
        let is_awaited = |group: &&GroupName| !group.is_default() && !agent.groups.contains(group);
        let default = (agent.groups.is_empty() && self.fallback_group(agent).is_none()).then(GroupName::default_group);
        agent.set_awaited_groups(agent.awaited_groups().iter().filter(is_awaited).cloned().chain(default).collect());
        let kept = as_automatic(agent, kept.iter());
        agent.set_automatic_groups(kept.into_iter().cloned().collect());
        agent.revision = index;
        self.follow(agent, index, work);
    }

    /// Returns the group that this agent gets if it has no manual group. No other code may choose the default group for an
    /// agent: if that group has secrets, an anonymous agent gets no group, and waits for an operator.
    pub fn fallback_group(&self, agent: &Agent) -> Option<GroupName> {
        Some(GroupName::default_group()).filter(|default| !(agent.is_anonymous() && self.has_secrets(default)))
    }

    /// Returns whether an agent has no group, and may not enter the default group.
    pub fn withholds_default(&self, agent: &Agent) -> bool {
        agent.groups.is_empty() && self.fallback_group(agent).is_none()
    }

    /// Updates the groups of an agent whose session opens. Without a manual group, it enters its fallback group.
    pub(crate) fn follow_connected(&self, agent: &mut Agent, index: LogIndex, work: &Work) {
        if agent.manual_group_count() == 0 {
            let fallback = self.fallback_group(agent);
            self.change_manual_groups(agent, index, work, |groups| groups.extend(fallback));
        } else {
            self.follow(agent, index, work);
        }
    }

    /// Sets all later times back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        now.cap(self.changed_at.iter_mut().chain(self.pass.as_mut().map(|pass| &mut pass.due)));
    }
}

/// Returns the groups that can be automatic ones of an agent: it is no manual member, and has room for them.
fn as_automatic<'a>(agent: &Agent, groups: impl Iterator<Item = &'a GroupName>) -> Vec<&'a GroupName> {
    let room = GROUPS_LIMIT.saturating_sub(agent.manual_group_count());
    // Both lists can be long, so a search in the list would take quadratic time.
    #[expect(clippy::disallowed_types, reason = "only used for lookups")]
    let manual = LazyCell::new(|| agent.manual_groups().collect::<std::collections::HashSet<_, FixedState>>());
    groups.filter(|group| !manual.contains(group)).take(room).collect()
}
