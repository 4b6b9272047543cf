//! What the nodes of the model do: they turn the agent's messages into changes, and events into messages.

use muster_control::{
    AgentInfo, Change, ChangeId, CloseCause, CloseSession, CloseSessions, CommandKind, Dispatch, EndCause, EnrollAgent,
    Entry, Epoch, Event, Evidence, FeatureLevel, Generation, LivenessUpdate, LogIndex, MarkSent, MessageCounter,
    Millis, NodeId, OpenSession, OpenSessions, Outcome, Probe, ProcessNumbers, ProcessState, Receipt, Receipts,
    ReceivedMessages, RecordLiveness, RenewLease, Send, SessionOutcome, ShortText, Stage, StateReply,
};

use super::agent::{Attempt, Down, Up};
use super::search::FIRST_INDEX;
use super::world::{AGENT, Connection, World};

const LEASE: Millis = Millis::from_secs(86_400);

impl World {
    pub(super) fn set_up(&mut self) {
        [0, 1].into_iter().for_each(|node| self.start_node(node));
        let (name, key) = ("web-01".parse().expect("a name"), "00".repeat(32).parse().expect("a key"));
        self.apply(Change::EnrollAgent(EnrollAgent::new(name, key)));
    }

    /// Starts a new process of a node, which ends the sessions of the previous one.
    pub(super) fn start_node(&mut self, node: usize) {
        self.generations[node] += 1;
        self.lapsed.take_if(|lapsed| *lapsed == node as u64);
        self.renew_lease(node, LEASE);
    }

    /// Ends the sessions of a node that keeps its connections. Their messages wait for [`World::resume`].
    pub(super) fn expire_lease(&mut self, node: usize) {
        self.lapsed = Some(node as u64);
        self.renew_lease(node, Millis::new(0));
        self.apply(Change::Tick);
    }

    /// Renews the expired lease. The node resumes the sessions of its open connections, unless the agent has a newer session.
    pub(super) fn resume(&mut self) {
        let node = self.lapsed.take().expect("a lease has expired");
        self.renew_lease(node as usize, LEASE);
        let is_lapsed = |it: &Connection| it.node == node && !it.is_closed && it.epoch.is_some();
        let Some(index) = self.connections.iter().position(is_lapsed) else { return };
        let session =
            OpenSession { resume: self.connections[index].epoch, startup_at: None, counter: None, ..self.session() };
        if !self.open(index, session) {
            self.connections[index].is_closed = true;
        } else if self
            .control
            .delivery_queue(AGENT)
            .is_some_and(|queue| queue.head().is_some_and(|it| it.sent().is_some()))
        {
            self.request_state();
        }
    }

    fn renew_lease(&mut self, node: usize, lease: Millis) {
        self.apply(Change::RenewLease(RenewLease {
            node: NodeId::new(node as u64),
            name: format!("node-{node}").parse().expect("a name"),
            generation: Generation::new(self.generations[node]),
            lease,
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        }));
    }

    pub(super) fn apply(&mut self, change: Change) -> Outcome {
        let index = self.control.index().next().max(LogIndex::new(FIRST_INDEX));
        let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
        let applied = self.control.apply(&Entry { index, timestamp: self.now, change_id, fingerprint: 0, change });
        for event in applied.events {
            match event {
                Event::DeliverySent(Dispatch { command, attempt, format, .. }) => {
                    let command = self.commands.iter().position(|it| *it == command).expect("the command was issued");
                    let sent = self.control.delivery_queue(AGENT).and_then(|queue| queue.head()?.sent());
                    (0..sent.map_or(0, |sent| sent.markers())).for_each(|_| self.write(Down::Marker));
                    self.write(Down::Command(Attempt { command, number: attempt, gets_reply: !format.is_execd() }));
                }
                Event::StateRequested(_) => self.request_state(),
                Event::SessionEnded { node, cause: EndCause::NodeLost, .. } if self.lapsed == Some(node.get()) => {}
                Event::SessionEnded { epoch, .. } => {
                    self.connections.iter_mut().filter(|it| it.epoch == Some(epoch)).for_each(|it| it.is_closed = true);
                }
                Event::DeliveryEnded { command, stage: Stage::Confirmed, .. } => self.judge(command),
                _ => {}
            }
        }
        applied.outcome
    }

    /// Returns the connection of the agent's open session.
    pub(super) fn owner(&self) -> Option<usize> {
        let epoch = self.control.agents().get(AGENT)?.session.as_ref()?.epoch;
        self.connections.iter().position(|connection| connection.epoch == Some(epoch))
    }

    /// Writes to the connection of the session. If the agent has left it, the message is lost.
    fn write(&mut self, message: Down) {
        if let Some(owner) = self.owner().filter(|owner| owner + 1 == self.connections.len()) {
            self.connections[owner].down.push_back(message);
        }
    }

    /// While a request is open, a further one counts as lost.
    fn request_state(&mut self) {
        let Some(connection) = self.owner().map(|owner| &self.connections[owner]) else { return };
        let mut requests = connection.down.iter().chain(self.agent.process.backlog.iter().flatten());
        let is_open = requests.any(|message| matches!(message, Down::StateRequest(_)))
            || connection.up.iter().any(|message| matches!(message, Up::State(_)));
        if !is_open {
            self.write(Down::StateRequest(self.control.index()));
        }
    }

    /// Sends what the state asks the owner for. The probe also stands for the transfer of an upgrade package. The owner
    /// asks the daemons even before the end of the soak time, so the log has to refuse such answers.
    pub(super) fn act_as_owner(&mut self) {
        let Some(owner) = self.owner().filter(|owner| !self.connections[*owner].is_asking) else { return };
        let check = self.control.daemon_check(AGENT);
        let may_push = check.is_none_or(|check| !check.is_baseline()) && !self.commands.is_empty();
        if may_push
            && self.connections[owner].needs_files
            && !std::mem::replace(&mut self.connections[owner].has_pushed, true)
        {
            self.write(Down::Files);
        }
        let clock = self.control.clock();
        let question = match (self.control.sendable(AGENT), check) {
            (Some(next), _) if self.scope.level < FeatureLevel::V0_7 && next.kind != CommandKind::Upgrade => {
                return self.request_permit(owner, Some(MessageCounter::new(self.connections[owner].heard)), None);
            }
            (Some(_), _) => Down::Probe(self.control.index()),
            (None, Some(check)) if check.reported.is_none() => Down::Survey(check.soaked_at.map(|_| clock)),
            (None, _) => return,
        };
        self.connections[owner].is_asking = true;
        self.write(question);
    }

    fn request_permit(&mut self, connection: usize, heard: Option<MessageCounter>, probe: Option<Probe>) {
        self.connections[connection].is_asking = false;
        if let (Some(next), Some(epoch)) = (self.control.sendable(AGENT), self.connections[connection].epoch) {
            let probe = probe.filter(|_| next.kind != CommandKind::Upgrade);
            let send = Send { agent: AGENT, epoch, command: next.command, attempt: Some(next.attempt), heard, probe };
            self.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
        }
    }

    pub(super) fn give_up_probe(&mut self) {
        if let Some(owner) = self.owner() {
            self.request_permit(
                owner,
                Some(MessageCounter::new(self.connections[owner].heard)),
                Some(Probe::Unanswered),
            );
        }
    }

    pub(super) fn return_permit(&mut self) {
        let last = self.connections.len() - 1;
        if let Some(Down::Command(attempt)) = self.connections[last].down.pop_back() {
            self.connections[last].down.retain(|message| *message != Down::Marker);
            self.report(self.connections[last].epoch, Some(attempt), Evidence::Unwritten);
        }
    }

    /// Passes the next message of a connection to the log.
    pub(super) fn commit(&mut self, index: usize) {
        let Some(message) = self.connections[index].up.pop_front() else { return };
        self.heard_process = self.heard_process.max(self.connections[index].process);
        let (node, own_epoch) = (self.connections[index].node, self.connections[index].epoch);
        // A node commits a reply under the newest session that it has with the agent.
        let epoch = self.connections[index..].iter().filter(|it| it.node == node).filter_map(|it| it.epoch).max();
        if self.scope.markers.is_some() {
            self.connections[index].count(message);
        }
        match message {
            Up::Startup(number) => self.open_session(index, number),
            Up::Started(number) => {
                self.connections[index].heard = number.get();
                self.note_liveness(own_epoch, None);
                self.report(epoch, None, Evidence::ProcessStarted(number));
            }
            Up::Keepalive { has_files } => {
                self.connections[index].needs_files = !has_files && self.scope.kind == CommandKind::Configuration;
                self.note_liveness(own_epoch, Some(has_files));
            }
            // A reply on a connection without a probe is for a request on an earlier one.
            Up::ProbeReply(reply) if self.connections[index].is_asking => {
                self.request_permit(index, Some(reply.number), Some(Probe::Answered(reply, self.scope.markers)));
            }
            Up::State(reply) => {
                let reply = StateReply { received: self.connections[index].received, ..reply };
                self.report(epoch, None, Evidence::StateReplied(reply));
            }
            Up::ProbeReply(_) | Up::MarkerReply => {}
            Up::Ok(attempt) => self.report(epoch, Some(attempt), Evidence::Replied),
            Up::Err(attempt, text) => self.report(epoch, Some(attempt), Evidence::Refused(ShortText::truncated(text))),
            Up::Upgraded => {
                if self.owner() == Some(index) {
                    self.write(Down::ForgetResult);
                }
                self.report(own_epoch, None, Evidence::Upgraded);
            }
            Up::Daemons(report) => {
                self.connections[index].is_asking = false;
                self.report(
                    own_epoch,
                    Some(Attempt { command: 0, number: 1, gets_reply: true }),
                    Evidence::Daemons(report),
                );
            }
            Up::Shutdown => {
                let (epoch, cause) = (own_epoch.unwrap_or_default(), CloseCause::Shutdown);
                let closes = vec![CloseSession { agent: AGENT, epoch, cause, keepalive_at: None }];
                self.apply(Change::CloseSessions(CloseSessions { closes }));
            }
        }
    }

    /// The startup has only just arrived, and no challenge checks it. So the log accepts even one that is long outdated.
    fn open_session(&mut self, index: usize, number: MessageCounter) {
        self.connections[index].heard = number.get();
        assert!(self.open(index, OpenSession { counter: Some(number), ..self.session() }));
    }

    fn session(&self) -> OpenSession {
        OpenSession {
            agent: AGENT,
            peer: ShortText::truncated("127.0.0.1:40000"),
            version: Some(ShortText::truncated(self.agent.version())),
            was_heard: false,
            resume: None,
            startup_at: Some(self.control.index()),
            counter: None,
        }
    }

    /// Proposes a session for a connection, and returns whether the log has opened it.
    fn open(&mut self, index: usize, session: OpenSession) -> bool {
        // The events of the change already need the epoch.
        let epoch = self.control.agents().get(AGENT).map(|agent| agent.epoch.next());
        let before = std::mem::replace(&mut self.connections[index].epoch, epoch);
        let node = self.connections[index].node;
        let (node, generation) = (NodeId::new(node), Generation::new(self.generations[node as usize]));
        let outcome = self.apply(Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] }));
        let is_opened = outcome == Outcome::Sessions(Vec::from_iter(epoch.map(SessionOutcome::Opened)));
        if !is_opened {
            self.connections[index].epoch = before;
        }
        is_opened
    }

    /// Records a message. `has_files` is set for a keepalive.
    fn note_liveness(&mut self, epoch: Option<Epoch>, has_files: Option<bool>) {
        let info = has_files.filter(|_| self.scope.kind == CommandKind::Configuration).map(|has_files| {
            let bundle = self.control.agents().get(AGENT).and_then(|agent| self.control.bundle_for(agent));
            let checksum = bundle.filter(|_| has_files).map(|bundle| ShortText::truncated(bundle.checksum().as_str()));
            AgentInfo { merged_sum: checksum.or(Some(ShortText::truncated("x"))), ..AgentInfo::default() }
        });
        let (epoch, keepalive_at) = (epoch.unwrap_or_default(), has_files.map(|_| self.now));
        let updates = vec![LivenessUpdate { agent: AGENT, epoch, keepalive_at, info, withholds: None }];
        self.apply(Change::RecordLiveness(RecordLiveness { updates, refused: None }));
    }

    fn report(&mut self, epoch: Option<Epoch>, attempt: Option<Attempt>, evidence: Evidence) {
        let (command, attempt) = (attempt.map(|it| self.commands[it.command]), attempt.map(|it| it.number));
        let receipt = Receipt { agent: AGENT, epoch: epoch.unwrap_or_default(), command, evidence, attempt };
        let receipt = if self.scope.level < FeatureLevel::V0_7 { self.legacy_receipt(receipt) } else { Some(receipt) };
        self.apply(Change::Receipts(Receipts { receipts: Vec::from_iter(receipt) }));
    }

    /// Returns a receipt in the form that logs below level 11 have, or `None` if it says nothing there.
    fn legacy_receipt(&self, receipt: Receipt) -> Option<Receipt> {
        match receipt.evidence {
            Evidence::ProcessStarted(_) => Some(Receipt { evidence: Evidence::Started, ..receipt }),
            Evidence::StateReplied(reply) => {
                let head = self.control.delivery_queue(AGENT)?.head()?;
                let sent = head.sent()?;
                let process = reply.process.filter(|_| reply.asked_at >= sent.index)?;
                let first = process.first_number.filter(|_| self.scope.level >= FeatureLevel::WAZUH_COMPATIBILITY);
                let numbers = first.map(|first| ProcessNumbers { first, reply: reply.number });
                let state = ProcessState { has_sent_keepalive: process.has_sent_keepalive, numbers };
                Some(Receipt { command: Some(head.command), evidence: Evidence::State(state), ..receipt })
            }
            _ => Some(receipt),
        }
    }
}

impl Connection {
    /// Counts a message as the gateway's `MessageTally` does.
    fn count(&mut self, message: Up) {
        match (message, &mut self.received) {
            (Up::Startup(startup), received) => *received = Some(ReceivedMessages { startup, count: 1 }),
            (Up::Started(_) | Up::Keepalive { .. }, Some(received)) => received.count += 1,
            _ => {}
        }
    }
}
