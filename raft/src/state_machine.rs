//! The Raft state machine: applies entries, publishes the state, and writes snapshots.

mod applied_state;
mod apply;
pub(crate) mod bad_entry;
pub(crate) mod change_feed;
pub(crate) mod level_floor;
pub(crate) mod notices;
mod snapshot_builder;
mod snapshot_dir;
mod snapshot_draft;
mod snapshot_file;
mod snapshot_read;
mod snapshot_schedule;
mod snapshot_write;
pub(crate) mod state_hash;
mod times_file;
pub(crate) mod view;

pub(crate) use applied_state::{AppliedState, FeedLimits};
pub(crate) use apply::{StateMachine, decode};
pub(crate) use snapshot_builder::{SPACE_RETRY_DELAY, is_disk_full};
pub(crate) use snapshot_dir::SnapshotDir;
pub(crate) use snapshot_file::{Snapshot, SnapshotFile};
pub(crate) use snapshot_read::{Restored, read_envelope, read_state, read_state_after};
pub(crate) use snapshot_write::{write_records, write_snapshot};
pub(crate) use times_file::TimesFile;

#[cfg(test)]
pub(crate) use snapshot_read::read_snapshot;

#[cfg(test)]
mod tests;
