//! Clients of a cluster: of its API, and simulated agents.

pub(crate) mod agents;
pub(crate) mod api;
pub(crate) mod constant_load;
pub(crate) mod response;
pub(crate) mod watch;
