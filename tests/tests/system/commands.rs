//! Commands for agents, also during faults.

mod restarts;
mod rollouts;
mod staged_versions;
mod triggered_responses;
mod upgrades;
mod upgrades_to_v5;
