//! Groups and their members.

mod agent_conf;
mod file;
mod lost_files;
mod outstanding_files;
mod purge;
mod secrets;
mod staging;
mod undo;
mod untested;
mod version;

use std::collections::BTreeSet;

use crate::agent::apply::selection::{SelectedAgents, each_agent, select_groups, sorted};
use crate::agent::{Agent, PerAgent};
use crate::base::{Action, AgentId, AgentSet, GroupName, GroupRuleRefusal, Refusal};
use crate::control::{ApplyContext, Control};
use crate::group::apply::undo::remember_groups;
use crate::group::{
    AssignGroup, GROUPS_LIMIT, Group, LeaveGroups, PerGroup, RefusedGroup, RemoveGroups, UnassignGroup,
};
use crate::group_rule::GroupRules;
use crate::log::Outcome;
use crate::security::Resource;

impl Control {
    pub(crate) fn create_group(&mut self, name: &GroupName, context: &ApplyContext) -> Outcome {
        let taken = self.groups.contains_key(name) || name.as_str().eq_ignore_ascii_case("default");
        if taken {
            return Outcome::Refused(Refusal::GroupExists);
        }
        if let Err(refusal) = self.check_group_quota(std::slice::from_ref(name), context) {
            return Outcome::Refused(refusal);
        }
        let group = Group::new(name.clone(), self.share_owner(context), context.at());
        self.insert_group(group);
        self.add_agent_confs([name.clone()], context);
        Outcome::Done
    }

    pub(crate) fn remove_groups(&mut self, remove: &RemoveGroups, context: &mut ApplyContext) -> Outcome {
        let default = GroupName::default_group();
        let all = || self.groups.keys().filter(|name| **name != default).cloned().collect();
        let (selected, refused) =
            match select_groups(remove.groups.clone(), all, &context.permissions.scope(Action::GroupDelete)) {
                Ok(selected) => selected,
                Err(refusal) => return Outcome::Refused(refusal),
            };
        if let Err(refusal) = self.reserve_agent_work(context, || self.group_removal_cost(&selected)) {
            return Outcome::Refused(refusal);
        }
        let mut removed = BTreeSet::new();
        let mut result = PerGroup { done: Vec::new(), refused };
        for group in selected {
            if group != default && self.retention.get(Some(&group)).is_some() {
                // Whether the policy protects an agent depends on the groups that the agent still has.
                self.remove_members(&std::mem::take(&mut removed), context);
            }
            if group == default {
                result.refused.push(RefusedGroup { group, refusal: Refusal::GroupReserved });
            } else if self.has_protected_members(&group) {
                result.refused.push(RefusedGroup { group, refusal: Refusal::GroupRetained });
            } else if self.take_group(&group).is_none() {
                result.refused.push(RefusedGroup { group, refusal: Refusal::UnknownGroup });
            } else {
                self.files.remove_group(&group);
                self.remove_versions(&group, context);
                self.remove_retention(Some(&group));
                self.remove_windows(&group);
                self.group_rules.remove_group(&group, context.now);
                self.note_secrets(&group, context);
                removed.insert(group.clone());
                result.done.push(group);
            }
        }
        self.remove_members(&removed, context);
        Outcome::Groups(result)
    }

    /// Takes all agents out of removed groups, with one update for each agent.
    fn remove_members(&mut self, removed: &BTreeSet<GroupName>, context: &ApplyContext) {
        let members: Vec<_> = removed.iter().flat_map(|group| self.agents.in_group(group)).collect();
        if !members.is_empty() {
            self.note_changed_bundles();
        }
        for member in sorted(&members) {
            self.agents.update(member, |agent| leave(agent, |own| removed.contains(own), &self.group_rules, context));
        }
    }

    /// Returns whether a retention policy could remove members of this group earlier without the group.
    fn has_protected_members(&self, group: &GroupName) -> bool {
        let mut members = self.agents.in_group(group).filter_map(|id| self.agents.get(id));
        let is_protected =
            |agent: &Agent| self.retention.protects(group, agent, self.group_rules.fallback_group(agent));
        self.retention.get(Some(group)).is_some() && members.any(|agent| is_protected(agent))
    }

    pub(crate) fn assign_group(&mut self, assign: &AssignGroup, context: &ApplyContext) -> Outcome {
        let selected = match self.members_to_be(&assign.agents, &assign.group, context) {
            Ok(selected) => selected,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let is_member = |id: &AgentId| self.agents.get(*id).is_some_and(|agent| agent.is_trusted_member(&assign.group));
        let changed = selected.0.iter().copied().filter(|id| assign.replace || !is_member(id));
        if let Err(refusal) = self.reserve_updates(changed, context) {
            return Outcome::Refused(refusal);
        }
        let assignable = context.permissions.scope(Action::GroupModifyAssignments);
        let level = self.level;
        Outcome::Agents(each_agent(selected, |id| {
            let agent = self.registered(id)?;
            let is_kept = |group: &GroupName| *group == assign.group || assignable.allows(Resource::Group(group));
            if assign.replace && !agent.manual_groups().all(is_kept) {
                return Err(Refusal::GroupsProtected);
            }
            if !assign.replace && agent.is_trusted_member(&assign.group) {
                return Err(Refusal::AlreadyMember);
            }
            if !assign.replace && agent.groups.len() >= GROUPS_LIMIT && !agent.groups.contains(&assign.group) {
                return Err(Refusal::TooManyGroups);
            }
            self.agents.update(id, |agent| {
                remember_groups(agent, level, context);
                self.group_rules.change_manual_groups(agent, context.index, &context.work, |groups| {
                    if assign.replace {
                        groups.clear();
                    }
                    // A member on its own word keeps the order of its groups.
                    if !groups.contains(&assign.group) {
                        groups.push(assign.group.clone());
                    }
                });
                agent.note_assignment(&assign.group);
            });
            Ok(())
        }))
    }

    pub(crate) fn unassign_group(&mut self, unassign: &UnassignGroup, context: &ApplyContext) -> Outcome {
        let selected = match self.members_to_be(&unassign.agents, &unassign.group, context) {
            Ok(selected) => selected,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let members = self.agents.in_group(&unassign.group).filter(|id| selected.0.binary_search(id).is_ok());
        if let Err(refusal) = self.reserve_updates(members, context) {
            return Outcome::Refused(refusal);
        }
        let mut fell_back = Vec::new();
        let result = each_agent(selected, |agent| {
            let is_last = self.registered(agent)?.manual_group_count() == 1;
            self.leave_group(agent, &unassign.group, context)?;
            let is_in_default = self.registered(agent)?.is_manual_member(&GroupName::default_group());
            fell_back.extend((is_last && is_in_default).then_some(agent));
            Ok(())
        });
        Outcome::Agents(PerAgent { fell_back, ..result })
    }

    /// Returns the agents of a set whose membership in the group the author may change. Permissions are checked first,
    /// so an author without them does not learn whether the group exists.
    fn members_to_be(
        &self,
        set: &AgentSet,
        group: &GroupName,
        context: &ApplyContext,
    ) -> Result<SelectedAgents, Refusal> {
        context.permissions.authorize(Action::GroupModifyAssignments, Resource::Group(group))?;
        let selected = self.select_agents(set, Action::AgentModifyGroup, context)?;
        if self.groups.contains_key(group) { Ok(selected) } else { Err(Refusal::UnknownGroup) }
    }

    /// Removes an agent from several groups. The default group is the last one, because the agent may enter it when it
    /// leaves the others.
    pub(crate) fn leave_groups(&mut self, leave: &LeaveGroups, context: &ApplyContext) -> Outcome {
        let left = self
            .allowed_of(vec![leave.agent], &context.permissions.scope(Action::AgentModifyGroup), context)
            .and_then(|_| {
                let own = || {
                    self.agents.get(leave.agent).into_iter().flat_map(|agent| agent.manual_groups()).cloned().collect()
                };
                let selected = select_groups(
                    leave.groups.clone(),
                    own,
                    &context.permissions.scope(Action::GroupModifyAssignments),
                )?;
                self.registered(leave.agent).map(|_| selected)
            });
        let (mut groups, refused) = match left {
            Ok(selected) => selected,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let default = GroupName::default_group();
        groups.sort_by_key(|group| *group == default);
        let mut result = PerGroup { done: Vec::new(), refused };
        for group in groups {
            let known = if self.groups.contains_key(&group) { Ok(()) } else { Err(Refusal::UnknownGroup) };
            match known.and_then(|()| self.leave_group(leave.agent, &group, context)) {
                Ok(()) => result.done.push(group),
                Err(refusal) => result.refused.push(RefusedGroup { group, refusal }),
            }
        }
        Outcome::Groups(result)
    }

    fn leave_group(&mut self, id: AgentId, group: &GroupName, context: &ApplyContext) -> Result<(), Refusal> {
        let agent = self.agents.get(id).ok_or(Refusal::UnknownAgent)?;
        if agent.automatic_groups().contains(group) {
            return Err(GroupRuleRefusal::AutomaticMember.into());
        }
        if agent.awaited_groups().contains(group) && !group.is_default() {
            let others = agent.awaited_groups().iter().filter(|awaited| *awaited != group).cloned().collect();
            self.agents.update(id, |agent| {
                agent.set_awaited_groups(others);
                agent.revision = context.index;
            });
            return Ok(());
        }
        if !agent.groups.contains(group) {
            return Err(Refusal::NotMember);
        }
        if agent.manual_group_count() == 1 && *group == GroupName::default_group() {
            return Err(Refusal::OnlyDefault);
        }
        let level = self.level;
        self.agents.update(id, |agent| {
            remember_groups(agent, level, context);
            leave(agent, |own| own == group, &self.group_rules, context);
        });
        Ok(())
    }

    fn registered(&self, id: AgentId) -> Result<&Agent, Refusal> {
        if id == AgentId::MANAGER {
            return Err(Refusal::Manager);
        }
        self.agents.get(id).map(|agent| &**agent).ok_or(Refusal::UnknownAgent)
    }
}

/// Ends manual memberships, and updates the automatic groups. An agent that loses its last manual group enters its
/// fallback group.
fn leave(agent: &mut Agent, is_left: impl Fn(&GroupName) -> bool, rules: &GroupRules, context: &ApplyContext) {
    let fallback = rules.fallback_group(agent);
    rules.change_manual_groups(agent, context.index, &context.work, |groups| {
        let had_groups = !groups.is_empty();
        groups.retain(|own| !is_left(own));
        if had_groups && groups.is_empty() {
            groups.extend(fallback);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::RefusedAgent;
    use crate::log::Change;
    use crate::testing::Script;

    fn name(text: &str) -> GroupName {
        text.parse().expect("a group name")
    }

    fn assign(script: &mut Script, agent: AgentId, group: &str, replace: bool) -> Outcome {
        let agents = AgentSet::Only(vec![agent]);
        script.apply(Change::AssignGroup(AssignGroup { agents, group: name(group), replace }))
    }

    fn groups(script: &Script, agent: AgentId) -> Vec<String> {
        script.agent(agent).groups.iter().map(GroupName::to_string).collect()
    }

    fn done(agent: AgentId) -> Outcome {
        Outcome::Agents(PerAgent { done: vec![agent], ..PerAgent::default() })
    }

    fn no(agent: AgentId, refusal: Refusal) -> Outcome {
        Outcome::Agents(PerAgent { refused: vec![RefusedAgent { agent, refusal }], ..PerAgent::default() })
    }

    #[test]
    fn assignment_appends_in_order_of_priority() {
        let mut script = Script::new();
        let agent = script.enroll();
        script.apply(Change::CreateGroup(name("web")));
        script.apply(Change::CreateGroup(name("db")));
        assert_eq!(assign(&mut script, agent, "web", false), done(agent));
        assert_eq!(assign(&mut script, agent, "db", false), done(agent));
        assert_eq!(groups(&script, agent), ["web", "db"]);
        assert_eq!(assign(&mut script, agent, "web", false), no(agent, Refusal::AlreadyMember));
        assert_eq!(assign(&mut script, agent, "web", true), done(agent));
        assert_eq!(groups(&script, agent), ["web"]);
    }

    #[test]
    fn an_agent_without_a_group_falls_back_to_the_default_one() {
        let mut script = Script::new();
        let agent = script.enroll();
        script.apply(Change::CreateGroup(name("web")));
        assign(&mut script, agent, "web", false);
        let leave = LeaveGroups { agent, groups: None };
        let gone = Outcome::Groups(PerGroup { done: vec![name("web")], refused: vec![] });
        assert_eq!(script.apply(Change::LeaveGroups(leave.clone())), gone);
        assert_eq!(groups(&script, agent), ["default"]);
        let refused = vec![RefusedGroup { group: name("default"), refusal: Refusal::OnlyDefault }];
        let kept = Outcome::Groups(PerGroup { done: vec![], refused });
        assert_eq!(script.apply(Change::LeaveGroups(leave)), kept);
    }

    #[test]
    fn outcome_lists_agents_that_left_their_last_group() {
        let mut script = Script::new();
        let [last, other] = [script.enroll(), script.enroll()];
        script.apply(Change::CreateGroup(name("web")));
        script.apply(Change::CreateGroup(name("db")));
        assign(&mut script, last, "web", false);
        assign(&mut script, other, "web", false);
        assign(&mut script, other, "db", false);
        let agents = AgentSet::Only(vec![last, other]);
        let left = script.apply(Change::UnassignGroup(UnassignGroup { agents, group: name("web") }));
        let expected = PerAgent { done: vec![last, other], refused: vec![], fell_back: vec![last] };
        assert_eq!(left, Outcome::Agents(expected));
    }

    #[test]
    fn members_of_a_removed_group_lose_it() {
        let mut script = Script::new();
        let agent = script.enroll();
        script.apply(Change::CreateGroup(name("web")));
        assign(&mut script, agent, "web", false);
        let remove = RemoveGroups { groups: Some(vec![name("default"), name("web"), name("web")]) };
        let Outcome::Groups(result) = script.apply(Change::RemoveGroups(remove)) else {
            panic!("expected results by group")
        };
        assert_eq!(result.done, [name("web")]);
        let refusals: Vec<_> = result.refused.iter().map(|refused| refused.refusal).collect();
        assert_eq!(refusals, [Refusal::GroupReserved, Refusal::UnknownGroup]);
        assert_eq!(groups(&script, agent), ["default"]);
        assert_eq!(script.control.agents().group_len(&name("web")), 0);
    }

    #[test]
    fn default_group_always_exists() {
        let mut script = Script::new();
        for taken in ["default", "DEFAULT"] {
            let outcome = script.apply(Change::CreateGroup(name(taken)));
            assert_eq!(outcome, Outcome::Refused(Refusal::GroupExists));
        }
    }

    #[test]
    fn membership_change_needs_group_and_agent_permissions() {
        let mut script = Script::initialized();
        let [mine, other] = [script.enroll(), script.enroll()];
        ["web", "db"].into_iter().for_each(|group| _ = script.apply(Change::CreateGroup(name(group))));
        assign(&mut script, mine, "db", false);
        let policies: &[(&str, &[&str], &[&str])] = &[
            ("allow", &["agent:modify_group"], &["agent:id:001"]),
            ("allow", &["group:modify_assignments", "group:delete"], &["group:id:web"]),
        ];
        script.user_with("ops", policies);
        let assign = |agents: &[AgentId], group: &str, replace| {
            let agents = AgentSet::Only(agents.to_vec());
            Change::AssignGroup(AssignGroup { agents, group: name(group), replace })
        };
        let denied = |action| Outcome::Refused(Refusal::Denied(action));
        let unassignable = denied(Action::GroupModifyAssignments);
        assert_eq!(script.apply_by("ops", assign(&[mine], "db", false)), unassignable);
        assert_eq!(script.apply_by("ops", assign(&[mine], "nowhere", false)), unassignable);
        assert_eq!(script.apply_by("ops", assign(&[other], "web", false)), denied(Action::AgentModifyGroup));
        assert_eq!(script.apply_by("ops", assign(&[mine], "web", true)), no(mine, Refusal::GroupsProtected));
        let both = script.apply_by("ops", assign(&[mine, other], "web", false));
        let refused = vec![RefusedAgent { agent: other, refusal: Refusal::Denied(Action::AgentModifyGroup) }];
        assert_eq!(both, Outcome::Agents(PerAgent { done: vec![mine], refused, ..PerAgent::default() }));
        let leave = |groups| Change::LeaveGroups(LeaveGroups { agent: mine, groups });
        let refused =
            vec![RefusedGroup { group: name("db"), refusal: Refusal::Denied(Action::GroupModifyAssignments) }];
        let left = script.apply_by("ops", leave(Some(vec![name("db"), name("web")])));
        assert_eq!(left, Outcome::Groups(PerGroup { done: vec![name("web")], refused }));
        assert_eq!(groups(&script, mine), ["db"]);
        let removed = script.apply_by("ops", Change::RemoveGroups(RemoveGroups { groups: None }));
        assert_eq!(removed, Outcome::Groups(PerGroup { done: vec![name("web")], refused: vec![] }));
    }

    #[test]
    fn the_manager_is_in_no_group() {
        let mut script = Script::new();
        let outcome = assign(&mut script, AgentId::MANAGER, "default", false);
        assert_eq!(outcome, no(AgentId::MANAGER, Refusal::Manager));
    }

    #[test]
    fn an_agent_is_in_at_most_128_groups() {
        let mut script = Script::new();
        let agent = script.enroll();
        for number in 0..=GROUPS_LIMIT {
            script.apply(Change::CreateGroup(name(&format!("g{number}"))));
        }
        for number in 0..GROUPS_LIMIT {
            assert_eq!(assign(&mut script, agent, &format!("g{number}"), false), done(agent));
        }
        let last = format!("g{GROUPS_LIMIT}");
        assert_eq!(assign(&mut script, agent, &last, false), no(agent, Refusal::TooManyGroups));
    }
}
