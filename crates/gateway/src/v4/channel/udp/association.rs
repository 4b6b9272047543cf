//! State of one agent that uses UDP: its address, its replay window and its protocol state.
//!
//! Without a connection, each datagram must prove that it is new. It changes the agent's address or opens a session
//! only in two cases: its counters are higher than all earlier ones, or its sender has just returned an unpredictable
//! number.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{Agent, Epoch, LogIndex, StatusCode};
use muster_wazuh::v4::{AgentVersion, Cipher, FromAgent, SequenceNumber, ToAgent};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use super::challenges::Challenges;
use super::drop_reason::DatagramDropReason;
use super::replay_window::{ReplayCheck, ReplayWindow};
use super::sink::{DatagramSink, UdpCommand};
use super::socket::Route;
use crate::port::is_draining;
use crate::v4::channel::Channel;
use crate::v4::channel::authenticated_agent::AuthenticatedAgent;
use crate::v4::channel::challenge::Message;
use crate::v4::channel::conversation::{Conversation, MessageContext};
use crate::v4::session::{ConnectionId, Input, Sink};

/// First version that executes `force_reconnect`. Older agents only treat it as a sign that they are connected.
const OBEYS_RECONNECT: AgentVersion = AgentVersion::new(4, 3, 0);

/// Shortest interval between unrequested messages of one kind to an agent. Therefore replayed datagrams do not cause a
/// flood of messages.
pub(super) const UNREQUESTED_INTERVAL: Duration = Duration::from_secs(1);

/// State of one agent, with its key.
pub(super) struct Association {
    pub(super) conversation: Conversation,
    /// Destination of replies and commands: the source of the newest control message.
    route: Route,
    window: ReplayWindow,
    /// Sequence number of the startup of this connection. Older messages belong to an earlier connection.
    since: SequenceNumber,
    challenges: Challenges,
    /// Time of the last `force_reconnect`. The startup that follows it may need a challenge.
    called_at: Option<Instant>,
    last_seen_at: Instant,
}

/// A message for the agent.
pub(super) struct Datagram {
    pub(super) to: Route,
    pub(super) method: Cipher,
    pub(super) payload: Vec<u8>,
}

/// Actions that follow a datagram, in the order of the fields.
#[derive(Default)]
pub(super) struct DatagramActions {
    pub(super) replies: Vec<Datagram>,
    /// Inputs for the session manager.
    pub(super) inputs: Vec<Input>,
    /// Reason for dropping the datagram.
    pub(super) drop_reason: Option<DatagramDropReason>,
}

/// Data that is needed to check a datagram, in addition to its payload.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) channel: &'a Arc<Channel>,
    /// The agent in the state view.
    pub(super) record: &'a Agent,
    /// Queue of the worker for commands of the session manager.
    pub(super) commands: &'a UnboundedSender<UdpCommand>,
    pub(super) from: Route,
    pub(super) method: Cipher,
    /// Sequence number of the datagram.
    pub(super) sequence: SequenceNumber,
    /// Log index that this node had applied when the datagram arrived.
    pub(super) at: LogIndex,
}

impl Context<'_> {
    fn via(&self) -> MessageContext {
        let peer = SocketAddr::new(self.from.peer.ip().to_canonical(), self.from.peer.port());
        MessageContext { peer, sequence: self.sequence, at: self.at, is_connection: false }
    }

    fn connect(&self, connection: ConnectionId) -> Arc<dyn Sink> {
        Arc::new(DatagramSink::new(self.commands.clone(), self.record.id, connection))
    }

    /// Returns a message for the sender of the datagram.
    fn reply(&self, message: &ToAgent<'_>) -> Datagram {
        Datagram { to: self.from, method: self.method, payload: message.encode() }
    }
}

impl Association {
    /// Creates the state of an agent that has sent no message yet.
    pub(super) fn new(record: &Agent, id: Option<&str>, method: Cipher, from: Route) -> Self {
        Self {
            conversation: Conversation::with(AuthenticatedAgent::new(record, id, method)),
            route: from,
            window: ReplayWindow::default(),
            since: SequenceNumber::default(),
            challenges: Challenges::default(),
            called_at: None,
            last_seen_at: Instant::now(),
        }
    }

    /// Returns whether the state belongs to this agent and its current key.
    pub(super) fn is_with(&self, record: &Agent) -> bool {
        self.conversation.sender.registration.is_of(record)
    }

    /// Returns whether the state can be removed.
    pub(super) fn is_idle(&self, now: Instant, for_at_least: Duration) -> bool {
        self.conversation.connection().is_none() && now.saturating_duration_since(self.last_seen_at) >= for_at_least
    }

    /// Returns a message of the session manager for the agent.
    pub(super) fn outgoing(&self, payload: Vec<u8>) -> Datagram {
        Datagram { to: self.route, method: self.conversation.sender.method, payload }
    }

    /// Handles a decrypted datagram.
    pub(super) fn take(&mut self, context: &Context<'_>, payload: &[u8]) -> DatagramActions {
        self.last_seen_at = Instant::now();
        let message = FromAgent::decode(payload);
        if let Some(unverified) = self.challenges.settle(context.from.peer, &message) {
            return self.passed(context, &message, &unverified);
        }
        let check = match context.channel.config.channel.verify_msg_id {
            // While the agent reuses sequence numbers, they do not distinguish the agent from an attacker who recorded
            // their first use.
            true if self.window.is_behind() && context.from != self.route => ReplayCheck::Repeated,
            true => self.window.check(context.sequence),
            false => ReplayCheck::Fresh,
        };
        match (&message, check) {
            (FromAgent::Startup(startup), ReplayCheck::Late | ReplayCheck::Repeated)
                if context.channel.would_take(startup) =>
            {
                self.challenge(context, payload)
            }
            // This node may have an old sequence number, because the agent was on another node or used TCP.
            (FromAgent::Startup(startup), _)
                if context.channel.may_be_replay(context.record.id, startup, context.sequence) =>
            {
                self.challenge(context, payload)
            }
            (FromAgent::Startup(_), _) => self.startup(context, message),
            (_, ReplayCheck::Repeated) => DatagramActions::dropped(DatagramDropReason::Repeated),
            (FromAgent::Reply { .. }, _) => self.converse(context, message, check),
            _ if self.conversation.connection().is_none() => self.stray(context, message, check),
            // Late messages from before the startup belong to an ended process or connection.
            (_, ReplayCheck::Late) if context.sequence < self.since => {
                DatagramActions::dropped(DatagramDropReason::Outdated)
            }
            _ => self.converse(context, message, check),
        }
    }

    /// Handles a startup. Over UDP, each startup means a new connection.
    fn startup(&mut self, context: &Context<'_>, message: FromAgent<'_>) -> DatagramActions {
        let before = self.conversation.connection();
        let reaction = self.handle_message(context, context.from, context.method, message);
        if reaction.drop_reason.is_some() {
            return reaction;
        }
        self.moves_to(context);
        self.since = context.sequence;
        self.challenges = Challenges::default();
        let agent = context.record.id;
        let over =
            before.map(|connection| Input::Disconnected { agent, connection, unwritten: Vec::new(), is_lost: false });
        DatagramActions { inputs: over.into_iter().chain(reaction.inputs).collect(), ..reaction }
    }

    /// Acknowledges a startup that may be a replay, because its sender waits for the ack, and sends a challenge. The
    /// startup has no other effect until the agent answers.
    fn challenge(&mut self, context: &Context<'_>, payload: &[u8]) -> DatagramActions {
        let request = self.new_challenge(context, payload.to_vec());
        let replies = request.into_iter().flat_map(|request| [context.reply(&ToAgent::Ack), request]).collect();
        DatagramActions { replies, ..DatagramActions::dropped(DatagramDropReason::Repeated) }
    }

    /// Returns the challenge for the sender of an unverified message. Returns `None` if the interval since the last
    /// challenge is too short.
    fn new_challenge(&mut self, context: &Context<'_>, payload: Vec<u8>) -> Option<Datagram> {
        let unverified = Message { sequence: context.sequence, at: context.at, payload };
        self.challenges.add(context.from.peer, unverified).map(|request| context.reply(&request))
    }

    /// Handles a message whose sender has answered the challenge. The agent's counters continue from there.
    fn passed(&mut self, context: &Context<'_>, reply: &FromAgent<'_>, unverified: &Message) -> DatagramActions {
        let used = context.channel.newest(context.record.id).unwrap_or_default(); // read before the startup below changes it
        let then = Context { sequence: unverified.sequence, at: unverified.at, ..*context };
        let mut reaction = match FromAgent::decode(&unverified.payload) {
            startup @ FromAgent::Startup(_) => {
                let mut reaction = self.startup(&then, startup);
                if reaction.drop_reason.is_none() {
                    reaction.replies.clear(); // the startup has already been acknowledged
                }
                reaction
            }
            message => {
                let mut reaction = self.resume(&then, message);
                if reaction.drop_reason == Some(DatagramDropReason::NoSession) {
                    self.send_reconnect(context, &mut reaction); // its session is over, or on another node
                }
                reaction
            }
        };
        if let FromAgent::Reply { number, .. } = reply {
            reaction.replies.insert(0, context.reply(&ToAgent::RequestAck(*number)));
        }
        if reaction.drop_reason.is_none() {
            self.window.continue_from(unverified.sequence, used);
            self.window.check(context.sequence);
        }
        reaction
    }

    /// Handles a message without a session on this node. The node restarted, or the session moved to another node or
    /// ended.
    fn stray(&mut self, context: &Context<'_>, message: FromAgent<'_>, check: ReplayCheck) -> DatagramActions {
        if check != ReplayCheck::Fresh || matches!(message, FromAgent::Shutdown | FromAgent::RequestAck(_)) {
            return DatagramActions::dropped(DatagramDropReason::NoSession);
        }
        // An agent without a reply tries another server.
        let is_accepted = !is_draining(&context.channel.replica);
        let is_resumable = is_accepted && resumable(context.record).is_some();
        let is_checked = context.channel.config.channel.verify_msg_id;
        if is_resumable && !is_checked {
            return self.resume(context, message);
        }
        let mut reaction = DatagramActions::dropped(DatagramDropReason::NoSession);
        // The agent may have sent the message before its newest startup, which another node received.
        let is_old = context.record.counter.is_some_and(|newest| context.sequence.get() < newest.get());
        if is_resumable || (is_checked && is_old) {
            // This node may not have seen a message of the agent yet, so a recorded one would look new. A keepalive is
            // stored, because the agent waits for its ack. Other messages may be lost.
            let is_kept = is_resumable && matches!(message, FromAgent::Keepalive(_));
            let kept = if is_kept { message.encode() } else { Vec::new() };
            reaction.replies.extend(self.new_challenge(context, kept));
        } else {
            self.send_reconnect(context, &mut reaction);
        }
        reaction
    }

    /// Sends a reconnect command to an agent without a session here, if its version executes this command.
    fn send_reconnect(&mut self, context: &Context<'_>, reaction: &mut DatagramActions) {
        let version = context.record.info.version.as_ref().and_then(|text| text.as_str().parse().ok());
        if version.is_some_and(|version: AgentVersion| version >= OBEYS_RECONNECT)
            && may_send_unrequested(&mut self.called_at)
        {
            reaction.replies.push(context.reply(&ToAgent::ForceReconnect));
        }
    }

    /// Continues a session that ended when its node lost the lease.
    fn resume(&mut self, context: &Context<'_>, message: FromAgent<'_>) -> DatagramActions {
        let Some(epoch) = resumable(context.record) else {
            return DatagramActions::dropped(DatagramDropReason::NoSession);
        };
        let connect = |connection| context.connect(connection);
        match self.conversation.resume(context.channel, epoch, &context.via(), connect) {
            Err(close_reason) => DatagramActions::dropped(close_reason.into()),
            Ok(mut inputs) => {
                self.moves_to(context);
                self.challenges = Challenges::default();
                let reaction = self.converse(context, message, ReplayCheck::Fresh);
                inputs.extend(reaction.inputs);
                DatagramActions { inputs, ..reaction }
            }
        }
    }

    /// Handles a message in an open session.
    fn converse(&mut self, context: &Context<'_>, message: FromAgent<'_>, check: ReplayCheck) -> DatagramActions {
        if check == ReplayCheck::Fresh && !matches!(message, FromAgent::Event(_) | FromAgent::Other(_)) {
            if let Err(close_reason) = context.channel.move_to(&context.via().claimant(context.record.id)) {
                return DatagramActions::dropped(close_reason.into());
            }
            self.moves_to(context);
        }
        // The agent repeats a reply until it gets this ack, and sends no other reply before.
        let received = match &message {
            FromAgent::Reply { number, .. } => Some(self.outgoing(ToAgent::RequestAck(*number).encode())),
            _ => None,
        };
        let mut reaction = self.handle_message(context, self.route, self.conversation.sender.method, message);
        reaction.replies.extend(received);
        reaction
    }

    fn handle_message(
        &mut self,
        context: &Context<'_>,
        to: Route,
        method: Cipher,
        message: FromAgent<'_>,
    ) -> DatagramActions {
        let connect = |connection| context.connect(connection);
        let reaction = self.conversation.take(context.channel, message, &context.via(), connect);
        DatagramActions {
            replies: reaction.reply.map(|payload| Datagram { to, method, payload }).into_iter().collect(),
            inputs: reaction.inputs,
            drop_reason: reaction.close_reason.map(DatagramDropReason::from),
        }
    }

    /// Sets the agent's address and cipher to those of this datagram.
    fn moves_to(&mut self, context: &Context<'_>) {
        self.route = context.from;
        self.conversation.sender.method = context.method;
    }
}

/// Returns whether [`UNREQUESTED_INTERVAL`] has passed since `last`. If so, it sets `last` to the current time.
fn may_send_unrequested(last: &mut Option<Instant>) -> bool {
    let now = Instant::now();
    let may = last.is_none_or(|at| now.saturating_duration_since(at) >= UNREQUESTED_INTERVAL);
    if may {
        *last = Some(now);
    }
    may
}

impl DatagramActions {
    fn dropped(cause: DatagramDropReason) -> Self {
        Self { drop_reason: Some(cause), ..Self::default() }
    }
}

/// Returns the epoch of a session that can continue. Its node lost the lease or restarted, and the agent did not notice
/// this.
fn resumable(record: &Agent) -> Option<Epoch> {
    let lost = record.session.is_none() && record.status_code == StatusCode::NodeLost;
    lost.then_some(record.epoch)
}
