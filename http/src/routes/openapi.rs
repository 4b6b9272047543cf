//! The OpenAPI document of the API, and its HTML page.

pub(crate) mod document;
pub(crate) mod endpoint;
mod html_page;
pub(crate) mod parameters;
pub(crate) mod registry;
