//! Commands to agents, and their deliveries.

mod active_response;
mod migration;
mod restart;
mod rollouts;
mod upgrades;
