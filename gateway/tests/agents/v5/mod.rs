//! Tests of the listener with real sockets and a real replica.
//!
//! `docs/internals/agent-protocol-5.md`, section 11, lists the tests for each trap of the protocol.

mod admission;
mod commands;
mod connections;
mod enrolling;
mod events;
mod files;
mod limits;
mod liveness;
mod quorum;
mod requests;
mod support;
mod upgrades;
