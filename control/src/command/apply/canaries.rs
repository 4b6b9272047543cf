//! Selects the canaries of staged versions and upgrades, for one kind of agent after the other.
//!
//! Canaries go in rounds. A round begins when no delivery is in flight, and nothing else is released until it has ended.
//! So a change that is bad for all agents reaches only the first round. A rollout begins with rounds for all kinds that
//! have a connected agent, and returns to them when it meets an agent of another kind.
//!
//! A round depends only on stored state, and not on the position of the rollout, which a snapshot does not contain.

use std::collections::{BTreeMap, BTreeSet};

use crate::agent::Agent;
use crate::base::{AgentId, CommandId, FeatureLevel, GroupName, Shared};
use crate::command::{
    AgentKind, Canaries, CanaryRound, Command, PlannedCanaries, Reason, RollOut, RolloutPlan, Stage, Upgrade,
};
use crate::control::{ApplyContext, Control};
use crate::group::BlockFilter;

impl Control {
    /// Returns the canaries for a new command, if it is an upgrade that has some.
    pub(super) fn upgrade_canaries(
        &self,
        upgrade: Option<&Upgrade>,
        plan: Option<RolloutPlan>,
    ) -> Option<Shared<Canaries>> {
        upgrade.filter(|_| plan.is_some_and(|plan| self.has_kinds(plan))).map(Canaries::for_upgrade).map(Shared::new)
    }

    /// Returns the canaries for the staged version of a group, if the plan has some.
    pub(super) fn version_canaries(&self, group: &GroupName, plan: RolloutPlan) -> Option<Shared<Canaries>> {
        let staged = self.versions.staged(group).filter(|_| self.has_kinds(plan))?;
        let mut changed = BTreeSet::new();
        for (path, new) in staged.edits() {
            if path.is_agent_conf() {
                let old = self.files.get(group, &path).map_or(&[][..], |file| &file.content[..]);
                changed.extend(BlockFilter::changed(old, new.as_ref().map_or(&[][..], |new| &new[..])));
            } else {
                changed.insert(BlockFilter::default());
            }
        }
        Some(Shared::new(Canaries::for_blocks(changed)))
    }

    fn has_kinds(&self, plan: RolloutPlan) -> bool {
        self.level >= FeatureLevel::V0_5 && plan.canaries > 0
    }

    /// Checks whether an agent may get a command only as a canary.
    pub(super) fn must_be_canary(&self, agent: AgentId, id: CommandId) -> bool {
        let both = self.commands.get(id).and_then(|command| command.canaries()).zip(self.agents.get(agent));
        both.is_some_and(|((canaries, plan), agent)| {
            canaries.needed(&canaries.kind_of(agent), agent, plan.canaries) > 0
        })
    }

    /// Releases the next round, or ends the turn of the canaries. Returns `false` if it has to wait for a later entry.
    pub(super) fn release_canaries(&mut self, id: CommandId, context: &mut ApplyContext) -> bool {
        if !self.allows_deliveries(context) {
            self.backlog.rollouts.insert(id, ());
            return false;
        }
        let Some(command) = self.commands.get(id) else { return false };
        let staged = command.head.configuration.as_ref().map(|_| id);
        let search_cost = command.canaries().map_or(0, |(it, _)| it.kind_cost() * command.count(Stage::Held) as usize);
        let Some((kind, candidates, wanted)) = self.canary_candidates(command) else {
            context.work.deliveries.add(search_cost);
            self.commands.change_canaries(id, |canaries| canaries.are_due = false);
            return true;
        };
        let mut agents = Vec::new();
        for agent in candidates {
            if agents.len() == wanted
                || (staged.is_some() && !agents.is_empty() && self.is_ahead_of_its_wave(agent, id))
            {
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
        }
        context.work.deliveries.add(search_cost); // last, so that an entry never only searches
        let round = (!agents.is_empty()).then_some(CanaryRound { kind, agents });
        self.commands.change_canaries(id, |canaries| canaries.round = round);
        true // the next step ends the command if a canary has failed at once
    }

    /// Returns the next kind that needs canaries, its agents that can be one now, and how many of them to release. Affected
    /// kinds go first, in the order of their lowest id.
    fn canary_candidates(&self, command: &Command) -> Option<(AgentKind, Vec<AgentId>, usize)> {
        let (canaries, plan) = command.canaries()?;
        let is_busy = |agent| command.head.configuration.is_some() && self.commands.open_configuration(agent).is_some();
        let held =
            command.deliveries.iter().filter(|(agent, delivery)| delivery.stage == Stage::Held && !is_busy(**agent));
        let mut next: Option<(AgentKind, Vec<AgentId>, usize)> = None;
        for agent in held.filter_map(|(agent, _)| self.agents.get(*agent)).filter(|agent| self.is_ready(agent, plan)) {
            let kind = canaries.kind_of(agent);
            let needed = canaries.needed(&kind, agent, plan.canaries).min(plan.max_in_flight.unwrap_or(u32::MAX));
            match &mut next {
                _ if needed == 0 => {}
                Some((first, agents, _)) if *first == kind => agents.push(agent.id),
                Some((first, ..)) if first.is_affected() || !kind.is_affected() => {}
                _ => next = Some((kind, vec![agent.id], needed as usize)),
            }
        }
        next
    }

    fn is_ready(&self, agent: &Agent, plan: RolloutPlan) -> bool {
        agent.is_connected() && !self.windows.hold_back(plan.windows, &agent.groups)
    }

    /// Records the results of a round whose canaries have all ended. One that was taken back or cancelled proves nothing.
    pub(super) fn end_canary_round(&mut self, id: CommandId, context: &ApplyContext) {
        let command = self.commands.get(id).filter(|command| command.in_flight() == 0);
        let Some(round) = command.and_then(|command| command.canaries()?.0.round.clone()) else { return };
        for agent in round.agents {
            let record = self.agents.get(agent).cloned();
            let is_polling = record.as_ref().is_some_and(|agent| agent.is_polling());
            let delivery = self.commands.get(id).and_then(|command| command.deliveries.get(&agent));
            if let Some(confirmed) = delivery.filter(|delivery| delivery.stage == Stage::Confirmed) {
                let is_weak =
                    confirmed.reason == Some(Reason::Soaked) && (confirmed.daemons_before.is_some() || is_polling);
                self.commands.change_canaries(id, |canaries| {
                    // A new agent reports its system only after its release. It has tested for that one.
                    let reported = record.filter(|_| !round.kind.has_platform()).map(|agent| canaries.kind_of(&agent));
                    canaries.confirm(reported.as_ref().unwrap_or(&round.kind), !is_weak);
                });
            } else if delivery.is_some_and(|delivery| !delivery.is_failed_canary()) {
                self.commands.update(agent, id, context.at(), |delivery| delivery.is_canary = None);
            }
        }
        self.commands.change_canaries(id, |canaries| canaries.round = None);
    }

    /// Returns the kinds of those of the agents for which no canary has confirmed the command.
    pub(super) fn untested_among<'a>(
        &'a self,
        command: &'a Command,
        agents: impl Iterator<Item = AgentId> + 'a,
    ) -> impl Iterator<Item = AgentKind> + 'a {
        let canaries = command.head.canaries.as_deref();
        agents.take_while(move |_| canaries.is_some()).filter_map(move |agent| {
            Some(canaries?.kind_of(self.agents.get(agent)?))
                .filter(|kind| canaries.is_some_and(|it| it.is_untested(kind)))
        })
    }
}

/// Plans.
impl Control {
    /// Returns the canaries that an upgrade of these agents would have now.
    pub fn preview_canaries(&self, roll_out: &RollOut, targets: &[AgentId]) -> Vec<PlannedCanaries> {
        let canaries = self.upgrade_canaries(roll_out.issue.upgrade.as_deref(), Some(roll_out.plan));
        canaries.map(|canaries| self.plan_canaries(&canaries, roll_out.plan, targets.iter())).unwrap_or_default()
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
        targets: impl Iterator<Item = &'a AgentId>,
    ) -> Vec<PlannedCanaries> {
        let mut kinds: BTreeMap<AgentKind, (usize, Vec<AgentId>)> = BTreeMap::new();
        for agent in targets.filter_map(|agent| self.agents.get(*agent)) {
            let (agents, first) = kinds.entry(canaries.kind_of(agent)).or_default();
            *agents += 1;
            if first.len() < plan.canaries as usize && self.is_ready(agent, plan) {
                first.push(agent.id);
            }
        }
        let has_affected_canary = kinds.iter().any(|(kind, (_, first))| kind.is_affected() && !first.is_empty());
        kinds.retain(|kind, (_, first)| kind.is_affected() || !(has_affected_canary || first.is_empty()));
        let unused = canaries.describe_unused(kinds.keys()).into_iter().map(|kind| (kind, (0, Vec::new())));
        let described = kinds.into_iter().map(|(kind, agents)| (canaries.describe(&kind), agents)).chain(unused);
        let mut planned: Vec<_> =
            described.map(|(kind, (agents, canaries))| PlannedCanaries { kind, agents, canaries }).collect();
        planned.sort_by_key(|planned| (planned.canaries.is_empty(), planned.canaries.first().copied()));
        planned
    }
}

impl Command {
    /// Returns the canaries and the plan, if each kind of agent has its own canaries.
    pub(super) fn canaries(&self) -> Option<(&Canaries, RolloutPlan)> {
        self.head.canaries.as_deref().zip(self.head.rollout.map(|rollout| rollout.plan))
    }
}
