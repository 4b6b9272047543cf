//! Searches through the agents of a command by their kinds: for the next canaries, and for kinds that have had none.
//!
//! The work for one agent grows with the filters and with the agent's reports, so each agent is counted. From
//! [`FeatureLevel::V0_6`](crate::FeatureLevel::V0_6) on, a search stops at the limit of work. It stores its position, and
//! a later tick continues it.
//!
//! Such a search can miss an agent that connects meanwhile. This is safe, because the rollout checks the kind of each
//! agent again at its turn.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::agent::Agent;
use crate::base::{AgentId, CommandId, Work};
use crate::command::{AgentKind, Command, Delivery, KindSearch, RolloutPlan, RolloutState, Stage};
use crate::control::{ApplyContext, Control};

/// An agent that can be a canary now.
pub(super) struct Candidate {
    pub(super) agent: AgentId,
    pub(super) kind: AgentKind,
    /// Number of canaries for a round that begins with this agent.
    pub(super) wanted: usize,
}

/// Positions.
impl Control {
    /// Removes and returns the stored position of a command's search. Only the step right after an interruption may continue the
    /// search, because each release makes the position stale.
    pub(super) fn take_search(&mut self, id: CommandId) -> KindSearch {
        let stored = self.commands.get(id).and_then(|command| command.head.canaries()?.search);
        if stored.is_some() {
            self.commands.change_canaries(id, |canaries| canaries.search = None);
        }
        stored.unwrap_or(KindSearch::START)
    }

    /// Leaves the rest of a search to a later tick.
    pub(super) fn postpone_search(&mut self, id: CommandId, search: KindSearch) {
        if search != KindSearch::START {
            self.commands.change_canaries(id, |canaries| canaries.search = Some(search));
        }
        self.backlog.rollouts.insert(id, ());
    }
}

/// Canaries.
impl Control {
    /// Returns the first canary of the next round. Affected kinds go first, in the order of their lowest id.
    ///
    /// # Errors
    /// The position of the search, if it has reached the limit of work.
    pub(super) fn first_candidate(
        &self,
        command: &Command,
        KindSearch { from, mut unaffected }: KindSearch,
        work: &Work,
    ) -> Result<Option<Candidate>, KindSearch> {
        for (&agent, delivery) in command.deliveries.starting_at(Bound::Included(from)) {
            if !self.allows_kinds(work) {
                return Err(KindSearch { from: agent, unaffected });
            }
            match self.as_candidate(command, agent, delivery, work) {
                Some(candidate) if candidate.kind.is_affected() => return Ok(Some(candidate)),
                Some(_) => unaffected = unaffected.or(Some(agent)),
                None => {}
            }
        }
        Ok(unaffected.and_then(|agent| self.as_candidate(command, agent, command.deliveries.get(&agent)?, work)))
    }

    /// Returns the next canary of a round. At the limit of work, the round stays smaller, and another one follows.
    pub(super) fn next_candidate(
        &self,
        id: CommandId,
        after: AgentId,
        kind: &AgentKind,
        work: &Work,
    ) -> Option<AgentId> {
        let command = self.commands.get(id)?;
        let rest = command.deliveries.starting_at(Bound::Excluded(after)).take_while(|_| self.allows_kinds(work));
        let mut candidates = rest.filter_map(|(agent, delivery)| self.as_candidate(command, *agent, delivery, work));
        candidates.find(|candidate| candidate.kind == *kind).map(|candidate| candidate.agent)
    }

    fn as_candidate(&self, command: &Command, agent: AgentId, delivery: &Delivery, work: &Work) -> Option<Candidate> {
        let (canaries, plan) = command.canaries()?;
        let is_held = delivery.stage == Stage::Held;
        work.kinds.add(self.candidate_cost(agent, is_held));
        if !is_held || (command.head.configuration().is_some() && self.commands.open_configuration(agent).is_some()) {
            return None;
        }
        let record = self.agents.get(agent).filter(|record| self.is_ready(record, plan))?;
        let kind = canaries.kind_of(record, &work.kinds);
        let wanted = canaries.needed(&kind, record, plan.canaries).min(plan.max_in_flight.unwrap_or(u32::MAX));
        (wanted > 0).then_some(Candidate { agent, kind, wanted: wanted as usize })
    }

    pub(super) fn is_ready(&self, agent: &Agent, plan: RolloutPlan) -> bool {
        agent.is_connected() && !self.windows.hold_back(plan.windows, &agent.groups)
    }
}

/// Kinds without a confirmation.
impl Control {
    /// Searches the members that have not had their turn for an untested kind, if nothing else keeps a staged version
    /// from becoming current. [`Control::are_all_kinds_tested`] returns the result for the rest of the entry.
    ///
    /// A member that joins during the search may be missed. It then gets the version like one that joins afterwards.
    ///
    /// # Errors
    /// The position of the search, if it has reached the limit of work.
    pub(super) fn search_untested(
        &self,
        id: CommandId,
        search: KindSearch,
        context: &mut ApplyContext,
    ) -> Result<(), KindSearch> {
        let command = self.commands.get(id).filter(|_| context.work.limits_kinds);
        let Some((command, (canaries, _))) = command.and_then(|it| Some((it, it.canaries()?))) else { return Ok(()) };
        let version = command.head.configuration().and_then(|it| self.versions.staged(&it.group));
        let may_become_current = version.is_some_and(|staged| staged.version.command() == Some(id))
            && !matches!(command.head.state, RolloutState::Stopped(_))
            && command.in_flight() == 0
            && self.are_confirmations_the_majority(command)
            && !self.has_waiting_agent(command);
        if !may_become_current || context.fully_tested.contains(&id) {
            return Ok(());
        }
        for agent in self.members_without_turn(command).skip_while(|agent| agent.id < search.from) {
            if !self.allows_kinds(&context.work) {
                return Err(KindSearch { from: agent.id, unaffected: None });
            }
            if canaries.is_untested(&canaries.kind_of(agent, &context.work.kinds)) {
                return Ok(());
            }
        }
        context.fully_tested.insert(id);
        Ok(())
    }

    /// Checks whether each affected kind of the members that have not had their turn has a confirmation.
    pub(super) fn are_all_kinds_tested(&self, command: &Command, context: &ApplyContext) -> bool {
        if context.work.limits_kinds && command.canaries().is_some() {
            context.fully_tested.contains(&command.head.id)
        } else {
            self.untested_members(command, &context.work).next().is_none()
        }
    }

    /// Describes the kinds of members for which a staged version still needs a canary. It scans the group, up to the
    /// limit of work.
    pub fn untested_kinds(&self, command: &Command) -> Vec<String> {
        let kinds: BTreeSet<_> = self.untested_members(command, &Work::for_read()).collect();
        kinds.iter().filter_map(|kind| Some(command.head.canaries()?.describe(kind))).collect()
    }

    /// Returns the untested kinds of the members that have not had their turn, with one item per member.
    fn untested_members<'a>(&'a self, command: &'a Command, work: &'a Work) -> impl Iterator<Item = AgentKind> + 'a {
        command.head.canaries().into_iter().flat_map(move |canaries| {
            let members = self.members_without_turn(command).take_while(move |_| self.allows_kinds(work));
            members.map(move |agent| canaries.kind_of(agent, &work.kinds)).filter(|kind| canaries.is_untested(kind))
        })
    }
}
