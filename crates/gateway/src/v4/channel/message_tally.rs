//! Counts the messages of a TCP connection for the proof that a restart was lost (`control/src/command/restart.rs`).

use muster_control::{MessageCounter, ReceivedMessages};
use muster_wazuh::v4::{FromAgent, SequenceNumber};

/// Counts message numbers that the agent has certainly not used for a reply. A count that is too low only delays the proof,
/// but one that is too high could restart an agent twice. So any doubtful message is left out.
pub(super) struct MessageTally {
    received: ReceivedMessages,
    /// Highest counted number.
    newest: SequenceNumber,
}

impl MessageTally {
    /// Starts with the startup that has this number.
    pub(super) fn new(startup: SequenceNumber) -> Self {
        Self { received: ReceivedMessages { startup: MessageCounter::new(startup.get()), count: 1 }, newest: startup }
    }

    /// Counts a message. A reply may be for a request on an earlier connection, such as the restart itself. A message with a
    /// lower number than its predecessor may be older than the startup, or a duplicate.
    pub(super) fn count(&mut self, message: &FromAgent<'_>, number: SequenceNumber) {
        if !matches!(message, FromAgent::Reply { .. }) && number > self.newest {
            (self.received.count, self.newest) = (self.received.count.saturating_add(1), number);
        }
    }

    /// Returns the count for the reply with this number. Returns `None` if a message of another thread has overtaken the reply.
    pub(super) fn before(&self, reply: SequenceNumber) -> Option<ReceivedMessages> {
        (reply > self.newest).then_some(self.received)
    }
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v4::{Numbering, RequestNumber};

    use super::*;

    fn number(local: u16) -> SequenceNumber {
        Numbering { global: 0, local, noise: 0 }.sequence()
    }

    #[test]
    fn doubtful_messages_are_not_counted() {
        let (event, ok) =
            (FromAgent::Other(b"x"), FromAgent::Reply { number: RequestNumber::new("1").unwrap(), body: b"ok " });
        let mut tally = MessageTally::new(number(10));
        for (message, local) in [(&event, 9), (&ok, 11), (&event, 12), (&event, 12), (&event, 14)] {
            tally.count(message, number(local));
        }
        assert_eq!(tally.before(number(15)), Some(ReceivedMessages { startup: MessageCounter::new(10), count: 3 }));
        assert_eq!(tally.before(number(13)), None, "message 14 is not before the reply");
    }
}
