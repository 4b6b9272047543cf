//! Tests of the API: a client sends requests to a real node, and compares each operation with `docs/internals/wazuh-api.md` and
//! with recorded samples.
#![expect(clippy::unwrap_used, reason = "a failure in a test helper must fail the test")]

mod agents;
mod clients;
mod cluster;
mod commands;
mod events;
mod groups;
mod protocol;
mod security;
mod support;
