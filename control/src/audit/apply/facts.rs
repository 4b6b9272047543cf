//! The typed fields of the record of a change: action, selector, objects, parameters and result. Never alter their words:
//! they are part of the state.

mod changes;
mod objects;
mod parameters;
mod security;

use crate::agent::RefusedAgent;
use crate::audit::apply::names::Names;
use crate::audit::apply::words::{command_text, with_override_note};
use crate::audit::{AuditKind, AuditReport, AuditResult, AuditSelector, RequestOrigin, SelectorKind};
use crate::base::{AgentId, CommandId, FeatureLevel, GroupName, LogIndex, Refusal, Selector, ShortText, UserName};
use crate::command::IssueCommand;
use crate::control::Control;
use crate::log::{Change, Outcome};
use objects::Objects;

/// What a kind of change contributes to its record. `facts/changes.rs` states it for each kind.
#[derive(Default)]
struct ChangeFacts<'a> {
    /// The action, if the name of the change stands for several.
    action: Option<&'static str>,
    selector: Option<SelectorKind>,
    /// Whether the selector, and so the query of the request, is about agents.
    selects_agents: bool,
    listed_agents: Option<&'a [AgentId]>,
    issue: Option<&'a IssueCommand>,
    /// Objects that the outcome does not list.
    context: Objects,
    /// Objects that the record names if the outcome lists none.
    requested: Objects,
    /// Whether the state is as before. It counts only if the outcome does not tell.
    is_unchanged: bool,
    logs_out: Option<&'a UserName>,
    link: Option<Link<'a>>,
}

/// What a record refers to from [`FeatureLevel::V0_4`] on.
#[derive(Clone, Copy)]
enum Link<'a> {
    /// The new version of a group, with its message.
    Version(&'a GroupName, Option<&'a ShortText>),
    Controlled(CommandId),
    Undone(LogIndex),
}

/// A change with its outcome, and the states before and after it.
#[derive(Clone, Copy)]
struct Transition<'a> {
    change: &'a Change,
    outcome: &'a Outcome,
    before: &'a Control,
    after: &'a Control,
    names: Names<'a>,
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
        let states = [before, after];
        let names = Names::new(&states);
        let transition = Transition { change, outcome, before, after, names };
        let mut own = transition.change_facts();
        let mut report = Self::untyped(user, change, names, None);
        if after.feature_level() >= FeatureLevel::V0_8 {
            let left = transition.left_groups();
            own.context.add(left.iter().copied(), objects::group);
            report.facts.parameters = Some(transition.parameters(&left));
        }
        if user.is_analysis_daemon() {
            report.kind = AuditKind::Response;
        } else if own.logs_out == Some(user) {
            report.kind = AuditKind::Login; // every user may log out, so this must not use the share for changes
        }
        let query = origin.and_then(|origin| origin.query.clone()).filter(|_| own.selects_agents);
        let (groups, has_other_conditions) = transition.selected_groups(query.as_ref(), own.listed_agents);
        if let Some(issue) = own.issue.filter(|_| !groups.is_empty() && !has_other_conditions) {
            let selector = match &groups[..] {
                [group] => Selector::Group(group.clone()),
                _ => Selector::Groups(groups.clone()),
            };
            report.target = ShortText::truncated(&with_override_note(change, command_text(issue, &selector)));
        }
        let is_partial = transition.list_objects(&groups, &own, &mut report.facts);
        let selector = if groups.is_empty() { own.selector } else { Some(SelectorKind::Group) };
        report.facts.selector = selector.map(|kind| AuditSelector { kind, query });
        report.facts.action = own.action.map_or(report.facts.action, ShortText::truncated);
        report.facts.address = origin.and_then(|origin| origin.address.clone());
        match refusal(outcome) {
            None if transition.changed_nothing(&own) => return report.unchanged(),
            None if is_partial => report.facts.result = AuditResult::Partial,
            _ => {}
        }
        report.with_refusal(refusal(outcome))
    }
}

impl Transition<'_> {
    /// Returns the groups that a query names, and whether it has other conditions. A client can state any query, so
    /// the groups count only if each selected agent is in one of them.
    fn selected_groups(self, query: Option<&ShortText>, listed: Option<&[AgentId]>) -> (Vec<GroupName>, bool) {
        let terms = query.map_or("", ShortText::as_str).split([';', ',', '(', ')']).filter(|term| !term.is_empty());
        let terms: Vec<Option<GroupName>> = terms.map(|term| term.strip_prefix("group=")?.parse().ok()).collect();
        let groups: Vec<_> =
            terms.iter().flatten().filter(|group| self.before.group(group).is_some()).cloned().collect();
        let is_member = |id: &AgentId| {
            self.before.agents().get(*id).is_none_or(|agent| agent.groups.iter().any(|group| groups.contains(group)))
        };
        let is_true = !groups.is_empty() && listed.is_some_and(|ids| ids.iter().all(is_member));
        let has_other_conditions = groups.len() < terms.len();
        (if is_true { groups } else { Vec::new() }, has_other_conditions)
    }

    /// Returns whether a change that was not refused had no effect.
    fn changed_nothing(self, own: &ChangeFacts<'_>) -> bool {
        let Self { change, outcome, before, after, .. } = self;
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
            (_, Outcome::RemovedEnrollmentTokens(ids)) => ids.is_empty(),
            (_, Outcome::Version(version)) if !matches!(change, Change::PutGroupFile(_)) => !version.is_new,
            _ => own.is_unchanged,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{IdempotencyKey, Millis};
    use crate::enrollment::{EnrollAgent, Force};
    use crate::testing::{Script, enrollment};

    #[test]
    fn state_before_is_kept_if_the_report_depends_on_it() {
        let mut script = Script::initialized();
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
