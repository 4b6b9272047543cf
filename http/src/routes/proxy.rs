//! Operations that only one node or one upstream manager can handle.

mod daemon_statistics;
mod listings;
mod local;
mod manager_change;
mod node_rpc;
mod permissions;
mod reply_memory;
mod request;
pub(crate) mod routes;
mod scan_results;
mod secrets;

pub(crate) use node_rpc::NodeRequestHandler;
