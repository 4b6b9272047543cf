//! The deployments of `deploy/`, as containers on this machine.

pub(crate) mod chart;
pub(crate) mod containers;
pub(crate) mod docker;
pub(crate) mod keepalived;
pub(crate) mod pods;
pub(crate) mod single_address;
