//! Registers agents, and decides which registered agents they replace.

mod access;
mod https;
mod reenrollment;
mod removal;
mod rename;
mod token;

use crate::agent::{Agent, Identity, Status};
use crate::audit::{AuditKind, AuditReport, AuditSubject, AuditValue, SubjectKind};
use crate::base::{AgentId, FeatureLevel, GroupName, Refusal, RegisteredAddress, Timestamp, UserName};
use crate::control::{ApplyContext, Control};
use crate::enrollment::apply::reenrollment::is_reserved;
use crate::enrollment::{EnrollAgent, EnrollAgents, Enrolled, EnrollmentOutcome, Force};
use crate::group::GROUPS_LIMIT;
use crate::group_rule::GroupRules;
use crate::log::{EndCause, Event, Outcome};

/// Object that has the name or address of a new agent.
enum Conflict {
    ByAddress(AgentId),
    ByName(AgentId),
}

impl Control {
    pub(crate) fn enroll_agent(&mut self, enroll: &EnrollAgent, context: &mut ApplyContext) -> Outcome {
        self.enroll(enroll, context).map_or_else(Outcome::Refused, Outcome::Enrolled)
    }

    /// Registers the agents in order. Each one can conflict with those before it.
    pub(crate) fn enroll_agents(&mut self, enroll: &EnrollAgents, context: &mut ApplyContext) -> Outcome {
        let enroll_one = |one| self.enroll_or_continue(one, context).unwrap_or_else(EnrollmentOutcome::Refused);
        Outcome::Enrollments(enroll.enrollments.iter().map(enroll_one).collect())
    }

    /// Returns the refusal that an agent in [`EnrollAgents`] would get from this state. It is a dry run.
    pub fn enrollment_refusal(&self, enroll: &EnrollAgent) -> Option<Refusal> {
        self.clone().enroll_or_continue(enroll, &mut self.dry_run_context()).err()
    }

    /// Returns the context for a dry run on a copy of the state.
    pub(crate) fn dry_run_context(&self) -> ApplyContext {
        ApplyContext::new(self.index(), self.clock(), self.feature_level())
    }

    fn enroll_or_continue(
        &mut self,
        enroll: &EnrollAgent,
        context: &mut ApplyContext,
    ) -> Result<EnrollmentOutcome, Refusal> {
        match self.reenroll(enroll, context) {
            Some(result) => result.map(EnrollmentOutcome::Continued),
            None => self.enroll(enroll, context).map(EnrollmentOutcome::Enrolled),
        }
    }

    pub(crate) fn enroll(&mut self, enroll: &EnrollAgent, context: &mut ApplyContext) -> Result<Enrolled, Refusal> {
        let (id, replaced) = self.resolve_conflicts(enroll, context.now)?;
        self.check_agent_share(&replaced, context)?;
        for agent in &replaced {
            self.replace_agent(*agent, id, enroll, context);
        }
        self.assign_id(id);
        self.charge_agent(id, context);
        let mut agent = new_agent(id, enroll, &self.group_rules, context);
        if let Some(epoch) = self.removed_agents.take(id) {
            (agent.epoch, agent.startup_at) = (epoch, context.index);
            agent.note_further_key(context.index, self.level);
            self.cancel_held_of_removed(id, context);
        }
        self.group_rules.follow(&mut agent, context.index, &context.work);
        self.agents.insert(agent);
        context.events.push(Event::AgentEnrolled { agent: id });
        Ok(Enrolled::new(id, replaced))
    }

    /// Removes an agent whose name or address goes to `successor`. The request of an operator has its own audit record.
    fn replace_agent(&mut self, id: AgentId, successor: AgentId, enroll: &EnrollAgent, context: &mut ApplyContext) {
        if let Some((agent, peer)) = self.agents.get(id).zip(enroll.registered_from.as_ref())
            && self.level >= FeatureLevel::V0_8
        {
            // Never alter these words: they are part of the state.
            let (machine, target) = (UserName::of_enrollment(&enroll.name), format!("{id} by {successor} from {peer}"));
            let mut report = AuditReport::new(AuditKind::Change, machine, "replace_agent", &target)
                .with_parameter("replaced", AuditValue::list([id]))
                .with_parameter("successor", AuditValue::text(successor))
                .with_object(AuditSubject::with_id(SubjectKind::Agent, id, Some(agent.name.as_str())))
                .with_object(AuditSubject::with_id(SubjectKind::Agent, successor, Some(enroll.name.as_str())));
            report.facts.address = Some(peer.clone());
            self.record(report, context);
        }
        self.remove_agent(id, EndCause::AgentRemoved, context);
    }

    /// Returns the id of the new agent, and the agents that it replaces. These are in order of ids.
    fn resolve_conflicts(&self, enroll: &EnrollAgent, now: Timestamp) -> Result<(AgentId, Vec<AgentId>), Refusal> {
        self.check_groups(enroll)?;
        // No agent may get the history of another machine.
        enroll.id.filter(|id| !self.is_own_id(*id, &enroll.name)).map_or(Ok(()), |id| self.check_id_is_free(id))?;
        let mut replaced = match enroll.id.and_then(|id| self.agents.get(id)) {
            Some(holder) if !self.is_replaceable(holder, enroll, now) => return Err(Refusal::IdTaken),
            holder => Vec::from_iter(holder.map(|holder| holder.id)),
        };
        for conflict in self.conflicts(enroll) {
            let (id, refusal) = match conflict {
                Conflict::ByAddress(id) => (id, Refusal::DuplicateAddress(id)),
                Conflict::ByName(id) => (id, Refusal::DuplicateName(id)),
            };
            let agent = self.agents.get(id).expect("indexes contain registered agents only");
            if !self.is_replaceable(agent, enroll, now) {
                return Err(refusal);
            }
            replaced.push(id);
        }
        if self.nodes.values().any(|node| node.name.as_str() == enroll.name.as_str()) {
            return Err(Refusal::NameOfNode);
        }
        replaced.sort_unstable();
        replaced.dedup();
        let id = enroll.id.or_else(|| self.next_id()).ok_or(Refusal::IdsExhausted)?;
        Ok((id, replaced))
    }

    /// Checks that the requested groups exist.
    pub(crate) fn check_groups(&self, enroll: &EnrollAgent) -> Result<(), Refusal> {
        if enroll.groups.len() > GROUPS_LIMIT {
            Err(Refusal::TooManyGroups)
        } else if enroll.groups.iter().any(|group| self.group(group).is_none()) {
            Err(Refusal::UnknownGroup)
        } else {
            Ok(())
        }
    }

    /// The conflict by address comes first, because Wazuh reports them in this order.
    fn conflicts(&self, enroll: &EnrollAgent) -> impl Iterator<Item = Conflict> {
        let by_address = self.conflict_at_address(enroll).map(Conflict::ByAddress);
        let by_name = self.agents.named(&enroll.name).map(|agent| Conflict::ByName(agent.id));
        by_address.into_iter().chain(by_name).chain(self.renamed_conflicts(enroll).map(Conflict::ByName))
    }

    /// Returns the agent that has the requested address, if only one agent may have it.
    pub(crate) fn conflict_at_address(&self, enroll: &EnrollAgent) -> Option<AgentId> {
        self.agents.at_address(&enroll.address).filter(|_| self.is_unique(&enroll.address)).map(|agent| agent.id)
    }

    /// Returns whether only one agent may have this address. Before the level, networks were unique too.
    pub(crate) fn is_unique(&self, address: &RegisteredAddress) -> bool {
        if self.level >= FeatureLevel::WAZUH_COMPATIBILITY { address.is_single() } else { !address.is_any() }
    }

    /// Checks whether a new agent replaces a registered one (`docs/internals/agent-protocol.md`, section 1.7).
    ///
    /// Two rules differ from Wazuh. First, a repeated request replaces the agent of the first one at once, if the agent
    /// never connected. Otherwise a lost response would block the name for one hour. Agents of Wazuh 5.x use their keys
    /// later, so they have some time before: see [`Agent::may_use_new_key_soon`].
    ///
    /// Second, an agent that changed after the request arrived is not replaced. The request may be a delayed earlier
    /// attempt of the same agent. Only log indexes exclude this, because there is no upper limit for the delay.
    pub(crate) fn is_replaceable(&self, agent: &Agent, enroll: &EnrollAgent, now: Timestamp) -> bool {
        if enroll.requested_at.is_some_and(|requested_at| agent.revision > requested_at)
            || is_reserved(self, agent, enroll, now)
        {
            return false;
        }
        let Force { enabled, disconnected_for, registered_for, key_mismatch } = &enroll.force;
        if *enabled && self.is_repetition(agent, enroll) && !agent.may_use_new_key_soon(now) {
            return true;
        }
        let long_gone = disconnected_for.is_none_or(|duration| match (agent.status, agent.disconnected_at()) {
            (Status::NeverConnected, _) => true,
            (_, Some(at)) => now.since(at) >= duration,
            (_, None) => false,
        });
        let old_enough = now.since(agent.key_given_at()) >= *registered_for;
        *enabled && long_gone && old_enough && !(*key_mismatch && has_key(agent, enroll))
    }

    /// Returns whether this may be the request that registered the agent, sent again because its response was lost.
    ///
    /// Such a request has the same peer and the same name, and no key of the agent. Before the level, the same peer was
    /// enough.
    fn is_repetition(&self, agent: &Agent, enroll: &EnrollAgent) -> bool {
        let same_peer = enroll.registered_from.is_some() && agent.registered_from == enroll.registered_from;
        let is_same =
            self.level < FeatureLevel::WAZUH_COMPATIBILITY || (agent.name == enroll.name && !has_key(agent, enroll));
        same_peer && is_same && agent.status == Status::NeverConnected
    }
}

/// Returns whether the request proves that its sender has the key of this agent.
pub(crate) fn has_key(agent: &Agent, enroll: &EnrollAgent) -> bool {
    enroll.key_hash.as_ref().is_some_and(|hash| agent.has_key_hash(hash.as_str()))
}

fn new_agent(id: AgentId, enroll: &EnrollAgent, rules: &GroupRules, context: &ApplyContext) -> Agent {
    let (name, key, address) = (enroll.name.clone(), enroll.key.clone(), enroll.address.clone());
    let (joined, awaited) = first_groups(enroll, rules);
    let mut agent = Agent::registered(Identity { id, name, key, address }, &joined, context.now, context.index);
    agent.set_awaited_groups(awaited);
    if enroll.is_anonymous == Some(true) {
        agent.mark_anonymous();
    }
    Agent { registered_from: enroll.registered_from.clone(), ..agent }
}

/// Returns the groups that a new agent joins, and those with secrets for which it has to wait.
fn first_groups(enroll: &EnrollAgent, rules: &GroupRules) -> (Vec<GroupName>, Vec<GroupName>) {
    let may_join = |group: &GroupName| enroll.is_anonymous != Some(true) || !rules.has_secrets(group);
    let (joined, mut awaited): (Vec<_>, Vec<_>) = enroll.groups.iter().cloned().partition(may_join);
    awaited.sort_unstable();
    awaited.dedup();
    (joined, awaited)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{FreeIds, key_hash};
    use crate::base::{LogIndex, Millis, ShortText};
    use crate::log::Change;
    use crate::testing::{Script, enrollment};

    fn enroll(script: &mut Script, change: EnrollAgent) -> Outcome {
        script.apply(Change::EnrollAgent(change))
    }

    fn forced(name: &str) -> EnrollAgent {
        EnrollAgent { force: Force::enrollment_default(), ..enrollment(name) }
    }

    fn enrolled(agent: u32, replaced: &[u32]) -> Outcome {
        let replaced = replaced.iter().map(|id| AgentId::new(*id)).collect();
        Outcome::Enrolled(Enrolled::new(AgentId::new(agent), replaced))
    }

    const TAKEN: Outcome = Outcome::Refused(Refusal::DuplicateName(AgentId::new(1)));

    #[test]
    fn agent_ids_are_never_reused() {
        let mut script = Script::new();
        assert_eq!(enroll(&mut script, enrollment("web-01")), enrolled(1, &[]));
        script.remove(AgentId::new(1));
        assert_eq!(enroll(&mut script, enrollment("web-01")), enrolled(2, &[]));
    }

    #[test]
    fn unused_agent_id_can_be_requested() {
        let mut script = Script::new();
        let with_id = |name, id| EnrollAgent { id: Some(AgentId::new(id)), ..forced(name) };
        let refused = Outcome::Refused;
        assert_eq!(enroll(&mut script, with_id("web-01", 4001)), enrolled(4001, &[]));
        assert_eq!(enroll(&mut script, enrollment("web-02")), enrolled(4002, &[]));
        assert_eq!(enroll(&mut script, with_id("web-03", 7)), enrolled(7, &[]), "the highest free id below");
        script.pass(3_600_000);
        for (id, refusal) in [
            (0, Refusal::Manager),
            (4001, Refusal::IdTaken),
            (4002, Refusal::IdTaken),
            (100_000_000, Refusal::IdsExhausted),
        ] {
            assert_eq!(enroll(&mut script, with_id("web-03", id)), refused(refusal), "{id}");
        }
        assert_eq!(enroll(&mut script, with_id("web-03", 8)), enrolled(8, &[7]), "the agent with its name is replaced");
        script.remove(AgentId::new(8));
        for id in [7, 8] {
            assert_eq!(enroll(&mut script, with_id("web-04", id)), refused(Refusal::IdUsedUp), "{id}");
        }
        assert_eq!(enroll(&mut script, with_id("web-04", 99_999_999)), enrolled(99_999_999, &[]));
    }

    #[test]
    fn removed_agent_gets_its_id_back_with_a_later_epoch() {
        let mut script = Script::new();
        script.node(1);
        let (id, epoch) = script.connected(1);
        let name = script.agent(id).name.to_string();
        let again = || EnrollAgent { id: Some(id), ..forced(&name) };
        assert_eq!(enroll(&mut script, again()), Outcome::Refused(Refusal::IdTaken), "the agent is connected");
        let before = script.control.index();
        script.remove(id);
        let mut restore = crate::Restore::new();
        script.control.records().try_for_each(|record| restore.push(record)).unwrap();
        script.control = restore.finish().unwrap();
        assert_eq!(enroll(&mut script, again()), enrolled(id.get(), &[]));
        assert!(script.agent(id).used_previous_key(Some(before)), "a late startup has the old key");
        script.pass(3_600_000);
        assert_eq!(enroll(&mut script, again()), enrolled(id.get(), &[id.get()]), "force replaces the registration");
        assert_eq!(script.agent(id).epoch, epoch, "the next session continues after this epoch");
    }

    #[test]
    fn removed_id_stays_used_up_at_level_9() {
        let mut script = Script::at_level(FeatureLevel::V0_5);
        let request = || EnrollAgent { id: Some(AgentId::new(1)), ..enrollment("worker-a") };
        assert_eq!(enroll(&mut script, request()), enrolled(1, &[]));
        script.remove(AgentId::new(1));
        assert_eq!(enroll(&mut script, request()), Outcome::Refused(Refusal::IdUsedUp));
    }

    #[test]
    fn enrollment_continues_after_the_highest_id_was_requested() {
        let mut script = Script::new();
        let with_id = |name, id| EnrollAgent { id: Some(AgentId::new(id)), ..enrollment(name) };
        assert_eq!(enroll(&mut script, with_id("web-01", 7)), enrolled(7, &[]));
        assert_eq!(enroll(&mut script, with_id("web-02", 99_999_999)), enrolled(99_999_999, &[]));
        assert_eq!(
            enroll(&mut script, enrollment("web-03")),
            enrolled(8, &[]),
            "enrollment continues after the highest id"
        );
        assert_eq!(enroll(&mut script, with_id("web-04", 99_999_996)), enrolled(99_999_996, &[]));
        for (name, id) in [("web-05", 99_999_997), ("web-06", 99_999_998), ("web-07", 9)] {
            assert_eq!(enroll(&mut script, enrollment(name)), enrolled(id, &[]), "{name}");
            script.remove(AgentId::new(id));
            assert_eq!(enroll(&mut script, with_id("other", id)), Outcome::Refused(Refusal::IdUsedUp), "{name}");
        }
        assert_eq!(enroll(&mut script, enrollment("web-08")), enrolled(10, &[]), "ids are not reused");
    }

    #[test]
    fn an_enrollment_is_refused_when_all_ids_are_used_up() {
        let mut script = Script::new();
        let last = || EnrollAgent { id: Some(AgentId::LAST), ..enrollment("web-01") };
        assert_eq!(enroll(&mut script, last()), enrolled(99_999_999, &[]));
        script.control.free_ids = FreeIds::default();
        assert_eq!(enroll(&mut script, enrollment("web-02")), Outcome::Refused(Refusal::IdsExhausted));
        // Another manager may report ids above the limit. Agents never get them.
        script.control.free_ids.add(AgentId::new(100_000_000), AgentId::new(100_000_009));
        assert_eq!(enroll(&mut script, enrollment("web-02")), Outcome::Refused(Refusal::IdsExhausted));
    }

    #[test]
    fn name_is_in_use_while_its_agent_is_registered() {
        let mut script = Script::new();
        enroll(&mut script, enrollment("web-01"));
        assert_eq!(enroll(&mut script, enrollment("web-01")), TAKEN);
        assert_eq!(enroll(&mut script, enrollment("WEB-01")), enrolled(2, &[]));
    }

    #[test]
    fn recent_registration_is_not_replaced() {
        let mut script = Script::new();
        enroll(&mut script, enrollment("web-01"));
        assert_eq!(enroll(&mut script, forced("web-01")), TAKEN);
        script.pass(3_600_000);
        assert_eq!(enroll(&mut script, forced("web-01")), enrolled(2, &[1]));
    }

    #[test]
    fn used_id_refuses_a_late_enrollment() {
        let mut script = Script::new();
        let empty_removal = || crate::enrollment::RemoveAgents {
            agents: crate::base::AgentSet::Only(Vec::new()),
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        };
        let (early, late) = (crate::base::ChangeId::new([1; 16]), crate::base::ChangeId::new([2; 16]));
        let reused = Outcome::Refused(Refusal::ChangeIdReused);
        script.apply_as(late, Change::RemoveAgents(empty_removal()));
        assert_eq!(script.apply_as(late, Change::EnrollAgent(enrollment("web-01"))), reused);
        assert_eq!(script.apply_as(early, Change::EnrollAgent(enrollment("web-02"))), enrolled(1, &[]));
        assert_eq!(script.apply_as(early, Change::RemoveAgents(empty_removal())), reused);
        assert_eq!(script.control.agents().iter().map(|agent| agent.id.get()).collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn refused_enrollment_does_not_affect_its_batch() {
        let mut script = Script::new();
        let request = |name| EnrollAgent {
            registered_from: Some(ShortText::truncated("10.0.0.5")),
            requested_at: Some(LogIndex::default()),
            ..forced(name)
        };
        let enrollments = vec![request("web-01"), request("web-02"), request("web-01"), request("web-03")];
        let Outcome::Enrollments(results) = script.apply(Change::EnrollAgents(EnrollAgents { enrollments })) else {
            panic!("expected one result per enrollment");
        };
        let enrolled = |agent| EnrollmentOutcome::Enrolled(Enrolled::new(AgentId::new(agent), Vec::new()));
        // If one batch contains two attempts of the same agent, the first one counts: the agent may have received its
        // result.
        let taken = EnrollmentOutcome::Refused(Refusal::DuplicateName(AgentId::new(1)));
        assert_eq!(results, [enrolled(1), enrolled(2), taken, enrolled(3)]);
        assert_eq!(script.events.len(), 3);
    }

    #[test]
    fn active_agent_is_never_replaced() {
        let mut script = Script::new();
        script.node(1);
        enroll(&mut script, enrollment("web-01"));
        script.connect(AgentId::new(1), 1);
        script.keep_leases(3_600_000 * 2);
        assert_eq!(enroll(&mut script, forced("web-01")), TAKEN);
    }

    #[test]
    fn agent_with_the_matching_key_is_not_replaced() {
        let mut script = Script::new();
        enroll(&mut script, enrollment("web-01"));
        script.pass(3_600_000);
        let agent = script.agent(AgentId::new(1));
        let right = key_hash("001", agent.name.as_str(), &agent.key.to_string());
        let same = EnrollAgent { key_hash: Some(ShortText::truncated(&right)), ..forced("web-01") };
        assert_eq!(enroll(&mut script, same), TAKEN);
        let other = EnrollAgent { key_hash: Some(ShortText::truncated("00")), ..forced("web-01") };
        assert_eq!(enroll(&mut script, other), enrolled(2, &[1]));
    }

    #[test]
    fn peer_can_enroll_again_after_a_lost_response() {
        let mut script = Script::new();
        let from = |peer: &str| EnrollAgent { registered_from: Some(ShortText::truncated(peer)), ..forced("web-01") };
        enroll(&mut script, from("10.0.0.5"));
        assert_eq!(enroll(&mut script, from("10.0.0.6")), TAKEN);
        assert_eq!(enroll(&mut script, from("10.0.0.5")), enrolled(2, &[1]));
    }

    #[test]
    fn only_a_retry_replaces_a_recent_unconnected_agent() {
        let from_peer = |name: &str| EnrollAgent {
            registered_from: Some(ShortText::truncated("10.0.0.5")),
            address: "10.0.0.5".parse().expect("an address"),
            ..forced(name)
        };
        let with_key = |script: &Script| {
            let agent = script.agent(AgentId::new(1));
            let hash = key_hash("001", agent.name.as_str(), &agent.key.to_string());
            EnrollAgent { key_hash: Some(ShortText::truncated(&hash)), ..from_peer("web-01") }
        };
        let mut earlier = Script::at_level(FeatureLevel::FIRST);
        enroll(&mut earlier, from_peer("web-01"));
        let mut script = earlier.clone();
        script.upgrade(FeatureLevel::NEWEST);
        let request = with_key(&script);
        assert_eq!(enroll(&mut script, request), Outcome::Refused(Refusal::DuplicateAddress(AgentId::new(1))));
        let other = enroll(&mut script, from_peer("web-02"));
        assert_eq!(other, Outcome::Refused(Refusal::DuplicateAddress(AgentId::new(1))), "another agent of this peer");
        assert_eq!(enroll(&mut script, from_peer("web-01")), enrolled(2, &[1]), "the response was lost");

        let request = with_key(&earlier);
        assert_eq!(enroll(&mut earlier.clone(), request), enrolled(2, &[1]), "as earlier versions apply it");
        assert_eq!(enroll(&mut earlier, from_peer("web-02")), enrolled(2, &[1]));
    }

    #[test]
    fn several_agents_may_share_a_network_but_no_single_address() {
        let at = |name: &str, address: &str| EnrollAgent {
            address: address.parse().expect("an address"),
            force: Force { registered_for: Millis::new(0), ..Force::enrollment_default() },
            ..enrollment(name)
        };
        let mut earlier = Script::at_level(FeatureLevel::FIRST);
        enroll(&mut earlier, at("web-01", "10.1.1.0/24"));
        let mut script = earlier.clone();
        assert_eq!(enroll(&mut earlier, at("web-02", "10.1.1.0/24")), enrolled(2, &[1]), "as earlier versions do");
        script.upgrade(FeatureLevel::NEWEST);
        assert_eq!(enroll(&mut script, at("web-02", "10.1.1.0/24")), enrolled(2, &[]));
        assert_eq!(enroll(&mut script, at("web-03", "10.1.1.3")), enrolled(3, &[]));
        assert_eq!(enroll(&mut script, at("web-04", "10.1.1.3")), enrolled(4, &[3]));
        script.remove(AgentId::new(1));
        let network = "10.1.1.0/24".parse().expect("an address");
        assert_eq!(script.control.agents().at_address(&network).map(|agent| agent.id), Some(AgentId::new(2)));
    }

    #[test]
    fn enrollment_does_not_replace_a_later_registration() {
        let mut script = Script::new();
        let arrived_at = |index| EnrollAgent {
            registered_from: Some(ShortText::truncated("10.0.0.5")),
            requested_at: Some(LogIndex::new(index)),
            force: Force { registered_for: Millis::new(0), ..Force::enrollment_default() },
            ..enrollment("web-01")
        };
        assert_eq!(enroll(&mut script, arrived_at(0)), enrolled(1, &[]));
        assert_eq!(enroll(&mut script, arrived_at(0)), TAKEN);
        assert_eq!(enroll(&mut script, arrived_at(1)), enrolled(2, &[1]));
        let longer = EnrollAgent { force: Force::enrollment_default(), ..arrived_at(2) };
        script.pass(3_600_000);
        let taken = Outcome::Refused(Refusal::DuplicateName(AgentId::new(2)));
        assert_eq!(enroll(&mut script, longer), taken);
    }

    #[test]
    fn enrollment_can_replace_by_name_and_by_address_at_once() {
        let mut script = Script::new();
        let at = |name: &str| EnrollAgent { address: "10.0.0.5".parse().expect("an address"), ..forced(name) };
        enroll(&mut script, at("web-01"));
        enroll(&mut script, enrollment("web-02"));
        script.pass(3_600_000);
        assert_eq!(enroll(&mut script, at("web-02")), enrolled(3, &[1, 2]));
        assert_eq!(script.control.agents().len(), 1);
    }

    #[test]
    fn enrollment_requires_existing_groups() {
        let mut script = Script::new();
        let web = vec!["web".parse().expect("a group name")];
        let change = EnrollAgent { groups: web.clone(), ..enrollment("web-01") };
        assert_eq!(enroll(&mut script, change.clone()), Outcome::Refused(Refusal::UnknownGroup));
        script.apply(Change::CreateGroup(web[0].clone()));
        assert_eq!(enroll(&mut script, change), enrolled(1, &[]));
        assert_eq!(script.control.agents().in_group(&web[0]).collect::<Vec<_>>(), [AgentId::new(1)]);
    }

    #[test]
    fn registration_age_check_can_be_disabled() {
        let mut script = Script::new();
        enroll(&mut script, enrollment("web-01"));
        let mut change = forced("web-01");
        change.force.registered_for = Millis::new(0);
        assert_eq!(enroll(&mut script, change), enrolled(2, &[1]));
    }

    #[test]
    fn replacement_by_a_machine_is_audited_from_level_12() {
        for (level, expected) in [(FeatureLevel::V0_7, None), (FeatureLevel::NEWEST, Some("001 by 002 from 10.0.0.5"))]
        {
            let mut script = Script::at_level(level);
            enroll(&mut script, enrollment("web-01"));
            script.pass(3_600_000);
            let request = EnrollAgent { registered_from: Some(ShortText::truncated("10.0.0.5")), ..forced("web-01") };
            assert_eq!(enroll(&mut script, request), enrolled(2, &[1]));
            let log = script.control.audit_log();
            let record = log.iter().find(|record| record.action() == "replace_agent");
            assert_eq!(record.map(|record| record.target.as_str()), expected);
            let agents = ["001", "002"].map(|id| AuditSubject::with_id(SubjectKind::Agent, id, Some("web-01")));
            assert!(record.is_none_or(|record| record.facts().unwrap().objects == agents));
        }
    }
}
