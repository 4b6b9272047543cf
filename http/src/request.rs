//! Parts of a request: query string, path and headers.

pub(crate) mod agent_argument;
pub(crate) mod consistency;
pub(crate) mod declared;
pub(crate) mod format;
pub(crate) mod params;
pub(crate) mod permission_filter;
pub(crate) mod query;
