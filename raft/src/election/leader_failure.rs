//! Fast replacement of a leader whose process has ended.
//!
//! When a process ends, its connections close at once. A running leader reconnects and sends a heartbeat within three
//! heartbeat intervals. If a majority of voters lost the connection and received no heartbeat since, the voter with the
//! most advanced log starts an election. It does not wait for the leader lease to expire.
//!
//! A leader that is paused or partitioned closes no connection, and neither does a machine that fails. In these cases
//! the lease has to expire: see [`crate::election::first_election`].
//!
//! If all nodes restart, no node had a connection that could close. Then the previous leader asks the others whether they
//! still follow it, and starts the election itself.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_control::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use tokio::time::{sleep, timeout};

use crate::config::Tuning;
use crate::engine::Raft;
use crate::engine::monitor::{LeaderInfo, RaftMonitor};
use crate::peer::Peers;
use crate::proto;
use crate::types::LogId;

/// Last log id and node id of a voter. The highest rank becomes the leader.
type ElectionRank = (Option<LogId>, NodeId);

/// Detects a failed leader and starts the election of the next one. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LeaderFailureDetector {
    raft: Raft,
    monitor: RaftMonitor,
    peers: Arc<Peers>,
    heartbeat: Duration,
    /// Leader lease. After it, a normal election starts in any case.
    lease: Duration,
}

impl LeaderFailureDetector {
    pub(crate) fn new(raft: Raft, monitor: RaftMonitor, peers: Arc<Peers>, tuning: &Tuning) -> Self {
        Self { raft, monitor, peers, heartbeat: tuning.heartbeat, lease: tuning.election_max }
    }

    /// Starts an election whenever the leader has failed and this node has the highest rank.
    pub(crate) async fn run(self) {
        let mut disconnects = self.monitor.last_disconnect();
        while disconnects.changed().await.is_ok() {
            let Some(last) = *disconnects.borrow_and_update() else { continue };
            sleep(self.heartbeat * 3).await;
            while self.is_gone(last.leading) && last.at.elapsed() < self.lease {
                // Check again, because the responses took some time.
                if self.is_next(last.leading).await && self.is_gone(last.leading) {
                    self.start_election(last.leading).await;
                }
                sleep(self.heartbeat).await;
            }
        }
    }

    /// Starts an election after a restart of this node, if it led `term` before and no other node has replaced it.
    pub(crate) async fn lead_again(self, term: u64) {
        let own = LeaderInfo { term, leader: Some(self.monitor.me()) };
        let mut leading = self.monitor.leading();
        // openraft publishes its state only after it has started.
        if leading.wait_for(|now| now.term >= term).await.is_err() {
            return;
        }
        // Any other election changes the term.
        let is_open = || *self.monitor.leading().borrow() == (LeaderInfo { term, leader: None });
        while is_open() {
            // Check again, because another node may have become the leader during the responses.
            if self.is_followed(own).await && is_open() {
                tracing::info!(term, "no node has replaced this leader since its restart, starting an election");
                self.raft.trigger().elect(false).await.ok(); // fails only if openraft has ended
                return;
            }
            sleep(self.heartbeat / 2).await;
        }
    }

    /// Returns whether a leader has failed, as this node sees it, for another voter or for the leader itself. The leader
    /// asks only after a restart.
    pub(crate) fn respond(&self, lost: LeaderInfo, caller: NodeId) -> proto::VacancyResponse {
        let has_restarted = lost.leader == Some(caller) && *self.monitor.leading().borrow() == lost;
        let is_gone = has_restarted || self.is_gone(lost);
        let positions = self.peers.guard().positions();
        proto::VacancyResponse { is_gone, last: self.last().as_ref().map(Into::into), positions }
    }

    /// Checks whether the leader closed its connection to this node, and sent no heartbeat for longer than a running
    /// leader would need.
    fn is_gone(&self, lost: LeaderInfo) -> bool {
        let Some(last) = *self.monitor.last_disconnect().borrow() else { return false };
        // This node may have processed the leader's last messages shortly after the connection closed.
        let contact = self.monitor.leader_contact();
        let heard_since = |leader| contact.heard_at(leader).is_some_and(|at| at > last.at + self.heartbeat / 2);
        last.leading == lost
            && last.at.elapsed() > self.heartbeat * 5 / 2
            && *self.monitor.leading().borrow() == lost
            && !lost.leader.is_some_and(heard_since)
    }

    fn last(&self) -> Option<LogId> {
        self.raft.data_metrics().borrow_watched().last_log
    }

    fn voters(&self) -> Vec<NodeId> {
        self.raft.metrics().borrow_watched().membership_config.voter_ids().map(NodeId::new).collect()
    }

    /// Checks whether a majority of voters still follows this node, which led before its restart, and would elect it.
    async fn is_followed(&self, own: LeaderInfo) -> bool {
        let (voters, last) = (self.voters(), self.last());
        let others = voters.iter().filter(|voter| Some(**voter) != own.leader);
        let responses = join_all(others.map(|voter| self.request_rank(*voter, own))).await;
        let followers = responses.into_iter().flatten().filter(|(found, _)| *found <= last).count();
        voters.contains(&self.monitor.me()) && (followers + 1) * 2 > voters.len()
    }

    /// Checks whether a majority of voters lost the leader, and whether this node has the highest rank among them.
    async fn is_next(&self, lost: LeaderInfo) -> bool {
        let (me, voters) = (self.monitor.me(), self.voters());
        if !voters.contains(&me) {
            return false;
        }
        let others = voters.iter().filter(|voter| **voter != me && Some(**voter) != lost.leader);
        let responses = join_all(others.map(|voter| self.request_rank(*voter, lost))).await;
        let ranks: Vec<ElectionRank> = responses.into_iter().flatten().chain([(self.last(), me)]).collect();
        ranks.len() * 2 > voters.len() && ranks.iter().max() == ranks.last()
    }

    /// Returns the rank of a voter if it lost the leader too.
    async fn request_rank(&self, voter: NodeId, lost: LeaderInfo) -> Option<ElectionRank> {
        let member = self.monitor.member(voter)?;
        let mut client = self.peers.member(voter, &member).control.clone();
        let request = proto::VacancyRequest { term: lost.term, leader: lost.leader?.get() };
        let response = timeout(self.heartbeat * 2, client.vacancy(request)).await.ok()?.ok()?.into_inner();
        // An election would raise the position of a restored node, and so hide the evidence.
        self.peers.guard().receive(Some(member.store), &response.positions).ok()?;
        response.is_gone.then(|| (response.last.map(Into::into), voter))
    }

    async fn start_election(&self, lost: LeaderInfo) {
        let vote = self.raft.metrics().borrow_watched().vote;
        if vote.leader_id.term != lost.term {
            return; // another node leads or has started an election
        }
        let request = TransferLeaderRequest::new(vote, self.monitor.me().get(), None);
        if matches!(self.raft.handle_transfer_leader(request).await, Ok(Ok(()))) {
            tracing::info!(term = lost.term, "leader disconnected and sends no heartbeats, starting an election");
        }
    }
}
