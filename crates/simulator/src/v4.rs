//! Wazuh 4.x agents, which use the secure channel on TCP or UDP (`docs/internals/agent-protocol.md`).

pub(crate) mod behaviour;
mod delayed_link;
pub(crate) mod driver;
pub(crate) mod link;
