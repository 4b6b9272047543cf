//! Persistent storage for the log, the vote and the identity of the node.
//!
//! One thread writes to one RocksDB database, in the order of the calls, with one synced write per batch. The store
//! acknowledges data only after the sync. If a sync fails, the node stops.
//!
//! A power failure can interrupt the last write. `torn_write` removes it at the next start. All other damage is an error.

mod db;
pub(crate) mod disk_space;
pub(crate) mod election_backoff;
mod identity;
mod keys;
mod log;
mod log_cache;
pub(crate) mod log_retention;
mod log_writer;
mod positions;
mod read;
mod recovery_check;
mod release;
mod sync_timer;
mod torn_write;
mod wal_file;

pub(crate) use db::Database;
pub(crate) use identity::{Disk, cluster_on, make_private, mark_removed, mark_restored, sync_directory};
pub(crate) use log::LogStore;
pub(crate) use positions::{PeerDisk, Position, Positions};
pub(crate) use recovery_check::check_log;
pub(crate) use sync_timer::SyncTimer;

#[cfg(test)]
mod tests;
