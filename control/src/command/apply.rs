//! Issues commands. The agents are selected from the state at the log index of the command.

mod canaries;
mod configuration;
mod daemons;
mod delivery;
mod evidence;
mod kind_search;
mod legacy_restarts;
mod package_download;
mod postponed;
mod restart;
mod restart_grace;
mod rollout;
mod staged_command;
mod task_offer;
mod triggered_response;
mod upgrade;
mod windows;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::agent::apply::selection::{SelectedAgents, sorted};
use crate::agent::{Agent, RefusedAgent, Status};
use crate::base::{
    Action, AgentId, AgentSet, AgentVersion, CommandId, FeatureLevel, GroupName, NodeName, Refusal, Selector, Shared,
};
use crate::command::{
    ActiveResponse, Command, CommandHead, CommandKind, Deliveries, Delivery, IssueCommand, Issued, Offline, Payload,
    RollOut, Rollout, RolloutPlan, RolloutState,
};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::security::{Permissions, Resource};

/// First version of agents that execute `force_reconnect`.
const RECONNECTS_SINCE: AgentVersion = AgentVersion::new(4, 3, 0);

impl Control {
    pub(crate) fn issue_command(&mut self, issue: &IssueCommand, context: &mut ApplyContext) -> Outcome {
        let outcome = self.issue(issue, None, context);
        // An analysis daemon needs no list of the agents, and there may be many of these commands.
        if issue.triggered.is_some() { outcome.summarized() } else { outcome }
    }

    /// Issues a command. Without a plan, all its deliveries are queued at once.
    pub(crate) fn issue(
        &mut self,
        issue: &IssueCommand,
        plan: Option<RolloutPlan>,
        context: &mut ApplyContext,
    ) -> Outcome {
        let mut selected = match self.targets_of(issue, plan.as_ref(), context) {
            Ok(split) => split,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let wanted = match self.count_wanted(issue, &selected, context) {
            Ok(wanted) => wanted.max(issue.selected.unwrap_or(0) as usize),
            Err(refusal) => return Outcome::Refused(refusal),
        };
        if let Err(refusal) = self.reserve_calendar(plan.as_ref(), &selected.0, context) {
            return Outcome::Refused(refusal);
        }
        let plan = match plan.map(|plan| self.fit_to_windows(plan, &mut selected)).transpose() {
            Ok(plan) => plan,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let triggered = match self.response_within_shares(issue, &mut selected) {
            Ok(triggered) => triggered,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let (targets, refused) = selected;
        let capacity = if self.is_record_of_delivery(issue) {
            self.commands.free_finished_responses(targets.len());
            Ok(())
        } else if let Some(response) = &triggered {
            self.commands.free_capacity_for_response(response, targets.len())
        } else {
            let checked = self.commands.check_capacity(issue.issuer.as_ref(), plan.as_ref(), targets.len());
            let checked = checked.and_then(|()| self.check_delivery_quota(targets.len(), &context.permissions));
            let checked = checked.and_then(|()| self.check_response_quota(issue, &context.permissions));
            checked.map(|()| self.forget_old_commands(targets.len()))
        };
        if let Err(refusal) = capacity {
            return Outcome::Refused(refusal);
        }
        let id = CommandId::new(context.index.get());
        let (selector, listed) = issue.selector.without_ids();
        let payload = match (&issue.active_response, triggered, &issue.upgrade) {
            (Some(program), Some(response), _) => Payload::Triggered { program: program.clone(), response },
            (Some(program), None, _) => {
                Payload::ActiveResponse { program: program.clone(), bytes: self.response_bytes(issue) }
            }
            (None, _, Some(package)) => Payload::Upgrade {
                package: package.clone(),
                first_task: self.commands.reserve_tasks(targets.len()),
                canaries: self.upgrade_canaries(package, plan),
            },
            (None, _, None) if issue.kind == CommandKind::Reconnect => Payload::Reconnect,
            (None, _, None) => Payload::Restart,
        };
        let head = CommandHead {
            id,
            payload,
            selector: Shared::new(selector),
            issuer: issue.issuer.clone(),
            issued_at: context.now,
            send_before: plan.map_or(context.now.plus(issue.send_within), |plan| plan.deadline),
            revision: context.index,
            rollout: plan.map(Rollout::new),
            state: RolloutState::default(),
            listed,
            skipped: u32::try_from(wanted.saturating_sub(targets.len())).unwrap_or(u32::MAX),
            cancelled_by: None,
        };
        debug_assert_eq!(head.kind(), issue.kind, "`targets_of` refuses options of another kind");
        let first_task = head.first_task();
        let is_direct = head.is_sent_directly();
        let format = issue.triggered.as_ref().and_then(|response| response.format);
        let deliveries = if let Some(plan) = plan {
            context.events.reserve_exact(plan.first_step_size(targets.len(), context.now)); // one allocation for all
            Deliveries::all(&targets, Delivery::held(context.now, context.index))
        } else if let Some(direct) = issue.direct.filter(|_| issue.triggered.is_some()) {
            Deliveries::all(&targets, Delivery::direct(direct, format, context.now, context.index))
        } else if is_direct {
            targets.iter().map(|agent| (*agent, self.response_delivery(*agent, id, format, context))).collect()
        } else {
            self.enqueue_all(&targets, id, issue.kind, context)
        };
        self.commands.insert(Command::new(head, deliveries), context.now);
        context.concerned.insert(id);
        Outcome::Issued(Issued { command: id, targets, refused, first_task })
    }

    /// Returns the value of [`IssueCommand::selected`] for a command whose selector is not narrowed yet. It is `None` if the
    /// command would be refused, or the feature level does not count these agents.
    pub fn count_selected(
        &self,
        issue: &IssueCommand,
        plan: Option<&RolloutPlan>,
        permissions: &Permissions,
    ) -> Option<u32> {
        let mut context = ApplyContext::new(self.index, self.clock, self.level);
        context.set_permissions(permissions.clone());
        let wanted = self.count_wanted(issue, &self.targets_of(issue, plan, &context).ok()?, &context).ok()?;
        u32::try_from(wanted).ok().filter(|wanted| *wanted > 0)
    }

    /// Returns the number of agents that a user has selected and that need the command, whether they can get it or not.
    fn count_wanted(
        &self,
        issue: &IssueCommand,
        (targets, refused): &SelectedAgents,
        context: &ApplyContext,
    ) -> Result<usize, Refusal> {
        if self.level < FeatureLevel::V0_8 || issue.triggered.is_some() {
            return Ok(0);
        }
        let count = |refused: &[RefusedAgent]| {
            refused.iter().filter(|refused| !matches!(refused.refusal, Refusal::Manager | Refusal::NotOlder)).count()
        };
        let has_all = || context.permissions.scope(issue.kind.action()).has_all_agents();
        match &issue.selector {
            Selector::Agents(_) => Ok(targets.len() + count(refused)),
            Selector::All if issue.upgrade.is_none() && has_all() => Ok(self.agents.len()),
            // These selectors leave out offline agents without a refusal.
            _ => {
                let (mut all, denied) = self.targets(issue, Offline::Wait, context)?;
                if let Some(upgrade) = &issue.upgrade {
                    let refusal = |id: AgentId| upgrade.refusal(&self.agents.get(id)?.info, self.level);
                    all.retain(|id| refusal(*id) != Some(Refusal::NotOlder));
                }
                Ok(all.len() + count(&denied))
            }
        }
    }

    /// Returns the agents that the command would be for if its author issued it now. Also returns refusals for the
    /// other agents that the request names. Both lists are in order of ids. The state does not change.
    ///
    /// # Errors If the command as a whole would be refused.
    pub fn preview_targets(&self, roll_out: &RollOut, permissions: &Permissions) -> Result<SelectedAgents, Refusal> {
        roll_out.plan.check_deadline(self.clock)?;
        let mut context = ApplyContext::new(self.index, self.clock, self.level);
        context.set_permissions(permissions.clone());
        let mut selected = self.targets_of(&roll_out.issue, Some(&roll_out.plan), &context)?;
        self.reserve_calendar(Some(&roll_out.plan), &selected.0, &context)?;
        self.fit_to_windows(roll_out.plan, &mut selected)?;
        self.commands.check_capacity(roll_out.issue.issuer.as_ref(), Some(&roll_out.plan), selected.0.len())?;
        self.check_delivery_quota(selected.0.len(), permissions)?;
        self.check_response_quota(&roll_out.issue, permissions)?;
        Ok(selected)
    }

    fn targets_of(
        &self,
        issue: &IssueCommand,
        plan: Option<&RolloutPlan>,
        context: &ApplyContext,
    ) -> Result<SelectedAgents, Refusal> {
        let offline = plan.map_or(Offline::Fail, |plan| plan.offline);
        if let Some(response) = &issue.triggered {
            return match (issue.kind, &issue.active_response, &issue.upgrade, plan) {
                (CommandKind::ActiveResponse, Some(program), None, None) => match &issue.selector {
                    Selector::Agents(ids) if self.is_record_of_delivery(issue) && !ids.is_empty() => {
                        Ok((sorted(ids), Vec::new()))
                    }
                    selector => self.triggered_targets(selector, program, response),
                },
                _ => Err(Refusal::Incomplete),
            };
        }
        match (issue.kind, &issue.active_response, &issue.upgrade) {
            (CommandKind::ActiveResponse, Some(response), None) => self.responders(issue, offline, response, context),
            (CommandKind::Upgrade, None, Some(upgrade)) => self.upgradable(issue, offline, upgrade, context),
            (CommandKind::Restart | CommandKind::Reconnect, None, None) => self.targets(issue, offline, context),
            _ => Err(Refusal::Incomplete),
        }
    }

    /// Returns the agents that can receive an active response. If the request selects all agents, the others are listed
    /// as refused. The manager is skipped (`docs/internals/wazuh-api.md`, section 2.15).
    fn responders(
        &self,
        issue: &IssueCommand,
        offline: Offline,
        response: &ActiveResponse,
        context: &ApplyContext,
    ) -> Result<SelectedAgents, Refusal> {
        let scope = context.permissions.scope(issue.kind.action());
        let (candidates, mut refused) = match &issue.selector {
            Selector::All if !scope.has_no_agent() => {
                let (all, _) = self.select_agents(&AgentSet::All, scope.action(), context)?;
                self.split(all, issue.kind, offline, Vec::new())
            }
            _ => self.targets(issue, offline, context)?,
        };
        refused.retain(|refused| refused.refusal != Refusal::Manager);
        let mut targets = Vec::with_capacity(candidates.len());
        let is_undefined = (!response.is_defined(&self.ar_conf)).then_some(Refusal::UnknownResponse);
        let has_no_program = response.program(&self.ar_conf).err();
        for agent in candidates {
            let refusal = if self.gets_tasks(agent) {
                has_no_program
            } else {
                is_undefined.or_else(|| (!self.has_known_version(agent)).then_some(Refusal::UnknownVersion))
            };
            match refusal {
                None => targets.push(agent),
                Some(refusal) => refused.push(RefusedAgent { agent, refusal }),
            }
        }
        refused.sort_unstable_by_key(|refused| refused.agent);
        Ok((targets, refused))
    }

    /// Checks whether the agent's newest session was a polling one. Such an agent runs Wazuh 5.x, and gets commands as tasks.
    pub(crate) fn gets_tasks(&self, agent: AgentId) -> bool {
        self.agents.get(agent).is_some_and(|agent| agent.polling.is_some())
    }

    fn has_known_version(&self, agent: AgentId) -> bool {
        let version = self.agents.get(agent).and_then(|agent| agent.info.version.as_ref());
        version.is_some_and(|version| version.as_str().parse::<AgentVersion>().is_ok())
    }

    /// Returns the command's target agents, and a refusal for each listed agent that cannot be a target. Both lists are sorted by
    /// id.
    ///
    /// Permissions are checked first, so a refusal tells the author nothing about groups, nodes or agents that the author may not
    /// see.
    pub(crate) fn targets(
        &self,
        issue: &IssueCommand,
        offline: Offline,
        context: &ApplyContext,
    ) -> Result<SelectedAgents, Refusal> {
        let scope = context.permissions.scope(issue.kind.action());
        if scope.has_no_agent() {
            return Err(Refusal::Denied(scope.action())); // the command is not stored
        }
        let (mut targets, refused) = match &issue.selector {
            Selector::All => {
                return Ok((self.in_scope(self.all_targets(issue.kind, offline), &scope, context)?, Vec::new()));
            }
            Selector::Among(ids) => (self.in_scope(sorted(ids), &scope, context)?, Vec::new()),
            Selector::Group(name) => {
                self.allowed_of(self.members_of(std::slice::from_ref(name), context)?, &scope, context)?
            }
            Selector::Groups(names) => self.allowed_of(self.members_of(names, context)?, &scope, context)?,
            Selector::Node(name) => {
                self.allowed_of(self.sessions_on(std::slice::from_ref(name), &context.permissions)?, &scope, context)?
            }
            Selector::Nodes(names) => {
                self.allowed_of(self.sessions_on(names, &context.permissions)?, &scope, context)?
            }
            Selector::Agents(ids) => {
                let (allowed, refused) = self.allowed_of(sorted(ids), &scope, context)?;
                return Ok(self.split(allowed, issue.kind, offline, refused));
            }
        };
        let is_target = |agent: &Arc<Agent>| self.command_refusal(agent, issue.kind, offline).is_none();
        targets.retain(|id| self.agents.get(*id).is_some_and(is_target));
        Ok((targets, refused))
    }

    /// Returns all agents that can be the target of a command, in order of their ids.
    fn all_targets(&self, kind: CommandKind, offline: Offline) -> Vec<AgentId> {
        if offline != Offline::Wait && !self.needs_recent_version(kind) {
            // The indexes save a cache miss for each active agent.
            let moved = self.agents.pending_with_session().filter(|agent| self.takes_commands(agent));
            let mut targets: Vec<AgentId> = self.agents.active().chain(moved.map(|agent| agent.id)).collect();
            targets.sort(); // it merges the runs, which are in order
            return targets;
        }
        let is_target = |agent: &&Arc<Agent>| self.command_refusal(agent, kind, offline).is_none();
        self.agents.iter().filter(is_target).map(|agent| agent.id).collect()
    }

    /// Checks whether an agent is a target of commands that do not wait for offline agents. An agent that has just moved counts
    /// too. Otherwise a command for the fleet would miss every agent that has changed its node since its last keepalive.
    pub fn takes_commands(&self, agent: &Agent) -> bool {
        agent.status == Status::Active || (self.level >= FeatureLevel::V0_5 && agent.has_just_moved())
    }

    fn needs_recent_version(&self, kind: CommandKind) -> bool {
        kind == CommandKind::Reconnect && self.level >= FeatureLevel::WAZUH_COMPATIBILITY
    }

    /// Returns the members of these groups that the author may read, without duplicates.
    fn members_of(&self, groups: &[GroupName], context: &ApplyContext) -> Result<Vec<AgentId>, Refusal> {
        let readable = context.permissions.scope(Action::AgentRead);
        let mut members = Vec::new();
        for name in each_once(groups) {
            context.permissions.authorize(Action::GroupRead, Resource::Group(name))?;
            self.group(name).ok_or(Refusal::UnknownGroup)?;
            members.extend(self.agents.in_group(name));
        }
        self.in_scope(if groups.len() > 1 { sorted(&members) } else { members }, &readable, context)
    }

    /// Returns the agents with a session on one of these nodes, without duplicates. Disconnected agents have no node.
    fn sessions_on(&self, nodes: &[NodeName], permissions: &Permissions) -> Result<Vec<AgentId>, Refusal> {
        let mut agents = Vec::new();
        for name in each_once(nodes) {
            permissions.authorize(Action::ClusterRead, Resource::Node(name))?;
            let node = self.node_named(name).ok_or(Refusal::UnknownNode)?;
            agents.extend(self.agents.with_session_on(node.id));
        }
        Ok(if nodes.len() > 1 { sorted(&agents) } else { agents })
    }

    fn split(
        &self,
        ids: Vec<AgentId>,
        kind: CommandKind,
        offline: Offline,
        mut refused: Vec<RefusedAgent>,
    ) -> SelectedAgents {
        let mut targets = Vec::new();
        for agent in ids {
            let refusal = match self.agents.get(agent) {
                _ if agent == AgentId::MANAGER => Refusal::Manager,
                None => Refusal::UnknownAgent,
                Some(record) => match self.command_refusal(record, kind, offline) {
                    Some(refusal) => refusal,
                    None => {
                        targets.push(agent);
                        continue;
                    }
                },
            };
            refused.push(RefusedAgent { agent, refusal });
        }
        refused.sort_unstable_by_key(|refused| refused.agent);
        (targets, refused)
    }

    /// Returns the reason why an agent cannot be the target of a command, if there is one.
    ///
    /// Agents before 4.3 do not know `force_reconnect` and do not reply to it. Their other commands would wait until the
    /// time for evidence ends. An agent without a known version gets the command.
    fn command_refusal(&self, agent: &Agent, kind: CommandKind, offline: Offline) -> Option<Refusal> {
        if offline != Offline::Wait && !self.takes_commands(agent) {
            return Some(Refusal::NotActive);
        }
        let is_checked = self.needs_recent_version(kind);
        let version = agent.info.version.as_ref().filter(|_| is_checked)?.as_str().parse::<AgentVersion>().ok()?;
        (version < RECONNECTS_SINCE).then_some(Refusal::TooOldForCommand)
    }
}

/// Returns the names in order, without duplicates, because the following steps have a cost per name.
fn each_once<T: Ord>(names: &[T]) -> BTreeSet<&T> {
    names.iter().collect()
}

#[cfg(test)]
mod tests;
