//! Commands to agents, and their deliveries.

mod active_response;
mod migration;
mod packages;
mod restart;
mod retries;
mod rollouts;
mod upgrades;
