//! Shows retention policies with the agents that they will remove.

use std::collections::BTreeMap;

use muster_api::ApiTimestamp;
use muster_api::agents::{self as api, DueAgent, RetentionPolicies, RetentionPreview};
use muster_control::{
    Action, Agent, Control, GroupName, Millis, Retention, RetentionPolicy, RetentionState, Scope, Timestamp,
};
use muster_problems::is_policy_visible;
use muster_raft::View;

use crate::extract::read_context::ReadContext;
use crate::list::Page;
use crate::response::problem::Problem;

/// Time for which a preview looks ahead.
const AHEAD: Millis = Millis::from_secs(7 * 86_400);

/// Agents that one policy will remove, in the order of the time from which they are due.
type Due<'a> = Vec<(Timestamp, &'a Agent)>;

/// Returns the agents that the caller may read.
///
/// # Errors
/// If there are none.
pub(super) fn readable(caller: &ReadContext) -> Result<Scope, Problem> {
    let scope = caller.scope(Action::AgentRead);
    if scope.has_no_agent() { Err(Problem::denied(Action::AgentRead).at(caller.view.index)) } else { Ok(scope) }
}

/// Returns the agents that are due within [`AHEAD`], by the group of their policy.
fn due<'a>(control: &'a Control, retention: &Retention, scope: &Scope) -> BTreeMap<Option<GroupName>, Due<'a>> {
    let until = control.clock().plus(AHEAD);
    let mut due: BTreeMap<Option<GroupName>, Due<'a>> = BTreeMap::new();
    let expiry_of = retention.expiries(control.clock_jumps());
    for agent in control.agents().iter() {
        let expiry = expiry_of(agent).filter(|expiry| expiry.at <= until);
        if let Some(expiry) = expiry.filter(|_| scope.allows(agent.as_resource())) {
            due.entry(expiry.state.policy.group.clone()).or_default().push((expiry.at, &**agent));
        }
    }
    due.values_mut().for_each(|agents| agents.sort_by_key(|(at, agent)| (*at, agent.id)));
    due
}

fn with_counts(state: &RetentionState, due: &[(Timestamp, &Agent)], now: Timestamp) -> api::RetentionPolicy {
    let RetentionPolicy { group, disconnected_for, never_connected_for, max_percent } = &state.policy;
    api::RetentionPolicy {
        group: group.as_ref().map(GroupName::to_string),
        disconnected_for: disconnected_for.map(Millis::to_short_text),
        never_connected_for: never_connected_for.map(Millis::to_short_text),
        max_percent: *max_percent,
        paused_since: state.paused_since.map(ApiTimestamp::millis),
        due: due.iter().filter(|(at, _)| *at <= now).count(),
        due_within_7_days: due.len(),
    }
}

/// Lists the policies.
pub(super) fn list(view: &View, scope: &Scope) -> RetentionPolicies {
    let control = &*view.control;
    let retention = control.retention();
    let due = due(control, retention, scope);
    let due_for = |group: &Option<GroupName>| due.get(group).map(Vec::as_slice).unwrap_or_default();
    let states = retention.states().filter(|state| is_policy_visible(&state.policy, scope));
    let policies = states.map(|state| with_counts(state, due_for(&state.policy.group), control.clock())).collect();
    let next_check = retention.next_check().map(ApiTimestamp::millis);
    RetentionPolicies { policies, next_check, index: view.index.get() }
}

/// Shows the policy for a group and the agents that it will remove: the stored policy, or `instead`.
///
/// # Errors
/// If there is no policy for this group, or if the caller may not see it. Both have the same response.
pub(super) fn show(
    view: &View,
    instead: Option<&RetentionPolicy>,
    group: Option<&GroupName>,
    scope: &Scope,
    page: Page,
) -> Result<RetentionPreview, Problem> {
    let control = &*view.control;
    let retention = instead.map_or_else(|| control.retention().clone(), |new| control.retention().with(new.clone()));
    let missing = || Problem::not_found_without_code("there is no such retention policy").at(view.index);
    let state = retention.get(group).filter(|state| instead.is_some() || is_policy_visible(&state.policy, scope));
    let state = state.ok_or_else(missing)?;
    let due = due(control, &retention, scope).remove(&group.cloned()).unwrap_or_default();
    let now = control.clock();
    let policy = with_counts(state, &due, now);
    let begins_at = control.removals_begin_at(now);
    // Another policy also changes the time of the next check.
    let next_check = retention.next_check().filter(|_| instead.is_none());
    let earliest = begins_at.max(next_check.unwrap_or(now)).max(now);
    let waits_until = Some(begins_at).filter(|begins_at| *begins_at > now).map(ApiTimestamp::millis);
    let agents = page.of(due.iter()).map(|(at, agent)| DueAgent {
        id: agent.id.to_string(),
        name: agent.name.to_string(),
        status: agent.shown_status().as_str().to_owned(),
        due_at: ApiTimestamp::millis(earliest.max(*at)),
    });
    let (agents, total) = (agents.collect(), due.len());
    Ok(RetentionPreview { policy, agents, waits_until, total, index: view.index.get() })
}
