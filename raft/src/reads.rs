//! Linearizable reads. One read index request serves all readers that wait on this node.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use muster_control::{LogIndex, NodeId};
use openraft::async_runtime::WatchReceiver;
use openraft::storage::RaftStateMachine;
use openraft::{LinearizerOption, RaftState, ReadPolicy, ServerState};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::counters::Counters;
use crate::engine::Raft;
use crate::engine::monitor::{LEARNER_DELAY, RaftMonitor};
use crate::error::ReadError;
use crate::peer::Peers;
use crate::state_machine::AppliedState;
use crate::store::LogStore;
use crate::types::{TypeConfig, term_of};

/// Timeout for one attempt.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay before the next attempt with the same leader. A new leader ends the delay at once.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Returns the read index of the leader: a log index that covers everything that was acknowledged before this call.
/// Returns `None` if this node does not lead, or if no majority of voters confirms this in time.
pub(crate) async fn read_index<S>(raft: &openraft::Raft<TypeConfig, S>) -> Option<LogIndex>
where
    S: RaftStateMachine<TypeConfig>,
{
    let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(ATTEMPT_TIMEOUT);
    let read = raft.get_read_linearizer(option).await.ok()?;
    let index = LogIndex::new(read.read_log_id().index());
    // The log of a new leader may end with entries that are not committed. If the next leader replaces them, its log may
    // not reach this index, and readers would wait for it. So a new leader first commits an entry of its own.
    if read.committed() < Some(read.noop_log_id()) {
        read.try_await_ready(raft, Some(ATTEMPT_TIMEOUT)).await.ok()?.ok()?;
    }
    Some(index)
}

/// Like [`read_index`], with votes of other nodes: the newest term in which each one had voted when the read began, or
/// later. 0 if it is unknown.
///
/// If this leader and nodes without a vote in a later term are a majority, no heartbeats are needed: when the read began,
/// no later leader existed, so the log of this one has everything that was acknowledged before.
pub(crate) async fn read_index_with<S>(
    raft: &openraft::Raft<TypeConfig, S>,
    votes: Vec<(NodeId, u64)>,
) -> Option<LogIndex>
where
    S: RaftStateMachine<TypeConfig>,
{
    match read_index_by_votes(raft, votes).await {
        None => read_index(raft).await,
        confirmed => confirmed,
    }
}

/// Like [`read_index_with`], but returns `None` instead of sending heartbeats.
pub(crate) async fn read_index_by_votes<S>(
    raft: &openraft::Raft<TypeConfig, S>,
    votes: Vec<(NodeId, u64)>,
) -> Option<LogIndex>
where
    S: RaftStateMachine<TypeConfig>,
{
    let me = *raft.node_id();
    let (sender, response) = oneshot::channel();
    // `with_raft_state` does the same, but it logs an error if the reader was dropped, as when this node stops.
    let checking = raft.external_request(move |state| {
        sender.send(confirmed_index(state, me, &votes)).ok(); // the reader may have been dropped
    });
    checking.await.ok()?;
    response.await.ok()?
}

/// Returns the read index if this node leads, and the votes confirm it.
fn confirmed_index(state: &RaftState<TypeConfig>, me: u64, votes: &[(NodeId, u64)]) -> Option<LogIndex> {
    let vote = state.vote_ref();
    let (term, leader) = (vote.leader_id.term, vote.leader_id.voted_for);
    if state.server_state != ServerState::Leader || !vote.committed || leader != me {
        return None;
    }
    // A new leader knows what is committed only after it has committed an entry of its own.
    let committed = state.local_committed().filter(|committed| term_of(committed) == term)?;
    let confirms =
        |voter: u64| voter == me || votes.iter().any(|(node, voted)| node.get() == voter && (1..=term).contains(voted));
    let is_majority = |voters: &BTreeSet<u64>| {
        let confirming = voters.iter().filter(|voter| confirms(**voter)).count();
        confirming * 2 > voters.len()
    };
    let membership = state.membership_state.effective().membership();
    membership.get_joint_config().iter().all(is_majority).then(|| LogIndex::new(committed.index))
}

/// Timeout for the votes of other nodes. After it, the leader sends heartbeats.
const VOTES_TIMEOUT: Duration = Duration::from_millis(100);

/// Interval of the requests that a node sends without readers, to check whether reads succeed. A learner adds
/// [`LEARNER_DELAY`].
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Requests the read index for all readers of this node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ReadIndexBatcher {
    waiters: mpsc::UnboundedSender<oneshot::Sender<LogIndex>>,
    outcome: Arc<Mutex<ReadOutcome>>,
    applied_state: Arc<AppliedState>,
}

impl ReadIndexBatcher {
    /// Starts the task that sends the requests.
    pub(crate) fn start(
        raft: Raft,
        monitor: RaftMonitor,
        peers: Arc<Peers>,
        log: LogStore,
        applied_state: Arc<AppliedState>,
        counters: Arc<Counters>,
        stopping: CancellationToken,
    ) -> Self {
        let (waiters, receiver) = mpsc::unbounded_channel();
        let outcome = Arc::<Mutex<ReadOutcome>>::default();
        let rounds = Rounds {
            raft,
            monitor,
            peers,
            log,
            counters,
            applied_state: Arc::clone(&applied_state),
            outcome: Arc::clone(&outcome),
        };
        tokio::spawn(async move { stopping.run_until_cancelled(rounds.run(receiver)).await });
        Self { waiters, outcome, applied_state }
    }

    /// Checks whether a read could have begun within `duration` and succeeded. A learner adds the delay of its checks.
    pub(crate) fn have_succeeded_within(&self, duration: Duration) -> bool {
        let mut outcome = self.outcome.lock().expect("no code panics while it holds this lock");
        outcome.apply(self.applied_state.view().index);
        outcome.succeeded_at.is_some_and(|at| at.elapsed().saturating_sub(outcome.delay) <= duration)
    }

    /// Returns a log index that covers everything that was acknowledged before this call.
    pub(crate) async fn index(&self, deadline: Instant) -> Result<LogIndex, ReadError> {
        let (waiter, response) = oneshot::channel();
        self.waiters.send(waiter).map_err(|_| ReadError::Stopped)?;
        match timeout_at(deadline, response).await {
            Ok(Ok(index)) => Ok(index),
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => Err(ReadError::NoQuorum),
        }
    }
}

/// Whether reads succeed. A read needs the read index, and a state that has reached it.
#[derive(Default)]
struct ReadOutcome {
    /// Time of the newest request whose read index this node has applied.
    succeeded_at: Option<Instant>,
    /// Read index that this node has not applied yet, and the time of its request.
    awaited: Option<(LogIndex, Instant)>,
    /// Time by which the next check comes later than on a voter.
    delay: Duration,
}

impl ReadOutcome {
    /// Stores the read index of a request that began at `at`.
    fn receive(&mut self, index: LogIndex, at: Instant, applied: LogIndex) {
        self.apply(applied);
        self.awaited.get_or_insert((index, at));
    }

    fn apply(&mut self, applied: LogIndex) {
        if let Some((_, at)) = self.awaited.take_if(|(index, _)| *index <= applied) {
            self.succeeded_at = Some(at);
        }
    }
}

/// Sends one request at a time. A reader that arrives during a request waits for the next one, because the current
/// response may miss changes that were acknowledged meanwhile.
struct Rounds {
    raft: Raft,
    monitor: RaftMonitor,
    peers: Arc<Peers>,
    log: LogStore,
    applied_state: Arc<AppliedState>,
    counters: Arc<Counters>,
    outcome: Arc<Mutex<ReadOutcome>>,
}

impl Rounds {
    async fn run(self, mut arrivals: mpsc::UnboundedReceiver<oneshot::Sender<LogIndex>>) {
        let mut leading = self.monitor.leading();
        let mut check_after = Duration::ZERO;
        loop {
            let mut waiters = match timeout(check_after, arrivals.recv()).await {
                Ok(Some(first)) => vec![first],
                Ok(None) => return,
                Err(_) => Vec::new(),
            };
            loop {
                while let Ok(waiter) = arrivals.try_recv() {
                    waiters.push(waiter);
                }
                if !waiters.is_empty() {
                    self.counters.read_rounds.increment();
                }
                leading.mark_unchanged();
                let began = Instant::now();
                if let Some(index) = self.round().await {
                    let applied = self.applied_state.view().index;
                    let delay = if self.monitor.is_voter(self.monitor.me()) { Duration::ZERO } else { LEARNER_DELAY };
                    check_after = CHECK_INTERVAL + delay;
                    let mut outcome = self.outcome.lock().expect("no code panics while it holds this lock");
                    outcome.receive(index, began, applied);
                    outcome.delay = delay;
                    drop(outcome);
                    for waiter in waiters.drain(..) {
                        waiter.send(index).ok(); // the reader may have been dropped
                    }
                    break;
                }
                timeout(RETRY_DELAY, leading.changed()).await.ok(); // in both cases, try again
                waiters.retain(|waiter| !waiter.is_closed());
            }
        }
    }

    async fn round(&self) -> Option<LogIndex> {
        self.peers.guard().check().ok()?;
        let leader = self.monitor.leading().borrow().leader?;
        if leader == self.monitor.me() {
            return read_index_with(&self.raft, self.votes().await).await;
        }
        let peer = self.monitor.member(leader)?;
        let client = self.peers.member(leader, &peer);
        let mut leading = self.monitor.leading();
        // Read the term only now, after the waiting readers have arrived: see `read_index_with`.
        let term = self.log.voted_term();
        let index = tokio::select! {
            index = timeout(ATTEMPT_TIMEOUT, client.reads.read_index(term)) => index.ok()??,
            // The earlier leader may have failed.
            Ok(_) = leading.wait_for(|now| now.leader.is_some_and(|now| now != leader)) => return None,
        };
        Some(LogIndex::new(index))
    }

    /// Requests the votes of the other voters, until those that have responded are a majority with this node. This is
    /// faster than heartbeats, which openraft sends and handles in turn with its other work.
    async fn votes(&self) -> Vec<(NodeId, u64)> {
        let membership = self.raft.metrics().borrow_watched().membership_config.clone();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let others = voters.iter().map(|voter| NodeId::new(*voter)).filter(|node| *node != self.monitor.me());
        let requests = others.filter_map(|node| {
            // A restored node may have lost its newest vote.
            let member =
                membership.get_node(&node.get()).filter(|member| !self.peers.guard().is_peer_restored(member.store))?;
            let client = self.peers.member(node, member);
            // Otherwise each read would try to connect to a stopped node, or wait for one that is not reachable.
            client.responds().then_some(async move { client.reads.voted_term().await.map(|term| (node, term)) })
        });
        let mut responses: FuturesUnordered<_> = requests.collect();
        let mut votes = Vec::new();
        let collecting = async {
            while let Some(vote) = responses.next().await {
                votes.extend(vote);
                if (votes.len() + 1) * 2 > voters.len() {
                    break;
                }
            }
        };
        timeout(VOTES_TIMEOUT, collecting).await.ok(); // some votes may be missing
        votes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_succeed_only_if_the_state_reaches_the_read_index() {
        let (began, later) = (Instant::now(), Instant::now() + CHECK_INTERVAL);
        let [four, five, nine] = [4, 5, 9].map(LogIndex::new);
        let mut outcome = ReadOutcome::default();
        outcome.receive(five, began, four);
        outcome.receive(nine, later, four);
        assert_eq!(outcome.succeeded_at, None);
        outcome.apply(five);
        assert_eq!(outcome.succeeded_at, Some(began), "the first request is checked, not the newest one");
        outcome.receive(nine, later, five);
        outcome.apply(nine);
        assert_eq!(outcome.succeeded_at, Some(later));
    }
}
