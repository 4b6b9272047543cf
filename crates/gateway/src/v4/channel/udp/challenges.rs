//! Open challenges of one agent. Senders of replayed messages get challenges too. They can block the agent's challenge
//! only if they use as many networks as there are concurrent challenges.

use std::net::SocketAddr;

use muster_net::client_network;
use muster_wazuh::v4::{FromAgent, ToAgent};
use tokio::time::Instant;

use super::association::UNREQUESTED_INTERVAL;
use crate::v4::channel::challenge::{Challenge, Message};

/// Largest number of concurrent challenges for one agent.
const MAX_CONCURRENT: usize = 4;

/// Unverified messages of one agent, the oldest first. There is one for each client network.
#[derive(Default)]
pub(super) struct Challenges(Vec<OpenChallenge>);

struct OpenChallenge {
    recipient: SocketAddr,
    at: Instant,
    challenge: Challenge,
}

impl Challenges {
    /// Creates a challenge for an unverified message. Returns `None` if its network, or too many other ones, got a
    /// challenge less than 1 s ago.
    pub(super) fn add(&mut self, recipient: SocketAddr, unverified: Message) -> Option<ToAgent<'_>> {
        let now = Instant::now();
        let same = self.0.iter().position(|open| client_network(open.recipient.ip()) == client_network(recipient.ip()));
        if let Some(before) = same.or((self.0.len() >= MAX_CONCURRENT).then_some(0)) {
            if now.saturating_duration_since(self.0[before].at) < UNREQUESTED_INTERVAL {
                return None;
            }
            self.0.remove(before);
        }
        self.0.push(OpenChallenge { recipient, at: now, challenge: Challenge::new(unverified) });
        self.0.last().map(|open| open.challenge.request())
    }

    /// Returns the unverified message whose challenge this reply answers.
    pub(super) fn settle(&mut self, from: SocketAddr, reply: &FromAgent<'_>) -> Option<Message> {
        let met = self.0.iter().position(|open| open.recipient == from && open.challenge.is_met_by(reply))?;
        Some(self.0.remove(met).challenge.unverified)
    }
}
