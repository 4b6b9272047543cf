use std::ops::Range;

use futures_util::stream::BoxStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::*;
use crate::types::{Entry, Payload, Vote, log_id};

const AT_ONCE: Duration = Duration::ZERO;

/// A replication stream whose first request, entry 1, was sent.
struct Replication {
    pace: Arc<Pace>,
    input: mpsc::UnboundedSender<AppendRequest>,
    output: BoxStream<'static, AppendRequest>,
}

impl Replication {
    async fn start(is_learner: bool) -> Self {
        let pace = Arc::<Pace>::default();
        pace.set_learner(is_learner);
        let (input, requests) = mpsc::unbounded_channel();
        let output = pace.apply(UnboundedReceiverStream::new(requests)).boxed();
        let mut this = Self { pace, input, output };
        this.offer(1..2, 0);
        assert_eq!(this.next().await, (1..2, 0, AT_ONCE), "the first request is never delayed");
        this
    }

    /// Starts with a voter whose entry 2 followed the commit of entry 1 at once.
    async fn busy() -> Self {
        let mut this = Self::start(false).await;
        this.offer(2..2, 1);
        assert_eq!(this.next().await, (2..2, 1, AT_ONCE), "the commit of a single write is not delayed");
        this.offer(2..3, 1);
        assert_eq!(this.next().await, (2..3, 1, AT_ONCE));
        this
    }

    fn offer(&self, indexes: Range<u64>, commit: u64) {
        let request = AppendRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id(1, indexes.start - 1)),
            entries: indexes.map(|index| Entry { log_id: log_id(1, index), payload: Payload::Blank }).collect(),
            leader_commit: Some(log_id(1, commit)),
        };
        self.input.send(request).expect("the stream is open");
    }

    /// Returns the entries and the commit index of the next request, and its delay.
    async fn next(&mut self) -> (Range<u64>, u64, Duration) {
        let began = Instant::now();
        let request = self.output.next().await.expect("the stream is open");
        let first = request.prev_log_id.expect("a previous entry").index + 1;
        let indexes = first..first + request.entries.len() as u64;
        assert!(request.entries.iter().map(|entry| entry.log_id.index).eq(indexes.clone()));
        (indexes, index_of(request.leader_commit.as_ref()).get(), began.elapsed())
    }
}

#[tokio::test(start_paused = true)]
async fn busy_voter_gets_the_commit_with_the_next_entries() {
    let mut stream = Replication::busy().await;
    stream.offer(3..3, 2);
    stream.offer(3..5, 2);
    assert_eq!(stream.next().await, (3..5, 2, AT_ONCE));
}

#[tokio::test(start_paused = true)]
async fn last_commit_follows_soon_and_a_pause_ends_the_delay() {
    let mut stream = Replication::busy().await;
    stream.offer(3..3, 2);
    assert_eq!(stream.next().await, (3..3, 2, COMMIT_DELAY));
    stream.offer(3..4, 2);
    stream.next().await;
    stream.offer(4..4, 3);
    assert_eq!(stream.next().await, (4..4, 3, AT_ONCE));
}

#[tokio::test(start_paused = true)]
async fn reader_ends_the_delay() {
    for (mut stream, next) in [(Replication::busy().await, 3), (Replication::start(true).await, 2)] {
        stream.offer(next..next, next - 1);
        assert!(stream.output.next().now_or_never().is_none());
        stream.pace.await_index(LogIndex::new(next - 1));
        assert_eq!(stream.next().await, (next..next, next - 1, AT_ONCE));
    }
}

#[tokio::test(start_paused = true)]
async fn learner_gets_entries_in_batches() {
    let mut stream = Replication::start(true).await;
    stream.offer(2..3, 1);
    stream.offer(3..3, 2);
    stream.offer(3..6, 2);
    stream.offer(6..6, 5);
    assert_eq!(stream.next().await, (2..6, 5, BATCH_DELAY));
}

#[tokio::test(start_paused = true)]
async fn only_a_learner_catches_up_with_pauses() {
    for (is_learner, delay) in [(true, CATCH_UP_DELAY), (false, AT_ONCE)] {
        let mut stream = Replication::start(is_learner).await;
        stream.offer(2..1026, 5000);
        stream.offer(1026..2050, 5000);
        assert_eq!(stream.next().await, (2..1026, 5000, delay));
        assert_eq!(stream.next().await, (1026..2050, 5000, delay));
    }
}

#[tokio::test(start_paused = true)]
async fn promotion_ends_the_delay() {
    let mut stream = Replication::start(true).await;
    stream.offer(2..3, 1);
    assert!(stream.output.next().now_or_never().is_none());
    stream.pace.set_learner(false);
    assert_eq!(stream.next().await, (2..3, 1, AT_ONCE));
}

#[tokio::test(start_paused = true)]
async fn end_of_the_stream_sends_the_delayed_request() {
    let stream = Replication::busy().await;
    stream.offer(3..3, 2);
    let Replication { input, output, .. } = stream;
    drop(input);
    assert_eq!(output.count().await, 1);
}

#[tokio::test(start_paused = true)]
async fn only_a_learner_in_contact_skips_heartbeats() {
    let (pace, interval) = (Pace::default(), Duration::from_millis(400));
    pace.note_response();
    assert!(!pace.can_skip_heartbeat(interval));
    pace.set_learner(true);
    assert!(pace.can_skip_heartbeat(interval));
    tokio::time::advance(interval).await;
    assert!(!pace.can_skip_heartbeat(interval));
}
