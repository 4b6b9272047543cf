//! The writer thread of the log.
//!
//! It collects all writes that arrived during the previous one, and writes them as one batch in the order of the calls.
//! After the sync it notifies the callers. It never waits for a batch to fill.

use std::io;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use openraft::storage::IOFlushed;
use rocksdb::WriteBatch;
use tokio::sync::oneshot;

use super::SyncTimer;
use super::db::{Database, failed};
use super::disk_space::DiskSpace;
use super::keys;
use super::keys::{LOG, META, entry_key};
use super::log_cache::LogCache;
use super::positions::{Position, Positions};
use super::release::release_space;
use crate::counters::Counters;
use crate::encoding::convert::stored_entry;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::error::Fatal;
use crate::fatal::FatalSignal;
use crate::proto;
use crate::types::{Entry, LogId, TypeConfig};

/// A write. openraft determines the order.
pub(crate) enum Write {
    /// Appends entries.
    Append { entries: Vec<Entry>, flushed: IOFlushed<TypeConfig> },
    /// Stores a sealed vote.
    Vote { sealed: Bytes, position: Position, done: oneshot::Sender<io::Result<()>> },
    /// Removes the entries from `from` up to the old end of the log, `to` (exclusive).
    Truncate { from: u64, to: u64, done: oneshot::Sender<io::Result<()>> },
    /// Removes the entries from `from` to `to` (exclusive), and stores the sealed log id of the last one.
    Purge { sealed: Bytes, from: u64, to: u64 },
    /// Frees disk space between two batches.
    Release { space: DiskSpace, done: oneshot::Sender<io::Result<()>> },
    /// Writes pending data and ends the thread.
    Stop,
}

/// A write in the queue of the thread.
pub(crate) struct Queued {
    pub(crate) write: Write,
    /// Newest committed log id, if it has changed since the last write. Its entry is in an earlier write.
    pub(crate) committed: Option<LogId>,
}

/// Size limit for a batch. The rest waits for the next one.
const BATCH_BYTES: usize = 8 << 20;
const BATCH_WRITES: usize = 4096;

/// State of the writer thread.
pub(crate) struct Writer {
    pub(crate) database: Database,
    pub(crate) tail: Arc<Mutex<LogCache>>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) fatal: FatalSignal,
    pub(crate) positions: Positions,
    pub(crate) sync_timer: SyncTimer,
    /// Committed log id for the current batch. Starts as `None`.
    pub(crate) committed: Option<LogId>,
}

/// Notification after a batch was written.
enum Completion {
    Appended { next: u64, position: Position, flushed: IOFlushed<TypeConfig> },
    Truncated { next: u64, done: oneshot::Sender<io::Result<()>> },
    Voted { position: Position, done: oneshot::Sender<io::Result<()>> },
    Purged { from: u64, to: u64 },
    Release { space: DiskSpace, done: oneshot::Sender<io::Result<()>> },
}

impl Writer {
    /// Runs until [`Write::Stop`], or until all senders are dropped.
    pub(crate) fn run(mut self, writes: &Receiver<Queued>) {
        while let Ok(first) = writes.recv() {
            let mut batch = WriteBatch::default();
            let mut completions = Vec::new();
            let mut stop = self.add(first, &mut batch, &mut completions);
            while !stop && batch.size_in_bytes() < BATCH_BYTES && completions.len() < BATCH_WRITES {
                let Ok(next) = writes.try_recv() else { break };
                stop = self.add(next, &mut batch, &mut completions);
            }
            self.add_committed(&mut batch);
            self.add_positions(&mut batch);
            let result = self.write(batch);
            self.finish(completions, &result);
            if stop {
                return;
            }
        }
    }

    /// Adds a write to the batch. Returns `true` if it is the last one.
    fn add(&mut self, queued: Queued, batch: &mut WriteBatch, completions: &mut Vec<Completion>) -> bool {
        let Queued { write, committed } = queued;
        self.committed = committed.or(self.committed);
        let Ok(db) = self.database.get() else { return true };
        let log = db.cf_handle(LOG).expect("the column family exists");
        let meta = db.cf_handle(META).expect("the column family exists");
        match write {
            Write::Append { entries, flushed } => {
                let next = entries.last().map_or(0, |entry| entry.log_id.index + 1);
                for entry in &entries {
                    let stored = stored_entry(entry);
                    self.counters.bytes_appended.add(stored.len() as u64);
                    batch.put_cf(&log, entry_key(entry.log_id.index), stored);
                }
                self.counters.entries_appended.add(entries.len() as u64);
                let position = entries.last().map(|entry| Position::from(&entry.log_id)).unwrap_or_default();
                completions.push(Completion::Appended { next, position, flushed });
            }
            Write::Vote { sealed, position, done } => {
                batch.put_cf(&meta, keys::VOTE, sealed);
                self.counters.votes_saved.increment();
                completions.push(Completion::Voted { position, done });
            }
            Write::Truncate { from, to, done } => {
                // Single deletes, because a truncated end is short and range tombstones slow down reads.
                for index in from..to {
                    batch.delete_cf(&log, entry_key(index));
                }
                completions.push(Completion::Truncated { next: from, done });
            }
            Write::Purge { sealed, from, to } => {
                batch.put_cf(&meta, keys::PURGED, sealed);
                if from < to {
                    batch.delete_range_cf(&log, entry_key(from), entry_key(to));
                }
                self.counters.entries_purged.add(to.saturating_sub(from));
                completions.push(Completion::Purged { from, to });
            }
            Write::Release { space, done } => completions.push(Completion::Release { space, done }),
            Write::Stop => return true,
        }
        false
    }

    fn add_committed(&mut self, batch: &mut WriteBatch) {
        if let (Some(committed), Ok(db)) = (self.committed.take(), self.database.get()) {
            let sealed = envelope::seal_message(EnvelopeKind::LogId, &proto::LogId::from(&committed));
            batch.put_cf(&db.cf_handle(META).expect("the column family exists"), keys::COMMITTED, sealed);
        }
    }

    /// Adds the positions of the peers. They never cause a sync of their own, except when the node stops.
    fn add_positions(&self, batch: &mut WriteBatch) {
        if let (Some(sealed), Ok(db)) = (self.positions.take_changed(), self.database.get()) {
            batch.put_cf(&db.cf_handle(META).expect("the column family exists"), keys::POSITIONS, sealed);
        }
    }

    /// Writes and syncs a batch. After a failure it never writes again, because it is unknown what a later sync would
    /// cover.
    fn write(&self, batch: WriteBatch) -> io::Result<()> {
        if let Some(cause) = self.fatal.get() {
            return Err(io::Error::other(cause.to_string()));
        }
        if batch.is_empty() {
            return Ok(());
        }
        self.sync_timer.start();
        let result = self.sync(batch);
        let elapsed = self.sync_timer.finish();
        self.counters.log_syncs.increment();
        self.counters.log_sync_micros.add(u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX));
        self.counters.log_sync_durations.add(elapsed);
        result.inspect_err(|error| {
            self.fatal.raise(Fatal::Disk(error.to_string()));
            // If the disk was full, RocksDB would continue in a new file as soon as there is space. An incomplete write
            // in the previous file would then look like damage.
            self.database.close();
        })
    }

    fn sync(&self, batch: WriteBatch) -> io::Result<()> {
        fail::fail_point!("store::sync", |_| Err(io::Error::other("injected")));
        self.database.write_synced(batch)
    }

    /// Notifies the callers in the order of their calls.
    fn finish(&self, completions: Vec<Completion>, result: &io::Result<()>) {
        let outcome = || match result {
            Ok(()) => Ok(()),
            Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
        };
        let tail = || self.tail.lock().expect("no code panics while it holds this lock");
        for completion in completions {
            match completion {
                Completion::Appended { next, position, flushed } => {
                    if result.is_ok() {
                        self.positions.advance(position);
                        tail().mark_durable(next);
                    }
                    flushed.io_completed(outcome());
                }
                Completion::Truncated { next, done } => {
                    tail().mark_truncated(next);
                    done.send(outcome()).ok(); // the caller is gone because the node stops
                }
                Completion::Voted { position, done } => {
                    if result.is_ok() {
                        self.positions.advance(position);
                    }
                    done.send(outcome()).ok(); // as above
                }
                Completion::Release { space, done } => {
                    done.send(outcome().and_then(|()| release_space(&self.database, &space))).ok(); // as above
                }
                Completion::Purged { from, to } => {
                    if result.is_ok()
                        && let Err(error) = self.drop_files(from, to)
                    {
                        // Only disk space is lost until the next compaction.
                        tracing::warn!(%error, "deleting files of purged entries failed, compaction removes them later");
                    }
                }
            }
        }
    }

    /// Deletes files that contain only purged entries, without reading them.
    fn drop_files(&self, from: u64, to: u64) -> io::Result<()> {
        if from >= to {
            return Ok(());
        }
        let db = self.database.get()?;
        let log = db.cf_handle(LOG).expect("the column family exists");
        // The end is inclusive here, unlike that of a range delete.
        db.delete_file_in_range_cf(&log, entry_key(from), entry_key(to - 1))
            .map_err(failed("deleting old files failed"))
    }
}
