//! Checks that the responses of a cluster are consistent with each other.

pub(crate) mod checker;
pub(crate) mod every_write;
pub(crate) mod log_prefix;
pub(crate) mod register;
pub(crate) mod write_outcomes;
