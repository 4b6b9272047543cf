//! Processes and limits on the machine that runs the tests.

pub(crate) mod commands;
pub(crate) mod limits;
pub(crate) mod pseudo_terminal;
pub(crate) mod root;
