//! Open challenges of one agent, each with the messages that wait for it. Senders of replayed messages get challenges
//! too. They can block the agent's challenge only if they use as many networks as there are concurrent challenges.

use std::net::IpAddr;
use std::time::Duration;

use muster_control::AgentId;
use muster_net::client_network;
use muster_wazuh::v4::{FromAgent, ToAgent};
use tokio::time::Instant;

use super::association::{UNREQUESTED_INTERVAL, may_send_unrequested};
use super::backlog::Backlog;
use super::held_messages::HeldMessages;
use super::socket::Route;
use crate::v4::channel::challenge::{Challenge, Message};

/// Largest number of concurrent challenges for one agent.
pub(super) const MAX_CONCURRENT: usize = 4;

/// Time after which a challenge is given up. An agent that has received nothing for 60 s connects again.
const LIFETIME: Duration = Duration::from_secs(60);

/// Challenges of one agent.
#[derive(Default)]
pub(super) struct Challenges {
    /// The oldest is first. There is one for each client network.
    open: Vec<OpenChallenge>,
    /// Senders and numbers of the events whose challenge was given up.
    abandoned: Vec<(IpAddr, u64)>,
}

struct OpenChallenge {
    route: Route,
    opened_at: Instant,
    sent_at: Option<Instant>,
    challenge: Challenge,
    held: HeldMessages,
    /// Whether the sender has sent a startup that may be a replay.
    has_startup: bool,
}

impl Challenges {
    /// Returns whether this sender has an open challenge.
    pub(super) fn awaits(&self, route: Route) -> bool {
        self.open.iter().any(|open| open.route == route)
    }

    /// Holds a message, and returns the challenge if it has to be sent now. A sender gets the same challenge again, so its
    /// reply may take longer than the interval.
    pub(super) fn hold(
        &mut self,
        agent: AgentId,
        route: Route,
        message: Message,
        space: &Backlog,
    ) -> Option<ToAgent<'_>> {
        let Some(index) = self.open.iter().position(|open| open.route == route).or_else(|| self.add(route)) else {
            self.abandoned.push((route.peer.ip(), u64::from(message.is_event())));
            return None;
        };
        let open = &mut self.open[index];
        open.has_startup |= matches!(FromAgent::decode(&message.payload), FromAgent::Startup(_));
        open.held.add(agent, message, space);
        may_send_unrequested(&mut open.sent_at).then(|| open.challenge.request())
    }

    /// Opens a challenge, unless this network, or too many other ones, got a new challenge less than 1 s ago.
    fn add(&mut self, route: Route) -> Option<usize> {
        let network = client_network(route.peer.ip());
        let same = self.open.iter().position(|open| client_network(open.route.peer.ip()) == network);
        if let Some(before) = same.or((self.open.len() >= MAX_CONCURRENT).then_some(0)) {
            if self.open[before].opened_at.elapsed() < UNREQUESTED_INTERVAL {
                return None;
            }
            let replaced = self.open[before].route;
            self.abandon(|open| open.route == replaced);
        }
        let (opened_at, challenge, held) = (Instant::now(), Challenge::new(), HeldMessages::default());
        self.open.push(OpenChallenge { route, opened_at, sent_at: None, challenge, held, has_startup: false });
        Some(self.open.len() - 1)
    }

    /// Returns the messages whose challenge this reply answers.
    pub(super) fn settle(&mut self, from: Route, reply: &FromAgent<'_>) -> Option<HeldMessages> {
        let met = self.open.iter().position(|open| open.route == from && open.challenge.is_met_by(reply))?;
        Some(self.open.remove(met).held)
    }

    /// Gives up the challenges that are older than their lifetime.
    pub(super) fn expire(&mut self) {
        self.abandon(|open| open.opened_at.elapsed() >= LIFETIME);
    }

    /// Gives up all challenges.
    pub(super) fn clear(&mut self) {
        self.abandon(|_| true);
    }

    /// Gives up all challenges before their senders had time to reply, so that a startup among them may be genuine.
    pub(super) fn cut_short(&mut self) {
        self.abandoned.extend(self.open.drain(..).map(|open| (open.route.peer.ip(), open.held.events())));
    }

    /// Returns the senders and numbers of the events that were given up since the last call.
    pub(super) fn take_abandoned(&mut self) -> Vec<(IpAddr, u64)> {
        std::mem::take(&mut self.abandoned)
    }

    fn abandon(&mut self, is_over: impl Fn(&OpenChallenge) -> bool) {
        // A used startup without a reply is a recorded session.
        let over = self.open.extract_if(.., |open| is_over(open)).filter(|open| !open.has_startup);
        self.abandoned.extend(over.map(|open| (open.route.peer.ip(), open.held.events())));
    }
}
