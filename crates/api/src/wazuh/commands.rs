//! Restarts, reconnects, active responses and scans. The affected items are the ids of the agents.

use crate::Items;

operations! {
    /// Restarts the listed agents, or all active ones.
    RestartAgents: PUT "/agents/restart" -> Items<String> { actions: &["agent:restart"] };
    /// Restarts an agent.
    RestartAgent(agent_id): PUT "/agents/{agent_id}/restart" -> Items<String> { actions: &["agent:restart"] };
    /// Restarts the active members of a group.
    RestartAgentsOfGroup(group_id): PUT "/agents/group/{group_id}/restart" -> Items<String> {
        actions: &["group:read", "agent:read", "agent:restart"],
    };
    /// Restarts the active agents of a node.
    RestartAgentsOfNode(node_id): PUT "/agents/node/{node_id}/restart" -> Items<String> {
        actions: &["cluster:read", "agent:restart"],
    };
    /// Makes the listed agents, or all active ones, reconnect.
    ReconnectAgents: PUT "/agents/reconnect" -> Items<String> { actions: &["agent:reconnect"] };
    /// Runs an active response on the listed agents, or on all active ones.
    RunActiveResponse: PUT "/active-response" -> Items<String> { actions: &["active-response:command"] };
    /// Starts a scan for changed files on the listed agents, or on all active ones.
    RunSyscheck: PUT "/syscheck" -> Items<String> { actions: &["syscheck:run"] };
    /// Starts a scan for rootkits on the listed agents, or on all active ones.
    RunRootcheck: PUT "/rootcheck" -> Items<String> { actions: &["rootcheck:run"] };
}
