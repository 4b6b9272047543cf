//! Tests of the whole system: node processes on loopback addresses, with injected faults.
//!
//! The name of a test states what it proves. Each test checks that its fault had an effect, because otherwise the run
//! proves nothing.
//!
//! The module of a test selects its run: `slow` for `make slow`, `measure` for `make bench`, and `needs_last_release` for
//! `make upgrade`. Other modules `needs_...` name what the machine must have: see `tools/test`.

mod agents;
mod api;
mod cluster;
mod commands;
mod deployment;
mod load;
mod manager;

/// Path of the tested program.
const PROGRAM: &str = env!("CARGO_BIN_EXE_muster-under-test");
