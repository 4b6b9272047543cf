//! Starts the first election after the leader has become silent.
//!
//! openraft waits for the leader lease, and then for a random time between `election_min` and `election_max`. The random
//! part only keeps candidates apart, and no write succeeds meanwhile. Here the voters start after the shortest of these
//! times, in the order of their ids. If two still start at once, [`PreVoteOrder`] selects one.
//!
//! The timer of openraft still runs. It can come first, and it repeats an election that has failed.
//!
//! Safety does not depend on this module: it starts a pre-vote, which every node refuses while a leader lease is valid.

use std::time::Duration;

use muster_control::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::storage::RaftStateMachine;
use tokio::time::{Instant, sleep, sleep_until};

use crate::config::Tuning;
use crate::engine::leader_contact::LeaderContact;
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::types::TypeConfig;

/// Timer of one node. `M` is its state machine.
pub(crate) struct FirstElection<M: RaftStateMachine<TypeConfig>> {
    raft: openraft::Raft<TypeConfig, M>,
    contact: LeaderContact,
    pre_votes: PreVoteOrder,
    /// Silence of the leader after which the first voter starts.
    timeout: Duration,
    /// Delay between two voters. A pre-vote usually takes less.
    delay: Duration,
}

impl<M: RaftStateMachine<TypeConfig>> FirstElection<M> {
    pub(crate) fn new(
        raft: openraft::Raft<TypeConfig, M>,
        contact: LeaderContact,
        pre_votes: PreVoteOrder,
        tuning: &Tuning,
    ) -> Self {
        let (timeout, delay) = (tuning.election_max + tuning.election_min, tuning.heartbeat / 4);
        Self { raft, contact, pre_votes, timeout, delay }
    }

    /// Starts one pre-vote each time the leader has become silent. Returns when openraft has ended.
    pub(crate) async fn run(self) {
        loop {
            if let Some(due) = self.due_at() {
                if due > Instant::now() {
                    sleep_until(due).await;
                    continue;
                }
                if self.raft.trigger().elect(true).await.is_err() {
                    return;
                }
            }
            // After the next message of a leader, an election is not due sooner.
            sleep(self.timeout).await;
        }
    }

    /// Returns when this node starts, unless the leader sends a message before. `None` if this node follows no leader, has no
    /// vote, or has already requested or granted a pre-vote.
    fn due_at(&self) -> Option<Instant> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|leader| *leader != metrics.id)?;
        let followers = metrics.membership_config.voter_ids().filter(|voter| *voter != leader);
        let (position, _) = (0..).zip(followers).find(|(_, voter)| *voter == metrics.id)?;
        let heard_at = self.contact.heard_at(NodeId::new(leader))?;
        // The metrics show an election only after the vote is synced.
        (!self.pre_votes.has_begun_since(heard_at)).then(|| heard_at + self.timeout + self.delay * position)
    }
}
