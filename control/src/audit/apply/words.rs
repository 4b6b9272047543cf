//! The fields `change` and `target` of a record: a change in words, for operators.

use std::fmt::Display;

use super::ruleset;
use crate::audit::apply::names::Names;
use crate::audit::{AuditChange, AuditKind, AuditReport};
use crate::base::{AgentId, AgentSet, PolicyId, Refusal, RoleId, RuleId, Selector, ShortText, UserId, UserName};
use crate::cluster::{DrainNode, JoinTokenChange, MaintainNodes, MaintenanceStep, ReplaceSigningKey, ReplacementCause};
use crate::command::{IssueCommand, RolloutAction, Upgrade};
use crate::group_version::NewFiles;
use crate::log::{Change, only_from_nodes};
use crate::maintenance_window::WindowMode;
use crate::ruleset::RulesetChange;
use crate::security::{ApiKeyChange, KeyGrant, NewApiKey, ObjectId, RuleSource, SecurityChange};

/// Number of items of a list that the target names. For the others it contains only their number.
const NAMED: usize = 16;

/// Returns the name of a change and its target. Never alter these words: they are part of the state. `object.rs` finds
/// objects in those of unchained records.
pub(in crate::audit) fn described(change: &Change, names: Names<'_>) -> (&'static str, String) {
    let target = match change {
        Change::EnrollAgent(enroll) => enroll.name.to_string(),
        Change::EnrollAgents(enroll) => listed(enroll.enrollments.iter().map(|enroll| &enroll.name)),
        Change::ImportAgents(import) => listed(import.agents.iter().map(|agent| agent.id)),
        Change::RemoveAgents(remove) => agents(&remove.agents),
        Change::CreateGroup(name) => name.to_string(),
        Change::RemoveGroups(remove) => some_or_all(remove.groups.as_deref()),
        Change::AssignGroup(assign) => format!("{} to {}", agents(&assign.agents), assign.group),
        Change::UnassignGroup(unassign) => format!("{} from {}", agents(&unassign.agents), unassign.group),
        Change::LeaveGroups(leave) => format!("{} from {}", leave.agent, some_or_all(leave.groups.as_deref())),
        Change::SetGroupRule(set) => match &set.rule {
            Some(rule) => format!("{}: {}", set.group, rule.text()),
            None => set.group.to_string(),
        },
        Change::PutGroupFile(put) => format!("{}/{}", put.group, put.path),
        Change::RemoveGroupFile(remove) => format!("{}/{}", remove.group, remove.path),
        Change::ChangeGroupFiles(change) => match &change.files {
            NewFiles::Edits(edits) => format!("{}: {}", change.group, listed(edits.iter().map(|edit| &edit.path))),
            NewFiles::Version(number) => format!("{}: restore version {number}", change.group),
        },
        Change::PurgeGroupHistory(group) => group.to_string(),
        Change::RequireStaging(require) => match &require.plan {
            Some(plan) => format!("{}: {plan}", require.group),
            None => format!("{}, not any more", require.group),
        },
        Change::IssueCommand(issue) => command_text(issue, &issue.selector),
        Change::RollOut(roll_out) => command_text(&roll_out.issue, &roll_out.issue.selector),
        Change::ControlRollout(control) => {
            let word = match control.action {
                RolloutAction::Pause => "pause",
                RolloutAction::Resume => "resume",
                RolloutAction::Cancel => "cancel",
                RolloutAction::OverrideWindows => "override-windows",
            };
            format!("{word} {}", control.command)
        }
        Change::RevokeTokens(user) => user.to_string(),
        Change::ApiKey(ApiKeyChange::Create(new)) => {
            format!("{} for {}: {}", new.label.name, new.lifetime.to_short_text(), grants_text(new))
        }
        Change::ApiKey(ApiKeyChange::Revoke(id) | ApiKeyChange::Used(id)) => id.to_string(),
        Change::EndLogin(end) => end.user.to_string(),
        Change::DrainNode(DrainNode { node, drains: true }) => format!("node {node}"),
        Change::DrainNode(DrainNode { node, drains: false }) => format!("node {node}, not any more"),
        Change::JoinToken(JoinTokenChange::Create { valid_for, .. }) => {
            format!("valid for {}", valid_for.to_short_text())
        }
        Change::RenameAgent(rename) => format!("{} to {}", rename.agent, rename.name),
        Change::ApproveEnrollment(approve) => agents(&approve.agents),
        Change::Retention(change) => change.to_string(),
        Change::MaintenanceWindows(change) => change.to_string(),
        Change::EnrollmentToken(change) => change.to_string(),
        Change::MaintainNodes(MaintainNodes { step: MaintenanceStep::Rebalance, .. }) => "rebalance".to_owned(),
        Change::MaintainNodes(MaintainNodes { nodes, step: MaintenanceStep::OrderRestartsWithManagers, .. }) => {
            format!("restart with managers: node {}", listed(nodes))
        }
        Change::MaintainNodes(MaintainNodes { nodes, .. }) => format!("restart: node {}", listed(nodes)),
        Change::Ruleset(RulesetChange::Propose(propose)) => ruleset::target(propose),
        Change::ApplyConfig(apply) => ruleset::plan_target(&apply.steps, &apply.ruleset),
        Change::StageImport(stage) => format!("part {}", stage.number),
        Change::CommitImport(commit) => format!("{} parts", commit.parts),
        Change::DiscardImport(_) => "all parts".to_owned(),
        Change::ReplaceSigningKey(ReplaceSigningKey { cause: ReplacementCause::Revocation, .. }) => {
            return security(&SecurityChange::RevokeAll, names);
        }
        Change::ReplaceSigningKey(_) => String::new(),
        Change::UndoGroupChange(change) => format!("of entry {change}"),
        Change::Audit(AuditChange::Keep(retention)) => return ("set_audit_retention", retention.to_string()),
        Change::Security(change) => return security(change, names),
        Change::Idempotent(idempotent) => return described(&idempotent.change, names),
        Change::Authored(authored) => return described(&authored.change, names),
        only_from_nodes!() => String::new(),
    };
    (change.name(), with_override_note(change, target))
}

/// Adds a note to the target of a change that ignores maintenance windows. A long target is cut, so that the note stays.
pub(super) fn with_override_note(change: &Change, mut target: String) -> String {
    const NOTE: &str = " (overrides maintenance windows)";
    if overrides_windows(change) {
        target.truncate(target.floor_char_boundary(ShortText::LIMIT - NOTE.len()));
        target.push_str(NOTE);
    }
    target
}

pub(super) fn overrides_windows(change: &Change) -> bool {
    match change {
        Change::RollOut(roll_out) => roll_out.plan.windows == Some(WindowMode::Override),
        Change::ChangeGroupFiles(change) => change.staging.is_some_and(|staging| staging.ignores_windows),
        _ => false,
    }
}

fn security(change: &SecurityChange, names: Names<'_>) -> (&'static str, String) {
    let user = |id: &UserId| names.word(ObjectId::User(*id));
    let role = |id: &RoleId| names.word(ObjectId::Role(*id));
    let policy = |id: &PolicyId| names.word(ObjectId::Policy(*id));
    let rule = |id: &RuleId| names.word(ObjectId::Rule(*id));
    let only_for = |source: Option<RuleSource>| source.map_or_else(String::new, |one| format!(" for {}", one.as_str()));
    match change {
        SecurityChange::CreateUser(name, _) | SecurityChange::AddSsoUser(name, _) => ("create_user", name.to_string()),
        SecurityChange::SetPassword(id, _) | SecurityChange::SetOwnPassword(id, _, _) => ("set_password", user(id)),
        SecurityChange::SetRunAs(id, may) => ("set_run_as", format!("{} {may}", user(id))),
        SecurityChange::RemoveUsers(users) => ("remove_users", named_or_all(users.as_deref(), user)),
        SecurityChange::Rehash(rehash) => ("rehash", rehash.user.to_string()),
        SecurityChange::CreateRole(name) => ("create_role", name.to_string()),
        SecurityChange::RenameRole(id, name) => ("rename_role", format!("{} to {name}", role(id))),
        SecurityChange::RemoveRoles(roles) => ("remove_roles", named_or_all(roles.as_deref(), role)),
        SecurityChange::CreatePolicy(name, _) => ("create_policy", name.to_string()),
        SecurityChange::ChangePolicy(id, ..) => ("change_policy", policy(id)),
        SecurityChange::RemovePolicies(policies) => ("remove_policies", named_or_all(policies.as_deref(), policy)),
        SecurityChange::CreateRule(name, _, source) => ("create_rule", format!("{name}{}", only_for(*source))),
        SecurityChange::ChangeRule(id, .., source) => ("change_rule", format!("{}{}", rule(id), only_for(*source))),
        SecurityChange::RemoveRules(rules) => ("remove_rules", named_or_all(rules.as_deref(), rule)),
        SecurityChange::LinkRoles(id, roles, _) => {
            ("link_roles", format!("{} to {}", listed(roles.iter().map(role)), user(id)))
        }
        SecurityChange::UnlinkRoles(id, roles) => {
            ("unlink_roles", format!("{} from {}", named_or_all(roles.as_deref(), role), user(id)))
        }
        SecurityChange::LinkPolicies(id, policies, _) => {
            ("link_policies", format!("{} to {}", listed(policies.iter().map(policy)), role(id)))
        }
        SecurityChange::UnlinkPolicies(id, policies) => {
            ("unlink_policies", format!("{} from {}", named_or_all(policies.as_deref(), policy), role(id)))
        }
        SecurityChange::LinkRules(id, rules) => {
            ("link_rules", format!("{} to {}", listed(rules.iter().map(rule)), role(id)))
        }
        SecurityChange::UnlinkRules(id, rules) => {
            ("unlink_rules", format!("{} from {}", named_or_all(rules.as_deref(), rule), role(id)))
        }
        SecurityChange::RevokeAll => ("revoke_all", String::new()),
        SecurityChange::Configure(_) | SecurityChange::Reconfigure(_) => ("configure", String::new()),
        SecurityChange::SetStrictPermissions(strict) => ("set_strict_permissions", strict.to_string()),
        SecurityChange::Import(import) => {
            ("import_security", listed(import.users.iter().map(|user| user.name.as_str())))
        }
    }
}

pub(super) fn command_text(issue: &IssueCommand, selector: &Selector) -> String {
    let targets = match selector {
        Selector::All => "all".to_owned(),
        Selector::Agents(ids) | Selector::Among(ids) => listed(ids),
        Selector::Group(group) => format!("group {group}"),
        Selector::Groups(groups) => format!("groups {}", listed(groups)),
        Selector::Node(node) => format!("node {node}"),
        Selector::Nodes(nodes) => format!("nodes {}", listed(nodes)),
    };
    let what = match (issue.active_response.as_deref(), issue.upgrade.as_deref()) {
        (Some(response), _) => format!(" {}", response.command),
        (_, Some(Upgrade::Release(release))) => format!(" to {}", release.version),
        (_, Some(Upgrade::File(file))) => {
            let installer = file.installer.as_ref().map(|installer| format!(" with {installer}"));
            format!(" by {}{}", file.name, installer.unwrap_or_default())
        }
        (None, None) => String::new(),
    };
    format!("{}{what}: {targets}", issue.kind.as_str())
}

pub(super) fn grants_text(new: &NewApiKey) -> String {
    let grant = |grant: &KeyGrant| match &grant.resources[..] {
        [] => listed(&grant.actions),
        resources => format!("{} on {}", listed(&grant.actions), listed(resources)),
    };
    new.grants.0.iter().map(grant).collect::<Vec<_>>().join("; ")
}

fn agents(set: &AgentSet) -> String {
    match set {
        AgentSet::All => some_or_all::<AgentId>(None),
        AgentSet::Only(ids) | AgentSet::Among(ids) => listed(ids),
    }
}

fn some_or_all<T: Display>(items: Option<&[T]>) -> String {
    named_or_all(items, T::to_string)
}

fn named_or_all<T>(items: Option<&[T]>, name: impl Fn(&T) -> String) -> String {
    items.map_or_else(|| "all".to_owned(), |items| listed(items.iter().map(name)))
}

pub(super) fn listed<T: Display>(items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>) -> String {
    let items = items.into_iter();
    let further = items.len().saturating_sub(NAMED);
    let mut text = items.take(NAMED).map(|item| item.to_string()).collect::<Vec<_>>().join(" ");
    if further > 0 {
        text.push_str(&format!(" and {further} more"));
    }
    text
}

impl AuditReport {
    /// Returns the report of a change with only the fields that every record has.
    pub(in crate::audit) fn untyped(
        user: &UserName,
        change: &Change,
        names: Names<'_>,
        refusal: Option<Refusal>,
    ) -> Self {
        let (change, target) = described(change, names);
        Self::new(AuditKind::Change, user.clone(), change, &target).with_refusal(refusal)
    }
}
