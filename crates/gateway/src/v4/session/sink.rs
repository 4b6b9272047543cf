//! Sends messages to one connected agent.

use std::sync::Arc;

use muster_control::{CommandId, Epoch, FileContent, Timestamp};
use muster_wazuh::v4::FilePush;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Id of a connection, unique within this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ConnectionId(pub(crate) u64);

impl ConnectionId {
    /// Id of a connection that this process does not know.
    pub(crate) const GONE: Self = Self(0);
}

/// Committed permission to send a delivery once, in one session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SendPermit {
    /// The command.
    pub(crate) command: CommandId,
    /// Epoch of the session.
    pub(crate) epoch: Epoch,
    /// Number of the command's attempt for this agent, from 1.
    pub(crate) attempt: u32,
}

impl SendPermit {
    /// Returns a permit that this node gives itself, for [`DirectResponse`](super::DirectResponse)s. It has the attempt 0,
    /// which the log never permits, and a number in place of the command.
    pub(super) fn direct(number: u64) -> Self {
        Self { command: CommandId::new(number), epoch: Epoch::default(), attempt: 0 }
    }

    /// Returns whether this node gave itself the permit.
    pub(crate) fn is_direct(self) -> bool {
        self.attempt == 0
    }
}

/// A message for an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OutgoingMessage {
    /// Plain text of the message.
    pub(crate) payload: Vec<u8>,
    /// Further messages, which follow directly.
    pub(crate) following: Vec<Vec<u8>>,
    /// The delivery that the message belongs to. `None` for an agent request.
    pub(crate) permit: Option<SendPermit>,
    /// Cluster time from which the message must not be sent over UDP, because the command may have had another attempt by then.
    /// TCP needs no such limit, because the agent closes the old connection before it can get another attempt.
    pub(crate) write_before: Option<Timestamp>,
    /// Whether the session manager needs a report when all of it was written, because the agent sends no reply.
    pub(crate) expects_no_reply: bool,
}

impl OutgoingMessage {
    /// Checks whether the message may still be sent over UDP at this cluster time.
    pub(crate) fn may_be_sent(&self, now: Timestamp) -> bool {
        self.write_before.is_none_or(|limit| now < limit)
    }
}

/// A message that may be dropped. It is sent only if no other message waits for the connection.
#[derive(Debug)]
pub(crate) struct BestEffortMessage {
    payload: Vec<u8>,
    reserved: OwnedSemaphorePermit,
}

impl BestEffortMessage {
    /// Smallest size that counts for one message, in bytes. It limits the number of waiting messages.
    pub(crate) const LEAST_SIZE: usize = 512;

    /// Creates a message that holds its size in bytes of `capacity` while it waits. Returns `None` if less is free.
    pub(crate) fn reserve(payload: Vec<u8>, capacity: &Arc<Semaphore>) -> Option<Self> {
        let size = u32::try_from(payload.len().max(Self::LEAST_SIZE)).ok()?;
        Some(Self { payload, reserved: capacity.clone().try_acquire_many_owned(size).ok()? })
    }

    /// Returns the size that counts for the message, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.reserved.num_permits()
    }

    /// Returns the plain text and releases the queue capacity.
    pub(crate) fn into_payload(self) -> Vec<u8> {
        drop(self.reserved);
        self.payload
    }
}

/// Reason why a reply or an active response of the analysis daemon was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyDropReason {
    /// The datagram has an unknown format.
    NotUnderstood,
    /// Only the manager may send this message.
    Reserved,
    /// The reply is longer than a connection accepts.
    TooLong,
    /// No agent has this id.
    UnknownAgent,
    /// The agent has no connection to this node.
    Elsewhere,
    /// Too many replies wait.
    Busy,
    /// The connection ended before the reply was written.
    Gone,
    /// The datagram could not be sent.
    Failed,
    /// No agent is active, so "all agents" are none.
    NoAgents,
    /// Wazuh 5.x agents do not have the program.
    NoProgram,
    /// The active response did not reach the log or its agent in time.
    Expired,
    /// A connection or a node failed. The active response may have been delivered.
    Unknown,
    /// A user cancelled the command, or removed the agent.
    Cancelled,
    /// This node stopped.
    Stopped,
}

impl ReplyDropReason {
    /// Returns the stable label value for metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::NotUnderstood => "not_understood",
            Self::Reserved => "reserved",
            Self::TooLong => "too_long",
            Self::UnknownAgent => "unknown_agent",
            Self::Elsewhere => "elsewhere",
            Self::Busy => "busy",
            Self::Gone => "gone",
            Self::Failed => "failed",
            Self::NoAgents => "no_agents",
            Self::NoProgram => "no_program",
            Self::Expired => "expired",
            Self::Unknown => "unknown",
            Self::Cancelled => "cancelled",
            Self::Stopped => "stopped",
        }
    }
}

/// The group files of an agent, message by message.
pub(crate) type BundlePush = FilePush<FileContent>;

/// The connection is closed or accepts no more messages. Nothing was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection accepts no messages")]
pub(crate) struct SendRejected;

/// Destination of the messages for one agent: the writer of its connection.
///
/// No method may block.
pub(crate) trait Sink: Send + Sync + 'static {
    /// Accepts a message for the connection. The ack of the startup has been written before.
    ///
    /// # Errors
    ///
    /// If no byte of the message will be written.
    fn send(&self, outgoing: OutgoingMessage) -> Result<(), SendRejected>;

    /// Accepts a message that may be dropped, if there is capacity.
    ///
    /// # Errors
    ///
    /// If no byte of the message will be written.
    fn offer(&self, offer: BestEffortMessage) -> Result<(), SendRejected> {
        self.send(OutgoingMessage { payload: offer.into_payload(), ..OutgoingMessage::default() })
    }

    /// Accepts files for the connection. It writes them between other messages, as fast as the agent reads. The caller
    /// starts at most one push at a time. `failures` is the number of earlier pushes of these files that the agent did not
    /// confirm.
    ///
    /// # Errors
    ///
    /// If no byte of the files will be written.
    fn push(&self, push: BundlePush, failures: u32) -> Result<(), SendRejected> {
        drop((push, failures));
        Err(SendRejected)
    }

    /// Closes the connection at once.
    fn close(&self);

    /// Returns whether an accepted message may be lost without notice, as over UDP.
    fn is_lossy(&self) -> bool {
        false
    }
}
