//! Decides when the leader sends a message to a member, so that few messages carry the same entries.
//!
//! - A voter gets entries at once. While writes follow each other closely, it gets the commit index with the next entries.
//! - A learner gets entries and the commit index in batches with pauses between them, and few heartbeats. No commit
//!   waits for it.
//! - A commit index is not held back from a member that waits for it.
//!
//! The network may delay any message, so safety does not depend on this module.

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{FutureExt, Stream, StreamExt, stream};
use muster_control::LogIndex;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

use crate::encoding::convert::{AppendRequest, bytes_of};
use crate::types::index_of;

/// Longest time that a commit index waits for the next entries to a voter.
const COMMIT_DELAY: Duration = Duration::from_millis(2);

/// Longest time that entries or a commit index wait for more entries to a learner.
const BATCH_DELAY: Duration = Duration::from_millis(50);

/// Delay of a full request to a learner. One that catches up gets at most 100,000 entries or 100 MiB per second. Without
/// the delay, writes would wait for the leader's thread, and for the disk if the nodes share it.
const CATCH_UP_DELAY: Duration = Duration::from_millis(10);

/// Size of a request that waits for no more entries.
const FULL_ENTRIES: usize = 512;
const FULL_BYTES: usize = 256 << 10;

/// What a member needs from the leader.
#[derive(Clone, Copy, Default)]
struct Needs {
    is_learner: bool,
    /// Highest committed log index that it waits for.
    awaited: LogIndex,
}

/// The pace of the messages to one member. It counts as a voter until [`Pace::set_learner`] is called.
#[derive(Default)]
pub(crate) struct Pace {
    needs: watch::Sender<Needs>,
    responded_at: Mutex<Option<Instant>>,
}

impl Pace {
    /// Sets the role of the member.
    pub(crate) fn set_learner(&self, is_learner: bool) {
        self.needs.send_if_modified(|needs| std::mem::replace(&mut needs.is_learner, is_learner) != is_learner);
    }

    /// Stores that the member waits until it has applied a committed log index.
    pub(crate) fn await_index(&self, index: LogIndex) {
        self.needs.send_if_modified(|needs| {
            let before = needs.awaited;
            needs.awaited = before.max(index);
            index > before
        });
    }

    /// Stores that the member has proposed an entry. A learner then gets it without the delay of a batch.
    pub(crate) fn note_proposal(&self, index: LogIndex) {
        if self.needs.borrow().is_learner {
            self.await_index(index);
        }
    }

    /// Stores that the member has responded to entries or to a heartbeat.
    pub(super) fn note_response(&self) {
        *self.responded_at.lock().expect("no code panics while it holds this lock") = Some(Instant::now());
    }

    /// Checks whether the member is a learner that has responded within `interval`.
    pub(super) fn can_skip_heartbeat(&self, interval: Duration) -> bool {
        let responded_at = *self.responded_at.lock().expect("no code panics while it holds this lock");
        self.needs.borrow().is_learner && responded_at.is_some_and(|at| at.elapsed() < interval)
    }

    /// Delays and merges the requests of one replication stream. The first one is never delayed.
    pub(super) fn apply<S>(self: &Arc<Self>, requests: S) -> impl Stream<Item = AppendRequest> + Send + use<S>
    where
        S: Stream<Item = AppendRequest> + Send + Unpin,
    {
        let paced = Paced {
            requests: requests.fuse(),
            needs: self.needs.subscribe(),
            _pace: Arc::clone(self),
            timer: Box::pin(sleep(Duration::ZERO)),
            sent_commit: None,
            committed_at: None,
            is_busy: false,
        };
        stream::unfold(paced, |mut paced| async move { Some((paced.next().await?, paced)) })
    }
}

/// State of one replication stream.
struct Paced<S> {
    requests: stream::Fuse<S>,
    needs: watch::Receiver<Needs>,
    /// Keeps the sender of `needs`.
    _pace: Arc<Pace>,
    /// One timer for all requests: moving it to a later time needs no system call.
    timer: Pin<Box<Sleep>>,
    /// Commit index of the last request that was sent.
    sent_commit: Option<LogIndex>,
    /// Time of the last request without entries.
    committed_at: Option<Instant>,
    /// Whether the last entries came soon after such a request.
    is_busy: bool,
}

impl<S: Stream<Item = AppendRequest> + Unpin> Paced<S> {
    async fn next(&mut self) -> Option<AppendRequest> {
        let mut request = self.requests.next().await?;
        self.observe(&request);
        if let Some(sent_commit) = self.sent_commit {
            if self.needs.borrow().is_learner {
                self.collect_batch(&mut request, sent_commit).await;
            } else if self.is_busy && request.entries.is_empty() {
                self.await_entries(&mut request, sent_commit).await;
            }
        }
        self.sent_commit = Some(index_of(request.leader_commit.as_ref()));
        Some(request)
    }

    fn observe(&mut self, request: &AppendRequest) {
        if request.entries.is_empty() {
            self.committed_at = Some(Instant::now());
        } else if let Some(committed_at) = self.committed_at.take() {
            self.is_busy = committed_at.elapsed() < COMMIT_DELAY;
        }
    }

    /// Waits for more entries to a learner. It reads no request meanwhile, so new entries do not wake this task.
    async fn collect_batch(&mut self, request: &mut AppendRequest, sent_commit: LogIndex) {
        let delay = if is_full(request) { CATCH_UP_DELAY } else { BATCH_DELAY };
        self.timer.as_mut().reset(Instant::now() + delay);
        tokio::select! {
            biased;
            _ = self.needs.wait_for(|needs| !needs.is_learner || needs.awaited > sent_commit) => {}
            () = &mut self.timer => {}
        }
        while !is_full(request)
            && let Some(Some(next)) = self.requests.next().now_or_never()
        {
            merge(request, next);
        }
    }

    /// Waits for the next entries to a voter.
    async fn await_entries(&mut self, request: &mut AppendRequest, sent_commit: LogIndex) {
        self.timer.as_mut().reset(Instant::now() + COMMIT_DELAY);
        let mut needs = self.needs.clone();
        let mut is_awaited = pin!(needs.wait_for(|needs| needs.awaited > sent_commit).map(drop));
        while request.entries.is_empty() {
            let next = tokio::select! {
                biased;
                next = self.requests.next() => next,
                () = &mut is_awaited => None,
                () = &mut self.timer => None,
            };
            let Some(next) = next else { return };
            self.observe(&next);
            merge(request, next);
        }
    }
}

fn is_full(request: &AppendRequest) -> bool {
    request.entries.len() >= FULL_ENTRIES || request.entries.iter().map(bytes_of).sum::<usize>() >= FULL_BYTES
}

/// Adds the next request of the same stream. It continues where `request` ends, and has the same vote.
fn merge(request: &mut AppendRequest, mut next: AppendRequest) {
    debug_assert_eq!(next.prev_log_id, request.entries.last().map(|last| last.log_id).or(request.prev_log_id));
    request.entries.append(&mut next.entries);
    request.leader_commit = next.leader_commit;
}

#[cfg(test)]
mod tests;
