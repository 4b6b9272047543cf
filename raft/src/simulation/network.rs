//! The simulated network. Nodes exchange the real messages, one request at a time per connection.

use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, future, stream};
use muster_control::{LogIndex, NodeId};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use turmoil::net::{TcpListener, TcpStream};

use super::clocks::WallClock;
use super::node::{SimulatedRaft, name};
use crate::encoding::convert::{
    AppendRequest, AppendResult, VoteRequest, VoteResponse, append_response, append_result,
};
use crate::engine::leader_contact::LeaderContact;
use crate::fatal::FatalSignal;
use crate::peer::pre_vote_order::PreVoteOrder;
use crate::peer::receive_snapshot;
use crate::proto;
use crate::reads::read_index_with;
use crate::state_machine::{Snapshot, SnapshotDir, SnapshotFile};
use crate::types::{MemberNode, TypeConfig, Vote};

const PORT: u16 = 1516;

/// Timeout for a request.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(400);

type RpcError = RPCError<TypeConfig>;

/// Type of a request, in its first byte.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestKind {
    Vote = 1,
    PreVote,
    Append,
    Transfer,
    Snapshot,
    ReadIndex,
    Hello,
}

/// Request for the read index. The real one does not have the sender, because the certificate names it.
#[derive(Clone, Copy, PartialEq, Message)]
struct FollowerRead {
    #[prost(uint64, tag = "1")]
    sender: u64,
    /// Newest term in which the sender has voted.
    #[prost(uint64, tag = "2")]
    term: u64,
}

/// Creates connections to members.
pub(super) struct Links {
    pub(super) pre_votes: PreVoteOrder,
}

/// Connection to one member. It is opened for the first request, and reopened after a failure.
pub(super) struct Link {
    target: u64,
    pre_votes: PreVoteOrder,
    stream: Option<TcpStream>,
}

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &MemberNode) -> Link {
        Link { pre_votes: self.pre_votes.clone(), ..Link::to(target) }
    }
}

async fn send(stream: &mut TcpStream, bytes: &[u8]) -> io::Result<()> {
    stream.write_u32(u32::try_from(bytes.len()).map_err(io::Error::other)?).await?;
    stream.write_all(bytes).await
}

async fn receive(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

impl Link {
    pub(super) fn to(target: u64) -> Self {
        Self { target, pre_votes: PreVoteOrder::default(), stream: None }
    }

    /// # Cancel safety
    /// A cancelled request closes its connection, so its response cannot be mistaken for another one.
    async fn call<A: Message + Default>(&mut self, kind: RequestKind, message: &impl Message) -> Result<A, RpcError> {
        let mut bytes = vec![kind as u8];
        message.encode(&mut bytes).map_err(|error| NetworkError::new(&error))?;
        let stream = self.stream.take();
        let exchange = async {
            let mut stream = match stream {
                Some(stream) => stream,
                None => TcpStream::connect((name(self.target), PORT)).await?,
            };
            send(&mut stream, &bytes).await?;
            let response = receive(&mut stream).await?;
            Ok::<_, io::Error>((stream, response))
        };
        let exchanged =
            timeout(REQUEST_TIMEOUT, exchange).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let (stream, response) = exchanged.map_err(|error| Unreachable::new(&error))?;
        self.stream = Some(stream);
        Ok(A::decode(&response[..]).map_err(|error| NetworkError::new(&error))?)
    }

    /// Requests the read index from the leader for `sender`, which has voted in no term after `term`.
    pub(super) async fn read_index(&mut self, sender: u64, term: u64) -> Option<LogIndex> {
        let request = FollowerRead { sender, term };
        let response: proto::ReadIndexResponse = self.call(RequestKind::ReadIndex, &request).await.ok()?;
        Some(LogIndex::new(response.index))
    }

    pub(super) async fn wall_clock(&mut self) -> Option<Duration> {
        let response: proto::HelloResponse = self.call(RequestKind::Hello, &proto::HelloRequest {}).await.ok()?;
        response.wall_clock_ms.map(Duration::from_millis)
    }

    pub(super) async fn append(&mut self, request: AppendRequest) -> Result<AppendResult, RpcError> {
        let response = self.call(RequestKind::Append, &proto::AppendRequest::from(&request)).await?;
        append_result(response).ok_or_else(|| NetworkError::from_string("the response has an unknown type").into())
    }
}

impl NetStreamAppend<TypeConfig> for Link {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        // Like a real stream, this one ends with the first response that reports no success.
        let results = stream::unfold(Some((self, input)), |session| async {
            let (link, mut input) = session?;
            let result = link.append(input.next().await?).await;
            let continues = matches!(result, Ok(Ok(_)));
            Some((result, continues.then_some((link, input))))
        });
        let results: BoxStream<'s, _> = Box::pin(results);
        Box::pin(future::ready(Ok(results)))
    }
}

impl NetVote<TypeConfig> for Link {
    async fn vote(&mut self, request: VoteRequest, _option: RPCOption) -> Result<VoteResponse, RpcError> {
        Ok(self.call::<proto::VoteResponse>(RequestKind::Vote, &proto::VoteRequest::from(&request)).await?.into())
    }

    async fn pre_vote(&mut self, request: VoteRequest, _option: RPCOption) -> Result<VoteResponse, RpcError> {
        let (pre_votes, message) = (self.pre_votes.clone(), proto::VoteRequest::from(&request));
        let call = self.call::<proto::VoteResponse>(RequestKind::PreVote, &message);
        Ok(pre_votes.request(&request, call).await?.into())
    }
}

impl NetTransferLeader<TypeConfig> for Link {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let message = proto::TransferRequest {
            from: Some(request.from_leader().into()),
            to: *request.to_node_id(),
            last: request.last_log_id().map(Into::into),
        };
        let response: proto::TransferResponse = self.call(RequestKind::Transfer, &message).await?;
        if response.refused.is_empty() { Ok(Ok(())) } else { Err(NetworkError::from_string(response.refused).into()) }
    }
}

impl NetSnapshot<TypeConfig> for Link {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let read = |snapshot: SnapshotFile| {
            let mut bytes = vec![0; usize::try_from(snapshot.bytes()?).map_err(io::Error::other)?];
            snapshot.file().read_exact_at(&mut bytes, 0).map(|()| bytes)
        };
        let data = read(snapshot.snapshot).map_err(|error| NetworkError::new(&error))?;
        let part =
            proto::SnapshotPart { vote: Some((&vote).into()), total_bytes: data.len() as u64, data: data.into() };
        let response: proto::SnapshotResponse = self.call(RequestKind::Snapshot, &part).await?;
        Ok(SnapshotResponse::new(response.vote.unwrap_or_default().into()))
    }
}

impl NetBackoff<TypeConfig> for Link {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(Duration::from_millis(100))))
    }
}

/// The side of a node that receives requests.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) raft: SimulatedRaft,
    pub(super) snapshots: SnapshotDir,
    pub(super) fatal: FatalSignal,
    pub(super) pre_votes: PreVoteOrder,
    pub(super) contact: LeaderContact,
    pub(super) wall: WallClock,
}

impl Server {
    /// Handles requests of the other nodes until this node crashes.
    pub(super) async fn run(self) -> io::Result<()> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let this = self.clone();
            tokio::spawn(async move {
                while let Ok(request) = receive(&mut stream).await {
                    let Some(response) = this.handle(request.into()).await else { return };
                    if send(&mut stream, &response).await.is_err() {
                        return;
                    }
                }
            });
        }
    }

    /// Handles one request. `None` closes the connection.
    async fn handle(&self, mut message: Bytes) -> Option<Vec<u8>> {
        let Self { raft, snapshots, fatal, pre_votes, contact, wall } = self;
        let kind = message.split_to(1)[0];
        let is = |expected: RequestKind| kind == expected as u8;
        if is(RequestKind::Vote) || is(RequestKind::PreVote) {
            let request = VoteRequest::from(&proto::VoteRequest::decode(message).ok()?);
            let response = if is(RequestKind::Vote) {
                raft.vote(request).await.ok()?
            } else {
                pre_votes.respond(&request, raft.pre_vote(request.clone()).await.ok()?)
            };
            Some(proto::VoteResponse::from(&response).encode_to_vec())
        } else if is(RequestKind::Append) {
            let request = AppendRequest::try_from(proto::AppendRequest::decode(message).ok()?).ok()?;
            let sender = NodeId::new(request.vote.leader_id.voted_for);
            let result = raft.append_entries(request).await.ok()?;
            if result.is_ok() {
                contact.heard_from(sender);
            }
            Some(append_response(result, false).encode_to_vec())
        } else if is(RequestKind::Transfer) {
            let proto::TransferRequest { from, to, last } = proto::TransferRequest::decode(message).ok()?;
            let request = TransferLeaderRequest::new(from.unwrap_or_default().into(), to, last.map(Into::into));
            let refused = raft.handle_transfer_leader(request).await.ok()?.err();
            let refused = refused.map(|refusal| refusal.to_string()).unwrap_or_default();
            Some(proto::TransferResponse { refused }.encode_to_vec())
        } else if is(RequestKind::ReadIndex) {
            let FollowerRead { sender, term } = FollowerRead::decode(message).ok()?;
            // If this vote makes no majority, a real leader asks the voters first. The simulation does not cover that.
            let index = read_index_with(raft, vec![(NodeId::new(sender), term)]).await?;
            Some(proto::ReadIndexResponse { index: index.get() }.encode_to_vec())
        } else if is(RequestKind::Hello) {
            let wall_clock_ms = wall.read().as_millis().try_into().ok();
            Some(proto::HelloResponse { wall_clock_ms, ..Default::default() }.encode_to_vec())
        } else {
            let part = proto::SnapshotPart::decode(message).ok()?;
            let (vote, snapshot) = receive_snapshot(snapshots, fatal, stream::iter([Ok(part)])).await.ok()?;
            let response = raft.install_full_snapshot(vote, snapshot).await.ok()?;
            Some(proto::SnapshotResponse { vote: Some((&response.vote).into()) }.encode_to_vec())
        }
    }
}
