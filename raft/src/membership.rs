//! Membership changes. Any node accepts a request; the leader makes one change at a time.
//!
//! A change of voters takes two log entries: the first starts joint consensus, the second ends it. If the leader fails
//! between them, the next leader writes the second entry: see [`MembershipReconciler`].

pub(crate) mod bootstrap;
mod change;
mod feature_level;
pub(crate) mod founding;
pub(crate) mod health;
pub(crate) mod key_replacement;
mod planner;
mod promotion;
mod reconciler;
mod rejection;

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_control::{Change, FeatureLevel, LogIndex, NodeId};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::Precondition;
use openraft::{ChangeMembers, RaftMetrics, ServerState};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::election::leadership_transfer::LeadershipTransfer;
use crate::engine::Raft;
use crate::engine::monitor::{LeaderInfo, RaftMonitor};
use crate::membership::health::HealthExchange;
use crate::peer::{Peers, never_arrived};
use crate::proposer;
use crate::proposer::{Proposer, WritePriority, other_leader, random_change_id};
use crate::proto;
use crate::state_machine::AppliedState;
use crate::state_machine::level_floor::is_live;
use crate::state_machine::view::View;
use crate::status::{Member, members};
use crate::types;
use crate::types::{Payload, StoreId, TypeConfig, index_of};
use feature_level::Outdated;
use planner::{JoinerInfo, MembershipPlanner, Step, settled, towards};
use rejection::ChangeRejection;

pub use change::{Group, MembersChange, MembersError};
pub(crate) use change::{MembersRequest, MembershipReply};
pub use health::HealthPeriod;
pub(crate) use reconciler::MembershipReconciler;

/// Delay before the leader checks the group again, and before a request is sent again.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Timeout for the Hello request to a joining node.
const HELLO_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout for finishing a change that another leader started.
const FINISH: Duration = Duration::from_secs(2);

/// Changes the members, on the leader or through it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Membership {
    raft: Raft,
    monitor: RaftMonitor,
    peers: Arc<Peers>,
    leadership: LeadershipTransfer,
    applied_state: Arc<AppliedState>,
    proposer: Arc<Proposer>,
    /// A member that was silent for longer counts as unreachable.
    contact: Duration,
    /// Lock for membership changes on this node.
    change_lock: Arc<Mutex<()>>,
    /// Members that hold the feature level back, from the newest check.
    outdated: Outdated,
    pub(crate) health: HealthExchange,
    stopping: CancellationToken,
}

/// Result of one step of a membership change.
enum Next {
    /// The change has ended.
    End(MembershipReply),
    /// The state will change soon: try the step again.
    Again,
    /// A step may have had its effect, such as a new membership in the log: plan the remaining steps.
    Written,
    /// The change is not possible now, and may never be.
    Rejected(ChangeRejection),
}

impl Membership {
    #[expect(clippy::too_many_arguments, reason = "each is a component of the replica, with a type of its own")]
    pub(crate) fn new(
        raft: Raft,
        monitor: RaftMonitor,
        peers: Arc<Peers>,
        leadership: LeadershipTransfer,
        applied_state: Arc<AppliedState>,
        proposer: Arc<Proposer>,
        health: HealthExchange,
        stopping: CancellationToken,
    ) -> Self {
        let (contact, change_lock, outdated) = (proposer.contact(), Arc::default(), Outdated::default());
        Self {
            raft,
            monitor,
            peers,
            leadership,
            applied_state,
            proposer,
            contact,
            change_lock,
            outdated,
            health,
            stopping,
        }
    }

    /// Sends the request to the leader until a leader has made the change or refused it.
    ///
    /// A retry with the next leader is safe, because a change that is already in effect is not made again.
    pub(crate) async fn send(&self, request: &MembersRequest, deadline: Instant) -> Result<Group, MembersError> {
        let mut leading = self.monitor.leading();
        let mut may_be_done = false;
        loop {
            let known = *leading.borrow_and_update();
            let led = tokio::select! {
                biased;
                led = self.attempt(known, request, deadline) => led,
                () = other_leader(leading.clone(), known) => MembershipReply::Unknown,
                () = self.stopping.cancelled() => return Err(MembersError::Stopped),
            };
            match led {
                MembershipReply::Done(group) => return Ok(group),
                // A refusal says that nothing was changed, but the entry of an earlier attempt may still be committed.
                MembershipReply::Refused(error) if may_be_done => {
                    tracing::warn!(%error, "change of members refused after an attempt with an unknown outcome");
                    return Err(MembersError::OutcomeUnknown);
                }
                MembershipReply::Refused(error) => return Err(error),
                MembershipReply::NotLeader => {}
                MembershipReply::Unknown => may_be_done = true,
            }
            let retry_at = deadline.min(Instant::now() + RETRY_DELAY);
            tokio::select! {
                _ = timeout_at(retry_at, leading.changed()) => {}
                () = self.stopping.cancelled() => return Err(MembersError::Stopped),
            }
            if Instant::now() >= deadline {
                let is_unknown = may_be_done && request.change.is_some();
                return Err(if is_unknown { MembersError::OutcomeUnknown } else { MembersError::NoLeader });
            }
        }
    }

    /// Makes one attempt with the known leader.
    async fn attempt(&self, leading: LeaderInfo, request: &MembersRequest, deadline: Instant) -> MembershipReply {
        let Some(leader) = leading.leader else { return MembershipReply::NotLeader };
        if leader == self.monitor.me() {
            return self.lead(request, deadline).await;
        }
        let Some(peer) = self.monitor.member(leader).filter(|_| self.monitor.has_heard_from(leader, self.contact))
        else {
            return MembershipReply::NotLeader;
        };
        let mut client = self.peers.member(leader, &peer).bulk.clone();
        let left = deadline.saturating_duration_since(Instant::now());
        match timeout_at(deadline, client.members(request.to_message(left))).await {
            Ok(Ok(response)) => response.into_inner().into(),
            Ok(Err(status)) if never_arrived(&status) => MembershipReply::NotLeader,
            Ok(Err(_)) | Err(_) => MembershipReply::Unknown,
        }
    }

    /// Processes the request if this node leads.
    pub(crate) async fn lead(&self, request: &MembersRequest, deadline: Instant) -> MembershipReply {
        let Some(change) = &request.change else {
            if let Some(group) = self.group() {
                self.health.refresh(&group.members).await;
            }
            return self.group().map_or(MembershipReply::NotLeader, MembershipReply::Done);
        };
        // The sender repeats the request. To wait here would hold the lock that the raise needs.
        if !is_live(&self.applied_state.view().control) || self.peers.replaced().include_a_member(&self.monitor) {
            return MembershipReply::NotLeader;
        }
        let busy = || MembershipReply::Refused(MembersError::Busy);
        let Ok(_lock) = timeout_at(deadline, self.change_lock.lock()).await else { return busy() };
        // A new leader hears from all members soon. After this time, the rejection is returned to the caller.
        let limit = deadline.min(Instant::now() + self.contact * 2);
        let mut is_begun = false;
        loop {
            let next = self.step(change, request.seen_at, deadline).await;
            is_begun |= matches!(next, Next::Written);
            match next {
                // These say that nothing was changed. The next attempt finishes the change, maybe with another leader.
                Next::End(MembershipReply::NotLeader | MembershipReply::Refused(_)) | Next::Rejected(_) if is_begun => {
                    return MembershipReply::Unknown;
                }
                Next::End(led) => return led,
                Next::Rejected(ChangeRejection::NoMember(node)) => {
                    return MembershipReply::Refused(MembersError::NoMember(node));
                }
                Next::Rejected(objection) if !objection.may_pass() || Instant::now() >= limit => {
                    return MembershipReply::Refused(MembersError::Refused(
                        objection.text(&self.applied_state.view().control),
                    ));
                }
                Next::Written if Instant::now() >= deadline => return MembershipReply::Unknown,
                Next::Again if Instant::now() >= deadline => {
                    return if is_begun { MembershipReply::Unknown } else { busy() };
                }
                Next::Rejected(_) | Next::Again | Next::Written => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn step(&self, change: &MembersChange, seen_at: Option<LogIndex>, deadline: Instant) -> Next {
        let metrics = self.raft.metrics().borrow_watched().clone();
        if metrics.state != ServerState::Leader {
            return Next::End(MembershipReply::NotLeader);
        }
        let membership = &metrics.membership_config;
        let set_at = index_of(membership.log_id().as_ref());
        let view = self.applied_state.view();
        if *membership != metrics.committed_membership_config || view.index < set_at {
            return Next::Again;
        }
        if let Some(settled) = settled(membership.membership()) {
            return self.finish(&metrics, &settled, deadline).await;
        }
        let members = self.members(&metrics);
        let planner = MembershipPlanner {
            me: self.monitor.me(),
            membership: membership.membership(),
            members: &members,
            contact: self.contact,
            control: &view.control,
        };
        let step = match (planner.plan(change), change) {
            (Ok(Step::SendHello), MembersChange::Add { node, address }) => {
                match self.send_hello(*node, address).await {
                    Ok(joiner) => {
                        let Some(view) = self.caught_up(deadline).await else { return Next::Again };
                        MembershipPlanner { control: &view.control, ..planner }.admit(*node, address, &joiner)
                    }
                    Err(objection) => Err(objection),
                }
            }
            (Ok(Step::WriteMembership(_)), MembersChange::AddVoters(candidates)) => {
                Ok(planner.add_voters(&self.proven(candidates, deadline).await))
            }
            (planned, _) => match planner.promoted(change) {
                Some(node) => {
                    let learner = self.ask_learner(node).await;
                    let Some(view) = self.caught_up(deadline).await else { return Next::Again };
                    MembershipPlanner { control: &view.control, ..planner }.plan_promotion(change, node, learner)
                }
                None => planned,
            },
        };
        match step {
            Err(objection) => Next::Rejected(objection),
            Ok(Step::Done) => Next::End(self.group().map_or(MembershipReply::NotLeader, MembershipReply::Done)),
            Ok(_) if seen_at.is_some_and(|seen_at| seen_at != set_at) => {
                Next::Rejected(ChangeRejection::Changed(set_at))
            }
            Ok(Step::TransferLeadership(next)) => {
                self.leadership.transfer_leadership(next).await;
                match change {
                    // The other node may take over even after the timeout.
                    MembersChange::TransferLeadership { .. } => Next::Written,
                    _ if self.monitor.leads() => Next::Again,
                    _ => Next::End(MembershipReply::NotLeader),
                }
            }
            Ok(Step::WriteMembership(target)) => {
                self.write(&metrics, towards(membership.membership(), &target), deadline).await
            }
            Ok(Step::Bar(node)) => self.bar(node, deadline).await,
            Ok(Step::SendHello) => Next::Again, // only possible before a node is added, which is handled above
        }
    }

    /// Bars a node id that never joined. The lock excludes other membership changes, so no node with this id can join
    /// meanwhile.
    async fn bar(&self, node: NodeId, deadline: Instant) -> Next {
        tracing::info!(node_id = %node, "barring a node id that never joined");
        let change = Bytes::from(Change::BarNode(node).to_bytes());
        match self.proposer.lead(random_change_id(), change, WritePriority::Ordinary, deadline).await {
            proposer::ProposalReply::Applied(..) => Next::Written,
            proposer::ProposalReply::NotLeader => Next::End(MembershipReply::NotLeader),
            proposer::ProposalReply::Refused(reason) => {
                Next::End(MembershipReply::Refused(MembersError::Refused(format!("nothing was changed: {reason}"))))
            }
            proposer::ProposalReply::Unknown => Next::End(MembershipReply::Unknown),
        }
    }

    /// Waits until this node has applied everything in its log, because the log may contain a higher feature level.
    /// Returns `None` after [`FINISH`].
    async fn caught_up(&self, deadline: Instant) -> Option<View> {
        let last = LogIndex::new(self.raft.metrics().borrow_watched().last_log_index.unwrap_or_default());
        let mut applied = self.applied_state.applied();
        let limit = deadline.min(Instant::now() + FINISH);
        timeout_at(limit, applied.wait_for(|applied| *applied >= last)).await.ok()?.ok()?;
        Some(self.applied_state.view())
    }

    /// Writes a new membership to the log, unless the membership has changed since it was planned.
    async fn write(&self, seen: &RaftMetrics<TypeConfig>, next: types::Membership, deadline: Instant) -> Next {
        tracing::info!(members = %next, "changing members");
        let same = Precondition::LastMembershipLogId { last_membership_log_id: *seen.membership_config.log_id() };
        let has_moved = |(id, node): &(&u64, &types::MemberNode)| {
            seen.membership_config.membership().get_node(id).is_some_and(|known| known != *node)
        };
        let moved: BTreeMap<_, _> = next.nodes().filter(has_moved).map(|(id, node)| (*id, node.clone())).collect();
        let writing = async {
            if moved.is_empty() {
                self.raft.append_membership(next, Payload::Blank, [same]).await
            } else {
                // openraft warns that a wrong address can split a cluster. Here, each peer proves its node id and its disk.
                self.raft.change_membership_if(ChangeMembers::SetNodes(moved), true, [same]).await
            }
        };
        match timeout_at(deadline, writing).await {
            Ok(Ok(_)) => Next::Written,
            Ok(Err(RaftError::APIError(error))) => match error {
                ClientWriteError::ForwardToLeader(_) => Next::End(MembershipReply::NotLeader),
                ClientWriteError::LogEntryDiscarded(_) => Next::End(MembershipReply::Unknown),
                ClientWriteError::PreconditionFailed(_)
                | ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
                ) => Next::Again,
                ClientWriteError::ChangeMembershipError(error) => {
                    Next::End(MembershipReply::Refused(MembersError::Refused(error.to_string())))
                }
            },
            Ok(Err(RaftError::Fatal(_))) | Err(_) => Next::End(MembershipReply::Unknown),
        }
    }

    /// Writes the second entry of a change of voters, also if another leader wrote the first.
    async fn finish(&self, metrics: &RaftMetrics<TypeConfig>, settled: &types::Membership, deadline: Instant) -> Next {
        fail::fail_point!("members::half", |_| Next::End(MembershipReply::Unknown));
        if settled.get_node(&self.monitor.me().get()).is_none() {
            let members = members(metrics);
            let is_available = |member: &&Member| {
                let stays = settled.voter_ids().any(|voter| voter == member.node_id.get());
                stays && member.last_contact.is_some_and(|ago| ago <= self.contact)
            };
            if let Some(next) = members.iter().filter(is_available).max_by_key(|member| member.matched) {
                self.leadership.transfer_leadership(next.node_id).await;
                return Next::Again;
            }
        }
        self.write(metrics, settled.clone(), deadline).await
    }

    /// Finishes an incomplete change if this node leads and no other change runs.
    async fn settle(&self) {
        let Ok(_lock) = self.change_lock.try_lock() else { return };
        let metrics = self.raft.metrics().borrow_watched().clone();
        let is_committed = metrics.membership_config == metrics.committed_membership_config;
        if metrics.state == ServerState::Leader
            && is_committed
            && let Some(settled) = settled(metrics.membership_config.membership())
        {
            tracing::info!("incomplete membership change found, finishing it");
            self.finish(&metrics, &settled, Instant::now() + FINISH).await;
        }
    }

    /// Sends a Hello request to a node that is to be added, or that has a new address.
    async fn send_hello(&self, node: NodeId, address: &str) -> Result<JoinerInfo, ChangeRejection> {
        let known = self.monitor.member(node).map(|member| member.store);
        let unreachable = |why: String| match known {
            Some(_) => ChangeRejection::NotMoved { node, address: address.to_owned(), why },
            None => ChangeRejection::Unreachable { node, address: address.to_owned(), why },
        };
        let mut client = self.peers.probe(node, address, known);
        let response = match timeout(HELLO_TIMEOUT, client.hello(proto::HelloRequest {})).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return Err(unreachable(cause_of(&status))),
            Err(_) => return Err(unreachable("no response".to_owned())),
        };
        // A node keeps the id of its disk to itself if it has a log with other members.
        let in_use = if response.joins { ChangeRejection::UsedDisk(node) } else { ChangeRejection::NotJoining(node) };
        let store = StoreId::from_slice(&response.store).ok_or(in_use)?;
        let level = FeatureLevel::shared_with(response.feature_level);
        Ok(JoinerInfo { store, name: response.name, joins: response.joins, level })
    }

    /// Returns the members as this node knows them.
    pub(crate) fn members(&self, metrics: &RaftMetrics<TypeConfig>) -> Vec<Member> {
        let mut members = members(metrics);
        self.outdated.mark(&mut members);
        self.health.mark(&mut members);
        members
    }

    /// Returns the group if this node leads it.
    fn group(&self) -> Option<Group> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        (metrics.state == ServerState::Leader).then(|| Group {
            set_at: index_of(metrics.membership_config.log_id().as_ref()),
            leader: self.monitor.me(),
            is_changing: settled(metrics.membership_config.membership()).is_some()
                || metrics.membership_config != metrics.committed_membership_config,
            members: self.members(&metrics),
        })
    }
}

/// Returns the innermost cause of a failed call. The outer errors only say that the call failed.
fn cause_of(status: &tonic::Status) -> String {
    let mut cause = status.source();
    while let Some(inner) = cause.and_then(Error::source) {
        cause = Some(inner);
    }
    cause.map_or_else(|| status.message().to_owned(), ToString::to_string)
}
