//! The agents that a change of groups affects, for plans and rollbacks.

use std::collections::BTreeMap;

use muster_api::commands::{AffectedAgent, AffectedAgents, PlannedCanaries};
use muster_control::{Agent, Control, FilePath, GroupName, Scope};

/// Number of agents that a list names.
pub(super) const NAMED: usize = 10;

/// Largest number of paths that one change looks up in other groups. After these, all members count as affected.
const LOOKUPS_LIMIT: usize = 1_000_000;

/// Counts an agent, and names it if it is one of the first.
pub(in crate::routes) fn add_affected(list: &mut AffectedAgents, agent: &Agent) {
    list.total += 1;
    list.connected += usize::from(agent.is_connected());
    if list.agents.len() < NAMED {
        list.agents.push(AffectedAgent { id: agent.id.to_string(), name: agent.name.to_string() });
    }
}

/// Returns the canaries of a dry run. Their numbers would reveal agents, so they need the permission for all of them.
pub(in crate::routes) fn planned_canaries(
    control: &Control,
    readable: &Scope,
    plan: impl FnOnce() -> Vec<muster_control::PlannedCanaries>,
) -> Vec<PlannedCanaries> {
    let to_api = |planned: muster_control::PlannedCanaries| {
        let mut canaries = AffectedAgents::default();
        let agents = planned.canaries.iter().filter_map(|agent| control.agents().get(*agent));
        agents.for_each(|agent| add_affected(&mut canaries, agent));
        PlannedCanaries { kind: planned.kind, agents: planned.agents, canaries }
    };
    readable.has_all_agents().then(plan).into_iter().flatten().map(to_api).collect()
}

/// The files that a change writes or removes in one group.
pub(in crate::routes) struct ChangedFiles<'a> {
    group: &'a GroupName,
    paths: Vec<FilePath>,
    /// Whether the change passes these later groups.
    passes: BTreeMap<Vec<GroupName>, bool>,
    lookups: usize,
}

impl<'a> ChangedFiles<'a> {
    pub(in crate::routes) fn new(group: &'a GroupName, paths: Vec<FilePath>) -> Self {
        Self { group, paths, passes: BTreeMap::new(), lookups: 0 }
    }

    /// Checks whether a member with these groups gets other files: later groups replace all except `agent.conf`.
    pub(in crate::routes) fn reach(&mut self, groups: &[GroupName], after: &Control) -> bool {
        let later = groups.rsplit(|group| group == self.group).next().unwrap_or_default();
        if let Some(passes) = self.passes.get(later) {
            return *passes;
        }
        if self.lookups > LOOKUPS_LIMIT {
            return true;
        }
        self.lookups += later.len() * self.paths.len();
        let is_replaced = |path: &FilePath| later.iter().any(|group| after.files().get(group, path).is_some());
        let passes = self.paths.iter().any(|path| path.is_agent_conf() || !is_replaced(path));
        self.passes.insert(later.to_vec(), passes);
        passes
    }
}
