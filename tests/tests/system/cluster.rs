//! Replication: faults of nodes, disks and links, membership, and new versions of the nodes.

mod backups;
mod bad_entries;
mod bad_input;
mod certificates;
mod clocks;
pub(crate) mod drill;
mod durability;
mod full_disk;
mod health;
mod identity;
mod learners;
pub(crate) mod membership;
mod minority;
mod moves;
mod node_restarts;
mod partitions;
mod replicas;
mod restored_disk;
mod small_clusters;
mod snapshots;
mod upgraded_rollout;
pub(crate) mod versions;
mod watchdog;
