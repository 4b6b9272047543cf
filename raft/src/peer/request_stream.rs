//! Small requests that each write or read needs: proposals, read indexes and votes.
//!
//! They share one long stream for each connection. A call for each request would need several messages, and new tasks on
//! both nodes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::client::{Client, never_arrived};
use crate::proto;
use crate::proto::peer_request::Request;
use crate::proto::peer_response::Response;

/// Size limit for changes on the stream. Larger ones are sent with a call, so that they do not delay others.
const STREAMED_CHANGE_BYTES: usize = 16 << 10;

/// Reason why a request has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoResponse {
    /// The peer has not received the request.
    NotSent,
    /// The peer may have received the request.
    Unknown,
}

impl From<&Status> for NoResponse {
    fn from(status: &Status) -> Self {
        if never_arrived(status) { Self::NotSent } else { Self::Unknown }
    }
}

/// Sends requests to one peer. The stream is opened for the first request, and reopened after a failure.
pub(crate) struct RequestStream {
    client: Client,
    state: Arc<Mutex<State>>,
    /// Runtime that runs the connections.
    runtime: Handle,
}

type Waiter = oneshot::Sender<Result<Option<Response>, NoResponse>>;

#[derive(Default)]
struct State {
    /// The open stream.
    stream: Option<mpsc::UnboundedSender<proto::PeerRequest>>,
    /// Requests on this stream that have no response yet, by their number.
    waiting: HashMap<u64, Waiter>,
    last_number: u64,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("no code panics while it holds this lock")
}

impl RequestStream {
    pub(super) fn new(client: Client, runtime: Handle) -> Self {
        Self { client, state: Arc::default(), runtime }
    }

    /// Forwards a proposal.
    pub(crate) async fn propose(&self, request: proto::ProposeRequest) -> Result<proto::ProposeResponse, NoResponse> {
        if request.change.len() <= STREAMED_CHANGE_BYTES {
            return match self.send(Request::Propose(request)).await? {
                Some(Response::Propose(response)) => Ok(response),
                _ => Err(NoResponse::Unknown),
            };
        }
        // Boxed, so that this rare call does not enlarge the future of each proposal.
        match Box::pin(self.client.clone().propose(request)).await {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => Err(NoResponse::from(&status)),
        }
    }

    /// Returns the read index, or `None` if the peer does not lead or did not respond. `term` is the newest term in which
    /// this node has voted.
    pub(crate) async fn read_index(&self, term: u64) -> Option<u64> {
        match self.send(Request::ReadIndex(proto::ReadIndexRequest { term })).await {
            Ok(Some(Response::ReadIndex(response))) => Some(response.index),
            Ok(_) | Err(_) => None,
        }
    }

    /// Returns the newest term in which the peer has voted, or `None` if it did not respond.
    pub(crate) async fn voted_term(&self) -> Option<u64> {
        match self.send(Request::VotedTerm(proto::VotedTermRequest {})).await {
            Ok(Some(Response::VotedTerm(response))) => Some(response.term),
            Ok(_) | Err(_) => None,
        }
    }

    async fn send(&self, request: Request) -> Result<Option<Response>, NoResponse> {
        let (waiter, response) = oneshot::channel();
        self.queue(request, waiter)?;
        response.await.unwrap_or(Err(NoResponse::Unknown))
    }

    fn queue(&self, request: Request, waiter: Waiter) -> Result<(), NoResponse> {
        let mut state = lock(&self.state);
        state.last_number += 1;
        let number = state.last_number;
        let stream = state.stream.get_or_insert_with(|| self.open());
        if stream.send(proto::PeerRequest { number, request: Some(request) }).is_err() {
            return Err(NoResponse::NotSent); // the stream is ending, and a later request opens the next one
        }
        state.waiting.insert(number, waiter);
        Ok(())
    }

    fn open(&self) -> mpsc::UnboundedSender<proto::PeerRequest> {
        let (stream, requests) = mpsc::unbounded_channel();
        // The stream ends with its sender, so this task must not keep the state alive.
        self.runtime.spawn(receive(self.client.clone(), requests, Arc::downgrade(&self.state)));
        stream
    }
}

/// Sends the requests of one stream, and passes the responses to the callers until the stream ends.
async fn receive(mut client: Client, requests: mpsc::UnboundedReceiver<proto::PeerRequest>, state: Weak<Mutex<State>>) {
    let opened = client.requests(UnboundedReceiverStream::new(requests)).await;
    let cause = match opened {
        Ok(response) => {
            let mut responses = response.into_inner();
            while let Ok(Some(message)) = responses.message().await {
                deliver(&state, message);
            }
            NoResponse::Unknown
        }
        Err(status) => NoResponse::from(&status),
    };
    let Some(state) = state.upgrade() else { return };
    let waiting = {
        let mut state = lock(&state);
        state.stream = None;
        std::mem::take(&mut state.waiting)
    };
    for waiter in waiting.into_values() {
        waiter.send(Err(cause)).ok(); // the caller may have been dropped
    }
}

fn deliver(state: &Weak<Mutex<State>>, message: proto::PeerResponse) {
    let Some(state) = state.upgrade() else { return };
    let waiter = lock(&state).waiting.remove(&message.number);
    if let Some(waiter) = waiter {
        waiter.send(Ok(message.response)).ok(); // the caller may have been dropped
    }
}
