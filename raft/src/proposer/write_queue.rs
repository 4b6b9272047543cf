//! Collects the leader's proposals while a round of replication runs, and writes them as one batch.
//!
//! A round costs a sync and some messages on every node, however many entries it has. A proposal that finds no round
//! running starts one at once.

use std::pin::pin;
use std::time::Duration;

use muster_control::LogIndex;
use openraft::alias::WriteResponderOf;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use crate::engine::Raft;
use crate::types::{ChangeBody, TypeConfig};

/// Longest time that proposals wait for the previous round. With a slow disk or network, rounds overlap.
const ROUND_TIMEOUT: Duration = Duration::from_millis(5);

/// Largest number of proposals in one batch.
const BATCH_ENTRIES: usize = 1024;

type Write = (ChangeBody, Option<WriteResponderOf<TypeConfig>>);

/// Queue of the changes that this node writes to its log.
pub(super) struct WriteQueue(mpsc::Sender<Write>);

impl WriteQueue {
    /// Starts the task that writes the batches. A change of `applied` ends a round.
    pub(super) fn start(raft: Raft, applied: watch::Receiver<LogIndex>) -> Self {
        let (queue, writes) = mpsc::channel(4 * BATCH_ENTRIES);
        tokio::spawn(write_batches(writes, applied, move |batch| {
            let raft = raft.clone();
            // If openraft has ended, it drops the responders.
            async move { drop(raft.write_many(batch).await) }
        }));
        Self(queue)
    }

    /// Writes a change without waiting for its outcome. Returns `None` if openraft has ended.
    pub(super) async fn enqueue(&self, body: ChangeBody) -> Option<()> {
        self.0.send((body, None)).await.ok()
    }

    /// Writes a change, and waits until it is applied. Returns `None` if openraft has ended.
    pub(super) async fn write(&self, body: ChangeBody) -> Option<ClientWriteResult<TypeConfig>> {
        let (responder, result) = ProgressResponder::complete_only();
        self.0.send((body, Some(responder))).await.ok()?;
        result.await.ok()
    }
}

async fn write_batches<T, F: Future<Output = ()>>(
    mut writes: mpsc::Receiver<T>,
    mut applied: watch::Receiver<LogIndex>,
    write: impl Fn(Vec<T>) -> F,
) {
    // One timer for all rounds: moving it to a later time needs no system call.
    let mut timer = pin!(sleep(ROUND_TIMEOUT));
    loop {
        let mut batch = Vec::new();
        if writes.recv_many(&mut batch, BATCH_ENTRIES).await == 0 {
            return;
        }
        let is_full = batch.len() == BATCH_ENTRIES;
        applied.mark_unchanged();
        write(batch).await;
        if !is_full {
            timer.as_mut().reset(Instant::now() + ROUND_TIMEOUT);
            tokio::select! {
                biased;
                _ = applied.changed() => {}
                () = &mut timer => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Queue {
        writes: mpsc::Sender<usize>,
        applied: watch::Sender<LogIndex>,
        batches: mpsc::UnboundedReceiver<Vec<usize>>,
    }

    impl Queue {
        fn start() -> Self {
            let ((writes, queued), (written, batches)) = (mpsc::channel(2 * BATCH_ENTRIES), mpsc::unbounded_channel());
            let applied = watch::Sender::new(LogIndex::default());
            tokio::spawn(write_batches(queued, applied.subscribe(), move |batch| {
                written.send(batch).expect("the test runs");
                std::future::ready(())
            }));
            Self { writes, applied, batches }
        }

        fn write(&self, numbers: impl IntoIterator<Item = usize>) {
            numbers.into_iter().for_each(|number| self.writes.try_send(number).expect("the task runs"));
        }

        /// Returns the next batch, and the time until it was written.
        async fn next(&mut self) -> (Vec<usize>, Duration) {
            let began = Instant::now();
            (self.batches.recv().await.expect("the task runs"), began.elapsed())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn writes_during_a_round_share_the_next_one() {
        let mut queue = Queue::start();
        queue.write([1]);
        assert_eq!(queue.next().await, (vec![1], Duration::ZERO), "no round runs");
        for number in [2, 3] {
            queue.write([number]);
            tokio::task::yield_now().await;
        }
        queue.applied.send_replace(LogIndex::new(1));
        assert_eq!(queue.next().await, (vec![2, 3], Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_round_delays_the_next_one_only_briefly() {
        let mut queue = Queue::start();
        queue.write([1]);
        queue.next().await;
        queue.write([2]);
        assert_eq!(queue.next().await, (vec![2], ROUND_TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn rest_of_a_full_batch_does_not_wait() {
        let mut queue = Queue::start();
        queue.write(0..=BATCH_ENTRIES);
        assert_eq!(queue.next().await.0.len(), BATCH_ENTRIES);
        assert_eq!(queue.next().await, (vec![BATCH_ENTRIES], Duration::ZERO));
    }
}
