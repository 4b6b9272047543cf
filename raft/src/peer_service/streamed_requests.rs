//! Handles the requests that come on one long stream: proposals, read indexes and votes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use muster_control::{Change, ChangeId, NodeId};
use tokio::time::Instant;
use tonic::{Status, Streaming};

use super::undecodable;
use crate::blocking::{SMALL_BYTES, run_blocking_if};
use crate::engine::Raft;
use crate::engine::monitor::RaftMonitor;
use crate::peer::Peers;
use crate::proposer::{ProposalReply, Proposer, WritePriority};
use crate::proto;
use crate::proto::peer_request::Request;
use crate::proto::peer_response::Response;
use crate::reads::{ATTEMPT_TIMEOUT, ReadIndexBatcher, read_index_by_votes};
use crate::store::LogStore;

/// Limit for requests of one stream that this node handles at the same time. More wait.
const REQUESTS_AT_ONCE: usize = 16_384;

/// Handles requests of authorized callers.
pub(crate) struct RequestHandler {
    raft: Raft,
    monitor: RaftMonitor,
    proposer: Arc<Proposer>,
    reads: ReadIndexBatcher,
    log: LogStore,
    peers: Arc<Peers>,
}

impl RequestHandler {
    pub(crate) fn new(
        raft: Raft,
        monitor: RaftMonitor,
        proposer: Arc<Proposer>,
        reads: ReadIndexBatcher,
        log: LogStore,
        peers: Arc<Peers>,
    ) -> Arc<Self> {
        Arc::new(Self { raft, monitor, proposer, reads, log, peers })
    }

    /// Returns the responses to the requests of a stream, each as soon as it is ready.
    pub(super) fn respond(
        self: &Arc<Self>,
        caller: NodeId,
        requests: Streaming<proto::PeerRequest>,
    ) -> impl Stream<Item = Result<proto::PeerResponse, Status>> + Send + use<> {
        let this = Arc::clone(self);
        // An error ends the stream, and the caller opens the next one.
        let requests = tokio_stream::StreamExt::map_while(requests, Result::ok);
        let responses = requests.map(move |request| Arc::clone(&this).handle(caller, request));
        responses.buffer_unordered(REQUESTS_AT_ONCE).map(Ok)
    }

    async fn handle(self: Arc<Self>, caller: NodeId, message: proto::PeerRequest) -> proto::PeerResponse {
        // The caller may have been removed since it opened the stream. This node may also not know yet that it was added.
        let is_member = || self.monitor.member(caller).is_some();
        let response = match message.request {
            // The stream may be older than the detection.
            _ if self.peers.guard().is_restored() => None,
            Some(Request::VotedTerm(_)) => {
                Some(Response::VotedTerm(proto::VotedTermResponse { term: self.log.voted_term() }))
            }
            Some(Request::Propose(request)) if is_member() => {
                self.propose(caller, request).await.ok().map(Response::Propose)
            }
            Some(Request::Propose(_)) => Some(Response::Propose(ProposalReply::NotLeader.into())),
            Some(Request::ReadIndex(request)) if is_member() => {
                self.read_index(caller, request.term).await.map(Response::ReadIndex)
            }
            Some(Request::ReadIndex(_)) | None => None,
        };
        proto::PeerResponse { number: message.number, response }
    }

    /// Writes a change to the log if this node leads, and waits until it is applied.
    ///
    /// # Errors
    /// If the change cannot be decoded.
    pub(super) async fn propose(
        &self,
        caller: NodeId,
        request: proto::ProposeRequest,
    ) -> Result<proto::ProposeResponse, Status> {
        let proto::ProposeRequest { id, change, timeout_ms } = request;
        let id = <[u8; 16]>::try_from(id.as_ref()).map_err(undecodable)?;
        // A change that this version does not support must not enter the log. Applying it would stop every node with
        // this version.
        let decode = || Change::from_bytes(&change).map(|change| WritePriority::of(&change));
        let priority = run_blocking_if(change.len() > SMALL_BYTES, decode).map_err(undecodable)?;
        let deadline = Instant::now() + Duration::from_millis(timeout_ms.into());
        let reply = self.proposer.lead(ChangeId::new(id), change, priority, deadline).await;
        if let ProposalReply::Applied(index, _) = &reply {
            self.peers.pace(caller).note_proposal(*index);
        }
        Ok(reply.into())
    }

    /// Returns the read index for a node that has voted in no term after `term`.
    ///
    /// If its vote does not make a majority with this leader, the request joins the leader's own readers. They ask only
    /// the voters, whereas heartbeats would go to all learners too.
    async fn read_index(&self, caller: NodeId, term: u64) -> Option<proto::ReadIndexResponse> {
        // A restored node may have lost its newest vote.
        let counts = self.monitor.is_voter(caller)
            && self.monitor.member(caller).is_some_and(|member| !self.peers.guard().is_peer_restored(member.store));
        let confirmed = if counts { read_index_by_votes(&self.raft, vec![(caller, term)]).await } else { None };
        let index = match confirmed {
            Some(index) => index,
            None if self.monitor.leads() => self.reads.index(Instant::now() + ATTEMPT_TIMEOUT).await.ok()?,
            None => return None,
        };
        self.peers.pace(caller).await_index(index);
        Some(proto::ReadIndexResponse { index: index.get() })
    }
}
