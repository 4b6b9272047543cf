//! The node under test, its client, and the checks that all tests share.

pub(crate) mod layout;
pub(crate) mod openapi_conformance;
pub(crate) mod recorded_samples;
pub(crate) mod replicas;
pub(crate) mod server;
