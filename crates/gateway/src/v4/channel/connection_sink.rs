//! Queues from the session manager to a TCP connection.

use std::collections::VecDeque;

use tokio_util::sync::CancellationToken;

use super::bounded_queue::{Receiver, Sender, mailbox};
use crate::v4::session::{BestEffortMessage, BundlePush, OutgoingMessage, SendPermit, SendRejected, Sink};

/// Largest number of messages that wait for encryption by the connection.
pub(crate) const COMMAND_BACKLOG: usize = 16;

/// Largest size of the best-effort messages that wait until the connection is idle, in bytes. The first synchronization
/// of an agent causes a reply for each of its tables at once, often while it gets its group files.
pub(crate) const OFFER_BYTES: usize = 256 << 10;

/// Command of the session manager to a connection.
pub(crate) enum ConnectionCommand {
    /// Sends a message.
    Send(OutgoingMessage),
    /// Pushes group files, message by message.
    Push(BundlePush),
}

/// Sends commands to the task of a connection.
pub(crate) struct ConnectionSink {
    commands: Sender<ConnectionCommand>,
    offers: Sender<BestEffortMessage>,
    hang_up: CancellationToken,
}

/// Receivers of the queues that the session manager fills.
pub(crate) struct SinkReceivers {
    /// Messages that are sent in order.
    pub(crate) commands: Receiver<ConnectionCommand>,
    /// Messages that are sent when no other message waits.
    pub(crate) offers: Receiver<BestEffortMessage>,
}

impl ConnectionSink {
    /// Creates the sink of a connection. The connection reads from the receivers and closes when the token is
    /// cancelled.
    pub(crate) fn new(hang_up: CancellationToken) -> (Self, SinkReceivers) {
        let (commands, taken_commands) = mailbox(COMMAND_BACKLOG);
        let (offers, taken_offers) = mailbox(OFFER_BYTES / BestEffortMessage::LEAST_SIZE);
        (Self { commands, offers, hang_up }, SinkReceivers { commands: taken_commands, offers: taken_offers })
    }
}

impl Sink for ConnectionSink {
    fn send(&self, outgoing: OutgoingMessage) -> Result<(), SendRejected> {
        self.commands.try_send(ConnectionCommand::Send(outgoing)).map_err(|_| SendRejected)
    }

    fn push(&self, push: BundlePush, _failures: u32) -> Result<(), SendRejected> {
        self.commands.try_send(ConnectionCommand::Push(push)).map_err(|_| SendRejected)
    }

    fn offer(&self, offer: BestEffortMessage) -> Result<(), SendRejected> {
        let size = offer.size();
        let fits = |waiting: &VecDeque<BestEffortMessage>| {
            waiting.iter().map(BestEffortMessage::size).sum::<usize>() + size <= OFFER_BYTES
        };
        self.offers.try_send_if(offer, fits).map_err(|_| SendRejected)
    }

    fn close(&self) {
        self.hang_up.cancel();
    }
}

/// Closes the queue. Returns the permits of the deliveries that the connection has not taken from it.
pub(super) fn give_back(commands: &Receiver<ConnectionCommand>) -> impl Iterator<Item = SendPermit> {
    commands.close().into_iter().filter_map(|command| match command {
        ConnectionCommand::Send(outgoing) => outgoing.permit,
        ConnectionCommand::Push(_) => None,
    })
}

/// Returns the next message of the session manager. Before the first valid startup it waits forever.
pub(super) async fn next_in<T>(handed: &Option<Receiver<T>>) -> T {
    match handed {
        Some(handed) => handed.recv().await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{CommandId, Epoch};

    use super::*;

    #[test]
    fn delivery_during_close_is_returned_or_rejected() {
        let (sink, handed) = ConnectionSink::new(CancellationToken::new());
        let [first, late] = [1, 2].map(|command| {
            let permit = SendPermit { command: CommandId::new(command), epoch: Epoch::new(1), attempt: 1 };
            (permit, OutgoingMessage { permit: Some(permit), ..OutgoingMessage::default() })
        });
        assert_eq!(sink.send(first.1), Ok(()));
        assert_eq!(give_back(&handed.commands).collect::<Vec<_>>(), [first.0]);
        assert_eq!(sink.send(late.1), Err(SendRejected));
    }
}
