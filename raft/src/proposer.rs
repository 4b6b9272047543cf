//! Proposals from any node, and their way into the leader's log.

mod finish_on_drop;
mod write_queue;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_control::{Change, ChangeId, FeatureLevel, LogIndex, NodeId, Outcome, Timestamp};
use openraft::errors::ClientWriteError;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::clock::LeaderClock;
use crate::counters::Counters;
use crate::election::leadership_transfer::LeadershipTransfer;
use crate::encoding::convert::seal_change;
use crate::engine::Raft;
use crate::engine::monitor::{LeaderInfo, RaftMonitor};
use crate::error::{NotApplied, ProposeError};
use crate::peer::{NoResponse, Peers};
use crate::proto;
use crate::state_machine::AppliedState;
use crate::state_machine::level_floor::is_live;
use crate::store::disk_space::DiskSpace;
use finish_on_drop::FinishOnDrop;
use write_queue::WriteQueue;

/// Delay before the next attempt with the same leader. A new leader ends the delay at once.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Capacity for proposals that this leader processes at the same time, in KiB.
const LED_KIB: usize = 256 << 10;

/// A change that was applied.
#[derive(Clone, Debug)]
pub struct Proposed {
    /// Log index of the entry that produced the outcome. If the change was repeated, that of the first entry.
    pub index: LogIndex,
    /// Result of applying the change.
    pub outcome: Outcome,
}

/// Proposes changes, on the leader or through it.
pub(crate) struct Proposer {
    writes: WriteQueue,
    monitor: RaftMonitor,
    peers: Arc<Peers>,
    leadership: LeadershipTransfer,
    applied_state: Arc<AppliedState>,
    disk: DiskSpace,
    clock: LeaderClock,
    counters: Arc<Counters>,
    limits: Limits,
    /// Permits for proposals of this node.
    own: Semaphore,
    /// Permits for proposals of all nodes that this leader processes.
    led: Semaphore,
    /// Permits for their size, in KiB.
    led_kib: Semaphore,
    stopping: CancellationToken,
}

/// Components of the node that the proposer uses.
pub(crate) struct ProposerDeps {
    pub(crate) leadership: LeadershipTransfer,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) disk: DiskSpace,
    pub(crate) clock: LeaderClock,
    pub(crate) counters: Arc<Counters>,
}

/// See [`Tuning`](crate::Tuning).
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) change_bytes: usize,
    pub(crate) in_flight: usize,
    /// Proposals are not sent to a leader that was silent for longer.
    pub(crate) contact: Duration,
}

/// Priority of a change. It matters when the leader's disk is nearly full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WritePriority {
    /// The change is refused and can be repeated later.
    Ordinary,
    /// The change is small and may use the reserved disk space, because cluster time and leases depend on it. Without
    /// it the cluster clock would stop, and all leases would expire when it continues.
    Essential,
}

impl WritePriority {
    pub(crate) fn of(change: &Change) -> Self {
        match change {
            Change::Tick | Change::RenewLease(_) | Change::ReleaseLease(_) => Self::Essential,
            _ => Self::Ordinary,
        }
    }
}

/// Result of a proposal at the leader.
#[derive(Debug)]
pub(crate) enum ProposalReply {
    /// The change was applied: log index and outcome.
    Applied(LogIndex, Outcome),
    /// The change did not enter the log, because this node does not lead.
    NotLeader,
    /// The change did not enter the log.
    Refused(NotApplied),
    /// The change may be in the log.
    Unknown,
}

impl Proposer {
    /// Must be called in the replica's runtime.
    pub(crate) fn new(
        raft: Raft,
        monitor: RaftMonitor,
        peers: Arc<Peers>,
        deps: ProposerDeps,
        limits: Limits,
        stopping: CancellationToken,
    ) -> Arc<Self> {
        let ProposerDeps { leadership, applied_state, disk, clock, counters } = deps;
        // The leader accepts the full share of three nodes, so one node cannot use up the capacity of the others.
        let (own, led) = (limits.in_flight, limits.in_flight.saturating_mul(3).min(Semaphore::MAX_PERMITS));
        let [own, led, led_kib] = [own, led, LED_KIB].map(Semaphore::new);
        Arc::new(Self {
            writes: WriteQueue::start(raft, applied_state.applied()),
            monitor,
            peers,
            leadership,
            applied_state,
            disk,
            clock,
            counters,
            limits,
            own,
            led,
            led_kib,
            stopping,
        })
    }

    /// Returns the contact limit: a leader that was silent for longer receives no requests.
    pub(crate) fn contact(&self) -> Duration {
        self.limits.contact
    }

    /// Like [`Proposer::propose`], but dropping the future does not cancel the change. It is not async, so that only this
    /// crate compiles the future.
    pub(crate) fn propose_to_the_end(
        self: Arc<Self>,
        id: ChangeId,
        change: Change,
        deadline: Instant,
    ) -> FinishOnDrop<Result<Proposed, ProposeError>> {
        FinishOnDrop::new(async move { self.propose(id, &change, deadline).await })
    }

    /// Proposes a change and waits for its outcome. If the leader changes, it tries the next one.
    ///
    /// A retry is safe even if the previous leader may have written the change to its log. The state machine recognizes
    /// the id and returns the first outcome.
    pub(crate) async fn propose(
        &self,
        id: ChangeId,
        change: &Change,
        deadline: Instant,
    ) -> Result<Proposed, ProposeError> {
        // Only the proposing node checks the feature level. Applied levels never fall, and a leader with an earlier
        // version would not know this change. Below the floor, `attempt` waits for the raise.
        if change.needs() > self.applied_state.view().control.feature_level().max(FeatureLevel::OLDEST_LIVE) {
            self.counters.proposals_refused.increment();
            return Err(NotApplied::Upgrading.into());
        }
        let priority = WritePriority::of(change);
        let change = Bytes::from(change.to_bytes());
        if change.len() > self.limits.change_bytes {
            self.counters.proposals_refused.increment();
            return Err(NotApplied::TooLarge.into());
        }
        let result = match self.own.try_acquire() {
            Ok(_permit) => self.propose_bytes(id, change, priority, deadline).await,
            Err(_) => Err(NotApplied::Overloaded.into()),
        };
        match &result {
            // Other changes may repeat an earlier request, and then have the index of an old entry.
            Ok(proposed) if priority == WritePriority::Essential => self.clock.note_new_entry(proposed.index),
            Err(ProposeError::NotApplied(_)) => self.counters.proposals_refused.increment(),
            _ => {}
        }
        result
    }

    async fn propose_bytes(
        &self,
        id: ChangeId,
        change: Bytes,
        priority: WritePriority,
        deadline: Instant,
    ) -> Result<Proposed, ProposeError> {
        let mut leading = self.monitor.leading();
        let mut may_be_in_the_log = false;
        loop {
            let known = *leading.borrow_and_update();
            let led = tokio::select! {
                biased;
                led = self.attempt(known, id, change.clone(), priority, deadline) => led,
                () = other_leader(leading.clone(), known) => ProposalReply::Unknown,
                () = self.stopping.cancelled() => return Err(ProposeError::Stopped),
            };
            match led {
                ProposalReply::Applied(index, outcome) => return Ok(Proposed { index, outcome }),
                ProposalReply::Refused(reason) if !may_be_in_the_log => return Err(reason.into()),
                ProposalReply::Refused(_) => return Err(ProposeError::OutcomeUnknown),
                ProposalReply::NotLeader => {}
                ProposalReply::Unknown => may_be_in_the_log = true,
            }
            let retry_at = deadline.min(Instant::now() + RETRY_DELAY);
            tokio::select! {
                _ = timeout_at(retry_at, leading.changed()) => {}
                () = self.stopping.cancelled(), if may_be_in_the_log => return Err(ProposeError::Stopped),
                () = self.stopping.cancelled(), if !may_be_in_the_log => return Err(NotApplied::Stopping.into()),
            }
            if Instant::now() >= deadline {
                return Err(match may_be_in_the_log {
                    true => ProposeError::OutcomeUnknown,
                    false => NotApplied::NoLeader.into(),
                });
            }
        }
    }

    /// Makes one attempt with the known leader. A cluster below the floor, or a replaced one, counts as one without a leader.
    async fn attempt(
        &self,
        leading: LeaderInfo,
        id: ChangeId,
        change: Bytes,
        priority: WritePriority,
        deadline: Instant,
    ) -> ProposalReply {
        let leader = leading.leader.filter(|_| is_live(&self.applied_state.view().control) && !self.is_replaced());
        match leader {
            Some(leader) if leader == self.monitor.me() => self.lead(id, change, priority, deadline).await,
            Some(leader) if self.monitor.has_heard_from(leader, self.limits.contact) => {
                self.forward(leader, id, change, deadline).await
            }
            _ => ProposalReply::NotLeader,
        }
    }

    /// Writes a change to the log if this node leads, and waits until it is applied.
    pub(crate) async fn lead(
        &self,
        id: ChangeId,
        change: Bytes,
        priority: WritePriority,
        deadline: Instant,
    ) -> ProposalReply {
        if self.stopping.is_cancelled() {
            return ProposalReply::Refused(NotApplied::Stopping);
        }
        if change.len() > self.limits.change_bytes {
            return ProposalReply::Refused(NotApplied::TooLarge);
        }
        // openraft refuses the change too. But if the deadline came before its reply, the outcome would be unknown.
        if self.leadership.has_lost_quorum_for(self.limits.contact) || self.is_replaced() {
            return ProposalReply::NotLeader;
        }
        if self.disk.is_exhausted() || (self.disk.is_full() && priority == WritePriority::Ordinary) {
            return match self.leadership.expects_successor() {
                true => ProposalReply::NotLeader,
                false => ProposalReply::Refused(NotApplied::DiskFull),
            };
        }
        if priority == WritePriority::Ordinary && self.leadership.most_lack_disk_space() {
            return ProposalReply::Refused(NotApplied::DiskFull);
        }
        let kib = u32::try_from(change.len() / 1024 + 1).unwrap_or(u32::MAX);
        let (Ok(_permit), Ok(_kib)) = (self.led.try_acquire(), self.led_kib.try_acquire_many(kib)) else {
            return ProposalReply::Refused(NotApplied::Overloaded);
        };
        let now = match self.clock.now() {
            None => timeout_at(deadline, Box::pin(self.clock.when_known())).await.ok().flatten(),
            known => known,
        };
        let Some(now) = now else { return ProposalReply::NotLeader };
        let body = seal_change(now, id, change);
        let writing = async {
            // Timers run before the change of the same entry, and the two together could exceed the time for one entry.
            if priority == WritePriority::Ordinary && self.is_long_timer_due(now) {
                self.writes.enqueue(seal_change(now, random_change_id(), Change::Tick.to_bytes().into())).await?;
            }
            self.writes.write(body).await
        };
        match timeout_at(deadline, writing).await {
            Ok(Some(Ok(written))) => match written.data.0 {
                Some((index, outcome)) => {
                    self.counters.proposals_led.increment();
                    ProposalReply::Applied(index, outcome)
                }
                None => ProposalReply::Unknown, // not the response to a change; openraft does not mix them up
            },
            Ok(Some(Err(ClientWriteError::ForwardToLeader(_)))) => ProposalReply::NotLeader,
            Ok(Some(Err(_)) | None) | Err(_) => ProposalReply::Unknown,
        }
    }

    fn is_replaced(&self) -> bool {
        self.peers.replaced().include_a_member(&self.monitor)
    }

    /// Checks whether a timer is due that passes over many agents at once: the end of a lease, or the retention check.
    fn is_long_timer_due(&self, now: Timestamp) -> bool {
        let control = self.applied_state.view().control;
        control
            .nodes()
            .filter_map(|node| node.lease_until)
            .chain(control.retention().next_check())
            .any(|due| due <= now)
    }

    /// Sends a change to the leader. The recipient never forwards it again.
    async fn forward(&self, leader: NodeId, id: ChangeId, change: Bytes, deadline: Instant) -> ProposalReply {
        let Some(peer) = self.monitor.member(leader) else { return ProposalReply::NotLeader };
        let client = self.peers.member(leader, &peer);
        let left = deadline.saturating_duration_since(Instant::now());
        let request = proto::ProposeRequest {
            id: Bytes::copy_from_slice(id.as_bytes()),
            change,
            timeout_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX),
        };
        self.counters.proposals_forwarded.increment();
        match timeout_at(deadline, client.proposals.propose(request)).await {
            Ok(Ok(response)) => led_elsewhere(response),
            Ok(Err(NoResponse::NotSent)) => ProposalReply::NotLeader,
            Ok(Err(_)) | Err(_) => ProposalReply::Unknown,
        }
    }
}

/// Converts the leader's response to a forwarded proposal.
fn led_elsewhere(response: proto::ProposeResponse) -> ProposalReply {
    use super::proto::propose_response::Result as Sent;
    match response.result {
        Some(Sent::Proposed(proposed)) => match Outcome::from_bytes(&proposed.outcome) {
            Ok(outcome) => ProposalReply::Applied(LogIndex::new(proposed.index), outcome),
            Err(error) => {
                tracing::error!(%error, "decoding the leader's response failed");
                ProposalReply::Unknown
            }
        },
        Some(Sent::Refused(reason)) => match proto::Refused::try_from(reason) {
            Ok(proto::Refused::NotLeader) => ProposalReply::NotLeader,
            Ok(proto::Refused::Overloaded) => ProposalReply::Refused(NotApplied::Overloaded),
            Ok(proto::Refused::DiskFull) => ProposalReply::Refused(NotApplied::DiskFull),
            Ok(proto::Refused::TooLarge) => ProposalReply::Refused(NotApplied::TooLarge),
            // The leader stops, and another node will replace it.
            Ok(proto::Refused::Stopping) => ProposalReply::NotLeader,
            Ok(proto::Refused::Unspecified) | Err(_) => ProposalReply::Unknown,
        },
        Some(Sent::Unknown(_)) | None => ProposalReply::Unknown,
    }
}

impl From<NotApplied> for proto::Refused {
    fn from(reason: NotApplied) -> Self {
        match reason {
            NotApplied::NoLeader => Self::NotLeader,
            NotApplied::Overloaded => Self::Overloaded,
            NotApplied::DiskFull => Self::DiskFull,
            NotApplied::TooLarge => Self::TooLarge,
            NotApplied::Stopping => Self::Stopping,
            NotApplied::Upgrading => Self::Unspecified, // checked by the proposing node, never by the leader
        }
    }
}

/// Resolves when another node leads than the one in `known`, or when the term has changed.
pub(crate) async fn other_leader(mut leading: watch::Receiver<LeaderInfo>, known: LeaderInfo) {
    let other = leading.wait_for(|now| now.leader.is_some() && *now != known).await.is_ok();
    if !other {
        std::future::pending::<()>().await; // the replica stops; callers notice this through `stopping`
    }
}

/// Returns a new random change id.
pub(crate) fn random_change_id() -> ChangeId {
    ChangeId::new(rand::random())
}
