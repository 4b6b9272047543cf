//! Axum extractors that need the shared state: caller, permissions and body. Also the proposals of changes.

mod api_key;
pub(crate) mod audit;
pub(crate) mod blocked;
pub(crate) mod body;
pub(crate) mod propose;
pub(crate) mod read_context;
pub(crate) mod submission;
pub(crate) mod upload;
pub(crate) mod write_context;
