//! Agents, groups and nodes that a caller may read.

use muster_control::{Action, Permissions, Scope};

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
}
