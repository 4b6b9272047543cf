//! Moves agents of this node to other nodes: all while its analysis daemon is down, those above its share, or those
//! that came from a node that has restarted.
//!
//! An agent that has to connect again returns to the same server, as long as this server accepts it
//! (`docs/internals/agent-protocol.md`, section 6.5). Therefore the node refuses each agent that it moves.

mod analysis_outage;
mod dependent_agents;
mod rebalance;
mod refused_agents;
mod server_list;

pub(crate) use dependent_agents::watch_dependent_agents;
pub(crate) use rebalance::Rebalance;
pub(crate) use refused_agents::RefusedAgents;
