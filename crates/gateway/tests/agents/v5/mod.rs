//! Tests with Wazuh 5.x agents. A name that starts with `trap_` has the number of a trap in `traps.tsv`. Its
//! columns are the number, the behaviour and the tests. `docs/internals/agent-protocol-5.md` describes the protocol.

mod admission;
mod commands;
mod connections;
mod enrollment;
mod events;
mod group_files;
mod limits;
mod liveness;
mod manager;
mod quorum;
mod requests;
mod upgrades;
