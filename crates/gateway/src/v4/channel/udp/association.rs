//! State of one agent that uses UDP: its address, its replay window and its protocol state.
//!
//! Without a connection, each datagram must prove that it is new. It changes the agent's address or opens a session
//! only in two cases: its counters are higher than all earlier ones, or its sender has just returned an unpredictable
//! number. Other datagrams without a session wait for such a reply: see [`super::held_messages`].

mod holding;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use muster_control::{Agent, Epoch, LogIndex, StatusCode};
use muster_spool::LossCause;
use muster_wazuh::v4::{AgentVersion, Cipher, FromAgent, SequenceNumber, ToAgent};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use super::backlog::Backlog;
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

/// Cause of the loss of events that are older than all that this node has accepted. Another node may have forwarded them.
const OVERTAKEN: LossCause =
    LossCause { label: "unverified", reason: "they arrived after later messages of a moving agent, like a replay" };

/// State of one agent, with its key.
pub(super) struct Association {
    pub(super) conversation: Conversation,
    /// Destination of replies and commands: the source of the newest control message.
    route: Route,
    window: ReplayWindow,
    /// Sequence number of the startup of this connection. Older messages belong to an earlier connection.
    since: SequenceNumber,
    /// Number from which the agent's events have come to this node. Another node may have forwarded older ones.
    events_since: SequenceNumber,
    /// The agent's epoch when it answered a challenge from `route`, while it has no session here.
    proven_in: Option<Epoch>,
    challenges: Challenges,
    /// Source of the previous datagram.
    last_source: Option<Route>,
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
    /// Space for messages that wait for a challenge.
    pub(super) hold_space: &'a Backlog,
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

    /// Returns the context of a held message of the same sender.
    fn of(&self, held: &Message) -> Self {
        Self { sequence: held.sequence, at: held.at, ..*self }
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
            events_since: SequenceNumber::default(),
            proven_in: None,
            challenges: Challenges::default(),
            last_source: None,
            called_at: None,
            last_seen_at: Instant::now(),
        }
    }

    /// Returns whether the state belongs to this agent and its current key.
    pub(super) fn is_with(&self, record: &Agent) -> bool {
        self.conversation.sender.keyed.is_of(record)
    }

    /// Returns whether the state can be removed.
    pub(super) fn is_idle(&self, now: Instant, for_at_least: Duration) -> bool {
        !self.has_session() && now.saturating_duration_since(self.last_seen_at) >= for_at_least
    }

    /// Returns a message of the session manager for the agent.
    pub(super) fn outgoing(&self, payload: Vec<u8>) -> Datagram {
        Datagram { to: self.route, method: self.conversation.sender.method, payload }
    }

    /// Gives up old challenges.
    pub(super) fn expire(&mut self, channel: &Channel) {
        self.challenges.expire();
        self.count_abandoned(channel);
    }

    /// Gives up all challenges, because the state is removed.
    pub(super) fn end(mut self, channel: &Channel) {
        self.challenges.cut_short();
        self.count_abandoned(channel);
    }

    /// Handles a decrypted datagram.
    pub(super) fn take(&mut self, context: &Context<'_>, payload: &[u8]) -> DatagramActions {
        self.last_seen_at = Instant::now();
        let message = FromAgent::decode(payload);
        let reaction = match self.challenges.settle(context.from, &message) {
            Some(held) => self.passed(context, &message, held),
            None => self.check(context, message, payload),
        };
        self.last_source = Some(context.from);
        self.count_abandoned(context.channel);
        reaction
    }

    /// Decides whether a message is handled, held or dropped.
    fn check(&mut self, context: &Context<'_>, message: FromAgent<'_>, payload: &[u8]) -> DatagramActions {
        let is_checked = context.channel.config.channel.verify_msg_id;
        let check = match is_checked {
            // While the agent reuses sequence numbers, they do not distinguish the agent from an attacker who recorded
            // their first use.
            true if self.window.is_behind() && context.from != self.route => ReplayCheck::Repeated,
            true => self.window.peek(context.sequence),
            false => ReplayCheck::Fresh,
        };
        if let FromAgent::Startup(startup) = &message {
            // The window is not enough, because the agent may have been on another node or used TCP.
            let is_doubtful = (check != ReplayCheck::Fresh && context.channel.would_take(startup))
                || context.channel.may_be_replay(context.record.id, startup, context.sequence);
            if is_doubtful {
                return self.hold_startup(context, payload);
            }
            self.window.check(context.sequence);
            return self.startup(context, message);
        }
        // An event on the agent's next socket can overtake the startup there.
        let is_same_host = context.from.peer.ip() == self.route.peer.ip();
        let is_event = matches!(message, FromAgent::Event(_));
        let is_proven = self.is_proven(context) && (context.from == self.route || (is_event && is_same_host));
        let is_trusted = self.has_session() || is_proven || !is_checked;
        // A recorded startup with a forged source must not hold back the new messages of a session.
        let is_awaited =
            self.challenges.awaits(context.from) && (check == ReplayCheck::Repeated || !self.is_current(context));
        let since = if is_event { self.events_since } else { self.since };
        match (&message, check) {
            (FromAgent::Event(_) | FromAgent::Keepalive(_) | FromAgent::Other(_), _) if is_awaited || !is_trusted => {
                self.hold(context, &message, payload)
            }
            (_, ReplayCheck::Repeated) => DatagramActions::dropped(DatagramDropReason::Repeated),
            (FromAgent::Reply { .. }, _) if !is_trusted => self.handle_in_session(context, message, ReplayCheck::Late),
            (FromAgent::Shutdown | FromAgent::RequestAck(_), _) if !self.has_session() => {
                DatagramActions::dropped(DatagramDropReason::NoSession)
            }
            // Late messages from before the startup belong to an ended process or connection.
            (_, ReplayCheck::Late) if context.sequence < since && !matches!(message, FromAgent::Reply { .. }) => {
                self.window.check(context.sequence);
                context.channel.events.lose(context.record.id, OVERTAKEN, u64::from(is_event && is_same_host));
                DatagramActions::dropped(DatagramDropReason::Outdated)
            }
            _ => {
                self.window.check(context.sequence);
                self.handle(context, message, check)
            }
        }
    }

    /// Handles a message that has passed the checks.
    fn handle(&mut self, context: &Context<'_>, message: FromAgent<'_>, check: ReplayCheck) -> DatagramActions {
        match message {
            FromAgent::Event(event)
                if self.has_session() && check == ReplayCheck::Late && context.sequence < self.since =>
            {
                self.conversation.forward(context.channel, &event, context.at);
                DatagramActions::default()
            }
            _ if self.has_session() || matches!(message, FromAgent::Reply { .. }) => {
                self.handle_in_session(context, message, check)
            }
            _ => self.handle_without_session(context, message),
        }
    }

    fn has_session(&self) -> bool {
        self.conversation.connection().is_some()
    }

    /// Returns whether the datagram comes from the address of an open session.
    fn is_current(&self, context: &Context<'_>) -> bool {
        self.has_session() && context.from == self.route
    }

    /// Returns whether the agent has answered a challenge here, and has opened no session on any node since.
    fn is_proven(&self, context: &Context<'_>) -> bool {
        self.proven_in == Some(context.record.epoch)
    }

    /// Handles a startup. Over UDP, each startup means a new connection.
    fn startup(&mut self, context: &Context<'_>, message: FromAgent<'_>) -> DatagramActions {
        let before = self.conversation.connection();
        let reaction = self.handle_message(context, context.from, context.method, message);
        if reaction.drop_reason.is_some() {
            return reaction;
        }
        if before.is_none() && !self.is_proven(context) {
            self.events_since = context.sequence;
        }
        self.since = context.sequence;
        self.session_opened(context);
        let agent = context.record.id;
        let over =
            before.map(|connection| Input::Disconnected { agent, connection, unwritten: Vec::new(), is_lost: false });
        DatagramActions { inputs: over.into_iter().chain(reaction.inputs).collect(), ..reaction }
    }

    fn session_opened(&mut self, context: &Context<'_>) {
        self.moves_to(context);
        self.proven_in = None;
        self.challenges.clear();
    }

    /// Handles a new message of an agent without a session on this node. The node restarted, or the session is on
    /// another node or has ended. The session continues if it can. Otherwise the agent has to connect again.
    fn handle_without_session(&mut self, context: &Context<'_>, message: FromAgent<'_>) -> DatagramActions {
        let connect = |connection| context.connect(connection);
        let resumed =
            resumable(context).map(|epoch| self.conversation.resume(context.channel, epoch, &context.via(), connect));
        let mut reaction = match resumed {
            Some(Ok(inputs)) => {
                self.session_opened(context);
                let mut reaction = DatagramActions { inputs, ..DatagramActions::default() };
                reaction.extend(self.handle_in_session(context, message, ReplayCheck::Fresh));
                return reaction;
            }
            Some(Err(close_reason)) => DatagramActions::dropped(close_reason.into()),
            None => {
                let mut reaction = DatagramActions::dropped(DatagramDropReason::NoSession);
                self.send_reconnect(context, &mut reaction);
                reaction
            }
        };
        if let FromAgent::Event(event) = message {
            self.conversation.forward(context.channel, &event, context.at);
            reaction.drop_reason = None;
        }
        reaction
    }

    /// Sends a reconnect command to an agent without a session here, if its version executes this command.
    fn send_reconnect(&mut self, context: &Context<'_>, reaction: &mut DatagramActions) {
        if obeys_reconnect(context.record) && may_send_unrequested(&mut self.called_at) {
            reaction.replies.push(context.reply(&ToAgent::ForceReconnect));
        }
    }

    /// Handles a message in an open session, or a reply, which is kept for the next session.
    fn handle_in_session(
        &mut self,
        context: &Context<'_>,
        message: FromAgent<'_>,
        check: ReplayCheck,
    ) -> DatagramActions {
        // The agent repeats a reply until it gets its ack, and sends no other reply before. But the first message on a new
        // socket may have overtaken the startup, and an agent gives up if the startup's ack does not come first.
        let is_known_socket =
            context.from == self.route && self.has_session() || self.last_source == Some(context.from);
        let received = match &message {
            FromAgent::Reply { number, .. } if is_known_socket => Some(context.reply(&ToAgent::RequestAck(*number))),
            _ => None,
        };
        if check == ReplayCheck::Fresh && !matches!(message, FromAgent::Event(_) | FromAgent::Other(_)) {
            if let Err(close_reason) = context.channel.move_to(&context.via().claimant(context.record.id)) {
                return DatagramActions::dropped(close_reason.into());
            }
            self.moves_to(context);
        }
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
pub(super) fn may_send_unrequested(last: &mut Option<Instant>) -> bool {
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

    fn extend(&mut self, later: Self) {
        self.replies.extend(later.replies);
        self.inputs.extend(later.inputs);
        self.drop_reason = self.drop_reason.or(later.drop_reason);
    }
}

/// Returns the epoch of a session that can continue on this node. Its node lost the lease or restarted, and the agent did
/// not notice this.
fn resumable(context: &Context<'_>) -> Option<Epoch> {
    let lost = context.record.session.is_none() && context.record.status_code == StatusCode::NodeLost;
    (lost && !is_draining(&context.channel.replica)).then_some(context.record.epoch)
}

fn obeys_reconnect(record: &Agent) -> bool {
    let version = record.info.version.as_ref().and_then(|text| text.as_str().parse().ok());
    version.is_some_and(|version: AgentVersion| version >= OBEYS_RECONNECT)
}

/// Returns the address from which the agent opened its session, on any node.
pub(super) fn session_address(record: &Agent) -> Option<IpAddr> {
    session_peer(record).map(|peer| peer.ip())
}

fn session_peer(record: &Agent) -> Option<SocketAddr> {
    record.session.as_ref()?.peer.as_str().parse().ok()
}
