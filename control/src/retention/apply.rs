//! Removes the agents whose time is over, and changes the retention policies.

use std::collections::BTreeMap;

use crate::agent::{PerAgent, RETURN_WITHIN};
use crate::audit::AuditReport;
use crate::base::{Action, AgentId, AgentSet, GroupName, Millis, Refusal, Timer, Timestamp, UserName};
use crate::control::{ApplyContext, Control};
use crate::enrollment::RemoveAgents;
use crate::log::{Change, EndCause, Outcome};
use crate::retention::{RetentionChange, RetentionVerdict};

/// Largest number of agents that one entry removes, so that it does not delay others.
const BATCH: usize = 1_000;

/// Time until the next entry removes further agents.
const BATCH_INTERVAL: Millis = Millis::from_secs(1);

impl Control {
    pub(crate) fn change_retention(&mut self, change: &RetentionChange, context: &ApplyContext) -> Outcome {
        self.try_change_retention(change, context).map_or_else(Outcome::Refused, |()| Outcome::Done)
    }

    fn try_change_retention(&mut self, change: &RetentionChange, context: &ApplyContext) -> Result<(), Refusal> {
        // A policy can remove any agent, also one that joins the group later.
        if !context.permissions.scope(Action::AgentDelete).has_all_agents() {
            return Err(Refusal::Denied(Action::AgentDelete));
        }
        let next = match change {
            RetentionChange::Set(policy) => {
                if policy.group.as_ref().is_some_and(|group| !self.groups.contains_key(group)) {
                    return Err(Refusal::UnknownGroup);
                }
                self.reserve_work(context, || self.retention_cost())?;
                self.retention.set(policy.clone());
                context.now.plus(self.retention.check_interval())
            }
            RetentionChange::Remove(group) => {
                let is_removed = self.remove_retention(group.as_ref());
                return if is_removed { Ok(()) } else { Err(Refusal::UnknownRetention) };
            }
            RetentionChange::Confirm(group) => {
                let due = self.due_for_removal(context.now).remove(group).map_or(0, |agents| agents.len());
                if !self.retention.confirm(group.as_ref(), due, context.now) {
                    return Err(Refusal::UnknownRetention);
                }
                context.now.plus(BATCH_INTERVAL)
            }
        };
        self.check_retention_at(Some(self.retention.next_check().map_or(next, |known| known.min(next))));
        Ok(())
    }

    /// Removes the policy for this group. Returns `false` if there is none.
    pub(crate) fn remove_retention(&mut self, group: Option<&GroupName>) -> bool {
        let is_removed = self.retention.remove(group);
        if self.retention.is_empty() {
            self.check_retention_at(None);
        }
        is_removed
    }

    /// Returns the time before which no policy removes an agent. After the whole cluster was down, agents get some time
    /// to connect.
    pub fn removals_begin_at(&self, now: Timestamp) -> Timestamp {
        let running = self.nodes.values().filter(|node| node.lease_until.is_some_and(|until| until > now));
        let begin_at = running.map(|node| {
            let since = node.lease_changed_at.unwrap_or(node.started_at);
            // The first lease of a node follows no outage.
            let is_first = node.generation.get() == 1 && since == node.started_at;
            if is_first { since } else { since.plus(RETURN_WITHIN) }
        });
        begin_at.min().unwrap_or(now.plus(RETURN_WITHIN))
    }

    /// Removes the agents that are due, at most [`BATCH`] of them. The next entries remove the others.
    pub(crate) fn run_retention(&mut self, context: &mut ApplyContext) {
        self.retention.pause_if_late(context.now);
        let begins_at = self.removals_begin_at(context.now);
        if begins_at > context.now {
            return self.check_retention_at(Some(begins_at));
        }
        if self.group_rules.checked_agents().is_some() {
            // An agent may be about to join a group that retains it.
            return self.check_retention_at(Some(context.now.plus(BATCH_INTERVAL)));
        }
        let (agents, mut remaining, mut is_complete) = (self.agents.len(), BATCH, true);
        for (group, mut due) in self.due_for_removal(context.now) {
            let group = group.as_ref();
            match self.retention.decide(group, due.len(), agents, context.now) {
                RetentionVerdict::Wait => {}
                RetentionVerdict::Pause => self.audit_retention(group, due, Some(Refusal::RetentionPaused), context),
                RetentionVerdict::Remove => {
                    is_complete &= due.len() <= remaining;
                    due.truncate(remaining);
                    remaining -= due.len();
                    if !due.is_empty() {
                        self.audit_retention(group, due.clone(), None, context); // while the agents have their names
                    }
                    due.iter().for_each(|agent| self.remove_agent(*agent, EndCause::AgentRemoved, context));
                    self.retention.count_removed(group, due.len());
                }
            }
        }
        let interval = if is_complete { self.retention.check_interval() } else { BATCH_INTERVAL };
        self.check_retention_at(Some(context.now.plus(interval)));
    }

    /// Returns the agents whose time is over, by the group of their policy. An agent that installs a package is only away
    /// for some minutes.
    fn due_for_removal(&self, now: Timestamp) -> BTreeMap<Option<GroupName>, Vec<AgentId>> {
        let mut due: BTreeMap<_, Vec<AgentId>> = BTreeMap::new();
        let expiry_of = self.retention.expiries(&self.clock_jumps);
        let is_spared = |agent| self.is_installing(agent) || self.backlog.agents.contains(agent);
        for agent in self.agents.iter().filter(|agent| !is_spared(agent.id)) {
            if let Some(expiry) = expiry_of(agent).filter(|expiry| expiry.at <= now) {
                due.entry(expiry.state.policy.group.clone()).or_default().push(agent.id);
            }
        }
        due
    }

    /// Adds an audit record. The author is the policy.
    fn audit_retention(
        &mut self,
        group: Option<&GroupName>,
        agents: Vec<AgentId>,
        refusal: Option<Refusal>,
        context: &ApplyContext,
    ) {
        let done = || Outcome::Agents(PerAgent { done: agents.clone(), ..PerAgent::default() });
        let outcome = refusal.map_or_else(done, Outcome::Refused);
        let removal =
            RemoveAgents { agents: AgentSet::Only(agents), statuses: None, older_than: Millis::new(0), idle: None };
        let (author, removal) = (UserName::of_retention(group), Change::RemoveAgents(removal));
        self.record(AuditReport::of_change(&author, None, (&removal, &outcome), [self, self]), context);
    }

    fn check_retention_at(&mut self, at: Option<Timestamp>) {
        if let Some(due) = self.retention.next_check() {
            self.timers.clear(due, Timer::Retention);
        }
        self.retention.set_next_check(at);
        if let Some(due) = at {
            self.timers.set(due, Timer::Retention);
        }
    }
}

#[cfg(test)]
mod tests;
