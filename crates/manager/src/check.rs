//! Tests the settings and the interfaces of a manager. No test changes anything.

mod files;
mod finding;
mod sockets;

pub use files::{api_yaml, internal_options, ossec_conf, permissions};
pub use finding::Finding;
pub use sockets::{daemons, node_sockets};
