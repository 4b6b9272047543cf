//! Processes, limits and locks on the machine that runs the tests.

pub(crate) mod commands;
pub(crate) mod limits;
pub(crate) mod lock;
pub(crate) mod pseudo_terminal;
pub(crate) mod root;
