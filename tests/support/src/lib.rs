//! What all test clusters have in common, whether their nodes are processes or run inside the test: the timings, and the
//! addresses, certificates and configuration of replicas.

mod authority;
mod replicas;
pub mod timings;

pub use authority::Authority;
pub use replicas::{free_address, members, replica_config};
