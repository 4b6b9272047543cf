//! Tests with Wazuh 4.x agents. A name that starts with `trap_` has the number of a trap in `traps.tsv`. Its
//! columns are the number, the behaviour and the tests. Sections, and numbers with a dot, refer to
//! `docs/internals/agent-protocol.md`.

mod active_response;
mod addresses;
mod agent_queries;
mod agent_versions;
mod balancers;
mod certificates;
mod closing;
mod enrollment;
mod enrollment_connection;
mod events;
mod group_files;
mod invalid_input;
mod key_conflicts;
mod limits;
mod quorum;
mod reenrollment;
mod restarts;
mod sessions;
mod triggered_responses;
mod udp;
mod unverified_events;
mod upgrades;
