//! Timings of all test clusters, and the addresses, certificates and configuration of replicas that run inside a test.

mod authority;
pub mod load;
mod replicas;
pub mod timings;

pub use authority::Authority;
pub use replicas::{free_address, members, replica_config};
