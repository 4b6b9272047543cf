//! A connection whose startup may be a replay. Agents send further messages before they answer the challenge, so these
//! messages are stored until then.

use muster_spool::LossCause;

use super::challenge::{Challenge, Message};

/// Largest size of the stored messages, in bytes. An agent sends at most 500 events per second by default, and answers
/// within one round trip. The common limit for unauthenticated connections applies too.
const MAX_BYTES: usize = 1 << 20;

/// Memory that a stored message needs in addition to its payload, in bytes. This is an upper estimate.
const WITHOUT_PAYLOAD: usize = 64;

/// Cause of the loss of events whose challenge ended without a reply.
pub(super) const UNVERIFIED: LossCause =
    LossCause { label: "unverified", reason: "the agent did not answer the check against replays in time" };

/// An unverified startup with the messages that followed it.
pub(super) struct UnverifiedStartup {
    pub(super) challenge: Challenge,
    pub(super) startup: Message,
    /// Messages that followed the startup, in order.
    pub(super) following: Vec<Message>,
    /// Number of events for which there was no space. They are a loss only if the sender answers the challenge.
    pub(super) overflow: u64,
    kept: usize,
}

impl UnverifiedStartup {
    /// Creates the state for a startup.
    pub(super) fn new(startup: Message) -> Self {
        Self { challenge: Challenge::new(), startup, following: Vec::new(), overflow: 0, kept: 0 }
    }

    /// Stores a message, if there is space for it.
    pub(super) fn keep(&mut self, message: Message) {
        let kept = self.kept + message.payload.len() + WITHOUT_PAYLOAD;
        if kept <= MAX_BYTES {
            self.kept = kept;
            self.following.push(message);
        } else {
            self.overflow += u64::from(message.is_event());
        }
    }

    /// Returns the number of events that followed the startup.
    pub(super) fn events(&self) -> u64 {
        self.overflow + self.following.iter().filter(|message| message.is_event()).count() as u64
    }

    /// Returns the approximate size of the stored messages, in bytes.
    pub(super) fn kept(&self) -> usize {
        self.kept
    }
}
