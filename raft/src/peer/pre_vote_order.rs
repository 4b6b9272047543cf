//! Prevents split votes.
//!
//! After a leader has failed, several nodes can start a pre-vote at the same moment. Without an order, each of them could get a
//! majority, vote for itself in the same term, and wait for another election timeout. So for a moment, each node supports only
//! the candidate with the highest rank that it knows. The others end their pre-vote.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use muster_control::NodeId;
use openraft::errors::{NetworkError, RPCError};
use tokio::time::Instant;

use crate::config::Tuning;
use crate::encoding::convert::{VoteRequest, VoteResponse};
use crate::store::election_backoff::ElectionBackoff;
use crate::types::{LogId, TypeConfig};

/// Last log id, term and node id of a candidate.
type Rank = (Option<LogId>, u64, NodeId);

/// The candidate that this node supports. Cheap to clone. The default supports all.
#[derive(Clone, Default)]
pub(crate) struct PreVoteOrder {
    /// Time for the election of a candidate. After it, this node supports any other one.
    window: Duration,
    supported: Arc<Mutex<Option<(Instant, Rank)>>>,
    backoff: ElectionBackoff,
    abstains_until: Arc<Mutex<Option<Instant>>>,
}

fn rank_of(request: &VoteRequest) -> Rank {
    let candidate = &request.vote.leader_id;
    (request.last_log_id, candidate.term, NodeId::new(candidate.voted_for))
}

impl PreVoteOrder {
    pub(crate) fn new(tuning: &Tuning, backoff: ElectionBackoff) -> Self {
        // openraft repeats a pre-vote after `election_min` at the earliest.
        Self { window: tuning.election_min / 3, supported: Arc::default(), backoff, abstains_until: Arc::default() }
    }

    /// Requests no pre-vote for this time. The node still supports other candidates.
    pub(crate) fn abstain_for(&self, duration: Duration) {
        *self.abstains_until.lock().expect("no code panics while it holds this lock") = Some(Instant::now() + duration);
    }

    fn abstains(&self) -> bool {
        let until = *self.abstains_until.lock().expect("no code panics while it holds this lock");
        until.is_some_and(|until| Instant::now() < until)
    }

    /// Checks whether this node has requested or granted a pre-vote since this time.
    pub(crate) fn has_begun_since(&self, time: Instant) -> bool {
        self.supported.lock().expect("no code panics while it holds this lock").is_some_and(|(since, _)| since > time)
    }

    /// Supports a candidate, unless this node supports another one that `may_replace` rejects.
    fn support(&self, candidate: Rank, may_replace: impl FnOnce(Rank) -> bool) -> bool {
        let mut supported = self.supported.lock().expect("no code panics while it holds this lock");
        let current = supported.filter(|(since, _)| since.elapsed() < self.window);
        let supports = current.is_none_or(|(_, other)| may_replace(other));
        if supports {
            *supported = Some((Instant::now(), candidate));
        }
        supports
    }

    /// Requests a pre-vote of another node with `call`. Fails during the [`ElectionBackoff`], if this node abstains or
    /// supports another candidate, or if it learns about a higher one during the call.
    pub(crate) async fn request<T>(
        &self,
        request: &VoteRequest,
        call: impl Future<Output = Result<T, RPCError<TypeConfig>>>,
    ) -> Result<T, RPCError<TypeConfig>> {
        if self.backoff.is_waiting() {
            return Err(NetworkError::from_string("the last election may still succeed").into());
        }
        if self.abstains() {
            return Err(NetworkError::from_string("this node has just given up the leadership").into());
        }
        let own = rank_of(request);
        let ended = || Err(NetworkError::from_string("this node supports another candidate").into());
        // Another term means that this node has just become a candidate.
        if !self.support(own, |(_, term, node)| (term, node) == (own.1, own.2)) {
            return ended();
        }
        let response = call.await?;
        if self.support(own, |other| other <= own) { Ok(response) } else { ended() }
    }

    /// Returns the response to the request of a candidate. `response` comes from openraft, which can grant several candidates.
    pub(crate) fn respond(&self, request: &VoteRequest, mut response: VoteResponse) -> VoteResponse {
        let candidate = rank_of(request);
        response.vote_granted =
            response.vote_granted && !self.backoff.is_waiting() && self.support(candidate, |other| other <= candidate);
        response
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::types::{Vote, log_id};

    fn request(index: u64, node: u64) -> VoteRequest {
        VoteRequest::new(Vote::new(2, node), Some(log_id(1, index)))
    }

    fn order() -> PreVoteOrder {
        PreVoteOrder::new(&Tuning::default(), ElectionBackoff::default())
    }

    fn grants(order: &PreVoteOrder, request: &VoteRequest) -> bool {
        order.respond(request, VoteResponse::new(Vote::new(1, 1), None, true)).vote_granted
    }

    async fn requests(order: &PreVoteOrder, request: &VoteRequest) -> bool {
        order.request(request, async { Ok(()) }).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn the_higher_rank_wins_if_two_nodes_start_at_once() {
        for (lower, higher) in [(request(7, 2), request(7, 3)), (request(7, 3), request(8, 2))] {
            let [one, other, third] = [(); 3].map(|()| order());
            let during = async {
                assert!(requests(&other, &higher).await);
                assert!(!grants(&other, &lower));
                assert!(grants(&third, &lower) && grants(&third, &higher) && !grants(&third, &lower));
                assert!(grants(&one, &higher));
                Ok(())
            };
            assert!(one.request(&lower, during).await.is_err(), "a pre-vote goes on beside one with a higher rank");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_candidate_does_not_start_the_next_term_at_once() {
        let (order, own) = (order(), request(7, 3));
        assert!(requests(&order, &own).await);
        assert!(!requests(&order, &VoteRequest::new(Vote::new(3, 3), own.last_log_id)).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_abstains_only_supports_others() {
        let (order, own) = (order(), request(8, 3));
        order.abstain_for(order.window * 2);
        assert!(!requests(&order, &own).await);
        assert!(grants(&order, &request(7, 2)));
        advance(order.window * 2).await;
        assert!(requests(&order, &own).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_waits_for_the_election_that_it_supports() {
        let (order, own, other) = (order(), request(7, 3), request(7, 2));
        assert!(grants(&order, &other));
        assert!(!requests(&order, &own).await);
        advance(order.window).await;
        assert!(requests(&order, &own).await, "the other node has failed too");
        assert!(!grants(&order, &other));
        advance(order.window).await;
        assert!(grants(&order, &other), "this node was not elected");
    }
}
