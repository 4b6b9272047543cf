//! Tests of the whole system: node processes on loopback addresses, with injected faults.
//!
//! The name of a test states what it proves. Each test checks that its fault had an effect, because otherwise the run
//! proves nothing.
//!
//! The reason in `#[ignore]` selects the run of a test: see `tools/test`. `make bench` runs the modules `measure`, and
//! `make upgrade` the modules `needs_last_release`.

mod agents;
mod api;
mod cluster;
mod commands;
mod deployment;
mod load;
mod manager;

/// Path of the tested program.
const PROGRAM: &str = env!("CARGO_BIN_EXE_muster-under-test");
