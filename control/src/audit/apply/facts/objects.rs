//! The objects in the record of a change. First come those that say what was done, such as the group of an assignment.
//! Then come the changed objects, then the skipped ones. A change without an effect names the objects of its request.

use std::collections::BTreeSet;

use super::{Transition, command, listed_agents};
use crate::agent::RefusedAgent;
use crate::audit::apply::names::Names;
use crate::audit::{AuditFacts, AuditSubject, AuditVersion, SubjectKind};
use crate::base::{AgentId, FeatureLevel, GroupName, NodeName, Selector};
use crate::enrollment::EnrollmentTokenChange;
use crate::group_version::{FileEdit, NewFiles, NewVersion};
use crate::log::{Change, Outcome};
use crate::retention::RetentionChange;
use crate::ruleset::{RulesetChange, RulesetEdit};
use crate::security::{ApiKeyChange, ObjectId, SecurityChange, SecurityObject};

/// Largest number of objects with a name in one record.
const NAMED: usize = 32;

/// Largest number of ranges for the ids of further agents.
const RANGES: usize = 1_000;

impl AuditFacts {
    /// Adds the first objects, and counts the others without looking up their names.
    fn add<T>(&mut self, items: impl IntoIterator<Item = T>, object: impl Fn(T) -> AuditSubject) {
        let mut items = items.into_iter();
        let free = NAMED.saturating_sub(self.objects.len());
        self.objects.extend(items.by_ref().take(free).map(object));
        self.more_objects += items.count() as u64;
    }

    fn add_one(&mut self, object: AuditSubject) {
        self.add([object], |object| object);
    }

    /// Adds the agents that were changed. Those without a name in the record appear as ranges of ids.
    fn add_agents(&mut self, ids: &[AgentId], names: Names<'_>) {
        for id in ids.iter().skip(NAMED.saturating_sub(self.objects.len())) {
            let has_capacity = self.more_agents.len() < RANGES;
            match self.more_agents.last_mut() {
                Some((_, last)) if last.next() == Some(*id) => *last = *id,
                _ if has_capacity => self.more_agents.push((*id, *id)),
                _ => break,
            }
        }
        self.add(ids, |id| names.agent(*id));
    }

    /// Adds the files of edits of the ruleset.
    pub(in crate::audit) fn add_edits(&mut self, edits: &[RulesetEdit]) {
        let paths = edits.iter().filter_map(|edit| match edit {
            RulesetEdit::Create(path, _) | RulesetEdit::Replace(path, _) | RulesetEdit::Delete(path) => Some(path),
            RulesetEdit::Append(..) | RulesetEdit::TakeOver(_) => None,
        });
        self.add(paths, |path| AuditSubject::named(SubjectKind::File, &path.to_string()));
    }
}

fn group(name: &GroupName) -> AuditSubject {
    AuditSubject::named(SubjectKind::Group, name.as_str())
}

fn skipped(object: AuditSubject) -> AuditSubject {
    AuditSubject { is_skipped: true, ..object }
}

impl Transition<'_> {
    /// Adds the objects, beginning with the groups of the query. Returns whether listed objects were skipped.
    pub(super) fn list_objects(self, groups: &[GroupName], is_list: bool, facts: &mut AuditFacts) -> bool {
        let states = [self.before, self.after];
        let names = Names::new(&states);
        facts.add(groups, group);
        self.add_context(names, facts);
        if self.after.feature_level() >= FeatureLevel::V0_4 {
            self.add_version_or_order(facts);
        }
        let issued = |id, agents: &[AgentId], refused: &[RefusedAgent], facts: &mut AuditFacts| {
            facts.add_one(AuditSubject::with_id(SubjectKind::Command, id, None));
            facts.add_agents(agents, names);
            facts.add(refused.iter().filter(|_| is_list), |refused| skipped(names.agent(refused.agent)));
            is_list && !refused.is_empty()
        };
        match (self.change, self.outcome) {
            (Change::Security(change), _) => self.add_security(change, is_list, names, facts),
            (Change::ReplaceSigningKey(_), _) => {
                self.add_revoked_keys(facts);
                false
            }
            (_, Outcome::Issued(result)) if !result.targets.is_empty() => {
                issued(result.command, &result.targets, &result.refused, facts)
            }
            (_, Outcome::IssuedUnderKey(result)) if result.targets > 0 => {
                let deliveries = self.after.command(result.command).map(|command| command.deliveries.iter());
                let agents: Vec<AgentId> = deliveries.into_iter().flatten().map(|(agent, _)| *agent).collect();
                issued(result.command, &agents, &result.refused, facts)
            }
            (_, Outcome::Agents(result)) if !result.done.is_empty() => {
                facts.add_agents(&result.done, names);
                facts.add(result.refused.iter().filter(|_| is_list), |refused| skipped(names.agent(refused.agent)));
                is_list && !result.refused.is_empty()
            }
            (_, Outcome::Groups(result)) if !result.done.is_empty() => {
                facts.add(&result.done, group);
                facts.add(result.refused.iter().filter(|_| is_list), |refused| skipped(group(&refused.group)));
                is_list && !result.refused.is_empty()
            }
            (_, Outcome::Enrolled(enrolled)) => {
                facts.add([&enrolled.agent].into_iter().chain(&enrolled.replaced), |id| names.agent(*id));
                false
            }
            _ => {
                self.add_requested(names, facts);
                false
            }
        }
    }

    /// Adds the version that a change of files has created, the command that a change controls, or the groups of an
    /// undone change.
    fn add_version_or_order(self, facts: &mut AuditFacts) {
        let (name, message) = match self.change {
            Change::ControlRollout(control) => {
                if let Some(command) = self.before.command(control.command) {
                    self.before.add_controlled(command, facts);
                }
                return;
            }
            _ if matches!(self.outcome, Outcome::Refused(_)) || self.changed_nothing() => return,
            Change::UndoGroupChange(undone) => {
                let records = self.before.audit.chain.at(*undone).filter(|record| record.is_change_of_user());
                let objects = records.filter_map(|record| record.facts()).flat_map(|facts| &facts.objects);
                let groups: BTreeSet<_> =
                    objects.filter(|it| it.kind == SubjectKind::Group && !it.is_skipped).collect();
                return facts.add(groups, AuditSubject::clone);
            }
            Change::PutGroupFile(put) => (&put.group, None),
            Change::RemoveGroupFile(remove) => (&remove.group, None),
            Change::ChangeGroupFiles(change) => (&change.group, change.message.clone()),
            _ => return,
        };
        let staged = self.after.staged_version(name).filter(|staged| staged.index == self.after.index);
        let current = || AuditVersion { number: self.after.current_version(name), message, is_staged: false };
        facts.version = Some(Box::new(staged.map_or_else(current, AuditVersion::from)));
    }

    /// Adds the objects that the outcome does not list.
    fn add_context(self, names: Names<'_>, facts: &mut AuditFacts) {
        let file = |name: &GroupName, path: String| {
            [group(name), AuditSubject::named(SubjectKind::File, &format!("{name}/{path}"))]
        };
        let node = |name: &NodeName| match self.before.node_named(name) {
            Some(node) => names.node(node.id),
            None => AuditSubject::named(SubjectKind::Node, name.as_str()),
        };
        match command(self.change).map(|issue| &issue.selector) {
            Some(Selector::Group(name)) => facts.add([name], group),
            Some(Selector::Groups(groups)) => facts.add(groups, group),
            Some(Selector::Node(name)) => facts.add([name], node),
            Some(Selector::Nodes(nodes)) => facts.add(nodes, node),
            _ => {}
        }
        match self.change {
            Change::CreateGroup(name) => facts.add([name], group),
            Change::SetGroupRule(set) => facts.add([&set.group], group),
            Change::MaintenanceWindows(change) => facts.add(change.group(), group),
            Change::AssignGroup(assign) => facts.add([&assign.group], group),
            Change::UnassignGroup(unassign) => facts.add([&unassign.group], group),
            Change::LeaveGroups(leave) => facts.add_one(names.agent(leave.agent)),
            Change::RenameAgent(rename) => facts.add_one(names.agent(rename.agent)),
            Change::PutGroupFile(put) => facts.add(file(&put.group, put.path.to_string()), |object| object),
            Change::RemoveGroupFile(remove) => facts.add(file(&remove.group, remove.path.to_string()), |object| object),
            Change::ChangeGroupFiles(change) => {
                facts.add([&change.group], group);
                if let Outcome::Version(NewVersion { command: Some(command), .. }) = self.outcome {
                    facts.add_one(AuditSubject::with_id(SubjectKind::Command, *command, None));
                }
                if let NewFiles::Edits(edits) = &change.files {
                    let name = |edit: &FileEdit| format!("{}/{}", change.group, edit.path);
                    facts.add(edits, |edit| AuditSubject::named(SubjectKind::File, &name(edit)));
                }
            }
            Change::PurgeGroupHistory(name) => facts.add([name], group),
            Change::RequireStaging(require) => facts.add([&require.group], group),
            Change::ControlRollout(control) => {
                facts.add_one(AuditSubject::with_id(SubjectKind::Command, control.command, None));
            }
            Change::RevokeTokens(name) => facts.add_one(match self.before.user(name) {
                Some(user) => names.object(ObjectId::User(user.id)),
                None => AuditSubject::named(SubjectKind::User, name.as_str()),
            }),
            Change::ApiKey(ApiKeyChange::Create(new)) => {
                facts.add_one(AuditSubject::with_id(SubjectKind::ApiKey, new.label.id, Some(new.label.name.as_str())));
            }
            Change::ApiKey(ApiKeyChange::Revoke(id)) => {
                let key = self.before.security().api_key(*id);
                facts.add_one(AuditSubject::with_id(SubjectKind::ApiKey, id, key.map(|key| key.label.name.as_str())));
                facts.add(key, |key| names.object(ObjectId::User(key.owner_id)));
            }
            Change::DrainNode(drain) => facts.add_one(names.node(drain.node)),
            Change::MaintainNodes(maintain) => facts.add(&maintain.nodes, |id| names.node(*id)),
            Change::Retention(RetentionChange::Set(policy)) => facts.add(&policy.group, group),
            Change::Retention(RetentionChange::Remove(name) | RetentionChange::Confirm(name)) => facts.add(name, group),
            Change::EnrollmentToken(
                EnrollmentTokenChange::Create(new) | EnrollmentTokenChange::CreateWithDetails(new, _),
            ) => {
                facts.add_one(AuditSubject::with_id(SubjectKind::Token, new.id, None));
            }
            Change::EnrollmentToken(EnrollmentTokenChange::Revoke(id)) => {
                facts.add_one(AuditSubject::with_id(SubjectKind::Token, id, None));
            }
            Change::EnrollmentToken(EnrollmentTokenChange::Remove(_)) => {
                if let Outcome::RemovedEnrollmentTokens(ids) = self.outcome {
                    facts.add(ids, |id| AuditSubject::with_id(SubjectKind::Token, id, None));
                }
            }
            Change::Ruleset(RulesetChange::Propose(propose)) => facts.add_edits(&propose.edits),
            _ => {}
        }
    }

    /// Adds the objects of a request whose outcome lists none.
    fn add_requested(self, names: Names<'_>, facts: &mut AuditFacts) {
        let agent = |name: &str| AuditSubject::named(SubjectKind::Agent, name);
        match self.change {
            Change::EnrollAgent(enroll) => facts.add_one(agent(enroll.name.as_str())),
            Change::EnrollAgents(enroll) => facts.add(&enroll.enrollments, |enroll| agent(enroll.name.as_str())),
            Change::ImportAgents(import) => facts.add(&import.agents, |agent| names.agent(agent.id)),
            Change::RemoveGroups(remove) => facts.add(remove.groups.iter().flatten(), group),
            Change::LeaveGroups(leave) => facts.add(leave.groups.iter().flatten(), group),
            change => facts.add(listed_agents(change).unwrap_or_default(), |id| names.agent(*id)),
        }
    }

    /// Adds the API keys that have ended as a side effect.
    fn add_revoked_keys(self, facts: &mut AuditFacts) {
        let labels = self.before.security().api_keys().map(|key| &key.label);
        let revoked = labels.filter(|key| self.after.security().api_key(key.id).is_none());
        facts.add(revoked, |key| AuditSubject::with_id(SubjectKind::ApiKey, key.id, Some(key.name.as_str())));
    }

    /// Adds the objects of a change of users, roles, policies or rules. Returns whether listed objects were skipped.
    fn add_security(self, change: &SecurityChange, is_list: bool, names: Names<'_>, facts: &mut AuditFacts) -> bool {
        use ObjectId::{Policy, Role, Rule, User};
        /// Returns the object that has links, then the listed objects, or else all that it had.
        fn links<T: Copy>(owner: ObjectId, listed: Option<&Vec<T>>, id: fn(T) -> ObjectId) -> Vec<ObjectId> {
            [owner].into_iter().chain(listed.into_iter().flatten().copied().map(id)).collect()
        }
        let security = self.before.security();
        let result = if let Outcome::Security(result) = self.outcome { Some(result) } else { None };
        let result = result.filter(|result| result.count > 0 || !result.done.is_empty());
        let done = || result.into_iter().flat_map(|result| &result.done).map(SecurityObject::id).collect();
        let mut created = |kind, name: &str| {
            facts.add(result.is_none().then_some(name), |name| AuditSubject::named(kind, name));
            done()
        };
        let ids: Vec<ObjectId> = match change {
            SecurityChange::CreateUser(name, _) => created(SubjectKind::User, name.as_str()),
            SecurityChange::CreateRole(name) => created(SubjectKind::Role, name.as_str()),
            SecurityChange::CreatePolicy(name, _) => created(SubjectKind::Policy, name.as_str()),
            SecurityChange::CreateRule(name, ..) => created(SubjectKind::Rule, name.as_str()),
            SecurityChange::SetPassword(user, _) | SecurityChange::SetRunAs(user, _) => vec![User(*user)],
            SecurityChange::RenameRole(role, _) => vec![Role(*role)],
            SecurityChange::ChangePolicy(policy, ..) => vec![Policy(*policy)],
            SecurityChange::ChangeRule(rule, ..) => vec![Rule(*rule)],
            SecurityChange::RemoveUsers(Some(ids)) => ids.iter().copied().map(User).collect(),
            SecurityChange::RemoveRoles(Some(ids)) => ids.iter().copied().map(Role).collect(),
            SecurityChange::RemovePolicies(Some(ids)) => ids.iter().copied().map(Policy).collect(),
            SecurityChange::RemoveRules(Some(ids)) => ids.iter().copied().map(Rule).collect(),
            SecurityChange::LinkRoles(user, roles, _) => links(User(*user), Some(roles), Role),
            SecurityChange::LinkPolicies(role, policies, _) => links(Role(*role), Some(policies), Policy),
            SecurityChange::LinkRules(role, rules) => links(Role(*role), Some(rules), Rule),
            SecurityChange::UnlinkRoles(user, roles) => {
                let all = security.user_with_id(*user).map(|user| &user.access.roles);
                links(User(*user), roles.as_ref().or(all), Role)
            }
            SecurityChange::UnlinkPolicies(role, policies) => {
                links(Role(*role), policies.as_ref().or(security.role(*role).map(|role| &role.policies)), Policy)
            }
            SecurityChange::UnlinkRules(role, rules) => {
                links(Role(*role), rules.as_ref().or(security.role(*role).map(|role| &role.rules)), Rule)
            }
            SecurityChange::Import(import) => {
                facts.add(&import.users, |user| AuditSubject::named(SubjectKind::User, user.name.as_str()));
                Vec::new()
            }
            _ => done(),
        };
        let refused = result.map_or(&[][..], |result| &result.refused);
        let is_skipped = |id: ObjectId| refused.iter().any(|refused| refused.object == id);
        facts.add(ids, |id| AuditSubject { is_skipped: is_skipped(id), ..names.object(id) });
        if matches!(change, SecurityChange::SetPassword(..) | SecurityChange::RevokeAll | SecurityChange::Import(_)) {
            self.add_revoked_keys(facts);
        }
        is_list && !refused.is_empty()
    }
}
