//! Tests of the gateways with real sockets and real replicas.

#![expect(clippy::unwrap_used, reason = "a helper that fails ends its test")]

mod support;
mod v4;
mod v5;
