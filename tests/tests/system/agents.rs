//! Agents: enrollment, connections, group files and events.

pub(crate) mod agent_queries;
mod enrollment;
mod event_spool;
mod floating_address;
pub(crate) mod group_files;
mod group_rules;
mod https_agents;
mod keepalives;
mod labels;
mod lifecycle;
mod lost_agents;
mod moving_agents;
mod paused_nodes;
mod refused_machines;
