//! Handles the messages of one agent on any transport. The result is a reply and inputs for the session manager.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;

use muster_control::{
    Agent, AgentId, Epoch, FeatureLevel, LogIndex, MessageCounter, RefusedStartup, ShortText, StateReply, StatusCode,
};
use muster_wazuh::v4::{
    AgentVersion, Event, FromAgent, Keepalive, RequestNumber, SequenceNumber, Startup, ToAgent, upgrade_result,
};

use super::authenticated_agent::AuthenticatedAgent;
use super::challenge::Message;
use super::close_reason::CloseReason;
use super::key_contest::Claimant;
use super::message_mapping::{agent_info, map_reply, product_version};
use super::message_tally::MessageTally;
use super::{Channel, since_epoch};
use crate::events::BEFORE_PROOF;
use crate::port::is_draining;
use crate::v4::session::{Connected, ConnectionId, FirstMessage, Input, LastSeen, QueryNumber, SessionMessage, Sink};

/// Largest number of replies, and of events, that are stored before the startup. They were meant for the previous connection.
const HELD_LIMIT: usize = 16;

/// Largest size of the events that are stored before the startup, in bytes.
const EARLY_BYTES: usize = 4_096;

/// Protocol state of one agent, with its key.
pub(super) struct Conversation {
    pub(super) sender: AuthenticatedAgent,
    connection: Option<OpenConnection>,
    held: Vec<SessionMessage>,
    early: EarlyEvents,
}

/// Events that came before the startup of a TCP connection, because another thread of the agent was faster. A
/// recording cannot be followed by a valid startup, so they wait for it.
#[derive(Default)]
struct EarlyEvents {
    messages: Vec<Message>,
    /// Number of events for which there was no space.
    overflow: u64,
}

/// State that exists after the first valid startup.
struct OpenConnection {
    id: ConnectionId,
    last_seen: Arc<LastSeen>,
    sink: Arc<dyn Sink>,
    /// Whether the session manager knows that the agent sent a message after the ack.
    spoke: bool,
    /// It is `None` over UDP.
    tally: Option<MessageTally>,
}

/// Metadata of a message.
pub(super) struct MessageContext {
    /// Address of the sender.
    pub(super) peer: SocketAddr,
    /// Sequence number of the message.
    pub(super) sequence: SequenceNumber,
    /// Log index that this node had applied when the message arrived. The agent cannot have received later messages
    /// before it sent this one.
    pub(super) at: LogIndex,
    /// Whether the message came on a TCP connection. There, a second startup changes nothing. Over UDP, each startup
    /// means a new connection.
    pub(super) is_connection: bool,
}

impl MessageContext {
    /// Returns the sender as a claimant of an agent's key.
    pub(super) fn claimant(&self, agent: AgentId) -> Claimant {
        Claimant { agent, peer: self.peer, sequence: self.sequence, is_connection: self.is_connection }
    }
}

/// Actions that follow a message, in the order of the fields.
#[derive(Default)]
pub(super) struct MessageActions {
    /// Reply to the agent. It is sent without delay, because agents leave a slow manager.
    pub(super) reply: Option<Vec<u8>>,
    /// Inputs for the session manager.
    pub(super) inputs: Vec<Input>,
    /// Reason for closing the connection, if it must close.
    pub(super) close_reason: Option<CloseReason>,
}

impl Conversation {
    /// Creates the state for an agent that has sent no message yet.
    pub(super) fn with(sender: AuthenticatedAgent) -> Self {
        Self { sender, connection: None, held: Vec::new(), early: EarlyEvents::default() }
    }

    /// Returns the connection id. It exists after the first valid startup.
    pub(super) fn connection(&self) -> Option<ConnectionId> {
        self.connection.as_ref().map(|connection| connection.id)
    }

    /// Returns the id of the agent.
    pub(super) fn agent(&self) -> AgentId {
        self.sender.agent()
    }

    /// Counts a message of the connection, with the kind that it has in the metrics.
    pub(super) fn count(&self, kind: &str) {
        if let Some(connection) = &self.connection {
            connection.last_seen.counts.count(kind);
        }
    }

    /// Ends the connection. The agent may continue with another one.
    pub(super) fn hang_up(&mut self) {
        self.connection = None;
        self.sender.keepalive = None;
    }

    /// Handles a message that the agent's key decrypted. At the first valid startup, `connect` creates the sink for
    /// messages to the agent.
    pub(super) fn take(
        &mut self,
        channel: &Channel,
        message: FromAgent<'_>,
        via: &MessageContext,
        connect: impl FnOnce(ConnectionId) -> Arc<dyn Sink>,
    ) -> MessageActions {
        let mut reaction = MessageActions::default();
        let is_collected = matches!(&message, FromAgent::Event(event) if event.is_collected());
        if let Some(tally) = self.connection.as_mut().and_then(|connection| connection.tally.as_mut()) {
            tally.count(&message, via.sequence);
        }
        let (kind, session_message) = match message {
            FromAgent::Startup(startup) => {
                channel.metrics.message("startup");
                let actions = self.startup(channel, startup, via, connect);
                self.count("startup");
                return actions;
            }
            FromAgent::Keepalive(body) => match self.keepalive(channel, body) {
                Some(session_message) => {
                    reaction.reply = self.connection.is_some().then(|| ToAgent::Ack.encode());
                    ("keepalive", session_message)
                }
                None => ("other", SessionMessage::Active),
            },
            FromAgent::Shutdown => {
                self.report_stop(channel);
                ("shutdown", SessionMessage::Shutdown)
            }
            FromAgent::Reply { number, body } => ("answer", self.map_reply(channel, number, body, via)),
            FromAgent::Event(event) => {
                if self.connection.is_some() {
                    channel.events.offer(self.sender.source(&channel.replica, via.at), &event);
                } else {
                    self.early.keep(event, via);
                    return reaction;
                }
                match upgrade_result(&event) {
                    Some(result) => {
                        ("event", SessionMessage::Upgraded(result.map_err(|reason| ShortText::truncated(&reason))))
                    }
                    None if event.is_agent_started() => {
                        ("started", SessionMessage::Started(MessageCounter::new(via.sequence.get())))
                    }
                    None => (
                        "event",
                        event.refused_files().map_or(SessionMessage::Active, |part| {
                            SessionMessage::FilesRefused(ShortText::truncated(&String::from_utf8_lossy(part)))
                        }),
                    ),
                }
            }
            FromAgent::RequestAck(number) => ("other", self.taken(channel, number)),
            FromAgent::Other(_) => ("other", SessionMessage::Active),
        };
        channel.metrics.message(kind);
        self.count(kind);
        reaction.inputs.extend(self.input(channel, session_message, via.sequence));
        if let Some(connection) = self.connection.as_ref().filter(|_| is_collected) {
            channel.manager.recent_events.note(self.sender.agent(), &connection.last_seen);
        }
        reaction
    }

    /// Forwards an event of a sender that has proved its key, without any effect on a session.
    pub(super) fn forward(&mut self, channel: &Channel, event: &Event<'_>, at: LogIndex) {
        channel.metrics.message("event");
        channel.events.offer(self.sender.source(&channel.replica, at), event);
    }

    /// Works like [`Conversation::forward`] for the events among these messages.
    pub(super) fn forward_events(&mut self, channel: &Channel, messages: &[Message]) {
        for message in messages {
            if let FromAgent::Event(event) = FromAgent::decode(&message.payload) {
                self.forward(channel, &event, message.at);
            }
        }
    }

    /// Reports the end of the agent process to the analysis daemon, in the form of an agent event.
    fn report_stop(&self, channel: &Channel) {
        let view = channel.replica.view();
        let record = self.connection.as_ref().and_then(|_| view.control.agents().get(self.sender.agent()));
        if let Some(record) = record {
            channel.events.report(record, Event::stopped_text);
        }
    }

    fn startup(
        &mut self,
        channel: &Channel,
        startup: Startup<'_>,
        via: &MessageContext,
        connect: impl FnOnce(ConnectionId) -> Arc<dyn Sink>,
    ) -> MessageActions {
        // The key was selected for the first message, which may be older than `via.at`. The log knows only that index.
        let is_replaced = |agent: &Arc<Agent>| !self.sender.keyed.is_of(agent);
        if channel.replica.view().control.agents().get(self.agent()).is_some_and(is_replaced) {
            return MessageActions { close_reason: Some(CloseReason::SessionOver), ..MessageActions::default() };
        }
        let version = match channel.admit(&startup) {
            Ok(version) => version,
            Err((code, refusal)) => {
                channel.refusal_log.version(&channel.replica.view().control, self.sender.agent(), via.peer, &startup);
                return self.refuse(channel, code, &refusal);
            }
        };
        if is_draining(&channel.replica) || channel.refused.refuses(self.sender.agent()) {
            let reply = Some(ToAgent::refused_as_draining().encode());
            return MessageActions { reply, close_reason: Some(CloseReason::Draining), ..MessageActions::default() };
        }
        let view = channel.replica.view();
        if !channel.update_limits.has_startups_left(self.sender.agent(), &view.control) {
            return MessageActions { close_reason: Some(CloseReason::TooFrequent), ..MessageActions::default() };
        }
        let counter = Some(MessageCounter::new(via.sequence.get()));
        let began = FirstMessage::Startup { version, at: via.at, counter };
        if let Err(close_reason) = self.open(channel, via, connect) {
            let inputs = channel.conflict_report(&via.claimant(self.sender.agent())).into_iter().collect();
            return MessageActions { reply: None, inputs, close_reason: Some(close_reason) };
        }
        // Only now, so that refused clones do not use up the startups of the key owner.
        channel.update_limits.allows_startup(self.sender.agent(), &view.control);
        let early = std::mem::take(&mut self.early);
        self.forward_events(channel, &early.messages);
        channel.events.lose(self.agent(), BEFORE_PROOF, early.overflow);
        let inputs = self.connected(channel, began, via);
        MessageActions { reply: Some(ToAgent::Ack.encode()), inputs, close_reason: None }
    }

    /// Refuses a startup. The refusal is committed only if the log does not contain it yet, because the agent retries
    /// without end.
    fn refuse(&self, channel: &Channel, code: StatusCode, refusal: &ToAgent<'_>) -> MessageActions {
        let (agent, view) = (self.sender.agent(), channel.replica.view());
        let is_change = |agent: &Agent| agent.session.is_none() && agent.status_code != code;
        let is_change = view.control.agents().get(agent).is_some_and(|agent| is_change(agent));
        let is_change = is_change && channel.update_limits.allows_startup(agent, &view.control);
        MessageActions {
            reply: Some(refusal.encode()),
            inputs: is_change
                .then_some(Input::Refused(RefusedStartup { agent, code, conflict_address: None }))
                .into_iter()
                .collect(),
            close_reason: Some(CloseReason::VersionRefused),
        }
    }

    /// Continues a session without a startup. This is possible if the session of this epoch ended because the lease of
    /// its node expired.
    pub(super) fn resume(
        &mut self,
        channel: &Channel,
        ended: Epoch,
        via: &MessageContext,
        connect: impl FnOnce(ConnectionId) -> Arc<dyn Sink>,
    ) -> Result<Vec<Input>, CloseReason> {
        self.open(channel, via, connect)?;
        Ok(self.connected(channel, FirstMessage::Resumed(ended), via))
    }

    /// Claims the agent's key for the current TCP connection. If there is none, it creates a new connection id.
    fn open(
        &mut self,
        channel: &Channel,
        via: &MessageContext,
        connect: impl FnOnce(ConnectionId) -> Arc<dyn Sink>,
    ) -> Result<(), CloseReason> {
        let current = self.connection.as_ref().filter(|_| via.is_connection);
        let (connection, last_seen) = match current {
            Some(connection) => (connection.id, connection.last_seen.clone()),
            None => (channel.manager.new_connection_id(), channel.manager.last_seen_clock().start()),
        };
        let is_new = current.is_none();
        channel.claim(&via.claimant(self.sender.agent()), connection, last_seen.clone())?;
        last_seen.record(via.sequence);
        if is_new {
            let (sink, tally) = (connect(connection), via.is_connection.then(|| MessageTally::new(via.sequence)));
            self.connection = Some(OpenConnection { id: connection, last_seen, sink, spoke: false, tally });
        }
        Ok(())
    }

    fn connected(&mut self, channel: &Channel, began: FirstMessage, via: &MessageContext) -> Vec<Input> {
        // The agent's previous node may have started later than this node, so its counter may be higher.
        channel.counter.catch_up(since_epoch(&channel.replica));
        self.sender.keepalive = None;
        let Some(connection) = self.connection.as_mut() else { return Vec::new() };
        connection.spoke = false;
        let connected = Connected {
            agent: self.sender.agent(),
            connection: connection.id,
            peer: ShortText::truncated(&via.peer.to_string()),
            began,
            last_seen: connection.last_seen.clone(),
            sink: connection.sink.clone(),
        };
        let mut inputs = vec![Input::Connected(connected)];
        for message in std::mem::take(&mut self.held) {
            inputs.extend(self.input(channel, message, via.sequence));
        }
        inputs
    }

    /// Handles a keepalive, and returns `None` if it is invalid. The agent info is passed on only if it has changed.
    fn keepalive(&mut self, channel: &Channel, body: &[u8]) -> Option<SessionMessage> {
        let end = body.iter().rposition(|byte| *byte == b'\n')?;
        let mut hasher = DefaultHasher::new();
        // A higher level has space for more labels, so a long keepalive counts as changed when the level rises.
        let level = channel.replica.view().control.feature_level();
        (&body[..end], (end > ShortText::LIMIT).then_some(level.get())).hash(&mut hasher);
        let hash = Some(hasher.finish());
        let mut changed_info = None;
        if self.sender.keepalive != hash {
            self.sender.keepalive = hash;
            let keepalive = Keepalive::parse(body).ok()?;
            changed_info = Some(Box::new(agent_info(&keepalive, level)));
        }
        Some(SessionMessage::Keepalive { at: channel.replica.now(), info: changed_info })
    }

    /// Maps a reply to its request. A reply to an agent request counts only while the request is pending.
    fn map_reply(
        &self,
        channel: &Channel,
        number: RequestNumber<'_>,
        body: &[u8],
        via: &MessageContext,
    ) -> SessionMessage {
        match number.as_str().parse::<QueryNumber>() {
            Ok(number) if channel.manager.expected().take(self.sender.agent(), number) => {
                SessionMessage::Reply(number, body.to_vec())
            }
            Ok(_) => SessionMessage::Active,
            Err(_) => match map_reply(number, body, via.sequence) {
                SessionMessage::State(reply)
                    if channel.replica.view().control.feature_level() >= FeatureLevel::V0_8 =>
                {
                    let received = self.connection.as_ref().and_then(|it| it.tally.as_ref()?.before(via.sequence));
                    SessionMessage::State(StateReply { received, ..reply })
                }
                message => message,
            },
        }
    }

    /// Maps the agent's acknowledgement of a request.
    fn taken(&self, channel: &Channel, number: RequestNumber<'_>) -> SessionMessage {
        let number = number.as_str().parse().ok();
        let number = number.filter(|number| channel.manager.expected().has(self.sender.agent(), *number));
        number.map_or(SessionMessage::Active, SessionMessage::RequestAcked)
    }

    fn input(&mut self, channel: &Channel, message: SessionMessage, sequence: SequenceNumber) -> Option<Input> {
        let Some(connection) = self.connection.as_mut() else {
            let is_reply = matches!(
                message,
                SessionMessage::Replied(..)
                    | SessionMessage::Refused(..)
                    | SessionMessage::State(..)
                    | SessionMessage::Reply(..)
            );
            if is_reply && self.held.len() < HELD_LIMIT {
                self.held.push(message);
            }
            return None;
        };
        connection.last_seen.record(sequence);
        let is_allowed = channel.update_limits.allows_message(self.sender.agent(), &message, &channel.replica);
        let message = if is_allowed { message } else { SessionMessage::Active };
        if message == SessionMessage::Active && connection.spoke {
            return None;
        }
        connection.spoke = true;
        Some(Input::Message { agent: self.sender.agent(), connection: connection.id, message })
    }
}

impl EarlyEvents {
    fn keep(&mut self, event: Event<'_>, via: &MessageContext) {
        let payload = FromAgent::Event(event).encode();
        let kept: usize = self.messages.iter().map(|message| message.payload.len()).sum();
        if self.messages.len() < HELD_LIMIT && kept + payload.len() <= EARLY_BYTES {
            self.messages.push(Message { sequence: via.sequence, at: via.at, payload });
        } else {
            self.overflow += 1;
        }
    }
}

impl Channel {
    /// Returns the version of a startup, in the format of the agent info.
    ///
    /// # Errors
    /// The status code of the refusal, and the message that the agent gets instead of the ack.
    pub(super) fn admit(&self, startup: &Startup<'_>) -> Result<Option<ShortText>, (StatusCode, ToAgent<'static>)> {
        match startup {
            Startup::Unreadable => Err((StatusCode::NoVersion, ToAgent::refused_as_unreadable())),
            Startup::Version(version) if self.is_too_new(version) => {
                Err((StatusCode::TooNew, ToAgent::refused_as_too_new()))
            }
            Startup::Version(version) => Ok(Some(product_version(version))),
            Startup::Silent => Ok(None),
        }
    }

    fn is_too_new(&self, version: &str) -> bool {
        let newer = |version: AgentVersion| version.is_newer_line_than(self.config.agents.manager_version);
        !self.config.agents.allow_higher_versions && version.parse().is_ok_and(newer)
    }
}
