//! A simulated log. When its node crashes, it loses unsynced data.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::{mpsc, oneshot};

use super::checker::Checker;
use super::injected_bug::InjectedBug;
use crate::store::election_backoff::ElectionBackoff;
use crate::types::{Entry, LogId, TypeConfig, Vote};

/// Contents of the log.
#[derive(Clone, Default)]
pub(super) struct Content {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
}

impl Content {
    fn last(&self) -> Option<LogId> {
        self.entries.last_key_value().map(|(_, entry)| entry.log_id).or(self.purged)
    }

    /// Checks whether the log contains the entry, or a snapshot has replaced it.
    pub(super) fn has(&self, id: LogId) -> bool {
        let is_purged = self.purged.is_some_and(|purged| purged.index >= id.index);
        is_purged || self.entries.get(&id.index).is_some_and(|entry| entry.log_id == id)
    }

    fn purge(&mut self, to: LogId) {
        self.purged = self.purged.max(Some(to));
        self.entries = self.entries.split_off(&(to.index + 1));
    }
}

/// Data that survives a crash. All handles share one disk.
#[derive(Clone, Default)]
pub(super) struct Disk {
    content: Arc<Mutex<Content>>,
    /// Additional time for each sync.
    delay: Arc<Mutex<Duration>>,
}

impl Disk {
    pub(super) fn delay(&self) -> MutexGuard<'_, Duration> {
        self.delay.lock().expect("no code panics while it holds this lock")
    }

    pub(super) fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().expect("no code panics while it holds this lock")
    }

    /// Returns the newest term in which the node has voted, or 0.
    pub(super) fn voted_term(&self) -> u64 {
        self.content().vote.map_or(0, |vote| vote.leader_id.term)
    }
}

/// A write, in the order of the calls.
enum Write {
    Append(Vec<Entry>, IOFlushed<TypeConfig>),
    Vote(Vote, oneshot::Sender<()>),
    Truncate(u64, oneshot::Sender<()>),
    Purge(LogId),
    Committed(Option<LogId>),
}

/// The log of a running node: its contents after the last call, and the channel to the disk.
#[derive(Clone)]
pub(super) struct Log {
    node: u64,
    content: Arc<Mutex<Content>>,
    writes: mpsc::UnboundedSender<Write>,
    checker: Arc<Checker>,
    pub(super) backoff: ElectionBackoff,
}

impl Log {
    /// Reads the disk. Each later write takes some simulated time.
    pub(super) fn open(node: u64, disk: Disk, random: StdRng, bug: Option<InjectedBug>, checker: Arc<Checker>) -> Self {
        let content = disk.content().clone();
        checker.node_restarted(node, content.vote);
        let (writes, receiver) = mpsc::unbounded_channel();
        tokio::spawn(write(disk, random, bug, receiver));
        Self { node, content: Arc::new(Mutex::new(content)), writes, checker, backoff: ElectionBackoff::default() }
    }

    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().expect("no code panics while it holds this lock")
    }

    fn write(&self, write: Write) -> io::Result<()> {
        self.writes.send(write).map_err(|_| io::Error::other("the disk was closed"))
    }

    async fn write_and_wait(&self, write: impl FnOnce(oneshot::Sender<()>) -> Write) -> io::Result<()> {
        let (done, waiting) = oneshot::channel();
        self.write(write(done))?;
        waiting.await.map_err(io::Error::other)
    }
}

/// Writes all data that arrived during the previous write, and notifies the callers afterwards.
async fn write(disk: Disk, mut random: StdRng, bug: Option<InjectedBug>, mut writes: mpsc::UnboundedReceiver<Write>) {
    while let Some(first) = writes.recv().await {
        let mut batch = vec![first];
        while let Ok(next) = writes.try_recv() {
            batch.push(next);
        }
        let (mut flushed, mut done) = (Vec::new(), Vec::new());
        let mut content = disk.content().clone();
        for write in batch {
            match write {
                Write::Append(entries, callback) => {
                    content.entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
                    flushed.push(callback);
                }
                Write::Vote(vote, waiting) => {
                    if bug != Some(InjectedBug::ForgetsVotes) {
                        content.vote = Some(vote);
                    }
                    done.push(waiting);
                }
                Write::Truncate(from, waiting) => {
                    content.entries.split_off(&from);
                    done.push(waiting);
                }
                Write::Purge(to) => content.purge(to),
                Write::Committed(committed) => content.committed = committed,
            }
        }
        if bug == Some(InjectedBug::AcknowledgesBeforeSync) {
            flushed.drain(..).for_each(|callback| callback.io_completed(Ok(())));
        }
        let delay = *disk.delay();
        tokio::time::sleep(delay + Duration::from_millis(random.random_range(0..12))).await;
        *disk.content() = content;
        flushed.drain(..).for_each(|callback| callback.io_completed(Ok(())));
        for waiting in done {
            waiting.send(()).ok(); // the caller is gone because the node stops
        }
    }
}

impl RaftLogReader<TypeConfig> for Log {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        Ok(self.content().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.content().vote)
    }
}

impl RaftLogStorage<TypeConfig> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let content = self.content();
        Ok(LogState { last_purged_log_id: content.purged, last_log_id: content.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let began = tokio::time::Instant::now();
        self.write_and_wait(|done| Write::Vote(*vote, done)).await?;
        self.backoff.vote_saved(vote, began.elapsed());
        self.content().vote = Some(*vote);
        self.checker.node_voted(self.node, *vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.content().committed = committed;
        self.write(Write::Committed(committed))
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.content().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        {
            let mut content = self.content();
            for entry in &entries {
                self.checker.entry_follows(content.last(), entry);
                content.entries.insert(entry.log_id.index, entry.clone());
            }
        }
        self.write(Write::Append(entries, callback))
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let from = last_log_id.map_or(0, |last| last.index + 1);
        self.content().entries.split_off(&from);
        self.write_and_wait(|done| Write::Truncate(from, done)).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.content().purge(log_id);
        self.write(Write::Purge(log_id))
    }
}
