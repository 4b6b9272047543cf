//! Replicas in one process, with real disks and real connections on the loopback interface.
//!
//! Tests with fail points are in the program `faults`, because a fail point affects all replicas of a process.

mod certificates;
mod disk_full;
mod links;
mod membership;
mod node_rpc;
mod replication;
mod restored_disk;
#[path = "../support/mod.rs"]
mod support;
