//! Selects the canaries of staged versions and upgrades, for one kind of agent after the other.
//!
//! Canaries go in rounds. A round begins when no delivery is in flight, and nothing else is released until it has ended.
//! So a change that is bad for all agents reaches only the first round. A rollout begins with rounds for all kinds that
//! have a connected agent, and returns to them when it meets an agent of another kind.
//!
//! A round depends only on stored state, and not on the position of the rollout, which a snapshot does not contain.

use std::collections::BTreeMap;

use crate::base::{AgentId, CommandId, FeatureLevel, GroupName, Shared, Work};
use crate::command::{
    AgentKind, Canaries, CanaryRound, Command, KindSearch, PlannedCanaries, Reason, RollOut, RolloutPlan, Stage,
    Upgrade,
};
use crate::control::{ApplyContext, Control};
use crate::group::BlockFilter;

/// Description of the agents that a plan leaves out, because it has reached its limit of work.
const NOT_EXAMINED: &str = "agents that this preview skipped, because the filters take too long to evaluate";

impl Control {
    /// Returns the canaries for a new command, if it is an upgrade that has some.
    pub(super) fn upgrade_canaries(&self, upgrade: &Upgrade, plan: Option<RolloutPlan>) -> Option<Shared<Canaries>> {
        plan.is_some_and(|plan| self.has_kinds(plan)).then(|| Shared::new(Canaries::for_upgrade(upgrade)))
    }

    /// Returns the canaries for the staged version of a group, if the plan has some.
    pub(super) fn version_canaries(
        &self,
        group: &GroupName,
        plan: RolloutPlan,
        work: &Work,
    ) -> Option<Shared<Canaries>> {
        let staged = self.versions.staged(group).filter(|_| self.has_kinds(plan))?;
        let (mut changed, mut has_other_files) = (Vec::new(), false);
        for (path, new) in staged.edits() {
            if path.is_agent_conf() {
                let old = self.files.get(group, &path).map_or(&[][..], |file| &file.content[..]);
                let new = new.as_ref().map_or(&[][..], |new| &new[..]);
                work.count_file_pass(self.level, 15 * (old.len() + new.len()));
                changed = BlockFilter::changed(old, new);
            } else {
                has_other_files = true;
            }
        }
        if has_other_files && !changed.contains(&BlockFilter::default()) {
            changed.push(BlockFilter::default());
        }
        Some(Shared::new(Canaries::for_blocks(&changed)))
    }

    fn has_kinds(&self, plan: RolloutPlan) -> bool {
        self.level >= FeatureLevel::V0_5 && plan.canaries > 0
    }

    /// Checks whether the entry has too little work left for [`Control::must_be_canary`].
    pub(super) fn must_postpone_kind(&self, id: CommandId, context: &ApplyContext) -> bool {
        !self.allows_kinds(&context.work) && self.commands.get(id).is_some_and(|command| command.canaries().is_some())
    }

    /// Checks whether an agent may get a command only as a canary.
    pub(super) fn must_be_canary(&self, agent: AgentId, id: CommandId, context: &ApplyContext) -> bool {
        let both = self.commands.get(id).and_then(|command| command.canaries()).zip(self.agents.get(agent));
        both.is_some_and(|((canaries, plan), agent)| {
            canaries.needed(&canaries.kind_of(agent, &context.work.kinds), agent, plan.canaries) > 0
        })
    }

    /// Releases the next round, or ends the turn of the canaries. Returns `false` if it has to wait for a later entry.
    pub(super) fn release_canaries(&mut self, id: CommandId, search: KindSearch, context: &mut ApplyContext) -> bool {
        if !self.allows_deliveries(context) {
            self.postpone_search(id, search);
            return false;
        }
        let Some(command) = self.commands.get(id) else { return false };
        let staged = command.head.configuration().map(|_| id);
        let assumed_cost = command.canaries().filter(|_| !context.work.limits_kinds).map(|it| it.0.assumed_kind_cost());
        let search_cost = assumed_cost.unwrap_or(0) * command.count(Stage::Held) as usize;
        let first = match self.first_candidate(command, search, &context.work) {
            Ok(Some(first)) => first,
            Ok(None) => {
                context.work.deliveries.add(search_cost);
                self.commands.change_canaries(id, |canaries| canaries.are_due = false);
                return true;
            }
            Err(search) => {
                self.postpone_search(id, search);
                return false;
            }
        };
        let (mut agents, mut next) = (Vec::new(), Some(first.agent));
        while let Some(agent) = next {
            if staged.is_some() && !agents.is_empty() && self.is_ahead_of_its_wave(agent, id) {
                break;
            }
            if !self.count_step(agent, staged, context) {
                self.backlog.rollouts.insert(id, ());
                break;
            }
            if staged.is_some() {
                self.release_configuration(agent, id, context);
            } else {
                self.release(agent, id, context);
            }
            self.commands.update(agent, id, context.at(), |delivery| {
                delivery.is_canary = (delivery.stage != Stage::Cancelled).then_some(true);
                if staged.is_some() && delivery.stage == Stage::Acknowledged {
                    delivery.daemons_before.get_or_insert_default(); // it had the files already, which proves little
                }
                agents.extend(delivery.is_canary.map(|_| agent));
            });
            let is_full = agents.len() == first.wanted;
            next = if is_full { None } else { self.next_candidate(id, agent, &first.kind, &context.work) };
        }
        context.work.deliveries.add(search_cost); // last, so that an entry never only searches
        let round = (!agents.is_empty()).then_some(CanaryRound { kind: first.kind, agents });
        self.commands.change_canaries(id, |canaries| canaries.round = round);
        true // the next step ends the command if a canary has failed at once
    }

    /// Records the results of a round whose canaries have all ended. A canary that was taken back or cancelled proves nothing.
    pub(super) fn end_canary_round(&mut self, id: CommandId, context: &ApplyContext) {
        let command = self.commands.get(id).filter(|command| command.in_flight() == 0);
        let Some(round) = command.and_then(|command| command.canaries()?.0.round.clone()) else { return };
        for agent in round.agents {
            let record = self.agents.get(agent).cloned();
            let is_polling = record.as_ref().is_some_and(|agent| agent.is_polling());
            let has_one_process = record.as_ref().is_some_and(|agent| self.has_one_process(agent));
            // A new agent reports its platform only after its release, so its confirmation counts for the platform that it has
            // now.
            let record = record.filter(|_| !round.kind.has_platform());
            if record.is_some() && !self.allows_kinds(&context.work) {
                // Its confirmation counts for no kind, so another canary follows.
                self.commands.update(agent, id, context.at(), |delivery| {
                    delivery.is_canary = delivery.is_canary.filter(|_| delivery.is_failed_canary());
                });
                continue;
            }
            let delivery = self.commands.get(id).and_then(|command| command.deliveries.get(&agent));
            if let Some(confirmed) = delivery.filter(|delivery| delivery.stage == Stage::Confirmed) {
                // On an agent with one process, a restart with the new files is the best evidence, so another canary would add
                // nothing.
                let is_best = has_one_process && confirmed.collector.as_ref().is_some_and(|it| it.is_replaced);
                let is_weak = !is_best
                    && confirmed.reason == Some(Reason::Soaked)
                    && (confirmed.daemons_before.is_some() || is_polling);
                self.commands.change_canaries(id, |canaries| {
                    let reported = record.map(|agent| canaries.kind_of(&agent, &context.work.kinds));
                    canaries.confirm(reported.as_ref().unwrap_or(&round.kind), !is_weak);
                });
            } else if delivery.is_some_and(|delivery| !delivery.is_failed_canary()) {
                self.commands.update(agent, id, context.at(), |delivery| delivery.is_canary = None);
            }
        }
        self.commands.change_canaries(id, |canaries| canaries.round = None);
    }
}

/// Plans.
impl Control {
    /// Returns the canaries that a command for these agents would have now.
    pub fn preview_canaries(&self, roll_out: &RollOut, targets: &[AgentId]) -> Vec<PlannedCanaries> {
        let canaries = roll_out.issue.upgrade.as_ref().and_then(|it| self.upgrade_canaries(it, Some(roll_out.plan)));
        let plan = roll_out.plan;
        match canaries {
            Some(canaries) => self.plan_canaries(&canaries, plan, targets.iter()),
            None if plan.canaries == 0 => Vec::new(),
            // Without kinds, the first deliveries are the canaries.
            None => {
                let is_ready = |id: &AgentId| self.agents.get(*id).is_some_and(|agent| self.is_ready(agent, plan));
                let canaries = targets.iter().copied().filter(is_ready).take(plan.canaries as usize).collect();
                vec![PlannedCanaries { kind: "all agents".to_owned(), agents: targets.len(), canaries }]
            }
        }
    }

    /// Returns the canaries that a command which has just been issued is expected to have.
    pub fn planned_canaries(&self, command: &Command) -> Vec<PlannedCanaries> {
        let open = command.deliveries.iter().filter(|(_, delivery)| delivery.reason != Some(Reason::Unaffected));
        let planned = |(canaries, plan)| self.plan_canaries(canaries, plan, open.map(|(agent, _)| agent));
        command.canaries().map(planned).unwrap_or_default()
    }

    fn plan_canaries<'a>(
        &self,
        canaries: &Canaries,
        plan: RolloutPlan,
        mut targets: impl Iterator<Item = &'a AgentId>,
    ) -> Vec<PlannedCanaries> {
        let mut kinds: BTreeMap<AgentKind, (usize, Vec<AgentId>)> = BTreeMap::new();
        let work = Work::for_read();
        while self.allows_kinds(&work)
            && let Some(agent) = targets.find_map(|agent| self.agents.get(*agent))
        {
            let (agents, first) = kinds.entry(canaries.kind_of(agent, &work.kinds)).or_default();
            *agents += 1;
            if first.len() < plan.canaries as usize && self.is_ready(agent, plan) {
                first.push(agent.id);
            }
        }
        let has_affected_canary = kinds.iter().any(|(kind, (_, first))| kind.is_affected() && !first.is_empty());
        kinds.retain(|kind, (_, first)| kind.is_affected() || !(has_affected_canary || first.is_empty()));
        let rest = match targets.count() {
            0 => canaries.describe_unused(kinds.keys()).into_iter().map(|kind| (kind, (0, Vec::new()))).collect(),
            agents => vec![(NOT_EXAMINED.to_owned(), (agents, Vec::new()))],
        };
        let described = kinds.into_iter().map(|(kind, agents)| (canaries.describe(&kind), agents)).chain(rest);
        let mut planned: Vec<_> =
            described.map(|(kind, (agents, canaries))| PlannedCanaries { kind, agents, canaries }).collect();
        planned.sort_by_key(|planned| (planned.canaries.is_empty(), planned.canaries.first().copied()));
        planned
    }
}

impl Command {
    /// Returns the canaries and the plan, if each kind of agent has its own canaries.
    pub(super) fn canaries(&self) -> Option<(&Canaries, RolloutPlan)> {
        self.head.canaries().zip(self.head.rollout.map(|rollout| rollout.plan))
    }
}
