//! Dry run of a command.

use std::collections::BTreeMap;

use muster_api::commands::{CommandDryRun, Obstacle, TargetCount};
use muster_control::{Action, Agent, AgentId, Permissions, RollOut};
use muster_raft::View;

use crate::response::envelope::FailedItems;
use crate::response::problem::Problem;
use crate::routes::commands::affected::planned_canaries;
use crate::routes::commands::windows::waiting;
use crate::routes::read_scopes::ReadScopes;

/// Returns the expected result for the current state. `failed` contains ids that no agent can have.
///
/// # Errors
/// If the whole command would be refused.
pub(super) fn result(
    view: &View,
    roll_out: &RollOut,
    permissions: &Permissions,
    failed: FailedItems,
    warnings: &FailedItems,
    obstacles: Option<Vec<Obstacle>>,
) -> Result<CommandDryRun, Problem> {
    let preview = view.control.preview_targets(roll_out, permissions);
    let (targets, refused) = preview.map_err(|refusal| Problem::from_refusal(refusal, view.index))?;
    let mut failed_items = failed;
    failed_items.add_agents(&refused);
    let plan = view.control.plan_for_windows(roll_out.plan, &targets).ok();
    let scopes = ReadScopes::of(permissions);
    Ok(CommandDryRun {
        total_failed_items: failed_items.len(),
        failed_items: failed_items.to_vec(),
        warnings: Some(warnings.to_vec()).filter(|warnings| !warnings.is_empty()),
        obstacles,
        windows: plan.and_then(|plan| waiting(&view.control, &scopes, &plan, targets.iter().copied())),
        canaries: planned_canaries(&view.control, &scopes.agents, || view.control.preview_canaries(roll_out, &targets)),
        ..of_targets(view, &targets, permissions)
    })
}

/// Returns the result for a command that reaches exactly these agents.
pub(super) fn of_targets(view: &View, targets: &[AgentId], permissions: &Permissions) -> CommandDryRun {
    let readable = permissions.scope(Action::AgentRead);
    let agents = targets.iter().filter_map(|id| view.control.agents().get(*id)).map(|agent| &**agent);
    let agents: Vec<&Agent> = agents.filter(|agent| readable.allows(agent.as_resource())).collect();
    let node = |agent: &Agent| {
        let node = agent.session_node().and_then(|node| view.control.node(node));
        node.map(|node| node.name.to_string())
    };
    CommandDryRun {
        targets: targets.len(),
        connected: agents.iter().filter(|agent| agent.is_connected()).count(),
        nodes: count_by(&agents, |agent| vec![node(agent)]),
        groups: count_by(&agents, |agent| agent.groups.iter().map(|group| Some(group.to_string())).collect()),
        versions: count_by(&agents, |agent| vec![agent.info.version.as_ref().map(ToString::to_string)]),
        systems: count_by(&agents, |agent| vec![system(agent)]),
        total_failed_items: 0,
        failed_items: Vec::new(),
        warnings: None,
        obstacles: None,
        windows: None,
        canaries: Vec::new(),
        index: view.index.get(),
    }
}

/// Returns the operating system, such as `Debian GNU/Linux 12`.
fn system(agent: &Agent) -> Option<String> {
    let os = &agent.info.os;
    let parts: Vec<&str> = [&os.name, &os.version].into_iter().flatten().map(|label| label.as_str()).collect();
    if parts.is_empty() { None } else { Some(parts.join(" ")) }
}

/// Counts agents by name, in the order of the names.
fn count_by(agents: &[&Agent], names: impl Fn(&Agent) -> Vec<Option<String>>) -> Vec<TargetCount> {
    let mut counts: BTreeMap<Option<String>, usize> = BTreeMap::new();
    for name in agents.iter().flat_map(|agent| names(agent)) {
        *counts.entry(name).or_default() += 1;
    }
    counts.into_iter().map(|(name, agents)| TargetCount { name, agents }).collect()
}
