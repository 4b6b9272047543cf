//! The gRPC service for peers.

pub(crate) mod authorization;
pub(crate) mod streamed_requests;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt};
use muster_control::{FeatureLevel, NodeId, NodeName};
use openraft::raft::{AppendError, TransferLeaderRequest};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use crate::clock::wall_clock;
use crate::election::leader_failure::LeaderFailureDetector;
use crate::encoding::convert::{AppendRequest, AppendResult, VoteRequest, VoteResponse, append_response};
use crate::engine::Raft;
use crate::engine::monitor::{LeaderInfo, MemberLookup, RaftMonitor};
use crate::error::Fatal;
use crate::fatal::FatalSignal;
use crate::membership::{MembersRequest, Membership};
use crate::node_rpc::NodeRpcServer;
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::peer::restore_guard::RestoreGuard;
use crate::peer::snapshot_transfer::receive_snapshot;
use crate::peer::{MESSAGE_BYTES_MAX, PeerStream};
use crate::proposer::ProposalReply;
use crate::proto;
use crate::proto::peer_server::{Peer, PeerServer};
use crate::state_machine::SnapshotDir;
use crate::store::disk_space::DiskSpace;
use crate::types::{StoreId, Vote};
use authorization::PeerAuthorizer;
use streamed_requests::RequestHandler;

/// Time for peers to close their connections when this node stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves requests of authorized peers: see [`PeerAuthorizer`].
pub(crate) struct PeerService {
    pub(crate) raft: Raft,
    pub(crate) access: PeerAuthorizer,
    pub(crate) name: NodeName,
    pub(crate) may_vote: bool,
    pub(crate) monitor: RaftMonitor,
    pub(crate) requests: Arc<RequestHandler>,
    pub(crate) membership: Membership,
    pub(crate) failure_detector: LeaderFailureDetector,
    pub(crate) pre_votes: PreVoteOrder,
    pub(crate) rpc_server: NodeRpcServer,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) disk: DiskSpace,
    /// Limits incoming snapshots to one at a time. A second one would come from the same leader and contain the same.
    pub(crate) receiving: Arc<Semaphore>,
    pub(crate) fatal: FatalSignal,
    /// Cancelled when the node no longer responds to peers.
    pub(crate) disconnecting: CancellationToken,
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

/// Returns the feature level that this program supports.
fn feature_level() -> FeatureLevel {
    fail::fail_point!("peer::level", |level: Option<String>| {
        FeatureLevel::shared_with(level.and_then(|level| level.parse().ok()).unwrap_or_default())
    });
    FeatureLevel::NEWEST
}

fn undecodable(error: impl std::fmt::Display) -> Status {
    Status::invalid_argument(error.to_string())
}

impl PeerService {
    /// Returns the disk of a caller, if this node knows it as a member.
    fn store_of(&self, caller: NodeId) -> Option<StoreId> {
        self.monitor.member(caller).map(|member| member.store)
    }

    fn vote_response(&self, response: &VoteResponse) -> Result<Response<proto::VoteResponse>, Status> {
        self.access.guard.check()?;
        Ok(Response::new(proto::VoteResponse { positions: self.access.guard.positions(), ..response.into() }))
    }
}

/// Converts the result of a heartbeat or of entries for sending.
fn respond(result: AppendResult, disk: &DiskSpace, guard: &RestoreGuard) -> Result<proto::AppendResponse, Status> {
    guard.check()?;
    Ok(proto::AppendResponse { positions: guard.positions(), ..append_response(result, disk.is_full()) })
}

/// The requests with streams. Inside the methods of an `async_trait`, the compiler needs many seconds to check them.
impl PeerService {
    fn append_stream(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<ResponseStream<proto::AppendResponse>, Status> {
        let caller = self.access.authorize_raft(&request)?;
        let (store, guard) = (self.store_of(caller), self.access.guard.clone());
        let decode = move |message| decode_append(caller, store, &guard, message);
        // The leader does not end this stream, so this node must do it before it can close its connections.
        let requests = tokio_stream::StreamExt::map_while(request.into_inner(), decode)
            .take_until(self.disconnecting.clone().cancelled_owned());
        let (monitor, disk, guard) = (self.monitor.clone(), self.disk.clone(), self.access.guard.clone());
        let responses = self.raft.stream_append(requests).map(move |result| {
            let result = result.map_err(stopped)?;
            if result.is_ok() {
                monitor.leader_contact().heard_from(caller);
            }
            respond(result, &disk, &guard)
        });
        Ok(Box::pin(responses))
    }

    fn request_stream(
        &self,
        request: Request<Streaming<proto::PeerRequest>>,
    ) -> Result<ResponseStream<proto::PeerResponse>, Status> {
        let caller = self.access.authorize_raft(&request)?;
        let responses = self.requests.respond(caller, request.into_inner());
        // The callers do not end these streams, so this node must do it before it can close its connections.
        Ok(Box::pin(responses.take_until(self.disconnecting.clone().cancelled_owned())))
    }

    fn receive_and_install(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> BoxFuture<'_, Result<proto::SnapshotResponse, Status>> {
        Box::pin(async move {
            let caller = self.access.authorize_raft(&request)?;
            let Ok(_permit) = self.receiving.try_acquire() else {
                return Err(Status::unavailable("another snapshot is being received"));
            };
            if self.disk.is_full() {
                return Err(Status::unavailable("the disk is nearly full"));
            }
            let received = receive_snapshot(&self.snapshots, &self.fatal, request.into_inner()).await;
            let (vote, snapshot) = received.inspect_err(|status| {
                tracing::warn!(peer_id = %caller, %status, "receiving a snapshot failed");
            })?;
            let response = self.raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
            self.access.guard.check()?;
            Ok(proto::SnapshotResponse { vote: Some((&response.vote).into()) })
        })
    }
}

/// Asks openraft in a task of its own. A peer often cancels its request while a cluster starts, and openraft logs an error if
/// nobody waits for its answer.
async fn is_initialized(raft: Raft) -> Result<bool, Status> {
    let asking = tokio::spawn(async move { raft.is_initialized().await });
    asking.await.map_err(|_| Status::unavailable("the node is stopping"))?.map_err(stopped)
}

#[tonic::async_trait]
impl Peer for PeerService {
    async fn hello(&self, request: Request<proto::HelloRequest>) -> Result<Response<proto::HelloResponse>, Status> {
        let caller = self.access.any_sender(&request)?;
        // openraft does not respond while it syncs a vote, and a member must report its health also then.
        let has_members = self.monitor.lookup(caller) != MemberLookup::NoMembers;
        let initialized = has_members || is_initialized(self.raft.clone()).await?;
        let (knows_members, your_store) = match self.monitor.lookup(caller) {
            MemberLookup::NoMembers => (false, Bytes::new()),
            MemberLookup::Member(peer) => (true, Bytes::copy_from_slice(peer.store.as_bytes())),
            MemberLookup::NotAMember => (true, Bytes::new()),
        };
        // The id of this disk proves that a sender is a member: see `PeerAuthorizer::authorize_raft`.
        let is_stranger = knows_members && your_store.is_empty() && !self.access.names_this_disk(&request);
        Ok(Response::new(proto::HelloResponse {
            store: if is_stranger { Bytes::new() } else { Bytes::copy_from_slice(self.access.me.1.as_bytes()) },
            initialized,
            configured: self.access.configured.iter().map(|node| node.get()).collect(),
            knows_members,
            your_store,
            joins: self.access.joins,
            name: self.name.to_string(),
            you_were_removed: self.access.is_former(caller),
            feature_level: feature_level().get(),
            never_votes: !self.may_vote,
            wall_clock_ms: wall_clock().as_millis().try_into().ok(),
            health: (!is_stranger).then(|| self.membership.health.report()),
            relayed: if is_stranger { Vec::new() } else { self.membership.health.relayed() },
        }))
    }

    async fn vote(&self, request: Request<proto::VoteRequest>) -> Result<Response<proto::VoteResponse>, Status> {
        let caller = self.access.authorize_raft(&request)?;
        self.access.guard.receive(self.store_of(caller), &request.get_ref().positions)?;
        let response = self.raft.vote(VoteRequest::from(request.get_ref())).await.map_err(stopped)?;
        self.vote_response(&response)
    }

    async fn pre_vote(&self, request: Request<proto::VoteRequest>) -> Result<Response<proto::VoteResponse>, Status> {
        let caller = self.access.authorize_raft(&request)?;
        self.access.guard.receive(self.store_of(caller), &request.get_ref().positions)?;
        let request = VoteRequest::from(request.get_ref());
        let response = self.raft.pre_vote(request.clone()).await.map_err(stopped)?;
        self.vote_response(&self.pre_votes.respond(&request, response))
    }

    async fn heartbeat(
        &self,
        request: Request<proto::AppendRequest>,
    ) -> Result<Response<proto::AppendResponse>, Status> {
        let caller = self.access.authorize_raft(&request)?;
        let guard = &self.access.guard;
        guard.receive(self.store_of(caller), &request.get_ref().positions)?;
        let request = AppendRequest::try_from(request.into_inner()).map_err(undecodable)?;
        let vote = request.vote;
        let result = self.raft.append_entries(request).await.map_err(stopped)?;
        guard.check_heartbeat(&vote, &result)?;
        if !matches!(result, Err(AppendError::HigherVote(_))) {
            self.monitor.leader_contact().heard_from(caller);
        }
        respond(result, &self.disk, guard).map(Response::new)
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferRequest>,
    ) -> Result<Response<proto::TransferResponse>, Status> {
        self.access.authorize_raft(&request)?;
        let proto::TransferRequest { from, to, last } = request.into_inner();
        let vote: Vote = from.unwrap_or_default().into();
        let request = TransferLeaderRequest::new(vote, to, last.map(Into::into));
        let refused = match self.raft.handle_transfer_leader(request).await.map_err(stopped)? {
            Ok(()) => String::new(),
            Err(refusal) => refusal.to_string(),
        };
        Ok(Response::new(proto::TransferResponse { refused }))
    }

    async fn vacancy(
        &self,
        request: Request<proto::VacancyRequest>,
    ) -> Result<Response<proto::VacancyResponse>, Status> {
        let caller = self.access.member(&request)?;
        let proto::VacancyRequest { term, leader } = request.into_inner();
        Ok(Response::new(self.failure_detector.respond(LeaderInfo { term, leader: Some(NodeId::new(leader)) }, caller)))
    }

    async fn report_restore(
        &self,
        request: Request<proto::DiskPositions>,
    ) -> Result<Response<proto::ReportRestoreResponse>, Status> {
        let caller = self.access.reporter(&request)?;
        if let Some(store) = self.store_of(caller) {
            self.access.guard.mark_peer((caller, store));
        }
        // The caller's own position is higher than any acknowledgement that is still on its way and would end the mark.
        self.access.guard.receive(None, &request.get_ref().positions)?;
        Ok(Response::new(proto::ReportRestoreResponse {}))
    }

    type AppendStream = ResponseStream<proto::AppendResponse>;

    async fn append(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        self.append_stream(request).map(Response::new)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> Result<Response<proto::SnapshotResponse>, Status> {
        self.receive_and_install(request).await.map(Response::new)
    }

    async fn propose(
        &self,
        request: Request<proto::ProposeRequest>,
    ) -> Result<Response<proto::ProposeResponse>, Status> {
        let caller = self.access.member(&request)?;
        Ok(Response::new(self.requests.propose(caller, request.into_inner()).await?))
    }

    type RequestsStream = ResponseStream<proto::PeerResponse>;

    async fn requests(
        &self,
        request: Request<Streaming<proto::PeerRequest>>,
    ) -> Result<Response<Self::RequestsStream>, Status> {
        self.request_stream(request).map(Response::new)
    }

    async fn members(
        &self,
        request: Request<proto::MembersRequest>,
    ) -> Result<Response<proto::MembersResponse>, Status> {
        self.access.member(&request)?;
        let request = request.into_inner();
        let deadline = tokio::time::Instant::now() + Duration::from_millis(request.timeout_ms.into());
        Ok(Response::new(self.membership.lead(&MembersRequest::from(request), deadline).await.into()))
    }

    async fn ask(&self, request: Request<proto::AskRequest>) -> Result<Response<proto::AskResponse>, Status> {
        self.access.member(&request)?;
        Ok(Response::new(self.rpc_server.handle_message(request.into_inner()).await))
    }
}

/// Serves peers until `disconnecting` is cancelled.
pub(crate) async fn serve(service: PeerService, connections: impl Stream<Item = io::Result<PeerStream>>) {
    let (disconnecting, fatal) = (service.disconnecting.clone(), service.fatal.clone());
    let service = PeerServer::new(service)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let serving = tonic::transport::Server::builder()
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(16 << 20)
        .max_concurrent_streams(16_384)
        // Many calls can time out at once, which resets their streams. This is not an attack, because only members
        // connect. Closing the connection would also end the leader's remaining calls.
        .http2_max_pending_accept_reset_streams(Some(16_384))
        .http2_keepalive_interval(Some(Duration::from_secs(5)))
        .http2_keepalive_timeout(Some(Duration::from_secs(3)))
        .add_service(service)
        .serve_with_incoming_shutdown(connections, disconnecting.cancelled());
    let grace = async {
        disconnecting.cancelled().await;
        tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
    };
    tokio::select! {
        served = serving => if let Err(error) = served {
            fatal.raise(Fatal::Software(format!("serving peers failed: {error}")));
        },
        () = grace => tracing::debug!("shutdown timeout reached, closing the remaining peer connections"),
    }
}

/// Converts a request for openraft. `None` ends the stream, and the leader opens a new one.
fn decode_append(
    caller: NodeId,
    store: Option<StoreId>,
    guard: &RestoreGuard,
    message: Result<proto::AppendRequest, Status>,
) -> Option<AppendRequest> {
    let message =
        message.inspect_err(|status| tracing::debug!(peer = %caller, %status, "replication stream ended")).ok()?;
    guard.receive(store, &message.positions).ok()?;
    AppendRequest::try_from(message)
        .inspect_err(|error| tracing::error!(peer_id = %caller, %error, "received damaged entries"))
        .ok()
}

impl From<ProposalReply> for proto::ProposeResponse {
    fn from(led: ProposalReply) -> Self {
        use crate::proto::propose_response::Result as Sent;
        let result = match led {
            ProposalReply::Applied(index, outcome) => {
                Sent::Proposed(proto::Proposed { index: index.get(), outcome: outcome.to_bytes().into() })
            }
            ProposalReply::NotLeader => Sent::Refused(proto::Refused::NotLeader.into()),
            ProposalReply::Refused(reason) => Sent::Refused(proto::Refused::from(reason).into()),
            ProposalReply::Unknown => Sent::Unknown(proto::Unknown {}),
        };
        Self { result: Some(result) }
    }
}
