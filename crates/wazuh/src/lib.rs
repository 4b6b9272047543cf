//! The formats of Wazuh, without IO or runtime.
//!
//! [`v4`] and [`v5`] encode and decode the messages of Wazuh 4.x and 5.x agents. [`agent_conf`] reads and checks
//! `agent.conf`, and [`refused_files`] has the events with which agents refuse it. The gateway, the simulator, the command
//! line and the fuzzers share this crate.
//!
//! [`password_hash`], [`role_rule`] and [`ruleset_listing`] define the data of a manager that both the command line and
//! the nodes read. Only [`role_rule`] reads a clock, for the deadline of an evaluation.

pub mod agent_conf;
pub mod password_hash;
pub mod refused_files;
pub mod role_rule;
pub mod ruleset_listing;
pub mod v4;
pub mod v5;
