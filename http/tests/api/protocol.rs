//! What applies to all operations: conventions, limits and the OpenAPI document.

mod all_operations;
mod balancers;
mod conventions;
mod layout;
pub(crate) mod limits;
pub(crate) mod openapi;
pub(crate) mod shares;
