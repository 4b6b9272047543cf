//! Replaces a leader whose heartbeats arrive, but whose entries do not, as behind a link with a smaller MTU.
//!
//! If the commit index stands still although entries wait, the leader probes its links. It gives way only if they are the
//! cause. Slow disks, a large entry or a snapshot would delay the next leader too, and they do not make a probe fail.
//!
//! An ordinary transfer cannot succeed, because no follower can get the end of the log. So the leader lets the most advanced
//! follower start an election with the log that it has. The entries that only this leader has were never acknowledged.
//!
//! Safety does not depend on this module: voters compare the logs as in any election, and no read relies on the lease.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_control::{LogIndex, NodeId};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep, timeout};

use crate::engine::Raft;
use crate::engine::monitor::RaftMonitor;
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::peer::{Passes, Peers, probe_sizes};
use crate::proto;
use crate::status::members;
use crate::types::{Vote, index_of};

/// Interval at which the commit index is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Time without a commit after which the leader probes its links.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Time within which a voter must have responded to count for the next leader's majority.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for the request to start an election.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Time for which a node that gave way is no candidate. It has the longest log, so it would win a repeated election.
const ABSTENTION: Duration = Duration::from_secs(10);

/// The links from the leader to the other voters.
pub(crate) trait VoterLinks {
    /// Checks whether a large message reaches a voter. This does not wait for the voter's disk.
    fn carries_entries(&self, voter: NodeId) -> impl Future<Output = bool> + Send;

    /// Asks a voter to start an election, although the leader with this vote has a lease.
    fn request_election(&self, voter: NodeId, vote: Vote) -> impl Future<Output = ()> + Send;
}

/// The links of a real node.
pub(crate) struct PeerLinks {
    pub(crate) monitor: RaftMonitor,
    pub(crate) peers: Arc<Peers>,
}

impl VoterLinks for PeerLinks {
    async fn carries_entries(&self, voter: NodeId) -> bool {
        let Some(member) = self.monitor.member(voter) else { return false };
        match probe_sizes(self.peers.tls(), voter, &member.address).await {
            Ok(passes) => passes == Passes::AllPackets,
            // An error of the resolver or of a certificate says nothing about the connections that are open.
            Err(error) => {
                !matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::ConnectionRefused | ErrorKind::HostUnreachable)
            }
        }
    }

    async fn request_election(&self, voter: NodeId, vote: Vote) {
        let Some(member) = self.monitor.member(voter) else { return };
        let mut client = self.peers.member(voter, &member).control.clone();
        let request = proto::TransferRequest { from: Some((&vote).into()), to: voter.get(), last: None };
        timeout(REQUEST_TIMEOUT, client.transfer_leader(request)).await.ok(); // if the stall lasts, the leader asks again
    }
}

/// Watches the progress of this node while it leads.
pub(crate) struct StalledLeader<L> {
    pub(crate) raft: Raft,
    pub(crate) pre_votes: PreVoteOrder,
    pub(crate) links: L,
}

impl<L: VoterLinks> StalledLeader<L> {
    /// Gives way whenever this node cannot commit because of its links. Runs until it is cancelled.
    pub(crate) async fn run(self) {
        let (mut last, mut since) = (None, Instant::now());
        loop {
            sleep(CHECK_INTERVAL).await;
            let waiting = self.waiting_at();
            if waiting != last {
                (last, since) = (waiting, Instant::now());
            }
            let Some((vote, _)) = waiting.filter(|_| since.elapsed() >= STALL_TIMEOUT) else { continue };
            // Check again, because the probes took some time.
            if self.lacks_links().await
                && self.waiting_at() == waiting
                && let Some(next) = self.successors().pop()
            {
                tracing::warn!(to_id = %next, "log entries do not reach a majority, giving up the leadership");
                self.pre_votes.abstain_for(ABSTENTION);
                self.links.request_election(next, vote).await;
                since = Instant::now();
            }
        }
    }

    /// Returns the vote and the commit index, if this node leads and has entries that are not committed.
    fn waiting_at(&self) -> Option<(Vote, LogIndex)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let committed = index_of(metrics.local_committed.as_ref());
        let has_uncommitted = metrics.last_log_index.is_some_and(|last| last > committed.get());
        (metrics.state == ServerState::Leader && has_uncommitted).then_some((metrics.vote, committed))
    }

    /// Checks whether other voters could replace this node, and too few of them can get its entries.
    async fn lacks_links(&self) -> bool {
        let successors = self.successors();
        let probes = join_all(successors.iter().map(|voter| self.links.carries_entries(*voter))).await;
        let reached = probes.into_iter().filter(|passes| *passes).count();
        !successors.is_empty() && !self.is_majority(reached + 1)
    }

    /// Returns the other voters that respond, the most advanced one last. The list is empty unless they are a majority
    /// without this node, which would not vote for a shorter log.
    fn successors(&self) -> Vec<NodeId> {
        let me = NodeId::new(*self.raft.node_id());
        let mut voters = members(&self.raft.metrics().borrow_watched());
        voters.retain(|member| {
            member.is_voter && member.node_id != me && member.last_contact.is_some_and(|ago| ago < CONTACT_TIMEOUT)
        });
        if !self.is_majority(voters.len()) {
            return Vec::new();
        }
        voters.sort_by_key(|voter| voter.matched);
        voters.iter().map(|voter| voter.node_id).collect()
    }

    fn is_majority(&self, count: usize) -> bool {
        let voters = self.raft.metrics().borrow_watched().membership_config.voter_ids().count();
        count * 2 > voters
    }
}
