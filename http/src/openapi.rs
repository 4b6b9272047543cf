//! Description of one operation for the OpenAPI document.
//!
//! The parameter types of a handler describe themselves: see [`DescribeOperation`]. `routes/openapi/registry.rs`
//! collects the descriptions when it registers a route. Therefore every operation is documented, and every documented
//! operation exists.
//!
//! The declaration in [`muster_api`] adds the summary and the response. Tests check that each declaration has a route,
//! and that all responses match the document.

pub(crate) mod handler;
pub(crate) mod operation;
pub(crate) mod schema;

pub(crate) use handler::DescribeOperation;
pub(crate) use operation::{AuthRequirement, Operation};
