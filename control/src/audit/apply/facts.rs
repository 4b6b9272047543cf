//! The typed fields of the record of a change: action, selector and result. Never alter their words: they are part of
//! the state.

mod objects;

use crate::agent::RefusedAgent;
use crate::audit::apply::names::Names;
use crate::audit::apply::words::{command_text, with_override_note};
use crate::audit::{AuditChange, AuditKind, AuditReport, AuditResult, AuditSelector, RequestOrigin, SelectorKind};
use crate::base::{AgentId, AgentSet, FeatureLevel, GroupName, Refusal, Selector, ShortText, UserName};
use crate::cluster::{MaintainNodes, MaintenanceStep};
use crate::command::{IssueCommand, RolloutAction};
use crate::control::Control;
use crate::enrollment::EnrollmentTokenChange;
use crate::log::{Change, Outcome};
use crate::maintenance_window::WindowChange;
use crate::retention::RetentionChange;
use crate::security::SecurityChange;

/// A change with its outcome, and the states before and after it.
#[derive(Clone, Copy)]
struct Transition<'a> {
    change: &'a Change,
    outcome: &'a Outcome,
    before: &'a Control,
    after: &'a Control,
}

impl AuditReport {
    /// Returns whether the report of a change may depend on the state before it, for example for the names of removed
    /// objects. Otherwise the state after it can stand for both.
    pub(crate) fn needs_state_before(change: &Change) -> bool {
        match change {
            Change::EnrollAgent(enroll) => enroll.force.enabled, // only then it can replace agents
            Change::CreateGroup(_) => false,
            Change::Idempotent(idempotent) => Self::needs_state_before(&idempotent.change),
            _ => true,
        }
    }

    /// Returns the report of a change that led from one state to the other.
    pub(crate) fn of_change(
        user: &UserName,
        origin: Option<&RequestOrigin>,
        (change, outcome): (&Change, &Outcome),
        [before, after]: [&Control; 2],
    ) -> Self {
        let change = if let Change::Idempotent(idempotent) = change { &*idempotent.change } else { change };
        if after.feature_level() < FeatureLevel::LIMITS_AND_AUDIT {
            return Self::untyped(user, change, Names::NONE, refusal(outcome));
        }
        let (states, transition) = ([before, after], Transition { change, outcome, before, after });
        let names = Names::new(&states);
        let mut report = Self { kind: kind(user, change), ..Self::untyped(user, change, names, None) };
        let query = origin.and_then(|origin| origin.query.clone()).filter(|_| selects_agents(change));
        let (groups, has_other_conditions) = transition.selected_groups(query.as_ref());
        if let Some(issue) = command(change).filter(|_| !groups.is_empty() && !has_other_conditions) {
            let selector = match &groups[..] {
                [group] => Selector::Group(group.clone()),
                _ => Selector::Groups(groups.clone()),
            };
            report.target = ShortText::truncated(&with_override_note(change, command_text(issue, &selector)));
        }
        let selector = selector(change);
        let is_partial = transition.list_objects(&groups, selector == Some(SelectorKind::List), &mut report.facts);
        let selector = if groups.is_empty() { selector } else { Some(SelectorKind::Group) };
        report.facts.selector = selector.map(|kind| AuditSelector { kind, query });
        report.facts.action = action(change).map_or(report.facts.action, ShortText::truncated);
        report.facts.address = origin.and_then(|origin| origin.address.clone());
        match refusal(outcome) {
            None if transition.changed_nothing() => return report.unchanged(),
            None if is_partial => report.facts.result = AuditResult::Partial,
            _ => {}
        }
        report.with_refusal(refusal(outcome))
    }
}

impl Transition<'_> {
    /// Returns the groups that a query names, and whether it has other conditions. A client can state any query, so
    /// the groups count only if each selected agent is in one of them.
    fn selected_groups(self, query: Option<&ShortText>) -> (Vec<GroupName>, bool) {
        let terms = query.map_or("", ShortText::as_str).split([';', ',', '(', ')']).filter(|term| !term.is_empty());
        let terms: Vec<Option<GroupName>> = terms.map(|term| term.strip_prefix("group=")?.parse().ok()).collect();
        let groups: Vec<_> =
            terms.iter().flatten().filter(|group| self.before.group(group).is_some()).cloned().collect();
        let is_member = |id: &AgentId| {
            self.before.agents().get(*id).is_none_or(|agent| agent.groups.iter().any(|group| groups.contains(group)))
        };
        let is_true = !groups.is_empty() && listed_agents(self.change).is_some_and(|ids| ids.iter().all(is_member));
        let has_other_conditions = groups.len() < terms.len();
        (if is_true { groups } else { Vec::new() }, has_other_conditions)
    }

    /// Returns whether a change that was not refused had no effect.
    fn changed_nothing(self) -> bool {
        let Self { change, outcome, before, after } = self;
        match (change, outcome) {
            (Change::ImportAgents(_), Outcome::Agents(result)) => {
                result.done.is_empty()
                    && (before.last_agent, before.groups.len()) == (after.last_agent, after.groups.len())
            }
            (_, Outcome::Agents(result)) => result.done.is_empty(),
            (_, Outcome::Groups(result)) => result.done.is_empty(),
            (_, Outcome::Issued(issued)) => issued.targets.is_empty(),
            (_, Outcome::IssuedUnderKey(issued)) => issued.targets == 0,
            (_, Outcome::Security(result)) => result.count == 0 && result.done.is_empty(),
            (Change::PutGroupFile(put), _) => {
                before.files.get(&put.group, &put.path) == after.files.get(&put.group, &put.path)
                    && before.staged_version(&put.group) == after.staged_version(&put.group)
            }
            (_, Outcome::RemovedEnrollmentTokens(ids)) => ids.is_empty(),
            (_, Outcome::Version(version)) => !version.is_new,
            (Change::PurgeGroupHistory(group), _) => before.group(group) == after.group(group),
            (Change::RequireStaging(require), _) => before.required_staging(&require.group) == require.plan,
            (Change::RenameAgent(rename), _) => {
                before.agents().get(rename.agent).is_some_and(|agent| agent.name == rename.name)
            }
            (Change::DrainNode(_) | Change::MaintainNodes(_), _) => {
                let orders = |state: &Control| -> Vec<_> {
                    state
                        .nodes()
                        .map(|node| (node.draining_since, node.restart, node.keeps, node.manager_restart.clone()))
                        .collect()
                };
                orders(before) == orders(after)
            }
            (Change::SetGroupRule(set), _) => before.group_rules.get(&set.group) == set.rule.as_ref(),
            (Change::MaintenanceWindows(change), _) => {
                change.group().is_some_and(|group| before.windows.get(group) == after.windows.get(group))
            }
            (Change::Retention(_), _) => before.retention == after.retention,
            (Change::EnrollmentToken(EnrollmentTokenChange::Revoke(id)), _) => {
                before.enrollment_tokens.get(id) == after.enrollment_tokens.get(id)
            }
            (Change::DiscardImport(_), _) => before.staging.iter().count() == after.staging.iter().count(),
            (Change::Security(SecurityChange::SetStrictPermissions(strict)), _) => {
                before.security.has_strict_permissions() == *strict
            }
            (Change::Audit(AuditChange::Keep(retention)), _) => before.audit.chain.head().retention == *retention,
            _ => false,
        }
    }
}

/// Returns the first refusal if the outcome changed nothing.
fn refusal(outcome: &Outcome) -> Option<Refusal> {
    let first = |is_done: bool, refused: Option<Refusal>| refused.filter(|_| !is_done);
    let of_agents = |refused: &[RefusedAgent]| refused.first().map(|refused| refused.refusal);
    match outcome {
        Outcome::Refused(refusal) => Some(*refusal),
        Outcome::Agents(result) => first(!result.done.is_empty(), of_agents(&result.refused)),
        Outcome::Groups(result) => {
            first(!result.done.is_empty(), result.refused.first().map(|refused| refused.refusal))
        }
        Outcome::Issued(issued) => first(!issued.targets.is_empty(), of_agents(&issued.refused)),
        Outcome::IssuedUnderKey(issued) => first(issued.targets > 0, of_agents(&issued.refused)),
        Outcome::Imported(result) => {
            let of_objects = result.objects.first().map(|refused| refused.refusal);
            first(result.stopped_by.is_none(), of_agents(&result.agents).or(result.file).or(of_objects))
        }
        Outcome::Security(result) => {
            first(result.count > 0 || !result.done.is_empty(), result.refused.first().map(|refused| refused.refusal))
        }
        _ => None,
    }
}

fn kind(user: &UserName, change: &Change) -> AuditKind {
    match change {
        _ if user.is_analysis_daemon() => AuditKind::Response,
        // Every user may log out, so this must not use the share for changes.
        Change::RevokeTokens(revoked) if revoked == user => AuditKind::Login,
        Change::EndLogin(end) if end.user == *user => AuditKind::Login,
        _ => AuditKind::Change,
    }
}

/// Returns the action of a change whose name stands for several actions.
fn action(change: &Change) -> Option<&'static str> {
    Some(match change {
        Change::IssueCommand(_) | Change::RollOut(_) => command(change)?.kind.as_str(),
        Change::ControlRollout(control) => match control.action {
            RolloutAction::Pause => "pause_command",
            RolloutAction::Resume => "resume_command",
            RolloutAction::Cancel => "cancel_command",
            RolloutAction::OverrideWindows => "override_windows",
        },
        Change::EndLogin(_) => "logout",
        Change::DrainNode(drain) if !drain.drains => "undrain_node",
        Change::MaintainNodes(MaintainNodes { step: MaintenanceStep::Rebalance, .. }) => "rebalance",
        Change::MaintainNodes(_) => "restart_nodes",
        Change::Retention(RetentionChange::Set(_)) => "set_retention",
        Change::Retention(RetentionChange::Remove(_)) => "remove_retention",
        Change::Retention(RetentionChange::Confirm(_)) => "confirm_retention",
        Change::MaintenanceWindows(WindowChange::Set(_)) => "set_maintenance_windows",
        Change::MaintenanceWindows(WindowChange::Remove(_)) => "remove_maintenance_windows",
        Change::EnrollmentToken(EnrollmentTokenChange::Revoke(_)) => "revoke_enrollment_token",
        Change::EnrollmentToken(EnrollmentTokenChange::Remove(_)) => "remove_enrollment_tokens",
        Change::EnrollmentToken(_) => "create_enrollment_token",
        _ => return None,
    })
}

fn selector(change: &Change) -> Option<SelectorKind> {
    let is_listed = match change {
        Change::RemoveGroups(remove) => remove.groups.is_some(),
        Change::LeaveGroups(leave) => leave.groups.is_some(),
        Change::Security(change) => match change {
            SecurityChange::RemoveUsers(users) => users.is_some(),
            SecurityChange::RemoveRoles(roles) | SecurityChange::UnlinkRoles(_, roles) => roles.is_some(),
            SecurityChange::RemovePolicies(ids) | SecurityChange::UnlinkPolicies(_, ids) => ids.is_some(),
            SecurityChange::RemoveRules(rules) | SecurityChange::UnlinkRules(_, rules) => rules.is_some(),
            SecurityChange::LinkRoles(..) | SecurityChange::LinkPolicies(..) | SecurityChange::LinkRules(..) => true,
            _ => return None,
        },
        _ => match (command(change).map(|issue| &issue.selector), agent_set(change)) {
            (Some(Selector::All), _) | (_, Some(AgentSet::All)) => false,
            (Some(Selector::Agents(_)), _) | (_, Some(AgentSet::Only(_))) => true,
            (Some(Selector::Among(_)), _) | (_, Some(AgentSet::Among(_))) => return Some(SelectorKind::Filter),
            (Some(Selector::Group(_) | Selector::Groups(_)), _) => return Some(SelectorKind::Group),
            (Some(Selector::Node(_) | Selector::Nodes(_)), _) => return Some(SelectorKind::Node),
            (None, None) => return None,
        },
    };
    Some(if is_listed { SelectorKind::List } else { SelectorKind::All })
}

fn command(change: &Change) -> Option<&IssueCommand> {
    match change {
        Change::IssueCommand(issue) => Some(issue),
        Change::RollOut(roll_out) => Some(&roll_out.issue),
        _ => None,
    }
}

fn agent_set(change: &Change) -> Option<&AgentSet> {
    match change {
        Change::RemoveAgents(remove) => Some(&remove.agents),
        Change::AssignGroup(assign) => Some(&assign.agents),
        Change::UnassignGroup(unassign) => Some(&unassign.agents),
        Change::ApproveEnrollment(approve) => Some(&approve.agents),
        _ => None,
    }
}

fn selects_agents(change: &Change) -> bool {
    command(change).is_some() || agent_set(change).is_some()
}

/// Returns the ids that a change lists, if it selects its agents in this way.
fn listed_agents(change: &Change) -> Option<&[AgentId]> {
    match (command(change).map(|issue| &issue.selector), agent_set(change)) {
        (Some(Selector::Agents(ids) | Selector::Among(ids)), _)
        | (_, Some(AgentSet::Only(ids) | AgentSet::Among(ids))) => Some(ids),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{IdempotencyKey, Millis};
    use crate::enrollment::{EnrollAgent, Force};
    use crate::testing::{Script, enrollment};

    #[test]
    fn state_before_is_kept_if_the_report_depends_on_it() {
        let mut script = Script::initialized();
        script.apply(Change::RaiseLevel(FeatureLevel::NEWEST));
        let user: UserName = "wazuh".parse().expect("a user name");
        let enroll = |name, force| Change::EnrollAgent(EnrollAgent { force, ..enrollment(name) });
        let replaces =
            Force { enabled: true, disconnected_for: None, registered_for: Millis::new(0), key_mismatch: false };
        let create = Change::CreateGroup("web".parse().expect("a group name"));
        for (change, depends) in [
            (enroll("one", Force::never()), false),
            (enroll("one", Force::never()), false),
            (enroll("two", Force::never()).with_idempotency_key(IdempotencyKey::of("two"), 7), false),
            (create.clone(), false),
            (create, false),
            (enroll("one", replaces), true),
        ] {
            let before = script.control.clone();
            let outcome = script.apply_by("wazuh", change.clone());
            let [with, without] = [&before, &script.control]
                .map(|before| AuditReport::of_change(&user, None, (&change, &outcome), [before, &script.control]));
            assert_eq!((with != without, AuditReport::needs_state_before(&change)), (depends, depends), "{change:?}");
        }
    }
}
