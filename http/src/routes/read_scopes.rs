//! Agents, groups and nodes that a caller may read.

use muster_control::{Action, Command, Permissions, Resource, Scope};

/// Agents, groups and nodes that a caller may read.
#[derive(Clone)]
pub(in crate::routes) struct ReadScopes {
    pub(in crate::routes) agents: Scope,
    pub(in crate::routes) groups: Scope,
    pub(in crate::routes) nodes: Scope,
}

impl ReadScopes {
    pub(in crate::routes) fn of(permissions: &Permissions) -> Self {
        let [agents, groups, nodes] =
            [Action::AgentRead, Action::GroupRead, Action::ClusterRead].map(|action| permissions.scope(action));
        Self { agents, groups, nodes }
    }

    /// Checks whether a command rolls out a staged version of a group that the caller may read.
    pub(in crate::routes) fn reads_staged_group(&self, command: &Command) -> bool {
        command.head.configuration().is_some_and(|staged| self.groups.allows(Resource::Group(&staged.group)))
    }
}
