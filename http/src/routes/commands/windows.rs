//! How a rollout treats maintenance windows, and the agents that wait for them.

use muster_api::ApiTimestamp;
use muster_api::commands::{WaitingAgents, WindowWait};
use muster_control::{AgentId, Command, Control, Resource, RolloutPlan, Stage, WindowMode};

use crate::routes::read_scopes::ReadScopes;

/// Largest number of sets in a response.
const SETS_LIMIT: usize = 100;

/// Number of agents that a set names.
const NAMED: usize = 10;

/// Returns how a new rollout treats windows.
pub(in crate::routes) fn mode(overrides: bool, has_deadline: bool) -> Option<WindowMode> {
    if overrides { Some(WindowMode::Override) } else { (!has_deadline).then_some(WindowMode::ExtendDeadline) }
}

/// Returns the agents with a held delivery that wait for their windows, if there are some.
pub(in crate::routes) fn waiting_in(control: &Control, scopes: &ReadScopes, command: &Command) -> Option<WindowWait> {
    let plan = command.head.rollout.filter(|_| command.count(Stage::Held) > 0)?.plan;
    let held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
    waiting(control, scopes, &plan, held.map(|(agent, _)| *agent))
}

/// Returns those of the agents whose windows are closed now, or at the start of the plan, if there are some.
pub(in crate::routes) fn waiting(
    control: &Control,
    scopes: &ReadScopes,
    plan: &RolloutPlan,
    agents: impl Iterator<Item = AgentId>,
) -> Option<WindowWait> {
    let windows = control.maintenance_windows();
    if windows.is_empty() || plan.windows == Some(WindowMode::Override) {
        return None;
    }
    let from = plan.not_before.unwrap_or_default().max(control.clock());
    let agents = agents.filter_map(|id| control.agents().get(id)).map(|agent| &**agent);
    let mut calendar = windows.calendar(from);
    let mut closed = Vec::new();
    for cohort in windows.cohorts(agents.filter(|agent| scopes.agents.allows(agent.as_resource()))) {
        let opens_at = calendar.open_spans(&cohort).first().map(|span| span.start);
        if opens_at != Some(from) {
            closed.push((opens_at.filter(|at| *at < plan.deadline), cohort));
        }
    }
    closed.sort_by_key(|(opens_at, _)| *opens_at);
    let agents: usize = closed.iter().map(|(_, cohort)| cohort.agents.len()).sum();
    let sets = closed.into_iter().take(SETS_LIMIT).map(|(opens_at, cohort)| {
        let groups = cohort.groups.iter().filter(|group| scopes.groups.allows(Resource::Group(group)));
        WaitingAgents {
            groups: groups.map(ToString::to_string).collect(),
            agents: cohort.agents.len(),
            first_agents: cohort.agents.iter().take(NAMED).map(ToString::to_string).collect(),
            opens_at: opens_at.map(ApiTimestamp::millis),
        }
    });
    (agents > 0).then(|| WindowWait { agents, deadline: ApiTimestamp::millis(plan.deadline), sets: sets.collect() })
}
