//! Tests of the kinds of problems, on states that grow by log entries.

#![expect(clippy::unwrap_used, reason = "a helper that fails ends its test")]

mod cluster;
mod conditions;
mod connections;
mod hosts;
mod listed;
