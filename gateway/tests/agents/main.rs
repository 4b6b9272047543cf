//! Tests of the gateway with real sockets and a real replica.
//!
//! `docs/internals/agent-protocol.md`, section 12, lists the tests for each trap of the protocol.

#![expect(clippy::unwrap_used, reason = "a helper that fails ends its test")]

mod abuse;
mod active_response;
mod addresses;
mod agent_queries;
mod balancers;
mod certificates;
mod clones;
mod connecting;
mod datagrams;
mod enrolling;
mod enrollment_connection;
mod files;
mod limits;
mod measurements;
mod quorum;
mod reenrolling;
mod releases;
mod reporting;
mod restarting;
mod support;
mod triggered_responses;
mod upgrading;
mod v5;
