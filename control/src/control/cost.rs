//! Estimates and limits of the work that grows with the state. `base/work.rs` has the unit, and the benchmark `entries`
//! measures the most expensive changes that these limits permit.

use std::collections::BTreeSet;

use crate::base::{AgentId, FeatureLevel, GroupName, MILLISECOND, QuotaRefusal, Refusal, Work};
use crate::command::RolloutPlan;
use crate::config::ConfigStep;
use crate::control::{ApplyContext, Control};
use crate::import::ImportPart;
use crate::log::Change;
use crate::maintenance_window::WindowMode;
use crate::security::{ImportSecurity, Permissions, Scope, SecurityChange};

/// Number of agents up to which the limits are constant. Above it, they grow with the fleet, so that a change of all
/// agents stays possible.
const FLEET: usize = 100_000;

/// Like [`FLEET`], for [`Control::reserve_agent_work`].
const SMALL_FLEET: usize = 60_000;

/// Largest work of a change.
const CHANGE_LIMIT: usize = 600 * MILLISECOND;

/// Work of all kinds from which an entry leaves the rest to later ticks. After the rules of groups and a search for
/// canaries, a tick still has enough to release deliveries.
const ENTRY_BUDGET: usize = 350 * MILLISECOND;

/// Part of [`ENTRY_BUDGET`] for the timers that are due before a change. The change may still need its whole limit.
const TIMERS_BUDGET: usize = 25 * MILLISECOND;

/// Largest work for the steps of all rollouts in one entry.
const DELIVERIES_LIMIT: usize = 250 * MILLISECOND;

/// Largest work for the reviews of deliveries in one entry. It is enough for one delivery of each agent.
const REVIEWS_LIMIT: usize = 150 * MILLISECOND;

/// Largest work to sort agents into kinds in one entry. With a few filters, it is enough for 50,000 agents.
const KINDS_LIMIT: usize = 150 * MILLISECOND;

/// Largest work to look up the groups of agents in the policies for one action. A change needs at most two actions.
const LOOKUPS_LIMIT: usize = 200 * MILLISECOND;

/// Work to write the record of an agent.
const AGENT: usize = 2_000;

/// Work for each group of such an agent.
const MEMBERSHIP: usize = 250;

/// Length of a group's name that [`MEMBERSHIP`] includes.
const SHORT_NAME: usize = 32;

/// Largest work to move an agent to another combination of groups. It grows with the number of combinations.
const REGROUPING: usize = 12_000;

/// Work to remove a user or a role.
const ACCOUNT: usize = 100_000;

/// Work to add or remove a link, which searches the other links of its user or role.
const LINK: usize = 5_000;

/// Work to index one pair of an action and a resource in the author's policies.
const STATEMENT: usize = 600;

/// Work to change a delivery.
const DELIVERY: usize = 1_500;

/// Work for any step of a plan: it copies parts of the state, and writes an audit record. The largest number of steps
/// fits into the limit of a change.
const PLAN_STEP: usize = 55_000;

/// Work to look at one item during a scan.
const ITEM: usize = 10;

/// Limits.
impl Control {
    /// Returns the budget that all kinds of work in an entry share.
    pub(crate) fn entry_budget(&self, context: &ApplyContext) -> Option<usize> {
        (context.level >= FeatureLevel::V0_6).then(|| self.for_fleet(ENTRY_BUDGET))
    }

    /// Returns the budget for the timers that run before this change.
    pub(crate) fn timers_budget(&self, change: &Change, context: &ApplyContext) -> Option<usize> {
        self.entry_budget(context).map(|all| if matches!(change, Change::Tick) { all } else { TIMERS_BUDGET })
    }

    /// Counts work that the change is about to do. The steps of a plan count together.
    ///
    /// # Errors
    /// If the change would exceed its limit.
    pub(crate) fn reserve_work(&self, context: &ApplyContext, work: impl FnOnce() -> usize) -> Result<(), Refusal> {
        if context.work.is_limited {
            context.work.change.add(work());
        }
        let fits =
            context.work.change.get().saturating_add(context.work.permissions.get()) <= self.for_fleet(CHANGE_LIMIT);
        if fits { Ok(()) } else { Err(Refusal::Quota(QuotaRefusal::Work)) }
    }

    /// Like [`Control::reserve_work`], for a pass over many agents. A slow processor needs much longer for it than the
    /// estimate, so only a fleet that needs the whole limit to change all its agents gets it.
    pub(crate) fn reserve_agent_work(
        &self,
        context: &ApplyContext,
        work: impl FnOnce() -> usize,
    ) -> Result<(), Refusal> {
        let fleet =
            if context.level >= FeatureLevel::V0_6 { self.agents.len().clamp(SMALL_FLEET, FLEET) } else { FLEET };
        self.reserve_work(context, || work().saturating_mul(FLEET) / fleet)
    }

    /// Counts the work to change the groups of these agents: see [`Control::reserve_work`].
    pub(crate) fn reserve_updates(
        &self,
        agents: impl Iterator<Item = AgentId>,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        self.reserve_agent_work(context, || self.total_cost(agents.map(|agent| self.update_cost(agent))))
    }

    /// Counts the work for the maintenance windows of a command's agents: see [`Control::reserve_work`].
    pub(crate) fn reserve_calendar(
        &self,
        plan: Option<&RolloutPlan>,
        agents: &[AgentId],
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        let has_windows = plan.is_some_and(|plan| plan.windows != Some(WindowMode::Override));
        self.reserve_agent_work(context, || if has_windows { self.calendar_cost(agents) } else { 0 })
    }

    /// Counts the permission checks for these agents, or refuses the change if they would take too long.
    pub(crate) fn check_lookups(
        &self,
        scope: &Scope,
        agents: impl Iterator<Item = AgentId>,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        let costs = agents.filter_map(|id| self.agents.get(id)).map(|agent| scope.lookup_cost(&agent.groups));
        let cost = if self.level < FeatureLevel::V0_4 { 0 } else { self.total_cost(costs) };
        if cost > self.for_fleet(LOOKUPS_LIMIT) {
            return Err(Refusal::Quota(QuotaRefusal::Work));
        }
        if context.level < FeatureLevel::V0_6 {
            return Ok(());
        }
        context.work.permissions.add(cost);
        self.reserve_work(context, || 0)
    }

    /// Checks whether the entry may take another step of a rollout.
    pub(crate) fn allows_deliveries(&self, context: &ApplyContext) -> bool {
        context.work.allows(&context.work.deliveries, self.for_fleet(DELIVERIES_LIMIT))
    }

    /// Checks whether an entry or a read may find the kind of another agent.
    pub(crate) fn allows_kinds(&self, work: &Work) -> bool {
        !work.limits_kinds || work.allows(&work.kinds, self.for_fleet(KINDS_LIMIT))
    }

    /// Checks whether the entry may review further deliveries.
    pub(crate) fn allows_reviews(&self, context: &ApplyContext) -> bool {
        context.work.allows(&context.work.reviews, self.for_fleet(REVIEWS_LIMIT))
    }

    /// Checks whether an entry without other work could review this many deliveries.
    pub(crate) fn fits_in_one_review(&self, deliveries: usize, context: &ApplyContext) -> bool {
        !context.work.is_limited || deliveries * DELIVERY < self.for_fleet(REVIEWS_LIMIT)
    }

    /// Counts the work to review deliveries, or returns `false` if it has to wait for a later entry.
    pub(crate) fn count_review(&self, deliveries: usize, context: &ApplyContext) -> bool {
        let is_allowed = deliveries == 0 || self.allows_reviews(context);
        if is_allowed && context.work.is_limited {
            context.work.reviews.add(deliveries * DELIVERY);
        }
        is_allowed
    }

    /// Counts the work of a rollout that passes over all its held deliveries, because their agents must wait.
    pub(crate) fn count_search(&self, held: usize, context: &ApplyContext) {
        if context.work.is_limited {
            context.work.deliveries.add(held.min(self.agents.len()) * DELIVERY / 2); // less than the limit
        }
    }

    /// Adds costs until they exceed the limit of a change, so that a refusal is quick.
    pub(crate) fn total_cost(&self, mut costs: impl Iterator<Item = usize>) -> usize {
        let limit = self.for_fleet(CHANGE_LIMIT);
        costs.try_fold(0, |sum, cost| Some(sum + cost).filter(|sum| *sum <= limit)).unwrap_or(limit + 1)
    }

    fn for_fleet(&self, limit: usize) -> usize {
        limit / FLEET * self.agents.len().max(FLEET)
    }
}

impl ApplyContext {
    /// Sets the author's permissions, and counts the work to index its policies. They count even if the index is cached:
    /// another replica may have to build it. Half of the limit always remains for the change.
    pub(crate) fn set_permissions(&mut self, permissions: Permissions) {
        if self.level >= FeatureLevel::V0_6 {
            self.work.permissions.add((permissions.size() * STATEMENT).min(CHANGE_LIMIT / 2));
        }
        self.permissions = permissions;
    }
}

/// Estimates.
impl Control {
    /// Returns the work to change the groups of an agent.
    pub(crate) fn update_cost(&self, agent: AgentId) -> usize {
        self.record_cost(agent) + REGROUPING.min(self.agents.bundle_stats().group_sets() / 8)
    }

    fn record_cost(&self, agent: AgentId) -> usize {
        self.agents.get(agent).map_or(ITEM, |agent| AGENT + membership_cost(&agent.groups))
    }

    /// Returns the work to give an agent its previous groups.
    pub(crate) fn undo_cost(&self, agent: AgentId) -> usize {
        let previous = self.agents.get(agent).and_then(|agent| agent.previous_groups.as_ref());
        self.update_cost(agent).max(AGENT + 2 * previous.map_or(0, |previous| membership_cost(&previous.groups)))
    }

    /// Returns the work to remove an agent, which ends its deliveries.
    pub(crate) fn removal_cost(&self, agent: AgentId) -> usize {
        let queued = self.commands.queue(agent).map_or(0, |queue| queue.commands().count());
        self.update_cost(agent) + (queued + self.commands.open_responses(agent).count()) * DELIVERY
    }

    /// Returns the work for one step of a delivery. A staged version also needs the bundle of the agent.
    pub(crate) fn delivery_cost(&self, agent: AgentId, is_configuration: bool) -> usize {
        DELIVERY + if is_configuration { 4 * self.record_cost(agent) } else { 0 }
    }

    /// Returns the work to check whether the agent of a delivery can be a canary now, without finding its kind.
    pub(crate) fn candidate_cost(&self, agent: AgentId, is_held: bool) -> usize {
        let groups = self.agents.get(agent).filter(|_| is_held && !self.windows.is_empty()).map(|agent| &agent.groups);
        ITEM + if is_held { 10 * ITEM } else { 0 } + groups.map_or(0, |groups| membership_cost(groups))
    }

    /// Returns the work to remove groups. Their members are updated together, except before a group with a retention
    /// policy.
    pub(crate) fn group_removal_cost(&self, groups: &[GroupName]) -> usize {
        let mut counted = BTreeSet::new();
        self.total_cost(groups.iter().filter(|group| !group.is_default()).map(|group| {
            if self.retention.get(Some(group)).is_some() {
                counted.clear();
            }
            let rollout = self.versions.staged(group).and_then(|staged| self.command(staged.version.command()?));
            let members = self.agents.in_group(group);
            let updates = members.map(|agent| if counted.insert(agent) { self.update_cost(agent) } else { 10 * ITEM });
            updates.sum::<usize>() + rollout.map_or(0, |command| command.deliveries.len() * DELIVERY)
        }))
    }

    /// Returns the work that a change needs in addition if it is a step of a plan.
    pub(crate) fn step_cost(&self, step: &ConfigStep) -> usize {
        match step {
            _ if self.level < FeatureLevel::V0_6 => 0,
            ConfigStep::ChangeFiles(_) => 3 * PLAN_STEP,
            ConfigStep::SetRetention(_) => 2 * PLAN_STEP,
            // The state before each step stays in memory, so each member is copied.
            ConfigStep::RemoveGroup(group) => PLAN_STEP + 2 * self.group_removal_cost(std::slice::from_ref(group)),
            // The step also searches roles and policies by their names.
            ConfigStep::SetRole(..) | ConfigStep::RemoveRole(_) => PLAN_STEP + 10 * self.security_size() * ITEM,
            _ => PLAN_STEP,
        }
    }

    /// Returns the work to find the times at which a rollout may reach these agents. Each combination of groups with
    /// maintenance windows has its own.
    pub(crate) fn calendar_cost(&self, agents: &[AgentId]) -> usize {
        if self.windows.is_empty() {
            return 0;
        }
        let mut counted = BTreeSet::new();
        self.total_cost(agents.iter().filter_map(|agent| self.agents.get(*agent)).map(|agent| {
            let counts = agent.groups.iter().filter_map(|group| Some((group, self.windows.get(group)?.windows.len())));
            let (groups, counts): (Vec<_>, Vec<_>) = counts.unzip();
            // A window opens at most 30 times in the days that are searched.
            let spans = 30 * groups.len() * counts.into_iter().max().unwrap_or(0);
            let lookups: usize = agent.groups.iter().map(|group| 3 * ITEM + group.as_str().len()).sum();
            lookups + if counted.insert(groups) { AGENT + spans * ITEM } else { 0 }
        }))
    }

    /// Returns the work to check the members of a group after a change of its windows.
    pub(crate) fn review_cost(&self, group: &GroupName) -> usize {
        if self.commands.may_have_rollout_above(0) { self.agents.group_len(group) * 4 * MEMBERSHIP } else { 0 }
    }

    /// Returns the work to set a retention policy, which scans all others.
    pub(crate) fn retention_cost(&self) -> usize {
        self.retention.group_count() * 2 * ITEM
    }

    /// Returns the work to store the rule of a group, which copies all others.
    pub(crate) fn rule_storage_cost(&self) -> usize {
        self.group_rules.conditions() * 15 * ITEM
    }

    /// Returns the work of a change of users, roles, policies or rules. Most changes scan these a few times, and some
    /// do it for each object that they name.
    pub(crate) fn security_cost(&self, change: &SecurityChange, context: &ApplyContext) -> usize {
        let security = &self.security;
        // A change of one object is never refused on its own: revocations and repairs must work in any state.
        let one = |work: usize| work.min(CHANGE_LIMIT.saturating_sub(context.work.permissions.get()));
        let scans = || one(10 * self.security_size() * ITEM);
        match change {
            SecurityChange::Import(import) => {
                let (objects, size) = import_size(import);
                let comparisons = uniqueness_cost(import, &mut [security.policies.len(), security.rules.len()]);
                comparisons.max(objects * (2 * self.security_size() + size) * ITEM)
            }
            SecurityChange::CreatePolicy(_, body) | SecurityChange::ChangePolicy(_, _, Some(body)) => {
                one(scans() + security.policies.len() * body.comparison_cost())
            }
            SecurityChange::LinkPolicies(_, ids, _) | SecurityChange::UnlinkPolicies(_, Some(ids)) => {
                one(scans() + ids.len() * LINK)
            }
            SecurityChange::RemovePolicies(ids) => {
                scans().max(most_removed(ids.as_deref(), security.policies.len()) * one(self.security_size() * ITEM))
            }
            SecurityChange::RemoveRules(ids) => {
                most_removed(ids.as_deref(), security.rules.len()) * one(self.security_size() * 3 * ITEM)
            }
            SecurityChange::RemoveUsers(ids) => {
                scans().max(most_removed(ids.as_deref(), security.users.len()) * ACCOUNT)
            }
            SecurityChange::RemoveRoles(ids) => {
                scans().max(most_removed(ids.as_deref(), security.roles.len()) * ACCOUNT)
            }
            _ => scans(),
        }
    }

    /// Returns the number of users, roles, policies and rules, and of the links between them.
    fn security_size(&self) -> usize {
        let security = &self.security;
        security.users.len() + security.roles.len() + security.policies.len() + security.rules.len() + security.links()
    }

    /// Returns the work to commit the parts of an import. The agents of a draft have their records already.
    pub(crate) fn import_cost<'a>(&self, parts: impl Iterator<Item = &'a ImportPart>) -> usize {
        let (mut files, mut security) = (self.files.len().saturating_sub(self.groups.len()), self.security_size());
        let mut bodies = [self.security.policies.len(), self.security.rules.len()];
        self.total_cost(parts.map(|part| match part {
            ImportPart::Agents(import) => {
                let agents = import.agents.iter().map(|agent| 3 * (AGENT + agent.groups.len() * MEMBERSHIP));
                agents.sum::<usize>() + (import.groups.len() + import.removed.len()) * MEMBERSHIP
            }
            ImportPart::File(put) => {
                files += 1;
                files * ITEM + put.content.len()
            }
            ImportPart::Security(import) => {
                let (objects, size) = import_size(import);
                security += size;
                uniqueness_cost(import, &mut bodies).max(objects * security * 10 * ITEM)
            }
            ImportPart::Ruleset(_) | ImportPart::NewAgents(_) => 0,
        }))
    }
}

/// Returns the work for the groups of one agent. Their names are hashed and compared several times.
fn membership_cost(groups: &[GroupName]) -> usize {
    groups.iter().map(|group| MEMBERSHIP + 3 * group.as_str().len().saturating_sub(SHORT_NAME)).sum()
}

/// Returns the largest number of objects that a removal affects. `None` names all.
fn most_removed<T>(ids: Option<&[T]>, existing: usize) -> usize {
    ids.map_or(existing, |ids| ids.len().min(existing))
}

/// Returns the number of objects in an import, without and with their links.
fn import_size(import: &ImportSecurity) -> (usize, usize) {
    let objects = import.users.len() + import.roles.len() + import.policies.len() + import.rules.len();
    let of_users = import.users.iter().map(|user| user.access.roles.len());
    let of_roles = import.roles.iter().map(|role| role.policies.len() + role.rules.len());
    (objects, objects + of_users.chain(of_roles).sum::<usize>())
}

/// Returns the work to compare each policy and rule of an import with the others, and adds them to their numbers.
fn uniqueness_cost(import: &ImportSecurity, [policies, rules]: &mut [usize; 2]) -> usize {
    *policies += import.policies.len();
    *rules += import.rules.len();
    let of_policies = import.policies.iter().map(|policy| *policies * policy.body.comparison_cost());
    of_policies.chain(import.rules.iter().map(|rule| *rules * rule.body.as_str().len() / 8)).sum()
}
