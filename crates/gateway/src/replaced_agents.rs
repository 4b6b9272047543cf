//! The log line about an agent that an enrollment has replaced.

use std::net::IpAddr;

use muster_control::{AgentName, Control, Enrolled};

/// Logs each agent that lost its name or address to a new agent. `before` is a state from before the enrollment.
pub(crate) fn log(before: &Control, enrolled: &Enrolled, name: &AgentName, peer: IpAddr) {
    for replaced in &enrolled.replaced {
        let replaced_name = before.agents().get(*replaced).map(|agent| agent.name.as_str());
        tracing::info!(
            replaced_id = %replaced, replaced_name, agent_id = %enrolled.agent, %name, address = %peer,
            "agent replaced by an enrollment"
        );
    }
}
