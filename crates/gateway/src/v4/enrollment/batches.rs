//! Commits enrollments that arrive together as one change.
//!
//! While a batch is being committed, and for a short interval after its start, the next batch collects requests.
//! Therefore batches grow with the load, and a single request does not wait.

use std::time::Duration;

use muster_control::{Change, ChangeId, EnrollAgent, EnrollAgents, EnrollmentOutcome, LogIndex, Outcome};
use muster_raft::{NotApplied, ProposeError, Proposed};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::log_client::Log;
use super::undo::Undo;

/// Largest number of enrollments in one change.
const BATCH_LIMIT: usize = 256;

/// Largest number of request bytes in one batch. A single larger request is still accepted. With the data that a change
/// adds to each request, a full batch stays below the smallest allowed limit for changes (`raft.change_size`, 64 KiB).
const BATCH_BYTES: usize = 16 << 10;

/// Shortest interval between two batches. A commit may be so fast that few requests arrive during it, and each log
/// entry costs time on all nodes.
pub(super) const BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// Interval at which a waiting batch checks whether the quorum is lost. Any commit takes less.
const QUORUM_CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// An enrollment that waits to be committed.
pub(crate) struct Waiting {
    pub(crate) enroll: EnrollAgent,
    /// Size of the request, in bytes.
    pub(crate) bytes: usize,
    /// Time by which the agent needs a response.
    pub(crate) deadline: Instant,
    /// Cancelled when the agent no longer waits.
    pub(crate) gave_up: CancellationToken,
    pub(crate) sender: oneshot::Sender<Result<CommittedEnrollment, EnrollmentError>>,
}

/// Outcome of an enrollment, with its log index.
pub(crate) type CommittedEnrollment = (LogIndex, EnrollmentOutcome);

/// Reason why there is no outcome. The agent gets an error and is not registered: a proposal that may still be applied
/// is undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EnrollmentError {
    /// There is no quorum in time, or this node is stopping.
    NoLeader,
    /// The cluster did not commit this batch, or the one before it, in time.
    Timeout,
    /// The cluster refused the change or returned an unexpected outcome.
    Internal,
}

/// Proposes enrollments, one batch at a time. Ends when all senders are dropped.
///
/// If there is no outcome, all enrollments of a batch get the same error and are undone together, under one change id.
/// They get the error only after the batch has been given up. After that, only a late proposal can register them, and
/// [`Undo::unknown`] handles this case.
pub(crate) async fn run<L: Log>(log: L, undo: Undo<L>, within: Duration, mut waiting: mpsc::Receiver<Waiting>) {
    let (mut left_over, mut next_batch_at) = (None, Instant::now());
    loop {
        let first = match left_over.take() {
            Some(first) => first,
            None => match waiting.recv().await {
                Some(first) => first,
                None => return,
            },
        };
        sleep_until(next_batch_at).await;
        let mut bytes = first.bytes;
        let mut batch = vec![first];
        while batch.len() < BATCH_LIMIT
            && let Ok(next) = waiting.try_recv()
        {
            if bytes + next.bytes > BATCH_BYTES {
                left_over = Some(next);
                break;
            }
            bytes += next.bytes;
            batch.push(next);
        }
        // Requests that waited behind a failed batch have little time left, and would shorten the deadline of the next
        // batch.
        let earliest_deadline = Instant::now() + within / 4;
        let (batch, late): (Vec<_>, Vec<_>) = batch
            .into_iter()
            .partition(|waiting| waiting.deadline >= earliest_deadline && !waiting.gave_up.is_cancelled());
        late.into_iter().for_each(|waiting| respond(waiting.sender, Err(EnrollmentError::Timeout)));
        if let Some(deadline) = batch.iter().map(|waiting| waiting.deadline).min() {
            next_batch_at = Instant::now() + BATCH_INTERVAL;
            commit(&log, &undo, batch, deadline).await;
        }
    }
}

async fn commit<L: Log>(log: &L, undo: &Undo<L>, batch: Vec<Waiting>, deadline: Instant) {
    let id = ChangeId::new(rand::random());
    let (enrollments, senders): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|waiting| (waiting.enroll, waiting.sender)).unzip();
    let unregistered =
        || enrollments.iter().map(|enroll| (enroll.name.clone(), enroll.key.clone())).collect::<Vec<_>>();
    let change = Change::EnrollAgents(EnrollAgents { enrollments: enrollments.clone() });
    let error = match propose(log, id, change, deadline).await {
        Ok(Proposed { index, outcome: Outcome::Enrollments(outcomes) }) if outcomes.len() == senders.len() => {
            for (sender, outcome) in senders.into_iter().zip(outcomes) {
                respond(sender, Ok((index, outcome)));
            }
            return;
        }
        Ok(Proposed { outcome, .. }) => {
            tracing::error!(?outcome, "unexpected outcome for a batch of enrollments");
            EnrollmentError::Internal
        }
        Err(ProposeError::OutcomeUnknown) => {
            undo.unknown(id, unregistered());
            if log.has_lost_quorum() { EnrollmentError::NoLeader } else { EnrollmentError::Timeout }
        }
        // After a stop, a pending proposal cannot be undone here. It replaces no agent that was registered after it.
        Err(ProposeError::NotApplied(NotApplied::NoLeader | NotApplied::Stopping) | ProposeError::Stopped) => {
            EnrollmentError::NoLeader
        }
        Err(ProposeError::NotApplied(_)) => EnrollmentError::Internal,
    };
    senders.into_iter().for_each(|sender| respond(sender, Err(error)));
}

/// Proposes a batch until `deadline`, but not after the loss of the quorum: an agent tries its next server only after the
/// response.
async fn propose<L: Log>(log: &L, id: ChangeId, change: Change, deadline: Instant) -> Result<Proposed, ProposeError> {
    let mut error = ProposeError::NotApplied(NotApplied::NoLeader);
    while !log.has_lost_quorum() {
        let check_at = deadline.min(Instant::now() + QUORUM_CHECK_INTERVAL);
        match log.propose_as(id, change.clone(), check_at).await {
            Ok(proposed) => return Ok(proposed),
            Err(_) if error == ProposeError::OutcomeUnknown => {} // the earlier attempt may still be applied
            Err(new) => error = new,
        }
        if !(check_at..deadline).contains(&Instant::now()) {
            break;
        }
    }
    Err(error)
}

fn respond(
    sender: oneshot::Sender<Result<CommittedEnrollment, EnrollmentError>>,
    result: Result<CommittedEnrollment, EnrollmentError>,
) {
    _ = sender.send(result); // the receiver is dropped only when the process ends
}
