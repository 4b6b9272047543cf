//! The task of one TCP connection. It reads frames, sends acks without waiting for the cluster, and writes the messages
//! of the session manager.

mod closing;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_control::AgentId;
use muster_wazuh::v4::envelope::{Envelope, PONG, Sealed};
use muster_wazuh::v4::{FromAgent, ToAgent, frame};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Channel;
use super::authenticated_agent::{AuthenticatedAgent, find, find_linearizable};
use super::bounded_queue::Receiver;
use super::challenge::Message;
use super::close_reason::CloseReason;
use super::connection_sink::{ConnectionCommand, ConnectionSink, next_in};
use super::conversation::{Conversation, MessageActions, MessageContext};
use super::frame_stream::{FrameStream, READ_BYTES};
use super::key_contest::Claimant;
use super::push_window::PushWindow;
use super::unauthenticated::{UnauthenticatedConnection, displaced};
use super::unverified_startup::{UNVERIFIED, UnverifiedStartup};
use crate::events::BEFORE_PROOF;
use crate::v4::floating::{AddressConnections, CountedConnection};
use crate::v4::session::{BestEffortMessage, BundlePush, Input, OutgoingMessage, SendPermit};

/// Number of buffered bytes above which a push adds no further message. It limits the time that a reply waits.
const PUSH_BYTES: usize = 8 * 1024;

/// Largest number of push messages that are added before the connection handles other work.
const PUSH_BURST: usize = 16;

/// Time in which an agent can still answer its challenge after the node has hung up. Its stored events count only then.
const LAST_ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// TCP connection of an agent.
pub(crate) struct Connection {
    channel: Arc<Channel>,
    frames: FrameStream,
    peer: SocketAddr,
    /// Time by which the startup must be accepted.
    startup_by: Instant,
    /// State of the agent. It exists after a message that names a known agent.
    conversation: Option<Box<Conversation>>,
    /// Startup that may be a replay, until its sender has answered the challenge.
    unverified: Option<Box<UnverifiedStartup>>,
    /// Commands of the session manager. The queue exists after the first valid startup.
    commands: Option<Receiver<ConnectionCommand>>,
    /// Best-effort messages of the session manager.
    offers: Option<Receiver<BestEffortMessage>>,
    /// Push in progress.
    bundle: Option<(BundlePush, PushWindow)>,
    hang_up: CancellationToken,
    /// Whether writing has ended.
    is_over: bool,
    /// Whether the agent has answered a challenge. It has its ack then, even if the node refuses its startup afterwards.
    is_verified: bool,
    /// Whether an event has arrived since the node began to wait for the agent to close.
    has_late_event: bool,
    /// Place among the unauthenticated connections, until a valid startup arrives.
    pre_auth: Option<UnauthenticatedConnection>,
    /// The floating address that the agent has used, if any. The connection counts there after its startup.
    floating: Option<AddressConnections>,
    counted: Option<CountedConnection>,
}

impl Connection {
    /// Creates the state of an accepted connection.
    pub(crate) fn new(
        channel: Arc<Channel>,
        stream: TcpStream,
        peer: SocketAddr,
        pre_auth: UnauthenticatedConnection,
        floating: Option<AddressConnections>,
    ) -> Self {
        Self {
            hang_up: floating.as_ref().map_or_else(|| channel.hang_up.child_token(), AddressConnections::hang_up),
            floating,
            counted: None,
            startup_by: Instant::now() + channel.config.channel.startup_within,
            channel,
            frames: FrameStream::new(stream),
            peer,
            conversation: None,
            unverified: None,
            commands: None,
            offers: None,
            bundle: None,
            is_over: false,
            is_verified: false,
            has_late_event: false,
            pre_auth: Some(pre_auth),
        }
    }

    /// Serves the connection until it ends.
    pub(crate) async fn run(mut self) -> CloseReason {
        let Err(close_reason) = self.serve().await;
        // A sender that had time to answer its challenge has replayed a recording, which is no loss.
        if (self.hang_up.is_cancelled() || matches!(close_reason, CloseReason::TooMany | CloseReason::NoCapacity))
            && let Some((with, unverified)) = self.conversation.as_ref().zip(self.unverified.as_ref())
        {
            self.channel.events.lose(with.agent(), UNVERIFIED, unverified.events());
        }
        let is_refused = self.commands.is_none() || close_reason == CloseReason::TooFrequent;
        if let Some(refused) = self.conversation.as_ref().filter(|_| is_refused) {
            self.channel.log_refusal(close_reason, Some(&refused.agent().to_string()), self.peer);
        } else if is_refused && matches!(close_reason, CloseReason::FrameTooLong | CloseReason::Invalid(_)) {
            self.channel.log_refusal(close_reason, None, self.peer);
        }
        // Boxed, because this state would otherwise increase the size of every connection.
        Box::pin(self.close(close_reason)).await;
        close_reason
    }

    /// Waits for the first bytes. If a load balancer reports its client, this client is the peer from now on.
    async fn read_proxy_header(&mut self) -> Result<(), CloseReason> {
        let reported = tokio::select! {
            biased;
            () = self.hang_up.cancelled() => return Err(self.cancel_reason()),
            () = displaced(self.pre_auth.as_ref()) => return Err(CloseReason::TooMany),
            reported = self.channel.balancers.reported_client(self.frames.socket(), self.peer.ip()) => reported,
            () = sleep_until(self.startup_by) => return Err(CloseReason::NoStartup),
        };
        let client = reported.map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => CloseReason::ByPeer,
            ErrorKind::InvalidData => CloseReason::ProxyHeader,
            _ => CloseReason::Broken,
        })?;
        if let (Some(client), Some(pre_auth)) = (client, &mut self.pre_auth) {
            self.peer = client;
            pre_auth.reassign(client.ip());
        }
        Ok(())
    }

    async fn serve(&mut self) -> Result<!, CloseReason> {
        self.read_proxy_header().await?;
        let mut awaits_last_answer = false;
        loop {
            while let Some(envelope) = self.frames.take().await? {
                self.envelope(&envelope).await?;
            }
            self.flush()?;
            self.keep()?;
            self.push_bundle().await?;
            if let Some(agent) = self.conversation.as_ref().map(|with| with.agent()) {
                self.report_written(agent).await;
            }
            let opens_at = self.bundle.as_ref().and_then(|(_, window)| window.opens_at());
            let interest = match self.frames.outbox.len() {
                0 if self.bundle.is_none() || opens_at.is_some() => Interest::READABLE,
                // An unauthenticated client that does not read its replies is not read from either.
                _ if self.pre_auth.is_some() => Interest::WRITABLE,
                _ => Interest::READABLE | Interest::WRITABLE,
            };
            // Also checked here, because a peer that sends without pause would keep the timer below from running.
            let deadline = self.deadline();
            if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return Err(self.timeout_reason());
            }
            let wakes_at = deadline.into_iter().chain(opens_at).min();
            tokio::select! {
                biased;
                () = self.hang_up.cancelled(), if !awaits_last_answer || self.unverified.is_none() => {
                    if self.unverified.is_none() {
                        return Err(self.cancel_reason());
                    }
                    awaits_last_answer = true;
                    self.startup_by = self.startup_by.min(Instant::now() + LAST_ANSWER_TIMEOUT);
                }
                () = displaced(self.pre_auth.as_ref()) => return Err(CloseReason::TooMany),
                // A few long active responses would otherwise exceed the backlog.
                command = next_in(&self.commands), if self.frames.outbox.len() <= self.channel.config.channel.write_backlog / 3 => match command {
                    ConnectionCommand::Send(outgoing) => self.send(&outgoing)?,
                    ConnectionCommand::Push(push) => self.bundle = Some((push, PushWindow::new(Instant::now()))),
                },
                ready = self.frames.ready(interest) => {
                    if ready?.is_readable() {
                        self.frames.read()?;
                        self.keep()?;
                    }
                }
                // During a push, a message that is unknown to the agent would corrupt the files.
                offer = next_in(&self.offers), if self.frames.outbox.len() == 0 && self.bundle.is_none() => {
                    self.push(&offer.into_payload(), None);
                    self.channel.metrics.replies_sent.inc();
                }
                () = sleep_until(wakes_at.unwrap_or(self.startup_by)), if wakes_at.is_some() => {}
            }
        }
    }

    /// Returns the time of the next timeout.
    fn deadline(&self) -> Option<Instant> {
        let config = &self.channel.config.channel;
        let startup = self.commands.is_none().then_some(self.startup_by);
        let write = self.frames.outbox.stalled_since().map(|since| since + config.write_within);
        let push = self.bundle.as_ref().and_then(|(_, window)| window.stalls_at()).filter(|_| write.is_some());
        startup.into_iter().chain(write).chain(push).min()
    }

    fn timeout_reason(&self) -> CloseReason {
        match (&self.commands, &self.unverified) {
            (Some(_), _) => CloseReason::Stalled,
            (None, Some(_)) => CloseReason::Repeated,
            (None, None) => CloseReason::NoStartup,
        }
    }

    fn cancel_reason(&self) -> CloseReason {
        if self.channel.hang_up.is_cancelled() { CloseReason::Stopping } else { CloseReason::SessionOver }
    }

    /// Limits the memory of an unauthenticated connection.
    fn keep(&mut self) -> Result<(), CloseReason> {
        let stored = self.unverified.as_ref().map_or(0, |unverified| unverified.kept());
        // The first 4 KiB are free here too, because agents send "Agent started" before they answer the challenge.
        let kept = self.frames.kept() + stored.saturating_sub(READ_BYTES);
        self.pre_auth.as_mut().map_or(Ok(()), |pre_auth| pre_auth.keep(kept))
    }

    /// Writes as much as the socket accepts.
    fn flush(&mut self) -> Result<(), CloseReason> {
        let started = self.frames.flush()?;
        self.channel.metrics.written.inc_by(started as u64);
        let is_stalled = self.frames.outbox.len() > self.channel.config.channel.write_backlog;
        if is_stalled { Err(CloseReason::Stalled) } else { Ok(()) }
    }

    /// Writes the next messages of a push, and then yields to other tasks.
    async fn push_bundle(&mut self) -> Result<(), CloseReason> {
        let Some((mut bundle, mut window)) = self.bundle.take() else { return Ok(()) };
        let ahead = PUSH_BYTES.min(self.channel.config.channel.write_backlog / 4);
        window.tick(Instant::now());
        for _ in 0..PUSH_BURST {
            let before = self.frames.outbox.len();
            let Some(message) = (before <= ahead).then(|| window.next_message(&mut bundle)).flatten() else { break };
            self.push(&message, None);
            let request = window.add(self.frames.outbox.len() - before, Instant::now());
            request.iter().filter(|_| !bundle.is_over()).for_each(|request| self.push(request, None));
        }
        if !window.is_over(&bundle) {
            self.bundle = Some((bundle, window));
            self.flush()?;
            yield_now().await;
        } else if let Some((agent, connection)) =
            self.conversation.as_ref().and_then(|with| Some((with.agent(), with.connection()?)))
        {
            // First, so that the session manager holds active responses by the time that the agent reloads.
            self.channel.manager.send(Input::Pushed { agent, connection }).await;
        }
        self.flush()
    }

    async fn envelope(&mut self, bytes: &[u8]) -> Result<(), CloseReason> {
        self.channel.metrics.received_bytes.inc_by(bytes.len() as u64);
        match Envelope::parse(bytes)? {
            Envelope::Ping if self.is_over => Ok(()),
            Envelope::Ping => {
                let mut pong = Vec::new();
                frame::put(PONG, &mut pong);
                self.frames.outbox.push(&pong, None);
                Ok(())
            }
            Envelope::Sealed(sealed) => {
                let at = self.channel.replica.view().index; // read before the lookup, which may wait for the cluster
                self.check_sender(&sealed).await?;
                let Some(conversation) = &mut self.conversation else { return Ok(()) };
                let opened = conversation.sender.keys.open(&sealed)?;
                conversation.sender.method = opened.method;
                let (agent, sequence) = (conversation.agent(), opened.numbering.sequence());
                let message = Message { sequence, at, payload: opened.payload };
                let is_startup = || matches!(FromAgent::decode(&message.payload), FromAgent::Startup(_));
                self.has_late_event |= self.is_over && message.is_event();
                if self.is_over && is_startup() {
                    Ok(()) // it would take the session from the agent's next connection
                } else if self.commands.is_some() {
                    self.handle(&message).await
                } else if self.is_verified {
                    conversation.forward_events(&self.channel, std::slice::from_ref(&message));
                    Ok(())
                } else {
                    let claimant = Claimant { agent, peer: self.peer, sequence, is_connection: true };
                    if is_startup() && self.channel.may_be_contested(&claimant) {
                        Box::pin(self.await_key(claimant)).await?;
                    }
                    self.handle_before_startup(agent, message).await
                }
            }
        }
    }

    /// Waits while another machine may keep the agent's key. The agent gets no ack in this time.
    async fn await_key(&self, claimant: Claimant) -> Result<(), CloseReason> {
        tokio::select! {
            biased;
            () = self.hang_up.cancelled() => Err(self.cancel_reason()),
            () = displaced(self.pre_auth.as_ref()) => Err(CloseReason::TooMany),
            result = self.channel.await_key(&claimant) => result,
        }
    }

    /// Handles a message of an agent whose startup is not accepted yet.
    async fn handle_before_startup(&mut self, agent: AgentId, message: Message) -> Result<(), CloseReason> {
        let decoded = FromAgent::decode(&message.payload);
        match (self.unverified.take(), &decoded) {
            // Boxed, because this rare state would otherwise increase the size of every connection.
            (Some(unverified), decoded) if unverified.challenge.is_met_by(decoded) => {
                Box::pin(self.accept_verified(agent, *unverified)).await
            }
            (Some(mut unverified), _) => {
                unverified.keep(message);
                self.unverified = Some(unverified);
                Ok(())
            }
            (None, FromAgent::Startup(startup)) if self.channel.may_be_replay(agent, startup, message.sequence) => {
                let unverified = UnverifiedStartup::new(message);
                self.push(&ToAgent::Ack.encode(), None);
                self.push(&unverified.challenge.request().encode(), None);
                self.unverified = Some(Box::new(unverified));
                self.flush()
            }
            (None, _) => self.handle(&message).await,
        }
    }

    /// Accepts a startup whose sender has answered the challenge, and then handles the messages that followed it.
    async fn accept_verified(&mut self, agent: AgentId, unverified: UnverifiedStartup) -> Result<(), CloseReason> {
        let UnverifiedStartup { startup, following, overflow, .. } = unverified;
        self.is_verified = true;
        self.channel.events.lose(agent, BEFORE_PROOF, overflow);
        let mut reaction = self.take(&startup);
        if reaction.close_reason.is_none() {
            reaction.reply = None; // the startup has already been acknowledged
        }
        if let Err(close_reason) = self.execute(reaction).await {
            self.conversation.iter_mut().for_each(|with| with.forward_events(&self.channel, &following));
            return Err(close_reason);
        }
        let mut result = Ok(());
        for message in &following {
            result = result.and(self.handle(message).await);
        }
        result
    }

    async fn handle(&mut self, message: &Message) -> Result<(), CloseReason> {
        let reaction = self.take(message);
        self.execute(reaction).await
    }

    fn take(&mut self, message: &Message) -> MessageActions {
        let Some(conversation) = &mut self.conversation else { return MessageActions::default() };
        let connect = |_| {
            let (sink, handed) = ConnectionSink::new(self.hang_up.clone());
            (self.commands, self.offers) = (Some(handed.commands), Some(handed.offers));
            self.pre_auth = None;
            Arc::new(sink) as _
        };
        let via = MessageContext { peer: self.peer, sequence: message.sequence, at: message.at, is_connection: true };
        let decoded = FromAgent::decode(&message.payload);
        if let (FromAgent::Reply { number, .. }, Some((_, window))) = (&decoded, &mut self.bundle) {
            window.replied(*number, Instant::now());
        }
        conversation.take(&self.channel, decoded, &via, connect)
    }

    /// Checks that the message is from the agent of this connection. The first message selects the agent. The key is
    /// checked when the message is decrypted.
    async fn check_sender(&mut self, sealed: &Sealed<'_>) -> Result<(), CloseReason> {
        match &self.conversation {
            Some(known) if known.sender.is_named(sealed) => Ok(()),
            Some(_) => Err(CloseReason::OtherAgent),
            None => {
                let found = find(&self.channel, sealed.id, self.peer.ip()).await;
                let agent =
                    found.inspect_err(|close_reason| self.channel.log_refusal(*close_reason, sealed.id, self.peer))?;
                let mut sender = AuthenticatedAgent::new(&agent, sealed.id, sealed.method);
                // Without an id, the agent is found by its address. Another agent may have received this address a
                // moment ago, so the cluster is read again.
                if sealed.id.is_none() && sender.keys.open(sealed).is_err() {
                    let agent = find_linearizable(&self.channel, None, self.peer.ip()).await?;
                    sender = AuthenticatedAgent::new(&agent, None, sealed.method);
                }
                self.conversation = Some(Box::new(Conversation::with(sender)));
                Ok(())
            }
        }
    }

    /// Sends the reply at once, without waiting for the cluster. Then it passes the inputs to the session manager.
    async fn execute(&mut self, reaction: MessageActions) -> Result<(), CloseReason> {
        let written = match reaction.reply.filter(|_| !self.is_over) {
            Some(reply) => {
                self.push(&reply, None);
                self.flush()
            }
            None => Ok(()),
        };
        for input in reaction.inputs {
            self.channel.manager.send(input).await;
        }
        // Only now can the session manager tell the agent to reconnect.
        if let Some(address) = self.floating.take_if(|_| self.commands.is_some()) {
            self.counted = self.conversation.as_ref().map(|with| address.count(with.agent()));
        }
        written?;
        reaction.close_reason.map_or(Ok(()), Err)
    }

    /// Writes a message of the session manager.
    fn send(&mut self, outgoing: &OutgoingMessage) -> Result<(), CloseReason> {
        self.push(&outgoing.payload, outgoing.permit);
        outgoing.following.iter().for_each(|payload| self.push(payload, None));
        if let Some(permit) = outgoing.permit.filter(|_| outgoing.expects_no_reply) {
            self.frames.outbox.report_end(permit);
        }
        // The kernel accepts a write after the agent has left. An unwritten delivery goes to the next connection at once.
        if outgoing.permit.is_some() {
            self.frames.check_open()?;
        }
        self.flush()?;
        let is_moved = self.frames.outbox.len() == 0 && ToAgent::decode(&outgoing.payload) == ToAgent::ForceReconnect;
        if is_moved { Err(CloseReason::Moved) } else { Ok(()) }
    }

    /// Reports the written deliveries that agents do not reply to.
    async fn report_written(&mut self, agent: AgentId) {
        while let Some(permit) = self.frames.outbox.take_written() {
            self.channel.manager.send(Input::Written { agent, permit }).await;
        }
    }

    /// Encrypts a message for the agent and adds its frame to the write buffer.
    fn push(&mut self, payload: &[u8], permit: Option<SendPermit>) {
        let Some(conversation) = &self.conversation else { return };
        let frame = conversation.sender.seal_frame(self.channel.counter.next(), payload);
        conversation.count(self.channel.metrics.sent(payload, frame.len()));
        self.frames.outbox.push(&frame, permit);
    }
}
