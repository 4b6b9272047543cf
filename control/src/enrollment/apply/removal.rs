//! Removes agents.

use crate::agent::apply::selection::each_agent;
use crate::agent::{Agent, Status};
use crate::base::{Action, AgentId, FeatureLevel, Refusal, Timestamp};
use crate::command::{Reason, Stage};
use crate::control::{ApplyContext, Control};
use crate::enrollment::RemoveAgents;
use crate::log::{EndCause, Event, Outcome};

impl Control {
    pub(crate) fn remove_agents(&mut self, remove: &RemoveAgents, context: &mut ApplyContext) -> Outcome {
        let selected = match self.select_agents(&remove.agents, Action::AgentDelete, context) {
            Ok(selected) => selected,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let removable = selected.0.iter().filter(|agent| self.removable(**agent, remove, context.now).is_ok());
        let costs = removable.map(|agent| self.removal_cost(*agent));
        if let Err(refusal) = self.reserve_agent_work(context, || self.total_cost(costs)) {
            return Outcome::Refused(refusal);
        }
        Outcome::Agents(each_agent(selected, |agent| {
            self.removable(agent, remove, context.now)?;
            self.remove_agent(agent, EndCause::AgentRemoved, context);
            Ok(())
        }))
    }

    fn removable(&self, agent: AgentId, remove: &RemoveAgents, now: Timestamp) -> Result<(), Refusal> {
        if agent == AgentId::MANAGER {
            return Err(Refusal::Manager);
        }
        let agent = self.agents.get(agent).ok_or(Refusal::UnknownAgent)?;
        let status = agent.status_at(self.level);
        let has_status = remove.statuses.as_ref().is_none_or(|statuses| statuses.contains(&status));
        if has_status && now.since(self.last_sign(agent, remove, now)) >= remove.older_than {
            Ok(())
        } else {
            Err(Refusal::NotEligible)
        }
    }

    /// Returns when the agent may have been seen last. For an agent that never connected, this is its registration.
    fn last_sign(&self, agent: &Agent, remove: &RemoveAgents, now: Timestamp) -> Timestamp {
        let is_idle = remove.idle.as_ref().is_some_and(|idle| idle.binary_search(&agent.id).is_ok());
        match (agent.status, &agent.session) {
            (Status::NeverConnected, _) => agent.registered_at,
            (_, Some(session)) if is_idle => agent.last_keepalive.unwrap_or_default().max(session.opened_at),
            _ => self.alive_until(agent, now).unwrap_or(agent.registered_at),
        }
    }

    pub(crate) fn remove_agent(&mut self, id: AgentId, cause: EndCause, context: &mut ApplyContext) {
        let Some(agent) = self.agents.remove(id) else { return };
        if self.level >= FeatureLevel::V0_6 {
            self.removed_agents.push(agent.as_ref().into());
        }
        self.release_agent(id);
        self.end_queue(id, Stage::Cancelled, &Reason::AgentRemoved, context);
        self.end_responses(id, context);
        self.end_waiting_for(id, context);
        if let Some(session) = &agent.session {
            context.events.push(Event::SessionEnded { agent: id, node: session.node, epoch: session.epoch, cause });
        }
        context.events.push(Event::AgentRemoved { agent: id });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::PerAgent;
    use crate::base::{AgentSet, FeatureLevel, Millis};
    use crate::log::Change;
    use crate::testing::Script;

    fn remove(script: &mut Script, agents: AgentSet, statuses: Option<Vec<Status>>, older_than: u64) -> PerAgent {
        let older_than = Millis::new(older_than);
        match script.apply(Change::RemoveAgents(RemoveAgents { agents, statuses, older_than, idle: None })) {
            Outcome::Agents(result) => result,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_agent_is_removed_or_refused_individually() {
        let mut script = Script::new();
        let agent = script.enroll();
        let unknown = AgentId::new(99);
        let set = AgentSet::Only(vec![unknown, agent, AgentId::MANAGER, agent]);
        let result = remove(&mut script, set, None, 0);
        assert_eq!(result.done, [agent]);
        let refused: Vec<_> = result.refused.iter().map(|refused| (refused.agent, refused.refusal)).collect();
        assert_eq!(refused, [(AgentId::MANAGER, Refusal::Manager), (unknown, Refusal::UnknownAgent)]);
    }

    #[test]
    fn status_filter_depends_on_the_feature_level() {
        for (level, is_pending) in [
            (FeatureLevel::SECURITY_HARDENING, false),
            (FeatureLevel::WAZUH_COMPATIBILITY, true),
            (FeatureLevel::FLEET_MAINTENANCE, true),
            (FeatureLevel::MANAGER_HOSTS, false),
        ] {
            let mut script = Script::at_level(level);
            script.node(1);
            let (agent, _) = script.connected(1); // its keepalive has no system
            let removed = remove(&mut script, AgentSet::All, Some(vec![Status::Pending]), 0).done;
            assert_eq!(removed.contains(&agent), is_pending, "level {level}");
        }
    }

    #[test]
    fn removal_conditions_are_checked_at_apply_time() {
        let mut script = Script::new();
        script.node(1);
        let (active, _) = script.connected(1);
        let young = script.enroll();
        let statuses = Some(vec![Status::NeverConnected]);
        assert_eq!(remove(&mut script, AgentSet::All, statuses.clone(), 60_000).done, []);
        script.keep_leases(60_000);
        let result = remove(&mut script, AgentSet::All, statuses, 60_000);
        assert_eq!((result.done, result.refused[0].agent), (vec![young], active));
    }

    #[test]
    fn removal_affects_only_permitted_agents() {
        let mut script = Script::initialized();
        let [mine, other] = [script.enroll(), script.enroll()];
        script.user_with("ops", &[("allow", &["agent:delete"], &["agent:id:001"])]);
        let by_ops = |script: &mut Script, agents| {
            let remove = RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None };
            script.apply_by("ops", Change::RemoveAgents(remove))
        };
        let denied = Refusal::Denied(Action::AgentDelete);
        assert_eq!(by_ops(&mut script, AgentSet::Only(vec![other])), Outcome::Refused(denied));
        let nothing = Outcome::Agents(PerAgent::default());
        assert_eq!(by_ops(&mut script, AgentSet::Among(vec![other])), nothing);
        let done = PerAgent { done: vec![mine], ..PerAgent::default() };
        assert_eq!(by_ops(&mut script, AgentSet::All), Outcome::Agents(done));
        assert!(script.control.agents().get(other).is_some());
    }

    #[test]
    fn removal_ends_the_session_and_notifies_the_owner() {
        let mut script = Script::new();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        script.remove(agent);
        let cause = EndCause::AgentRemoved;
        let node = crate::testing::node(1);
        assert!(script.events.contains(&Event::SessionEnded { agent, node, epoch, cause }));
        assert!(script.events.contains(&Event::AgentRemoved { agent }));
        assert_eq!(script.keepalive(agent, epoch), Err(Refusal::UnknownAgent));
    }
}
