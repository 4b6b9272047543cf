//! Operations that only one node or one upstream manager can handle.

mod local;
mod node_rpc;
mod permissions;
mod reply_memory;
mod request;
pub(crate) mod routes;

pub(crate) use node_rpc::NodeRequestHandler;
