//! Queue from the session manager to an agent that uses UDP. It leads to the worker that has the agent's address and
//! key.

use std::sync::Arc;

use muster_control::AgentId;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::v4::channel::connection_sink::{COMMAND_BACKLOG, OFFER_BYTES};
use crate::v4::session::{BestEffortMessage, BundlePush, ConnectionId, OutgoingMessage, SendRejected, Sink};

/// Command of the session manager for one connection.
pub(super) struct UdpCommand {
    pub(super) agent: AgentId,
    pub(super) connection: ConnectionId,
    pub(super) action: UdpAction,
}

/// Content of the command.
pub(super) enum UdpAction {
    Send(OutgoingMessage, OwnedSemaphorePermit),
    Offer(BestEffortMessage, OwnedSemaphorePermit),
    /// Files, and the number of their failed pushes.
    Push(BundlePush, u32),
    Close,
}

/// Sends commands to a worker. The worker's queue is unbounded, because a `Close` must never be lost. The number of
/// messages per connection is limited instead.
pub(super) struct DatagramSink {
    commands: UnboundedSender<UdpCommand>,
    capacity: Arc<Semaphore>,
    offer_capacity: Arc<Semaphore>,
    agent: AgentId,
    connection: ConnectionId,
}

impl DatagramSink {
    pub(super) fn new(commands: UnboundedSender<UdpCommand>, agent: AgentId, connection: ConnectionId) -> Self {
        let capacity = |permits| Arc::new(Semaphore::new(permits));
        Self { commands, capacity: capacity(COMMAND_BACKLOG), offer_capacity: capacity(OFFER_BYTES), agent, connection }
    }

    fn send_command(&self, action: UdpAction) -> Result<(), SendRejected> {
        let Self { agent, connection, .. } = *self;
        self.commands.send(UdpCommand { agent, connection, action }).map_err(|_| SendRejected)
    }
}

impl Sink for DatagramSink {
    fn send(&self, outgoing: OutgoingMessage) -> Result<(), SendRejected> {
        let reserved = self.capacity.clone().try_acquire_owned().map_err(|_| SendRejected)?;
        self.send_command(UdpAction::Send(outgoing, reserved))
    }

    fn offer(&self, offer: BestEffortMessage) -> Result<(), SendRejected> {
        let size = u32::try_from(offer.size()).map_err(|_| SendRejected)?;
        let reserved = self.offer_capacity.clone().try_acquire_many_owned(size).map_err(|_| SendRejected)?;
        self.send_command(UdpAction::Offer(offer, reserved))
    }

    fn push(&self, push: BundlePush, failures: u32) -> Result<(), SendRejected> {
        self.send_command(UdpAction::Push(push, failures))
    }

    fn close(&self) {
        _ = self.send_command(UdpAction::Close); // a stopped worker has closed all its connections
    }

    fn is_lossy(&self) -> bool {
        true
    }
}
