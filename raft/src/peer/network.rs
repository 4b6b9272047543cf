//! openraft's network interface: requests to members.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{Stream, StreamExt, stream};
use muster_control::NodeId;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse};
use openraft::{OptionalSend, RPCTypes};

use super::append_stream::{RpcError, RpcRoute, append, rpc_error};
use super::client::{PeerClient, Peers, never_connected};
use super::pre_vote_order::PreVoteOrder;
use super::restore_guard::RestoreGuard;
use super::snapshot_transfer::send_snapshot;
use crate::counters::Counters;
use crate::encoding::convert::{AppendRequest, AppendResult, VoteRequest, VoteResponse, append_result};
use crate::proto;
use crate::state_machine::{AppliedState, Snapshot, SnapshotFile};
use crate::store::election_backoff;
use crate::types::{MemberNode, StoreId, TypeConfig, Vote};

/// Timeout for a heartbeat. openraft sends the next one to the peer after the response, and counts a late response too.
/// If the network is cut, the connection ends earlier. Each timeout also resets an HTTP/2 stream, and a peer closes a
/// connection with too many of them: so a paused peer must not cause one per heartbeat.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

/// Shortest timeout for a pre-vote. A busy host responds late, and openraft counts a late response too.
const PRE_VOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// Delay before a request for a vote is repeated because there was no connection.
const VOTE_RETRY_DELAY: Duration = Duration::from_millis(20);

/// Creates connections to members.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) peers: Arc<Peers>,
    /// Has the names of the members, for the log.
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) pre_votes: PreVoteOrder,
    /// Time without a response after which a learner gets a heartbeat.
    pub(crate) learner_heartbeat: Duration,
}

/// Purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    Replication,
    Heartbeat,
}

/// Connection to one member for one purpose.
pub(crate) struct Connection {
    client: Arc<PeerClient>,
    applied_state: Arc<AppliedState>,
    route: RpcRoute,
    /// Disk of the member.
    store: StoreId,
    guard: RestoreGuard,
    used_for: Use,
    counters: Arc<Counters>,
    pre_votes: PreVoteOrder,
    learner_heartbeat: Duration,
}

impl Network {
    fn connection(&self, target: u64, node: &MemberNode, used_for: Use) -> Connection {
        let route = RpcRoute { from: self.peers.me().get(), to: target };
        let counters = Arc::clone(self.peers.counters());
        let client = self.peers.member(NodeId::new(target), node);
        let (store, guard) = (node.store, self.peers.guard().clone());
        let (pre_votes, learner_heartbeat) = (self.pre_votes.clone(), self.learner_heartbeat);
        let applied_state = Arc::clone(&self.applied_state);
        Connection { client, applied_state, route, store, guard, used_for, counters, pre_votes, learner_heartbeat }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &MemberNode) -> Connection {
        self.connection(target, node, Use::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &MemberNode) -> Connection {
        self.connection(target, node, Use::Heartbeat)
    }
}

/// Repeats a call that failed because there was no connection. After a network cut, the first call can fail with the error
/// of an earlier attempt to connect. Without a vote, the next election starts only after another timeout.
///
/// After `limit`, it returns the last error, because that names the cause, such as an expired certificate.
async fn call_until_connected<T, F>(limit: Duration, call: impl Fn() -> F) -> Result<tonic::Response<T>, tonic::Status>
where
    F: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
{
    let began = tokio::time::Instant::now();
    loop {
        match call().await {
            Err(status) if never_connected(&status) && began.elapsed() < limit => {
                tokio::time::sleep(VOTE_RETRY_DELAY).await
            }
            response => return response,
        }
    }
}

impl Connection {
    /// Runs one call with a timeout.
    async fn call<T>(
        &self,
        action: RPCTypes,
        limit: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    ) -> Result<T, RpcError> {
        match tokio::time::timeout(limit, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(rpc_error(&status)),
            Err(_) => Err(self.route.timeout(action, limit).into()),
        }
    }

    fn vote_request(&self, request: &VoteRequest) -> proto::VoteRequest {
        proto::VoteRequest { positions: self.guard.positions(), ..request.into() }
    }

    /// Converts the response to a vote or pre-vote. It does not count if one of the two nodes was restored.
    fn vote_response(&self, response: proto::VoteResponse) -> Result<VoteResponse, RpcError> {
        self.guard.receive(Some(self.store), &response.positions).map_err(|status| rpc_error(&status))?;
        Ok(response.into())
    }

    /// Sends one heartbeat on the control connection, where log entries cannot delay it.
    async fn heartbeat(&self, request: AppendRequest) -> Result<AppendResult, RpcError> {
        let mut client = self.client.control.clone();
        let message = proto::AppendRequest { positions: self.guard.positions(), ..(&request).into() };
        let began = Instant::now();
        let response = self.call(RPCTypes::AppendEntries, HEARTBEAT_TIMEOUT, client.heartbeat(message)).await;
        let response = response.and_then(|response| {
            self.guard.receive(Some(self.store), &response.positions).map_err(|status| rpc_error(&status))?;
            Ok(response)
        });
        let name = || self.applied_state.view().control.node_label(NodeId::new(self.route.to));
        self.client.record_heartbeat(name, began, response.as_ref().err());
        let response = response?;
        self.client.pace.note_response();
        self.client.record_disk_status(response.disk_is_full);
        append_result(response).ok_or_else(|| NetworkError::from_string("the response has an unknown type").into())
    }
}

impl NetStreamAppend<TypeConfig> for Connection {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            match self.used_for {
                Use::Replication => {
                    append(Arc::clone(&self.client), self.route, self.store, self.guard.clone(), input).await
                }
                // openraft has one interval for all members. It treats this heartbeat as lost.
                Use::Heartbeat
                    if self.client.responds() && self.client.pace.can_skip_heartbeat(self.learner_heartbeat) =>
                {
                    Ok(stream::empty().boxed())
                }
                Use::Heartbeat => {
                    let this = &*self;
                    let responses = input.then(move |request| this.heartbeat(request));
                    let responses: BoxStream<'s, _> = Box::pin(responses);
                    Ok(responses)
                }
            }
        })
    }
}

impl NetVote<TypeConfig> for Connection {
    async fn vote(&mut self, request: VoteRequest, option: RPCOption) -> Result<VoteResponse, RpcError> {
        let (client, message) = (&self.client.control, self.vote_request(&request));
        let response =
            call_until_connected(option.soft_ttl() / 2, || async { client.clone().vote(message.clone()).await });
        // The voter syncs its vote before it responds. openraft counts a late vote until it starts the next election.
        self.vote_response(self.call(RPCTypes::Vote, election_backoff::MAX_DELAY, response).await?)
    }

    async fn pre_vote(&mut self, request: VoteRequest, option: RPCOption) -> Result<VoteResponse, RpcError> {
        let (client, message) = (&self.client.control, self.vote_request(&request));
        let response =
            call_until_connected(option.soft_ttl() / 2, || async { client.clone().pre_vote(message.clone()).await });
        let call = self.call(RPCTypes::PreVote, option.soft_ttl().max(PRE_VOTE_TIMEOUT), response);
        self.vote_response(self.pre_votes.request(&request, call).await?)
    }
}

impl NetTransferLeader<TypeConfig> for Connection {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let message = proto::TransferRequest {
            from: Some(request.from_leader().into()),
            to: *request.to_node_id(),
            last: request.last_log_id().map(Into::into),
        };
        let mut client = self.client.control.clone();
        let response = self.call(RPCTypes::TransferLeader, option.soft_ttl(), client.transfer_leader(message)).await?;
        if response.refused.is_empty() {
            Ok(Ok(()))
        } else {
            Err(RPCError::Network(NetworkError::from_string(response.refused)))
        }
    }
}

impl NetSnapshot<TypeConfig> for Connection {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        // openraft's timeout is meant for one chunk. The duration of a whole snapshot depends on its size, so only idle
        // time is limited.
        let sending = send_snapshot(self.client.bulk.clone(), self.route, vote, snapshot.snapshot);
        tokio::select! {
            sent = sending => sent.inspect(|_| self.counters.snapshots_sent.increment()),
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }
}

impl NetBackoff<TypeConfig> for Connection {
    fn backoff(&self) -> Option<Backoff> {
        // The first delays are short, because a restarted peer is back within a second. A follower that stays behind
        // makes the next failure worse.
        let delays = [50, 100, 200, 400].into_iter().chain(std::iter::repeat(500));
        Some(Backoff::new(delays.map(Duration::from_millis)))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const LIMIT: Duration = Duration::from_millis(100);

    fn disconnected() -> tonic::Status {
        tonic::Status::from_error(Box::new(tonic::ConnectError("refused".into())))
    }

    #[tokio::test(start_paused = true)]
    async fn a_vote_request_without_a_connection_ends_with_the_cause() {
        let response = call_until_connected(LIMIT, || async { Err::<tonic::Response<()>, _>(disconnected()) });
        let response = tokio::time::timeout(LIMIT * 2, response).await.expect("the attempts end");
        assert!(response.expect_err("no connection").message().contains("refused"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_vote_is_requested_again_only_if_there_was_no_connection() {
        let calls = Cell::new(0);
        let response = call_until_connected(LIMIT, || async {
            calls.set(calls.get() + 1);
            if calls.get() < 3 {
                Err(disconnected())
            } else {
                Err::<tonic::Response<()>, _>(tonic::Status::aborted(""))
            }
        });
        assert_eq!(response.await.map(drop).expect_err("the last error").code(), tonic::Code::Aborted);
        assert_eq!(calls.get(), 3);
    }
}
