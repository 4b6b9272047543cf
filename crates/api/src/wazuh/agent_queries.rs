//! Configuration and statistics that agents report on request.

use super::Anything;
use crate::{Items, Object};

operations! {
    /// Requests a section of the active configuration from an agent.
    GetAgentConfiguration(agent_id, component, configuration):
        GET "/agents/{agent_id}/config/{component}/{configuration}" -> Object<Anything> { actions: &["agent:read"] };
    /// Reports that the statistics of manager daemons are not available.
    GetAgentDaemonStatistics(agent_id): GET "/agents/{agent_id}/daemons/stats" -> Items<Anything> {
        actions: &["agent:read"],
    };
    /// Requests the statistics of a component from an agent.
    GetAgentStatistics(agent_id, component): GET "/agents/{agent_id}/stats/{component}" -> Items<Anything> {
        actions: &["agent:read"],
    };
}
