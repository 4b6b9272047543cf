//! Machines that enroll again and continue their registration: they keep id, groups and history, and get a new key.
//!
//! A machine proves its identity with the hash of its former key, if its node accepts this. Otherwise an operator
//! approves the enrollment.

use std::net::IpAddr;
use std::sync::Arc;

use crate::agent::apply::selection::each_agent;
use crate::agent::{AddressPattern, Agent, PreviousKey, StatusCode};
use crate::audit::{AuditKind, AuditReport, AuditSubject, SubjectKind};
use crate::base::{Action, AgentId, Millis, Refusal, ShortText, Timestamp, UserName};
use crate::control::{ApplyContext, Control};
use crate::enrollment::apply::{first_groups, has_key};
use crate::enrollment::{ApproveEnrollment, EnrollAgent, Enrolled};
use crate::group_rule::GroupRules;
use crate::log::{EndCause, Event, Outcome};
use crate::security::Resource;

/// Time after a keepalive in which an approval has no effect. The former installation still runs, so another machine with
/// the same name must not replace it.
const IN_USE_FOR: Millis = Millis::from_secs(60);

impl Control {
    /// Permits the next enrollments with the names of these agents to continue their registrations.
    pub(crate) fn approve_enrollment(&mut self, approve: &ApproveEnrollment, context: &ApplyContext) -> Outcome {
        // The result is the same as if the author removed the agents and registered them again.
        let may_create = context.permissions.authorize(Action::AgentCreate, Resource::Nothing);
        let selected = may_create.and_then(|()| self.select_agents(&approve.agents, Action::AgentDelete, context));
        let selected = match selected {
            Ok(selected) => selected,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let until = (approve.valid_for > Millis::new(0)).then(|| context.now.plus(approve.valid_for));
        let from = approve.from.as_ref().filter(|from| until.is_some() && !from.is_any());
        Outcome::Agents(each_agent(selected, |id| {
            if id == AgentId::MANAGER {
                return Err(Refusal::Manager);
            }
            let is_known = self.agents.update(id, |agent| {
                agent.change_enrollment(|state| {
                    (state.approved_until, state.approved_from, state.previous_key) = (until, from.cloned(), None);
                });
                agent.revision = context.index;
            });
            if is_known { Ok(()) } else { Err(Refusal::UnknownAgent) }
        }))
    }

    /// Registers the new key of an agent that continues its registration. Returns `None` if the request is not from such
    /// an agent.
    pub(super) fn reenroll(
        &mut self,
        enroll: &EnrollAgent,
        context: &mut ApplyContext,
    ) -> Option<Result<Enrolled, Refusal>> {
        let id = self.continued(enroll, context.now)?;
        Some(self.continue_registration(id, enroll, context))
    }

    /// Registers the new key of an agent, and records the first use of an approval.
    pub(super) fn continue_registration(
        &mut self,
        id: AgentId,
        enroll: &EnrollAgent,
        context: &mut ApplyContext,
    ) -> Result<Enrolled, Refusal> {
        let uses_approval = |agent: &Arc<Agent>| {
            !agent.awaits_new_key() && !is_proven(agent, enroll) && is_approved(self, agent, enroll, context.now)
        };
        let is_first_use = self.agents.get(id).is_some_and(uses_approval);
        let enrolled = self.replace_key(id, enroll, context)?;
        if is_first_use {
            let peer = enroll.registered_from.as_ref();
            // Never alter these words: they are part of the state.
            let target = format!("{id} from {}", peer.map_or("an unknown address", ShortText::as_str));
            let machine = UserName::of_enrollment(&enroll.name);
            let mut report = AuditReport::new(AuditKind::Change, machine, "reenroll_agent", &target);
            report.facts.address = peer.cloned();
            let agent = AuditSubject::with_id(SubjectKind::Agent, id, Some(enroll.name.as_str()));
            self.record(report.with_object(agent), context);
        }
        Ok(enrolled)
    }

    /// Returns the agent whose registration the request continues.
    pub(super) fn continued(&self, enroll: &EnrollAgent, now: Timestamp) -> Option<AgentId> {
        let mut named = self.agents.named(&enroll.name).into_iter().chain(self.agents.renamed_from(&enroll.name));
        named.find(|agent| may_continue(self, agent, enroll, now)).map(|agent| agent.id)
    }

    pub(super) fn replace_key(
        &mut self,
        id: AgentId,
        enroll: &EnrollAgent,
        context: &mut ApplyContext,
    ) -> Result<Enrolled, Refusal> {
        self.check_groups(enroll)?;
        let replaced = self.conflict_at_address(enroll).filter(|other| *other != id);
        if let Some(replaced) = replaced {
            let agent = self.agents.get(replaced).expect("indexes contain registered agents only");
            if !self.is_replaceable(agent, enroll, context.now) {
                return Err(Refusal::DuplicateAddress(replaced));
            }
            self.replace_agent(replaced, id, enroll, context);
        }
        self.end_session(id, StatusCode::Silent, EndCause::AgentRemoved, context);
        self.agents.update(id, |agent| take_new_key(agent, enroll, &self.group_rules, context));
        context.events.push(Event::KeyReplaced { agent: id });
        Ok(Enrolled::new(id, replaced.into_iter().collect()))
    }

    /// Returns the renamed agents that conflict with an enrollment under their former names.
    ///
    /// Such a name is free. But while the agent is connected, the request is probably from a second machine with the same
    /// name. And if the request has the agent's key, it is from the agent, which must not be registered twice. Operators
    /// may register any free name.
    pub(super) fn renamed_conflicts(&self, enroll: &EnrollAgent) -> impl Iterator<Item = AgentId> {
        let conflicts = move |agent: &&Arc<Agent>| {
            enroll.registered_from.is_some() && (agent.is_connected() || has_key(agent, enroll))
        };
        self.agents.renamed_from(&enroll.name).filter(conflicts).map(|agent| agent.id)
    }
}

/// Returns whether the request continues the registration of this agent, which has the requested name.
fn may_continue(control: &Control, agent: &Agent, enroll: &EnrollAgent, now: Timestamp) -> bool {
    // The request may be a delayed earlier attempt: see `Control::is_replaceable`.
    let is_delayed = enroll.requested_at.is_some_and(|requested_at| agent.revision > requested_at);
    !is_delayed && (is_proven(agent, enroll) || is_approved(control, agent, enroll, now))
}

/// Returns whether the request has the agent's key, and this is enough. While the agent is connected, its key is in use.
fn is_proven(agent: &Agent, enroll: &EnrollAgent) -> bool {
    let had_key = || enroll.key_hash.as_ref().is_some_and(|hash| agent.had_key_hash(hash.as_str()));
    enroll.keeps_registration == Some(true) && !agent.is_connected() && (has_key(agent, enroll) || had_key())
}

/// Returns whether the agent's registration waits for a machine at another address, which an operator has approved. Until
/// the approval ends, the request cannot replace the agent either.
pub(crate) fn is_reserved(control: &Control, agent: &Agent, enroll: &EnrollAgent, now: Timestamp) -> bool {
    let is_valid = agent.approved_until().is_some_and(|until| now < until);
    is_valid && enroll.registered_from.is_some() && !is_from_approved_address(control, agent, enroll)
}

/// Returns whether the approval covers the machine's address. A name alone must not give access to secrets. So without an
/// approved address and without credentials, only the address of the last enrollment gets an agent with secrets.
fn is_from_approved_address(control: &Control, agent: &Agent, enroll: &EnrollAgent) -> bool {
    let Some(approved) = agent.approved_from() else {
        return enroll.is_anonymous != Some(true)
            || (agent.registered_from.is_some() && agent.registered_from == enroll.registered_from)
            || !agent.groups.iter().any(|group| control.group_rules.has_secrets(group));
    };
    let peer = enroll.registered_from.as_ref().and_then(|peer| peer.as_str().parse::<IpAddr>().ok());
    let approved = approved.as_str().parse::<AddressPattern>().ok();
    approved.zip(peer).is_some_and(|(approved, peer)| approved.admits(peer))
}

/// Returns whether an operator approved the enrollment. After the first request, only the same address can repeat it,
/// because the response may have been lost. An agent that lost its node still runs, until it is not expected any more.
fn is_approved(control: &Control, agent: &Agent, enroll: &EnrollAgent, now: Timestamp) -> bool {
    let is_valid = agent.approved_until().is_some_and(|until| now < until);
    let is_alive = agent.is_connected() && control.alive_until(agent, now).is_some_and(|at| now.since(at) < IN_USE_FOR);
    let is_in_use = is_alive || agent.return_by().is_some();
    let is_repeated = || agent.registered_from == enroll.registered_from && !agent.may_use_new_key_soon(now);
    let is_first_or_repeated = !agent.awaits_new_key() || is_repeated();
    is_valid && !is_in_use && is_first_or_repeated && is_from_approved_address(control, agent, enroll)
}

/// Replaces the key and the address. Manual groups, history and the time of the registration stay.
fn take_new_key(agent: &mut Agent, enroll: &EnrollAgent, rules: &GroupRules, context: &ApplyContext) {
    let (replaced_in, replaced_at) = (context.index, context.now);
    // If a response was lost, the agent still has the key before that one.
    let previous_key = match agent.previous_key().filter(|_| !has_key(agent, enroll)) {
        Some(previous) => PreviousKey { replaced_in, replaced_at, ..previous.clone() },
        None => PreviousKey { name: agent.own_name().clone(), key: agent.key.clone(), replaced_in, replaced_at },
    };
    let own_name = Some(&enroll.name).filter(|name| **name != agent.name).cloned();
    agent.change_enrollment(|state| (state.own_name, state.previous_key) = (own_name, Some(previous_key)));
    agent.key = enroll.key.clone();
    agent.note_further_key(context.index, context.level);
    agent.address = enroll.address.clone();
    agent.registered_from.clone_from(&enroll.registered_from);
    agent.counter = None; // a new installation counts its messages from the start
    agent.secrets = None; // it has no secret either
    agent.key_conflict = None;
    if enroll.is_anonymous == Some(true) {
        agent.mark_anonymous();
    }
    let (joined, mut awaited) = first_groups(enroll, rules);
    if agent.manual_group_count() == 0 {
        // A re-enrollment secret proves only that this is the same machine, so the agent continues to wait.
        awaited.extend(agent.awaited_groups().iter().cloned());
        awaited.sort_unstable();
        awaited.dedup();
        agent.set_awaited_groups(awaited);
    }
    rules.change_manual_groups(agent, context.index, &context.work, |groups| {
        if groups.is_empty() {
            for group in &joined {
                if !groups.contains(group) {
                    groups.push(group.clone());
                }
            }
        }
    });
}

#[cfg(test)]
mod tests;
