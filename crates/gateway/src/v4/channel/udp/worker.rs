//! A worker handles a fixed part of the agents that use UDP. It owns their state, so no lock is needed.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{Agent, AgentId};
use muster_wazuh::v4::FromAgent;
use muster_wazuh::v4::envelope::Envelope;
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::sync::mpsc::{Receiver, Sender, UnboundedReceiver, UnboundedSender};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout};

use super::association::{Association, Context, Datagram};
use super::backlog::{Backlog, Reserved};
use super::drop_reason::DatagramDropReason;
use super::paced_pushes::{Burst, Pushes};
use super::sink::{UdpAction, UdpCommand};
use super::socket::{self, Route};
use super::{STARTUP_BYTES, Unopened};
use crate::v4::channel::Channel;
use crate::v4::channel::close_reason::CloseReason;
use crate::v4::channel::key_contest::Claimant;
use crate::v4::session::{BestEffortMessage, ConnectionId, Input, OutgoingMessage, ReplyDropReason, SendPermit};

/// Interval at which the state of inactive agents is removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// A datagram with the agent that it names.
pub(super) struct Arrival {
    pub(super) agent: Arc<Agent>,
    pub(super) from: Route,
    pub(super) bytes: Vec<u8>,
    /// Its part of the capacity for waiting datagrams.
    pub(super) reserved: Reserved,
    pub(super) lookup: Lookup,
}

/// How the agent of a datagram was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// With the first lookup.
    First,
    /// With a second, linearizable lookup, because the datagram could not be decrypted.
    Second,
}

/// State of the agents of one worker.
pub(super) struct Worker {
    channel: Arc<Channel>,
    socket: Arc<UdpSocket>,
    associations: HashMap<AgentId, Association>,
    commands: UnboundedSender<UdpCommand>,
    unopened: Sender<Unopened>,
    pushes: Pushes,
    /// Startups that wait for a probe of the key owner, each with the result of the check.
    probing: JoinSet<(Arrival, Result<(), CloseReason>)>,
    /// Datagrams that followed such a startup. They wait too, because its ack must be the first message to the agent.
    behind_probes: HashMap<(AgentId, SocketAddr), Vec<Arrival>>,
    hold_space: Arc<Backlog>,
}

impl Worker {
    /// Starts a worker. It ends when the channel closes.
    pub(super) fn spawn(
        channel: &Arc<Channel>,
        socket: Arc<UdpSocket>,
        arrivals: Receiver<Arrival>,
        unopened: Sender<Unopened>,
        hold_space: Arc<Backlog>,
    ) {
        let (commands, receiver) = mpsc::unbounded_channel();
        let worker = Self {
            channel: channel.clone(),
            socket,
            associations: HashMap::new(),
            commands,
            unopened,
            pushes: Pushes::default(),
            probing: JoinSet::new(),
            behind_probes: HashMap::new(),
            hold_space,
        };
        channel.udp_tasks.spawn(worker.run(arrivals, receiver));
    }

    async fn run(mut self, mut arrivals: Receiver<Arrival>, mut commands: UnboundedReceiver<UdpCommand>) {
        let hang_up = self.channel.udp_hang_up.clone();
        let mut sweep = interval(SWEEP_INTERVAL);
        sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // Also checked here, because constant traffic would keep the timer below from running.
            if let Some((agent, _)) = self.pushes.next().filter(|(_, due)| *due <= Instant::now()) {
                self.push(agent).await;
            }
            let push = self.pushes.next();
            tokio::select! {
                biased;
                () = hang_up.cancelled() => break,
                _ = sweep.tick() => self.sweep(),
                Some(command) = commands.recv() => self.execute(command).await,
                Some(Ok((arrival, checked))) = self.probing.join_next() => self.probed(arrival, checked).await,
                Some(arrival) = arrivals.recv() => self.arrived(arrival, None).await,
                () = sleep_until(push.map_or_else(Instant::now, |(_, due)| due)), if push.is_some() => {
                    if let Some((agent, _)) = push {
                        self.push(agent).await;
                    }
                }
            }
        }
        // Datagrams that arrived before the end are handled, because a shutdown message is sent only once.
        arrivals.close();
        for arrival in std::mem::take(&mut self.behind_probes).into_values().flatten() {
            self.arrived(arrival, None).await;
        }
        while let Some(arrival) = arrivals.recv().await {
            self.arrived(arrival, None).await;
        }
        commands.close();
        while let Some(command) = commands.recv().await {
            match command.action {
                UdpAction::Send(OutgoingMessage { permit: Some(permit), .. }, _) => {
                    self.unwritten(command.agent, command.connection, permit).await;
                }
                UdpAction::Offer(..) => self.channel.metrics.reply_dropped(ReplyDropReason::Gone.label()),
                UdpAction::Send(..) | UdpAction::Push(..) | UdpAction::Close => {}
            }
        }
        let connections: Vec<_> =
            self.associations.iter().filter_map(|(id, with)| Some((*id, with.conversation.connection()?))).collect();
        for (agent, connection) in connections {
            self.close(agent, connection, CloseReason::Stopping).await;
        }
        self.associations.into_values().for_each(|association| association.end(&self.channel));
    }

    /// Handles a startup that has waited for a probe, and the datagrams behind it.
    async fn probed(&mut self, startup: Arrival, checked: Result<(), CloseReason>) {
        let behind = self.behind_probes.remove(&(startup.agent.id, startup.from.peer)).unwrap_or_default();
        self.arrived(startup, Some(checked)).await;
        for arrival in behind {
            self.arrived(arrival, None).await;
        }
    }

    /// Handles a datagram. `checked` is the result for a startup that has waited for a probe.
    async fn arrived(&mut self, arrival: Arrival, checked: Option<Result<(), CloseReason>>) {
        let (agent, from) = (arrival.agent.id, arrival.from.peer);
        if let Some(behind) = self.behind_probes.get_mut(&(agent, from)) {
            return behind.push(arrival);
        }
        if let Err(cause) = self.take(arrival, checked).await {
            if let DatagramDropReason::Ended(close_reason) = cause {
                self.channel.log_refusal(close_reason, Some(&agent.to_string()), from);
            }
            self.channel.metrics.datagram_dropped(cause.label());
        }
    }

    async fn take(
        &mut self,
        arrival: Arrival,
        checked: Option<Result<(), CloseReason>>,
    ) -> Result<(), DatagramDropReason> {
        let is_checked = checked.transpose()?.is_some();
        let Arrival { agent: record, from, bytes, reserved, lookup } = arrival;
        let Envelope::Sealed(sealed) = Envelope::parse(&bytes)? else { return Ok(()) };
        let known = self.associations.get(&record.id).filter(|known| known.is_with(&record));
        let created = known.is_none().then(|| Association::new(&record, sealed.id, sealed.method, from));
        let keys = created.as_ref().or(known).map(|association| &association.conversation.sender.keys);
        let opened = match keys.expect("the association is known or has just been created").open(&sealed) {
            // Without an id, the agent is found by its address. Another agent may have received this address a moment
            // ago, so the cluster is read again.
            Err(_) if sealed.id.is_none() && lookup == Lookup::First && bytes.len() <= STARTUP_BYTES => {
                return self.unopened.try_send((bytes, from)).map_err(|_| DatagramDropReason::Busy);
            }
            opened => opened?,
        };
        let (method, sequence) = (opened.method, opened.numbering.sequence());
        let peer = SocketAddr::new(from.peer.ip().to_canonical(), from.peer.port());
        let claimant = Claimant { agent: record.id, peer, sequence, is_connection: false };
        let is_startup = matches!(FromAgent::decode(&opened.payload), FromAgent::Startup(_));
        if is_startup && !is_checked && self.channel.needs_probe(&claimant) {
            self.behind_probes.insert((record.id, from.peer), Vec::new());
            let (channel, arrival) = (self.channel.clone(), Arrival { agent: record, from, bytes, reserved, lookup });
            self.probing.spawn(async move { (arrival, channel.check_key(&claimant).await) });
            return Ok(());
        }
        drop((bytes, reserved));
        if let Some(created) = created {
            self.disconnect(record.id).await;
            if let Some(replaced) = self.associations.insert(record.id, created) {
                replaced.end(&self.channel);
            }
        }
        let Some(association) = self.associations.get_mut(&record.id) else { return Ok(()) };
        let at = self.channel.replica.view().index;
        let (channel, commands, hold_space) = (&self.channel, &self.commands, &*self.hold_space);
        let context = Context { channel, record: &record, commands, hold_space, from, method, sequence, at };
        let was_connected = association.conversation.connection().is_some();
        let reaction = association.take(&context, &opened.payload);
        if !was_connected && association.conversation.connection().is_some() {
            self.channel.metrics.udp_sessions.inc();
        }
        for datagram in reaction.replies {
            // An agent that gets no reply repeats its message. Only deliveries must be accounted for.
            if let Err(error) = self.send(record.id, datagram).await {
                tracing::debug!(agent_id = %record.id, %error, "cannot send a reply to the agent");
            }
        }
        for input in reaction.inputs {
            self.channel.manager.send(input).await;
        }
        reaction.drop_reason.map_or(Ok(()), Err)
    }

    async fn execute(&mut self, command: UdpCommand) {
        let UdpCommand { agent, connection, action } = command;
        let association =
            self.associations.get(&agent).filter(|with| with.conversation.connection() == Some(connection));
        match action {
            UdpAction::Close => self.close(agent, connection, CloseReason::SessionOver).await,
            UdpAction::Offer(offer, _reserved) => match self.send_best_effort(agent, connection, offer) {
                Ok(()) => _ = self.channel.metrics.replies_sent.inc(),
                Err(cause) => self.channel.metrics.reply_dropped(cause.label()),
            },
            UdpAction::Push(bundle, failures) if association.is_some() => {
                self.pushes.begin(agent, connection, bundle, failures)
            }
            UdpAction::Push(..) => {} // the session manager already knows that the connection ended
            UdpAction::Send(outgoing, _reserved) => {
                // After a pause of this node, it may be too late.
                let in_time = association.filter(|_| outgoing.may_be_sent(self.channel.replica.now()));
                let sent = match in_time.map(|with| with.outgoing(outgoing.payload)) {
                    Some(datagram) => self.send(agent, datagram).await.inspect_err(|error| {
                        tracing::debug!(agent_id = %agent, %error, "cannot send a message to the agent");
                    }),
                    None => Err(io::ErrorKind::NotConnected.into()),
                };
                match (sent, outgoing.permit) {
                    (Ok(()), Some(permit)) => {
                        self.channel.metrics.written.inc();
                        if self.send_following(agent, connection, outgoing.following).await && outgoing.expects_no_reply
                        {
                            self.channel.manager.send(Input::Written { agent, permit }).await;
                        }
                    }
                    (Ok(()), None) => _ = self.send_following(agent, connection, outgoing.following).await,
                    (Err(_), permit) => {
                        if let Some(permit) = permit {
                            self.unwritten(agent, connection, permit).await;
                        }
                        // The agent's address is unreachable, or this node was paused. When the agent sends a message again, it gets a reconnect
                        // request.
                        self.close(agent, connection, CloseReason::Broken).await;
                    }
                }
            }
        }
    }

    /// Sends the messages that follow the first one of an [`OutgoingMessage`]. Returns whether all of them were sent.
    async fn send_following(&mut self, agent: AgentId, connection: ConnectionId, payloads: Vec<Vec<u8>>) -> bool {
        for payload in payloads {
            let with = self.associations.get(&agent).filter(|with| with.conversation.connection() == Some(connection));
            let Some(datagram) = with.map(|with| with.outgoing(payload)) else { return false };
            if let Err(error) = self.send(agent, datagram).await {
                tracing::debug!(agent_id = %agent, %error, "cannot send a message to the agent");
                self.close(agent, connection, CloseReason::Broken).await;
                return false;
            }
        }
        true
    }

    /// Sends a best-effort message if the kernel accepts it at once.
    fn send_best_effort(
        &self,
        agent: AgentId,
        connection: ConnectionId,
        offer: BestEffortMessage,
    ) -> Result<(), ReplyDropReason> {
        let association =
            self.associations.get(&agent).filter(|with| with.conversation.connection() == Some(connection));
        let association = association.ok_or(ReplyDropReason::Gone)?;
        // During a push, a message that is unknown to the agent would corrupt the files.
        if self.pushes.is_under_way(agent) {
            return Err(ReplyDropReason::Busy);
        }
        let Datagram { to, method, payload } = association.outgoing(offer.into_payload());
        let envelope = association.conversation.sender.seal(method, self.channel.counter.next(), &payload);
        association.conversation.count(self.channel.metrics.sent(&payload, envelope.len()));
        match socket::send_now(&self.socket, &envelope, to) {
            Ok(_) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(ReplyDropReason::Busy),
            Err(_) => Err(ReplyDropReason::Failed),
        }
    }

    /// Sends the next burst of a push. A lost message changes the checksum that the agent reports.
    async fn push(&mut self, agent: AgentId) {
        let Some(Burst { connection, messages, is_last }) = self.pushes.burst(agent) else { return };
        if is_last {
            // First, so that the session manager holds active responses by the time that the agent reloads.
            self.channel.manager.send(Input::Pushed { agent, connection }).await;
        }
        for payload in messages {
            let with = self.associations.get(&agent).filter(|with| with.conversation.connection() == Some(connection));
            let Some(datagram) = with.map(|with| with.outgoing(payload)) else {
                return self.pushes.end(agent, connection);
            };
            if let Err(error) = self.send(agent, datagram).await {
                tracing::debug!(agent_id = %agent, %error, "cannot send group files to the agent");
                return self.close(agent, connection, CloseReason::Broken).await;
            }
        }
    }

    /// Passes one message to the kernel, completely or not at all.
    async fn send(&self, agent: AgentId, datagram: Datagram) -> io::Result<()> {
        let Datagram { to, method, payload } = datagram;
        let Some(association) = self.associations.get(&agent) else { return Ok(()) };
        let envelope = association.conversation.sender.seal(method, self.channel.counter.next(), &payload);
        association.conversation.count(self.channel.metrics.sent(&payload, envelope.len()));
        match socket::send_now(&self.socket, &envelope, to) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let within = self.channel.config.channel.write_within;
                timeout(within, socket::send(&self.socket, &envelope, to)).await.map_err(io::Error::from)??;
            }
            sent => _ = sent?,
        }
        Ok(())
    }

    async fn unwritten(&self, agent: AgentId, connection: ConnectionId, permit: SendPermit) {
        self.channel
            .manager
            .send(Input::Disconnected { agent, connection, unwritten: vec![permit], is_lost: false })
            .await;
    }

    /// Closes a connection, unless it has already ended.
    async fn close(&mut self, agent: AgentId, connection: ConnectionId, close_reason: CloseReason) {
        let Some(association) = self.associations.get_mut(&agent) else { return };
        if association.conversation.connection() != Some(connection) {
            return;
        }
        association.conversation.hang_up();
        self.pushes.end(agent, connection);
        self.channel.key_owners.release(agent, connection);
        self.channel.metrics.udp_sessions.dec();
        self.channel.metrics.closed(close_reason.label());
        tracing::debug!(agent_id = %agent, cause = close_reason.label(), "agent connection over UDP closed");
        self.channel
            .manager
            .send(Input::Disconnected { agent, connection, unwritten: Vec::new(), is_lost: false })
            .await;
    }

    /// Removes the connection of an agent whose key has changed.
    async fn disconnect(&mut self, agent: AgentId) {
        if let Some(connection) = self.associations.get(&agent).and_then(|with| with.conversation.connection()) {
            self.close(agent, connection, CloseReason::SessionOver).await;
        }
    }

    fn sweep(&mut self) {
        let (now, after) = (Instant::now(), self.channel.config.agents.disconnection_time);
        self.associations.values_mut().for_each(|association| association.expire(&self.channel));
        let idle = self.associations.extract_if(|_, association| association.is_idle(now, after));
        idle.for_each(|(_, association)| association.end(&self.channel));
    }
}
