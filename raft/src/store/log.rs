//! The log, as openraft's storage interface.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::mpsc;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

use muster_control::{LogIndex, NodeId};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use tokio::sync::oneshot;

use super::SyncTimer;
use super::db::Database;
use super::disk_space::DiskSpace;
use super::log_cache::LogCache;
use super::log_writer::{Queued, Write, Writer};
use super::positions::{Position, Positions};
use super::read::read_entries;
use super::recovery_check::{Found, check_log};
use crate::counters::Counters;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::error::Fatal;
use crate::fatal::FatalSignal;
use crate::proto;
use crate::store::election_backoff::ElectionBackoff;
use crate::types::{Entry, LogId, TypeConfig, Vote};

/// Approximate limit for entries in one message to a follower.
const READ_BYTES: usize = 1 << 20;

/// Handle to the log. All handles are equal, and any of them can read.
#[derive(Clone)]
pub(crate) struct LogStore {
    database: Database,
    tail: Arc<Mutex<LogCache>>,
    state: Arc<Mutex<State>>,
    writer: Arc<WriterThread>,
    positions: Positions,
    sync_timer: SyncTimer,
    backoff: ElectionBackoff,
    fatal: FatalSignal,
}

/// The writer thread and its channel.
///
/// Dropping the last handle closes the log and waits for the thread. Otherwise the thread could close the database
/// while the process ends, and RocksDB would abort because its static objects are already destroyed.
struct WriterThread {
    writes: Sender<Queued>,
    /// Newest committed log id that is not written yet. It waits for the next write and does not wake the thread.
    committed: Mutex<Option<LogId>>,
    thread: Mutex<Option<JoinHandle<()>>>,
    database: Database,
    fatal: FatalSignal,
}

impl WriterThread {
    /// Queues a write. Returns `false` if the thread has ended.
    fn queue(&self, write: Write) -> bool {
        let committed = self.committed.lock().expect("no code panics while it holds this lock").take();
        self.writes.send(Queued { write, committed }).is_ok()
    }

    fn close(&self) {
        self.queue(Write::Stop); // the thread may have ended already
        let thread = self.thread.lock().expect("no code panics while it holds this lock").take();
        if let Some(thread) = thread
            && thread.join().is_err()
        {
            self.fatal.raise(Fatal::Software("the writer thread of the log panicked".to_owned()));
        }
        self.database.close();
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        self.close();
    }
}

/// Vote and log bounds after the last call. The disk may be one write behind.
struct State {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// Log index of the first entry, or of the next one if the log is empty.
    first: u64,
    /// Number of truncations of the end of the log.
    truncations: u64,
}

impl LogStore {
    /// Checks the log on the disk and starts the writer thread.
    ///
    /// # Errors
    /// If an entry is damaged or missing: see [`check_log`].
    pub(crate) fn open(
        database: Database,
        snapshot: Option<LogId>,
        tail_bytes: usize,
        counters: Arc<Counters>,
        fatal: FatalSignal,
    ) -> io::Result<Self> {
        Self::open_checked(check_log(&database)?, database, snapshot, tail_bytes, counters, fatal)
    }

    /// Like [`LogStore::open`], with the result of [`check_log`].
    pub(crate) fn open_checked(
        found: Found,
        database: Database,
        snapshot: Option<LogId>,
        tail_bytes: usize,
        counters: Arc<Counters>,
        fatal: FatalSignal,
    ) -> io::Result<Self> {
        found.check_with(snapshot)?;
        let Found { vote, committed, purged, last } = found;
        let next = last.map_or(0, |last| last.index + 1);
        let first = purged.map_or(0, |purged| purged.index + 1);
        let tail = Arc::new(Mutex::new(LogCache::new(next, tail_bytes)));
        let own = vote.as_ref().map(Position::from).max(last.max(snapshot).as_ref().map(Position::from));
        let positions = Positions::read(&database, own.unwrap_or_default())?;
        let (writes, receiver) = mpsc::channel();
        let writer = Writer {
            database: database.clone(),
            tail: Arc::clone(&tail),
            counters,
            fatal: fatal.clone(),
            positions: positions.clone(),
            sync_timer: SyncTimer::default(),
            committed: None,
        };
        let sync_timer = writer.sync_timer.clone();
        let thread = std::thread::Builder::new().name("muster-log".to_owned()).spawn(move || writer.run(&receiver))?;
        Ok(Self {
            writer: Arc::new(WriterThread {
                writes,
                committed: Mutex::default(),
                thread: Mutex::new(Some(thread)),
                database: database.clone(),
                fatal: fatal.clone(),
            }),
            database,
            tail,
            positions,
            sync_timer,
            backoff: ElectionBackoff::default(),
            state: Arc::new(Mutex::new(State { vote, committed, purged, last, first, truncations: 0 })),
            fatal,
        })
    }

    /// Checks whether the log was never written: no vote, no entry, nothing purged.
    pub(crate) fn is_pristine(&self) -> bool {
        let state = self.state();
        state.vote.is_none() && state.last.is_none()
    }

    /// Returns the log index of the last entry. Zero if there is none.
    pub(crate) fn last_index(&self) -> LogIndex {
        LogIndex::new(self.state().last.map_or(0, |last| last.index))
    }

    /// Returns the newest term in which this node has voted, or 0. It is set before other nodes learn of the vote.
    pub(crate) fn voted_term(&self) -> u64 {
        self.state().vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// Returns the delay of elections, which each saved vote starts.
    pub(crate) fn election_backoff(&self) -> ElectionBackoff {
        self.backoff.clone()
    }

    /// Returns the newest term, if this node led it.
    pub(crate) fn led_term(&self, node: NodeId) -> Option<u64> {
        let vote = self.state().vote.filter(|vote| vote.committed && vote.leader_id.voted_for == node.get())?;
        Some(vote.leader_id.term)
    }

    /// Returns the positions of this disk and of the disks of the peers.
    pub(crate) fn positions(&self) -> &Positions {
        &self.positions
    }

    pub(crate) fn sync_timer(&self) -> &SyncTimer {
        &self.sync_timer
    }

    /// Removes old entries from the cache. The node calls it at each tick.
    pub(crate) fn trim_cache(&self) {
        self.tail().tick();
    }

    /// Frees the disk space of old write-ahead files and purged entries. Writes wait meanwhile.
    pub(crate) async fn release_space(&self, space: DiskSpace) -> io::Result<()> {
        self.write_and_wait(|done| Write::Release { space, done }).await
    }

    /// Writes all pending data, ends the thread and closes the database. Blocks.
    pub(crate) fn close(&self) {
        self.writer.close();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no code panics while it holds this lock")
    }

    fn tail(&self) -> MutexGuard<'_, LogCache> {
        self.tail.lock().expect("no code panics while it holds this lock")
    }

    fn write(&self, write: Write) -> io::Result<()> {
        if self.writer.queue(write) { Ok(()) } else { Err(self.stopped()) }
    }

    async fn write_and_wait(&self, write: impl FnOnce(oneshot::Sender<io::Result<()>>) -> Write) -> io::Result<()> {
        let (done, waiting) = oneshot::channel();
        self.write(write(done))?;
        waiting.await.map_err(|_| self.stopped())?
    }

    fn stopped(&self) -> io::Error {
        let cause = self.fatal.get().map_or_else(|| "the log is closed".to_owned(), |cause| cause.to_string());
        io::Error::other(cause)
    }

    /// Returns the entries of a range that the log has, or only the first ones up to about `limit_bytes`.
    ///
    /// # Errors
    /// With a limit, if the start of the range was purged. A follower needs entries without a gap, and openraft forbids
    /// an empty result. It purges no entry that a replication task may read, so this is a software error.
    async fn read(&self, range: Range<u64>, limit_bytes: Option<usize>) -> io::Result<Vec<Entry>> {
        let bounds = || {
            let state = self.state();
            (state.first, state.truncations)
        };
        loop {
            let before @ (first, _) = bounds();
            if limit_bytes.is_some() && !range.is_empty() && range.start < first {
                return Err(io::Error::other(format!("entry {} was requested, but it is purged", range.start)));
            }
            match self.read_once(range.start.max(first)..range.end, limit_bytes).await {
                // The missing entries were purged or truncated during the read. Read again.
                Err(_) if bounds() != before => {}
                read => return read,
            }
        }
    }

    async fn read_once(&self, range: Range<u64>, limit_bytes: Option<usize>) -> io::Result<Vec<Entry>> {
        let (start, limit) = (range.start, limit_bytes.unwrap_or(usize::MAX));
        let (on_disk, mut in_memory) = {
            let tail = self.tail();
            let range = start..range.end.min(tail.next());
            let on_disk = start..range.end.min(tail.first());
            let in_memory = if range.start < range.end { tail.read(range, limit) } else { Vec::new() };
            (on_disk, in_memory)
        };
        if on_disk.is_empty() {
            return Ok(in_memory);
        }
        let end = on_disk.end;
        let database = self.database.clone();
        // Not on the runtime's threads, because they process heartbeats.
        let reading = tokio::task::spawn_blocking(move || read_entries(&database, on_disk, limit));
        let mut entries = reading.await.map_err(io::Error::other)??;
        if entries.first().map(|first| first.log_id.index) != Some(start) {
            return Err(missing(start));
        }
        let complete = entries.last().is_some_and(|last| last.log_id.index + 1 == end);
        if complete && limit_bytes.is_none() {
            entries.append(&mut in_memory);
        } else if !complete && limit_bytes.is_none() {
            return Err(missing(entries.last().map_or(start, |last| last.log_id.index + 1)));
        }
        Ok(entries)
    }
}

fn missing(index: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the log is damaged: entry {index} is missing"))
}

fn to_range(bounds: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match bounds.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match bounds.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        self.read(to_range(&range), None).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start..end, Some(READ_BYTES)).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.state().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.state();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let sealed = envelope::seal_message(EnvelopeKind::Vote, &proto::Vote::from(vote));
        let began = std::time::Instant::now();
        self.write_and_wait(|done| Write::Vote { sealed, position: vote.into(), done }).await?;
        self.backoff.vote_saved(vote, began.elapsed());
        self.state().vote = Some(*vote); // before openraft sends it: see `voted_term`
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let last = {
            let mut state = self.state();
            state.committed = committed;
            state.last
        };
        // The entry was queued before, so the next write puts the id behind it, and the check at the next start can
        // require the entry. The id of a snapshot that is not installed yet is not written, because the snapshot itself
        // contains it.
        if committed.is_some() && committed <= last {
            *self.writer.committed.lock().expect("no code panics while it holds this lock") = committed;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.state().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        {
            let mut state = self.state();
            let mut tail = self.tail();
            if let (None, Some(first)) = (state.last, entries.first()) {
                // Real logs start at 0, which the check at the next start requires. openraft's storage test suite
                // starts them at any index.
                state.first = first.log_id.index;
                tail.begin_at(first.log_id.index);
            }
            for entry in &entries {
                tail.append(entry.clone())?;
            }
        }
        let Some(last) = entries.last().map(|entry| entry.log_id) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        self.state().last = Some(last);
        self.write(Write::Append { entries, flushed: callback })
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let from = last_log_id.map_or(0, |last| last.index + 1);
        let to = {
            let mut state = self.state();
            let mut tail = self.tail();
            let end = tail.next();
            if from >= end {
                return Ok(());
            }
            tail.truncate(from);
            state.last = last_log_id.max(state.purged);
            state.truncations += 1;
            end
        };
        self.write_and_wait(|done| Write::Truncate { from, to, done }).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        let from = {
            let mut state = self.state();
            if Some(log_id) <= state.purged {
                return Ok(());
            }
            let from = state.first;
            state.first = log_id.index + 1;
            state.purged = Some(log_id);
            state.last = state.last.max(Some(log_id));
            from
        };
        self.tail().purge(log_id.index);
        let sealed = envelope::seal_message(EnvelopeKind::LogId, &proto::LogId::from(&log_id));
        self.write(Write::Purge { sealed, from, to: log_id.index + 1 })
    }
}
