//! The formats of Wazuh, without IO, clock or runtime.
//!
//! [`v4`] and [`v5`] encode and decode the messages of Wazuh 4.x and 5.x agents. [`agent_conf`] reads and checks
//! `agent.conf`. The gateway, the simulator, the command line and the fuzzers share this crate.

pub mod agent_conf;
pub mod v4;
pub mod v5;
