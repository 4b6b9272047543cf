//! A connection whose startup may be a replay. Agents send further messages before they answer the challenge, so these
//! messages are stored until then.

use muster_wazuh::v4::frame::MAX_FRAME;

use super::challenge::{Challenge, Message};

/// Memory that a stored message needs in addition to its payload, in bytes. This is an upper estimate.
const WITHOUT_PAYLOAD: usize = 64;

/// An unverified startup with the messages that followed it.
pub(super) struct UnverifiedStartup {
    pub(super) challenge: Challenge,
    behind: Vec<Message>,
    kept: usize,
}

impl UnverifiedStartup {
    /// Creates the state for a startup.
    pub(super) fn new(startup: Message) -> Self {
        Self { challenge: Challenge::new(startup), behind: Vec::new(), kept: 0 }
    }

    /// Stores a message. Returns `false` if there is no space for it. The limit is the size of one frame, which is more
    /// than an agent sends before it answers.
    pub(super) fn keep(&mut self, message: Message) -> bool {
        let kept = self.kept + message.payload.len() + WITHOUT_PAYLOAD;
        let fits = kept <= MAX_FRAME;
        if fits {
            self.kept = kept;
            self.behind.push(message);
        }
        fits
    }

    /// Returns the approximate size of the stored messages, in bytes.
    pub(super) fn kept(&self) -> usize {
        self.kept
    }

    /// Returns the startup and the messages that followed it, in order.
    pub(super) fn end(self) -> (Message, Vec<Message>) {
        (self.challenge.unverified, self.behind)
    }
}
