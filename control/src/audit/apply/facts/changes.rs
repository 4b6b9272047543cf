//! The audit facts of each kind of change. The patterns name every variant and field, so that a new one does not
//! compile until someone has decided what its record says.

use super::objects::group as named_group;
use super::{ChangeFacts, Link, Transition};
use crate::audit::{AuditChange, AuditSubject, SelectorKind, SubjectKind};
use crate::base::{AgentSet, CommitImport, GroupName, Selector};
use crate::cluster::{DrainNode, JoinTokenChange, MaintainNodes, MaintenanceStep, Node, ReplaceSigningKey};
use crate::command::{ControlRollout, IssueCommand, RollOut, RolloutAction};
use crate::config::ApplyConfig;
use crate::enrollment::{
    ApproveEnrollment, EnrollAgent, EnrollAgents, EnrollmentTokenChange, RemoveAgents, RenameAgent,
};
use crate::group::{AssignGroup, FilePath, LeaveGroups, PutGroupFile, RemoveGroupFile, RemoveGroups, UnassignGroup};
use crate::group_rule::SetGroupRule;
use crate::group_version::{ChangeGroupFiles, NewFiles, RequireStaging};
use crate::import::{ImportAgents, StageImport};
use crate::log::{Change, Outcome, only_from_nodes};
use crate::maintenance_window::{GroupSchedule, WindowChange};
use crate::retention::RetentionChange;
use crate::ruleset::{ProposeRuleset, RulesetChange};
use crate::security::{ApiKeyChange, EndLogin, NewApiKey, ObjectId};

impl<'a> Transition<'a> {
    pub(super) fn change_facts(self) -> ChangeFacts<'a> {
        let Self { change, outcome, before, after, names } = self;
        let mut own = ChangeFacts::default();
        match change {
            Change::EnrollAgent(enroll) => own.requested.add([enroll], new_agent),
            Change::EnrollAgents(EnrollAgents { enrollments }) => own.requested.add(enrollments, new_agent),
            Change::ImportAgents(ImportAgents { agents, through: _, groups: _, removed: _, skip_conflicts: _ }) => {
                own.requested.add(agents, |agent| names.agent(agent.id));
            }
            Change::RemoveAgents(RemoveAgents { agents, statuses: _, older_than: _, idle: _ })
            | Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for: _, from: _ }) => own.agents(agents),
            Change::RenameAgent(RenameAgent { agent, name }) => {
                own.context.add([*agent], |id| names.agent(id));
                own.is_unchanged = before.agents().get(*agent).is_some_and(|agent| agent.name == *name);
            }
            Change::EnrollmentToken(change) => own.action = Some(self.add_enrollment_token(change, &mut own)),
            Change::Retention(change) => {
                let (action, group) = match change {
                    RetentionChange::Set(policy) => ("set_retention", &policy.group),
                    RetentionChange::Remove(group) => ("remove_retention", group),
                    RetentionChange::Confirm(group) => ("confirm_retention", group),
                };
                own.context.add(group, named_group);
                (own.action, own.is_unchanged) = (Some(action), before.retention == after.retention);
            }

            Change::CreateGroup(group) => own.group(group, false),
            Change::RemoveGroups(RemoveGroups { groups }) => own.groups(groups.as_ref()),
            Change::AssignGroup(AssignGroup { agents, group, replace: _ })
            | Change::UnassignGroup(UnassignGroup { agents, group }) => {
                own.group(group, false);
                own.agents(agents);
            }
            Change::LeaveGroups(LeaveGroups { agent, groups }) => {
                own.context.add([*agent], |id| names.agent(id));
                own.groups(groups.as_ref());
            }
            Change::SetGroupRule(SetGroupRule { group, rule }) => {
                own.group(group, before.group_rules.get(group) == rule.as_ref());
            }
            Change::MaintenanceWindows(change) => {
                let (action, group) = match change {
                    WindowChange::Set(GroupSchedule { group, schedule: _ }) => ("set_maintenance_windows", group),
                    WindowChange::Remove(group) => ("remove_maintenance_windows", group),
                    WindowChange::RefreshZone(_) => return own,
                };
                own.action = Some(action);
                own.group(group, before.windows.get(group) == after.windows.get(group));
            }
            Change::PutGroupFile(PutGroupFile { group, path, content: _, keep: _ }) => {
                own.file(group, path);
                own.is_unchanged = before.files.get(group, path) == after.files.get(group, path)
                    && before.staged_version(group) == after.staged_version(group);
            }
            Change::RemoveGroupFile(RemoveGroupFile { group, path }) => own.file(group, path),
            Change::ChangeGroupFiles(ChangeGroupFiles { group, files, message, staging: _, based_on: _ }) => {
                own.group(group, false);
                own.link = Some(Link::Version(group, message.as_ref()));
                if let Outcome::Version(version) = outcome {
                    own.context.add(version.command, |id| AuditSubject::with_id(SubjectKind::Command, id, None));
                }
                match files {
                    NewFiles::Edits(edits) => own.context.add(edits, |edit| named_file(group, &edit.path)),
                    NewFiles::Version(_) => {}
                }
            }
            Change::RequireStaging(RequireStaging { group, plan }) => {
                own.group(group, before.required_staging(group) == *plan);
            }
            Change::PurgeGroupHistory(group) => own.group(group, before.group(group) == after.group(group)),
            Change::UndoGroupChange(index) => own.link = Some(Link::Undone(*index)),

            Change::IssueCommand(issue) | Change::RollOut(RollOut { issue, plan: _ }) => {
                self.add_command(issue, &mut own)
            }
            Change::ControlRollout(ControlRollout { command, action }) => {
                own.context.add([command], |id| AuditSubject::with_id(SubjectKind::Command, id, None));
                own.link = Some(Link::Controlled(*command));
                own.action = Some(match action {
                    RolloutAction::Pause => "pause_command",
                    RolloutAction::Resume => "resume_command",
                    RolloutAction::Cancel => "cancel_command",
                    RolloutAction::OverrideWindows => "override_windows",
                });
            }

            Change::Security(change) => self.add_security(change, &mut own),
            Change::ReplaceSigningKey(ReplaceSigningKey { signing_key: _, cause: _ }) => {
                self.add_revoked_keys(&mut own)
            }
            Change::RevokeTokens(name) => {
                own.logs_out = Some(name);
                own.context.add([name], |name| match before.user(name) {
                    Some(user) => names.object(ObjectId::User(user.id)),
                    None => AuditSubject::named(SubjectKind::User, name.as_str()),
                });
            }
            Change::EndLogin(EndLogin { user, login: _, token_lifetime: _ }) => {
                (own.action, own.logs_out) = (Some("logout"), Some(user));
            }
            Change::ApiKey(ApiKeyChange::Create(NewApiKey { label, hash: _, grants: _, lifetime: _ })) => {
                own.context
                    .add([label.id], |id| AuditSubject::with_id(SubjectKind::ApiKey, id, Some(label.name.as_str())));
            }
            Change::ApiKey(ApiKeyChange::Revoke(id)) => {
                let key = before.security().api_key(*id);
                let name = key.map(|key| key.label.name.as_str());
                own.context.add([id], |id| AuditSubject::with_id(SubjectKind::ApiKey, id, name));
                own.context.add(key, |key| names.object(ObjectId::User(key.owner_id)));
            }
            Change::Audit(AuditChange::Keep(new)) => own.is_unchanged = before.audit.chain.head().retention == *new,

            Change::DrainNode(DrainNode { node, drains }) => {
                own.context.add([*node], |id| names.node(id));
                (own.action, own.is_unchanged) = ((!drains).then_some("undrain_node"), self.keeps_node_orders());
            }
            Change::MaintainNodes(MaintainNodes { nodes, step, manager: _ }) => {
                own.context.add(nodes, |id| names.node(*id));
                own.action = Some(if *step == MaintenanceStep::Rebalance { "rebalance" } else { "restart_nodes" });
                own.is_unchanged = self.keeps_node_orders();
            }
            Change::JoinToken(JoinTokenChange::Create { secret_hash, lowest_node: _, valid_for: _ }) => {
                let token = after.join_tokens.values().find(|token| token.secret_hash == *secret_hash);
                own.context.add(token, |token| names.node(token.node));
                own.is_unchanged = before.join_tokens == after.join_tokens;
            }
            Change::Ruleset(RulesetChange::Propose(ProposeRuleset { edits, staged: _, is_strict: _ })) => {
                own.context.add_edits(edits);
            }
            Change::DiscardImport(_) => {
                own.is_unchanged = before.staging.iter().count() == after.staging.iter().count()
            }
            // The words of these records say everything.
            Change::StageImport(StageImport { import: _, number: _, part: _ })
            | Change::CommitImport(CommitImport { import: _, parts: _ })
            | Change::ApplyConfig(ApplyConfig { steps: _, ruleset: _ }) => {}
            only_from_nodes!()
            | Change::ApiKey(ApiKeyChange::Used(_))
            | Change::Authored(_)
            | Change::Idempotent(_) => {}
        }
        own
    }

    fn add_command(self, issue: &'a IssueCommand, own: &mut ChangeFacts<'a>) {
        let IssueCommand {
            kind,
            selector,
            issuer: _,
            send_within: _,
            active_response: _,
            upgrade: _,
            triggered: _,
            direct: _,
            selected: _,
        } = issue;
        let (selector, listed, groups, nodes): (_, _, &[_], &[_]) = match selector {
            Selector::All => (SelectorKind::All, None, &[], &[]),
            Selector::Agents(ids) => (SelectorKind::List, Some(&ids[..]), &[], &[]),
            Selector::Among(ids) => (SelectorKind::Filter, Some(&ids[..]), &[], &[]),
            Selector::Group(group) => (SelectorKind::Group, None, std::slice::from_ref(group), &[]),
            Selector::Groups(groups) => (SelectorKind::Group, None, groups, &[]),
            Selector::Node(node) => (SelectorKind::Node, None, &[], std::slice::from_ref(node)),
            Selector::Nodes(nodes) => (SelectorKind::Node, None, &[], nodes),
        };
        (own.action, own.issue) = (Some(kind.as_str()), Some(issue));
        (own.selects_agents, own.selector, own.listed_agents) = (true, Some(selector), listed);
        own.context.add(groups, named_group);
        own.context.add(nodes, |name| match self.before.node_named(name) {
            Some(node) => self.names.node(node.id),
            None => AuditSubject::named(SubjectKind::Node, name.as_str()),
        });
    }

    /// Adds the tokens, and returns the action.
    fn add_enrollment_token(self, change: &EnrollmentTokenChange, own: &mut ChangeFacts<'_>) -> &'static str {
        let token = |id| AuditSubject::with_id(SubjectKind::Token, id, None);
        match change {
            EnrollmentTokenChange::Create(new) | EnrollmentTokenChange::CreateWithDetails(new, _) => {
                own.context.add([&new.id], token);
                "create_enrollment_token"
            }
            EnrollmentTokenChange::Revoke(id) => {
                own.context.add([id], token);
                own.is_unchanged = self.before.enrollment_tokens.get(id) == self.after.enrollment_tokens.get(id);
                "revoke_enrollment_token"
            }
            EnrollmentTokenChange::Remove(_) => {
                if let Outcome::RemovedEnrollmentTokens(ids) = self.outcome {
                    own.context.add(ids, token);
                }
                "remove_enrollment_tokens"
            }
        }
    }

    fn keeps_node_orders(self) -> bool {
        let orders = |node: &'a Node| (node.draining_since, node.restart, node.keeps, &node.manager_restart);
        self.before.nodes().map(orders).eq(self.after.nodes().map(orders))
    }
}

impl<'a> ChangeFacts<'a> {
    fn agents(&mut self, agents: &'a AgentSet) {
        self.selects_agents = true;
        (self.selector, self.listed_agents) = match agents {
            AgentSet::All => (Some(SelectorKind::All), None),
            AgentSet::Only(ids) => (Some(SelectorKind::List), Some(&ids[..])),
            AgentSet::Among(ids) => (Some(SelectorKind::Filter), Some(&ids[..])),
        };
    }

    fn group(&mut self, group: &GroupName, is_unchanged: bool) {
        self.context.add([group], named_group);
        self.is_unchanged = is_unchanged;
    }

    fn groups(&mut self, listed: Option<&Vec<GroupName>>) {
        self.select(listed);
        self.requested.add(listed.into_iter().flatten(), named_group);
    }

    fn file(&mut self, group: &'a GroupName, path: &FilePath) {
        self.context.add([named_group(group), named_file(group, path)], |object| object);
        self.link = Some(Link::Version(group, None));
    }
}

fn named_file(group: &GroupName, path: &FilePath) -> AuditSubject {
    AuditSubject::named(SubjectKind::File, &format!("{group}/{path}"))
}

#[rustfmt::skip]
fn new_agent(enroll: &EnrollAgent) -> AuditSubject {
    let EnrollAgent {
        name, key: _, address: _, groups: _, registered_from: _, force: _, key_hash: _, requested_at: _, id: _,
        keeps_registration: _, is_anonymous: _,
    } = enroll;
    AuditSubject::named(SubjectKind::Agent, name.as_str())
}
