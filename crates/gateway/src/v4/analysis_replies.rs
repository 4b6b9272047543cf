//! Sends messages of the analysis daemon to agents (`docs/internals/agent-protocol.md`, section 4.9). The daemon writes them to
//! sockets of this node: see `manager_socket`.
//!
//! Active responses reach agents on any node: see `response_router`. Each ends in the `ledger`.
//! Replies synchronize the databases of agents with
//! those of this host. They reach only agents of this node, without the log. An agent without a reply repeats its
//! request at the next interval. So a reply that exceeds the limits of a connection is dropped and counted.

mod committed_responses;
mod ledger;
mod manager_socket;
mod response;
mod response_limit;
mod response_records;
mod response_router;
mod socket_file;
mod triggered_responses;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{AgentId, UserName};
use muster_net::StateFile;
use muster_raft::Replica;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use self::committed_responses::CommittedResponses;
pub use self::ledger::ResponseLedger;
use self::manager_socket::ManagerSocket;
pub use self::manager_socket::{SocketKind, SocketStatus};
use muster_wazuh::v4::{AnalysisMessage, InvalidAnalysisMessage, MAX_PAYLOAD, Recipient};

use self::response::{LIFETIME, Program, Response};
use self::response_records::RecordQueue;
use self::response_router::ResponseRouter;
use crate::v4::config::GatewayConfig;
use crate::v4::metrics::Metrics;
use crate::v4::session::{BestEffortMessage, Input, ReplyDropReason, SessionManagerHandle};

/// Longest datagram that is read completely, in bytes.
const MAX_DATAGRAM: usize = MAX_PAYLOAD + 256;

/// Largest number of reply bytes that wait for all agents together.
const MAX_QUEUED_BYTES: usize = 16 << 20;

/// Time for the last responses and their records when the node stops.
const FINISH_WITHIN: Duration = Duration::from_secs(2);

/// Sockets for messages of the analysis daemon.
pub(crate) struct AnalysisReplies {
    stop: CancellationToken,
    tasks: JoinSet<()>,
    /// Tasks that propose responses and records.
    response_tasks: JoinSet<()>,
    statuses: Vec<SocketStatus>,
    pub(crate) ledger: Arc<ResponseLedger>,
    committed: Arc<CommittedResponses>,
    replica: Replica,
    /// Files of the ledger and of the records.
    files: [StateFile; 2],
    _following: AbortOnDropHandle<()>,
}

/// Passes replies to the session manager, and active responses to their router.
struct Dispatcher {
    /// Longest message that a connection accepts, in bytes.
    longest: usize,
    capacity: Arc<Semaphore>,
    replica: Replica,
    manager: SessionManagerHandle,
    metrics: Metrics,
    responses: Arc<ResponseRouter>,
    ledger: Arc<ResponseLedger>,
}

impl AnalysisReplies {
    /// Creates the sockets that the configuration names, and starts to read from them.
    ///
    /// # Errors
    /// If the socket of `events.answers` cannot be created, or if another process listens on it.
    pub(crate) fn start(
        config: &GatewayConfig,
        replica: Replica,
        manager: SessionManagerHandle,
        metrics: Metrics,
    ) -> io::Result<Self> {
        let sockets = ManagerSocket::open_all(config)?;
        // A message may fill only half of the write backlog, so that commands still fit.
        let longest = config.channel.write_backlog / 2;
        let (ledger, daemon) = (ResponseLedger::new(metrics.clone()), UserName::of_analysis_daemon(&config.node_name));
        let (records, recorder) = RecordQueue::new(metrics.clone());
        let files = [
            ledger.keep_in(config.state_file("lost-responses")),
            records.keep_in(config.state_file("pending-response-records")),
        ];
        let committed = Arc::new(CommittedResponses::left_in(&replica.view().control, &daemon, &ledger));
        let _following = AbortOnDropHandle::new(tokio::spawn(committed.clone().follow(replica.clone())));
        let (responses, mut response_tasks) = ResponseRouter::start(
            config,
            longest,
            replica.clone(),
            manager.clone(),
            metrics.clone(),
            committed.clone(),
            records,
        );
        response_tasks.spawn(recorder.run(replica.clone(), daemon));
        let capacity = Arc::new(Semaphore::new(MAX_QUEUED_BYTES));
        let dispatcher = Arc::new(Dispatcher {
            longest,
            capacity,
            replica: replica.clone(),
            manager,
            metrics,
            responses,
            ledger: ledger.clone(),
        });
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        let statuses = sockets.iter().map(ManagerSocket::status).collect();
        let kept = config.socket_store.as_ref().map(|store| store.take_responses()).unwrap_or_default();
        tasks.spawn(Arc::clone(&dispatcher).dispatch_kept(kept));
        for socket in sockets {
            let (stop, dispatcher) = (stop.clone(), dispatcher.clone());
            tasks.spawn(async move { dispatcher.read(socket, stop).await });
        }
        Ok(Self { stop, tasks, response_tasks, statuses, ledger, committed, replica, files, _following })
    }

    /// Returns the status of each socket.
    pub(crate) fn statuses(&self) -> &[SocketStatus] {
        &self.statuses
    }

    /// Stops reading, and delivers and records the active responses that wait. Returns the files to store after the
    /// connections have closed, because their last responses end only then.
    pub(crate) async fn finish(mut self) -> [StateFile; 2] {
        self.stop.cancel();
        while let Some(ended) = self.tasks.join_next().await {
            if let Err(error) = ended {
                tracing::error!(%error, "task for replies of the analysis daemon failed");
            }
        }
        if timeout(FINISH_WITHIN, async { while self.response_tasks.join_next().await.is_some() {} }).await.is_err() {
            tracing::warn!("shutdown timeout reached, active responses or their records still wait");
            self.response_tasks.shutdown().await;
        }
        self.committed.hand_over(&self.replica.view().control);
        self.files
    }
}

impl Dispatcher {
    async fn read(&self, mut socket: ManagerSocket, stop: CancellationToken) {
        let mut buffer = vec![0; MAX_DATAGRAM + 1];
        while let Some(length) = stop.run_until_cancelled(socket.recv(&mut buffer)).await {
            let message = match socket.kind() {
                _ if length > MAX_DATAGRAM => Err(InvalidAnalysisMessage::TooLong), // it has been truncated
                SocketKind::Responses => AnalysisMessage::parse(&buffer[..length]),
                SocketKind::Assessments => AnalysisMessage::parse_assessment(&buffer[..length]),
            };
            match message {
                Ok(message) => self.dispatch(&message, Instant::now()).await,
                Err(error) => self.ledger.receive(None).lost(error.into()),
            }
        }
    }

    /// Dispatches the responses that arrived while no node ran. Each has its age.
    async fn dispatch_kept(self: Arc<Self>, responses: Vec<(Duration, Vec<u8>)>) {
        for (age, datagram) in responses {
            let since = Instant::now().checked_sub(age).filter(|_| age < LIFETIME);
            match (AnalysisMessage::parse(&datagram), since) {
                _ if datagram.len() > MAX_DATAGRAM => self.ledger.receive(None).lost(ReplyDropReason::TooLong),
                (Ok(message), Some(since)) => self.dispatch(&message, since).await,
                (Ok(message), None) => {
                    self.ledger.receive(recipient(&message).ok().flatten()).lost(ReplyDropReason::Stopped);
                }
                (Err(error), _) => self.ledger.receive(None).lost(error.into()),
            }
        }
    }

    /// Dispatches a message that arrived at `since`.
    async fn dispatch(&self, message: &AnalysisMessage<'_>, since: Instant) {
        if let Some(agent) = message.reply_to() {
            match self.reply(agent, message.to_payload()) {
                // The session manager does no IO, so this wait is short.
                Ok(input) => self.manager.send(input).await,
                Err(cause) => self.metrics.reply_dropped(cause.label()),
            }
            return;
        }
        let agent = recipient(message);
        let ticket = self.ledger.receive(agent.ok().flatten());
        match content(message, self.longest).and_then(|content| Ok((agent?, content))) {
            Ok((agent, (program, payload))) => {
                let payload = payload.into();
                self.responses.route(Response { agent, program, payload, since, served: None, ticket }).await;
            }
            Err(cause) => ticket.lost(cause),
        }
    }

    fn reply(&self, id: &str, payload: Vec<u8>) -> Result<Input, ReplyDropReason> {
        if payload.len() > self.longest {
            return Err(ReplyDropReason::TooLong);
        }
        let agent = id.parse().map_err(|_| ReplyDropReason::UnknownAgent)?;
        let view = self.replica.view();
        let known = view.control.agents().get(agent).filter(|known| known.id.to_string() == id);
        let agent = known.ok_or(ReplyDropReason::UnknownAgent)?.id;
        let offer = BestEffortMessage::reserve(payload, &self.capacity).ok_or(ReplyDropReason::Busy)?;
        Ok(Input::Offered { agent, offer })
    }
}

/// Returns the program and the payload of a message that is no reply. `longest` is the largest payload that a connection
/// accepts.
fn content(message: &AnalysisMessage<'_>, longest: usize) -> Result<(Program, Vec<u8>), ReplyDropReason> {
    let (name, format) = message.program()?;
    let payload = message.to_payload();
    if payload.len() > longest {
        return Err(ReplyDropReason::TooLong);
    }
    Ok((Program { name, format }, payload))
}

/// Returns the agent of a message, or `None` if it is for all agents. Only the log knows whether the agent exists, because
/// this node may not have applied a new registration.
fn recipient(message: &AnalysisMessage<'_>) -> Result<Option<AgentId>, ReplyDropReason> {
    match message.recipient {
        Recipient::All => Ok(None),
        Recipient::Agent(id) => id.parse().map(Some).map_err(|_| ReplyDropReason::UnknownAgent),
    }
}

impl From<InvalidAnalysisMessage> for ReplyDropReason {
    fn from(error: InvalidAnalysisMessage) -> Self {
        match error {
            InvalidAnalysisMessage::UnknownFormat => Self::NotUnderstood,
            InvalidAnalysisMessage::Reserved => Self::Reserved,
            InvalidAnalysisMessage::TooLong => Self::TooLong,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_response_is_dropped_with_its_cause() {
        let cause = |text: &str, longest| {
            let message = AnalysisMessage::parse(text.as_bytes()).unwrap();
            content(&message, longest).err().or(recipient(&message).err())
        };
        let text = "(local_source) [] NRN 001 firewall-drop0 - 10.0.0.9";
        assert_eq!(cause(text, 100), None);
        assert_eq!(cause(text, 10), Some(ReplyDropReason::TooLong));
        let beyond = "(local_source) [] NRN 99999999999 firewall-drop0";
        assert_eq!(cause(beyond, 100), Some(ReplyDropReason::UnknownAgent));
        assert_eq!(cause("(local_source) [] NRN 001 {}", 100), Some(ReplyDropReason::NotUnderstood));
    }
}
