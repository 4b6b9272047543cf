//! Limits per client: requests, failed logins, and shares of the resources of a node.

pub(crate) mod current_user;
pub(crate) mod login_throttle;
pub(crate) mod provider_pace;
pub(crate) mod rate_limit;
pub(crate) mod request_memory;
pub(crate) mod shares;

/// Largest number of clients that one limit counts. Above it, those with the oldest counts are forgotten.
const MAX_CLIENTS: usize = 65_536;
