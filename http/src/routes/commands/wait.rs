//! Why a running command makes no progress.

use muster_api::commands::{CommandWait, WaitReason};
use muster_control::{Command, Control, Offline, RolloutState, Stage};

use super::affected::NAMED;
use crate::routes::read_scopes::ReadScopes;

/// Checks whether a command runs without a delivery in progress. Only then does [`of`] read its deliveries.
pub(in crate::routes) fn is_idle(command: &Command) -> bool {
    command.head.state == RolloutState::Running && command.in_flight() == 0 && command.count(Stage::Held) > 0
}

/// Returns the cost of describing a command, as a number of agents to scan. An idle command with canaries may have to
/// evaluate expensive filters.
pub(in crate::routes) fn scan_cost(command: &Command) -> usize {
    const KIND: usize = 1_000;
    command.deliveries.len() * if is_idle(command) && command.head.canaries().is_some() { KIND } else { 1 }
}

/// Returns what a command waits for. Like its state, the reason does not depend on what the caller may read.
pub(super) fn of(command: &Command, control: &Control, scopes: &ReadScopes) -> Option<CommandWait> {
    let plan = command.head.rollout.filter(|_| is_idle(command))?.plan;
    if plan.not_before > Some(control.clock()) {
        return Some(CommandWait { reason: WaitReason::StartTime, needed: None, untested: Vec::new() });
    }
    if let Some(awaited) = control.awaited_members(command) {
        let needed = scopes.agents.has_all_agents().then_some(awaited.needed);
        // The kinds quote filters of the group's `agent.conf`.
        let kinds = (needed.is_some() && scopes.reads_staged_group(command)).then(|| control.untested_kinds(command));
        let untested = kinds.into_iter().flatten().take(NAMED).collect();
        return Some(CommandWait { reason: WaitReason::OfflineAgents, needed, untested });
    }
    let mut has_closed = false;
    let held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
    for agent in held.filter_map(|(id, _)| control.agents().get(*id)) {
        if control.maintenance_windows().hold_back(plan.windows, &agent.groups) {
            has_closed = true;
        } else if agent.is_connected() {
            return None; // it has its turn soon
        }
    }
    let reason = match plan.offline {
        _ if has_closed => WaitReason::MaintenanceWindow,
        Offline::Wait if command.head.configuration().is_none() => WaitReason::OfflineAgents,
        // The agents have lost their node, and are expected on another one.
        Offline::Wait | Offline::Fail => return None,
    };
    Some(CommandWait { reason, needed: None, untested: Vec::new() })
}
