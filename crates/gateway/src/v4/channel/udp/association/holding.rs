//! Holds the messages of a sender that has not proved its key, and releases them after its reply to the challenge.

use muster_wazuh::v4::{FromAgent, ToAgent};

use super::{
    Association, Context, Datagram, DatagramActions, obeys_reconnect, resumable, session_address, session_peer,
};
use crate::events::BEFORE_PROOF;
use crate::v4::channel::Channel;
use crate::v4::channel::challenge::Message;
use crate::v4::channel::udp::drop_reason::DatagramDropReason;
use crate::v4::channel::udp::held_messages::{HeldMessages, Run};
use crate::v4::channel::udp::replay_window::ReplayCheck;
use crate::v4::channel::unverified_startup::UNVERIFIED;

impl Association {
    /// Acknowledges a startup that may be a replay, because its sender waits for the ack, and sends a challenge. The
    /// startup has no other effect until the agent answers.
    pub(super) fn hold_startup(&mut self, context: &Context<'_>, payload: &[u8]) -> DatagramActions {
        let request = self.challenge(context, payload);
        let replies = request.into_iter().flat_map(|request| [context.reply(&ToAgent::Ack), request]).collect();
        DatagramActions { replies, ..DatagramActions::dropped(DatagramDropReason::Repeated) }
    }

    /// Holds a message whose sender has not proved its key.
    pub(super) fn hold(&mut self, context: &Context<'_>, message: &FromAgent<'_>, payload: &[u8]) -> DatagramActions {
        let is_event = matches!(message, FromAgent::Event(_));
        // An old agent connects again only if it gets no message.
        let is_useful = is_event
            || self.challenges.awaits(context.from)
            || obeys_reconnect(context.record)
            || resumable(context).is_some();
        let replies = Vec::from_iter(is_useful.then(|| self.challenge(context, payload)).flatten());
        DatagramActions {
            replies,
            inputs: Vec::new(),
            drop_reason: (!is_event).then_some(DatagramDropReason::NoSession),
        }
    }

    /// Holds a message, and returns the challenge for its sender if one is due.
    fn challenge(&mut self, context: &Context<'_>, payload: &[u8]) -> Option<Datagram> {
        let message = Message { sequence: context.sequence, at: context.at, payload: payload.to_vec() };
        let request = self.challenges.hold(context.record.id, context.from, message, context.hold_space);
        request.map(|request| context.reply(&request))
    }

    /// Handles the messages of a sender that has answered the challenge. The agent's counters continue from there.
    pub(super) fn passed(
        &mut self,
        context: &Context<'_>,
        reply: &FromAgent<'_>,
        held: HeldMessages,
    ) -> DatagramActions {
        let mut reaction = DatagramActions::default();
        if let FromAgent::Reply { number, .. } = reply {
            reaction.replies.push(context.reply(&ToAgent::RequestAck(*number)));
        }
        if self.is_current(context) && self.window.check(context.sequence) != ReplayCheck::Repeated {
            return reaction; // the agent continues its numbers, so the startup was a recording with a forged source
        }
        let Run { mut messages, overflow } = held.leading_to(context.sequence);
        context.channel.events.lose(context.record.id, BEFORE_PROOF, overflow);
        let used = context.channel.newest(context.record.id).unwrap_or_default(); // read before a startup changes it
        let is_startup = |message: &Message| matches!(FromAgent::decode(&message.payload), FromAgent::Startup(_));
        let is_old_socket = !self.has_session() && session_peer(context.record) == Some(context.via().peer);
        if let Some(startup) = messages.iter().rposition(is_startup).filter(|_| !is_old_socket) {
            reaction.extend(self.release_startup(context, &messages[startup..], used));
        } else if !self.has_session() {
            let known = [used, self.window.newest()].into_iter().filter(|known| *known < context.sequence.get()).max();
            messages.retain(|message| Some(message.sequence.get()) > known);
            reaction.extend(self.release(context, &messages, used));
        } else {
            // The session belongs to the agent's previous socket, and the startup of this one is missing.
            self.conversation.forward_events(context.channel, &messages);
            self.send_reconnect(context, &mut reaction);
        }
        reaction
    }

    /// Handles a held startup, which is the first of these messages, and the messages that followed it.
    fn release_startup(&mut self, context: &Context<'_>, messages: &[Message], used: u64) -> DatagramActions {
        let Some((startup, following)) = messages.split_first() else { return DatagramActions::default() };
        let mut reaction = self.startup(&context.of(startup), FromAgent::decode(&startup.payload));
        if reaction.drop_reason.is_some() {
            self.conversation.forward_events(context.channel, following);
            return reaction;
        }
        reaction.replies.clear(); // the startup has already been acknowledged
        self.continue_window(context, messages, used);
        for message in following {
            let decoded = FromAgent::decode(&message.payload);
            reaction.extend(self.handle_in_session(&context.of(message), decoded, ReplayCheck::Fresh));
        }
        reaction
    }

    /// Forwards the held events of an agent without a session, and handles its last keepalive, whose ack it awaits.
    fn release(&mut self, context: &Context<'_>, messages: &[Message], used: u64) -> DatagramActions {
        self.continue_window(context, messages, used);
        self.moves_to(context);
        self.proven_in = Some(context.record.epoch);
        self.conversation.forward_events(context.channel, messages);
        let mut decoded = messages.iter().map(|message| FromAgent::decode(&message.payload));
        let keepalive = decoded.rfind(|message| matches!(message, FromAgent::Keepalive(_)));
        let reaction = self.handle_without_session(context, keepalive.unwrap_or(FromAgent::Other(b"")));
        DatagramActions {
            drop_reason: reaction.drop_reason.filter(|it| *it != DatagramDropReason::NoSession),
            ..reaction
        }
    }

    /// Restarts the replay window with the numbers of released messages and of the reply.
    fn continue_window(&mut self, reply: &Context<'_>, messages: &[Message], used: u64) {
        let first = messages.first().map_or(reply.sequence, |first| first.sequence.min(reply.sequence));
        self.window.continue_from(first, used);
        (self.since, self.events_since) = (first, first);
        let mut numbers = Vec::from_iter(messages.iter().map(|message| message.sequence).chain([reply.sequence]));
        numbers.sort_unstable();
        numbers.into_iter().for_each(|number| _ = self.window.check(number));
    }

    /// Counts the events whose challenge was given up as lost, unless the agent is known to have another address.
    pub(super) fn count_abandoned(&mut self, channel: &Channel) {
        let agent = self.conversation.agent();
        for (sender, events) in self.challenges.take_abandoned() {
            let logged = || channel.replica.view().control.agents().get(agent).and_then(|agent| session_address(agent));
            let address = self.has_session().then(|| self.route.peer.ip().to_canonical()).or_else(logged);
            if address.is_none_or(|address| address == sender.to_canonical()) {
                channel.events.lose(agent, UNVERIFIED, events);
            }
        }
    }
}
