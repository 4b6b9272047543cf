//! Moves agents of this node to other nodes: all before the node stops, all while its analysis daemon is down,
//! those above its share, or those that came from a node that has restarted.
//!
//! An agent that has to connect again returns to the same server, as long as this server accepts it
//! (`docs/internals/agent-protocol.md`, section 6.5). Therefore the node closes its ports, or refuses single agents.

mod analysis_outage;
mod dependent_agents;
mod move_all;
mod rebalance;
mod refused_agents;
mod server_list;
mod single_servers;

pub(crate) use dependent_agents::watch_dependent_agents;
pub(crate) use move_all::MoveAll;
pub(crate) use rebalance::Rebalance;
pub(crate) use refused_agents::RefusedAgents;
