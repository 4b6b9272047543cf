//! Tests of the session manager with the real state machine, without a replica. Each test defines its own interleaving.

mod active_response;
mod agent_requests;
mod daemon_checks;
mod deliveries;
mod direct_responses;
mod evidence;
mod file_pushes;
mod histories;
mod keepalives;
mod lost_agents;
mod markers;
mod sessions;
mod staged_versions;
mod triggered_responses;
mod upgrades;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use muster_control::{
    AgentId, AgentInfo, AgentSet, Applied, Change, ChangeId, Command, CommandId, CommandKind, Control, EnrollAgent,
    Entry, Event, FeatureLevel, Generation, IssueCommand, LogIndex, MessageCounter, Millis, NodeId, OpenSession,
    OpenSessions, Outcome, ProcessAge, Reason, RemoveAgents, RenewLease, Selector, ShortText, Stage, StateReply,
    Status, Timestamp,
};
use tokio::time::Instant;

use super::{Batch, SessionManager, SessionManagerConfig};
use crate::v4::config::AgentsConfig;
use crate::v4::metrics::Metrics;
use crate::v4::session::agent_update::UpdateKind;
use crate::v4::session::input::{Connected, FirstMessage, Input, SessionMessage};
use crate::v4::session::last_seen::LastSeenClock;
use crate::v4::session::request_tag::RequestTag;
use crate::v4::session::sink::{BundlePush, ConnectionId, OutgoingMessage, SendRejected, Sink};

const HERE: NodeId = NodeId::new(1);
const ELSEWHERE: NodeId = NodeId::new(2);
const FIRST: Generation = Generation::new(1);
/// The start of a process that is newer than the replies to probes.
const STARTED: SessionMessage = SessionMessage::Started(MessageCounter::new(200));
const LEASE: Millis = Millis::from_secs(10);
const DISCONNECTION_TIME: Duration = Duration::from_secs(900);
const LOST_AFTER: Duration = Duration::from_secs(120);

fn settings() -> AgentsConfig {
    AgentsConfig {
        disconnection_time: DISCONNECTION_TIME,
        lost_after: LOST_AFTER,
        batch_limit: 1000,
        pushes_at_once: 2,
        pushes_per_second: 3,
        ..AgentsConfig::default()
    }
}

/// Stores everything that it is given.
#[derive(Default)]
struct Recorder(Mutex<Recorded>);

#[derive(Default)]
struct Recorded {
    sent: Vec<OutgoingMessage>,
    /// Probes without a reply. They are not in `sent`.
    probes: Vec<LogIndex>,
    pushed: usize,
    closed: bool,
    is_lossy: bool,
}

impl Sink for Recorder {
    fn send(&self, outgoing: OutgoingMessage) -> Result<(), SendRejected> {
        let mut recorded = self.0.lock().unwrap();
        if recorded.closed {
            return Err(SendRejected);
        }
        let text = String::from_utf8_lossy(&outgoing.payload);
        match text.strip_prefix("#!-req ").and_then(|request| request.split(' ').next()?.parse().ok()) {
            Some(RequestTag::Probe(asked_at)) => recorded.probes.push(asked_at),
            _ => recorded.sent.push(outgoing),
        }
        Ok(())
    }

    fn push(&self, _: BundlePush, _: u32) -> Result<(), SendRejected> {
        let mut recorded = self.0.lock().unwrap();
        if recorded.closed {
            return Err(SendRejected);
        }
        recorded.pushed += 1;
        Ok(())
    }

    fn close(&self) {
        self.0.lock().unwrap().closed = true;
    }

    fn is_lossy(&self) -> bool {
        self.0.lock().unwrap().is_lossy
    }
}

/// The session manager of a node, the state machine, and the connections between them.
struct Scenario {
    control: Control,
    manager: SessionManager,
    last_seen_clock: LastSeenClock,
    now: Instant,
    timestamp: Timestamp,
    connections: HashMap<AgentId, (ConnectionId, Arc<Recorder>)>,
    next_connection: u64,
    /// Whether the agents reply to their probes by themselves.
    answers_probes: bool,
}

impl Scenario {
    /// Returns a scenario with the rules of the newest feature level.
    fn new() -> Self {
        Self::at_level(FeatureLevel::NEWEST)
    }

    /// Returns a scenario for a test of the rules of an older level.
    fn at_level(level: FeatureLevel) -> Self {
        let timestamp = Timestamp::from_millis(1_000_000);
        let config = SessionManagerConfig { node: HERE, generation: FIRST, agents: settings() };
        let last_seen_clock = LastSeenClock::new();
        let mut scenario = Self {
            control: Control::at_level(level, timestamp),
            manager: SessionManager::new(config, last_seen_clock, Metrics::default()),
            last_seen_clock,
            now: Instant::now(),
            timestamp,
            connections: HashMap::new(),
            next_connection: 0,
            answers_probes: true,
        };
        scenario.renew(HERE);
        scenario.renew(ELSEWHERE);
        scenario
    }

    /// Applies a change without a notice to the session manager.
    fn apply_unseen(&mut self, change: Change) -> Applied {
        let index = LogIndex::new(self.control.index().get() + 1);
        let mut id = [0; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        self.control.apply(&Entry {
            index,
            timestamp: self.timestamp,
            change_id: ChangeId::new(id),
            fingerprint: 0,
            change,
        })
    }

    fn apply(&mut self, change: Change) -> Outcome {
        let applied = self.apply_unseen(change);
        self.manager.applied(&applied.events, &self.control);
        applied.outcome
    }

    fn renew(&mut self, node: NodeId) {
        self.apply(renewal(node));
    }

    /// Advances the time in the log. Leases expire unless they are renewed.
    fn pass(&mut self, duration: Millis) {
        self.timestamp = self.timestamp.plus(duration);
        self.apply(Change::Tick);
    }

    /// Advances the time in the log by a number of seconds, while both nodes renew their leases.
    fn pass_with_leases(&mut self, seconds: u64) {
        for _ in 0..seconds.div_ceil(5) {
            self.timestamp = self.timestamp.plus(Millis::from_secs(5));
            self.renew(HERE);
            self.renew(ELSEWHERE);
        }
    }

    fn enroll(&mut self) -> AgentId {
        let enroll = EnrollAgent::new(
            format!("agent-{}", self.control.agents().len()).parse().unwrap(),
            "0f".repeat(32).parse().unwrap(),
        );
        match self.apply(Change::EnrollAgent(enroll)) {
            Outcome::Enrolled(enrolled) => enrolled.agent,
            other => panic!("{other:?}"),
        }
    }

    fn connect(&mut self, agent: AgentId) -> Arc<Recorder> {
        self.connect_with(agent, FirstMessage::Startup { version: None, at: self.control.index(), counter: None })
    }

    fn connect_with(&mut self, agent: AgentId, began: FirstMessage) -> Arc<Recorder> {
        self.next_connection += 1;
        self.connections.insert(agent, (ConnectionId(self.next_connection), Arc::default()));
        self.begin_session(agent, began)
    }

    /// Begins a session on the agent's current connection.
    fn begin_session(&mut self, agent: AgentId, began: FirstMessage) -> Arc<Recorder> {
        let (connection, sink) = self.connections[&agent].clone();
        self.manager.input(Input::Connected(Connected {
            agent,
            connection,
            peer: ShortText::truncated("10.0.0.1:4000"),
            began,
            last_seen: self.last_seen_clock.start(),
            sink: sink.clone(),
        }));
        sink
    }

    fn connected(&mut self) -> (AgentId, Arc<Recorder>) {
        let agent = self.enroll();
        let sink = self.connect(agent);
        self.say(agent, SessionMessage::Active);
        self.settle();
        (agent, sink)
    }

    fn disconnect(&mut self, agent: AgentId) {
        let connection = self.connections[&agent].0;
        self.manager.input(Input::Disconnected { agent, connection, unwritten: Vec::new(), is_lost: true });
    }

    fn say(&mut self, agent: AgentId, message: SessionMessage) {
        let connection = self.connections[&agent].0;
        self.manager.input(Input::Message { agent, connection, message });
    }

    fn keepalive(&mut self, agent: AgentId, version: Option<&str>) {
        let info = version.map(|version| {
            Box::new(AgentInfo { version: Some(ShortText::truncated(version)), ..AgentInfo::default() })
        });
        self.say(agent, SessionMessage::Keepalive { at: self.timestamp, info });
    }

    fn end_interval(&mut self) -> Vec<(AgentId, Timestamp)> {
        self.manager.end_interval(&self.control, self.timestamp)
    }

    fn sweep(&mut self, now: Instant) {
        self.manager.sweep(&self.control, now);
    }

    fn take(&mut self, kind: UpdateKind) -> Option<Batch> {
        if kind == UpdateKind::Send {
            self.answer_probes();
        }
        self.manager.take(kind, &self.control, self.now)
    }

    fn answer_probes(&mut self) {
        if !self.answers_probes {
            return;
        }
        self.manager.check_new_commands(&self.control, self.now);
        let probes = self.connections.iter().flat_map(|(agent, (_, sink))| {
            std::mem::take(&mut sink.0.lock().unwrap().probes).into_iter().map(|asked_at| (*agent, asked_at))
        });
        for (agent, asked_at) in probes.collect::<Vec<_>>() {
            self.say(agent, SessionMessage::ProbeAnswered(state(asked_at, 100, 50)));
        }
    }

    /// Commits a batch. The session manager receives either the events first, or the outcome.
    fn commit(&mut self, batch: Batch, events_first: bool) {
        let applied = self.apply_unseen(batch.change.clone());
        if events_first {
            self.manager.applied(&applied.events, &self.control);
        }
        self.manager.settled(batch, applied.index, applied.outcome, &self.control);
        if !events_first {
            self.manager.applied(&applied.events, &self.control);
        }
    }

    /// Commits all waiting batches, and returns the names of the changes.
    fn settle(&mut self) -> Vec<&'static str> {
        let mut changes = Vec::new();
        self.answer_probes();
        self.manager.send_responses(self.now);
        while let Some(kind) = UpdateKind::ALL.into_iter().find(|kind| self.manager.has_waiting(*kind)) {
            let Some(batch) = self.take(kind) else { continue };
            changes.push(batch.change.name());
            self.commit(batch, changes.len() % 2 == 0);
            self.manager.send_responses(self.now);
            assert!(changes.len() < 100, "{changes:?}");
        }
        assert!(self.manager.is_settled());
        changes
    }

    fn open_elsewhere(&mut self, agent: AgentId) {
        self.apply(elsewhere(agent, self.control.index()));
    }

    fn issue(&mut self, kind: CommandKind, agent: AgentId) -> CommandId {
        let selector = Selector::Agents(vec![agent]);
        let issue = IssueCommand::new(kind, selector, None, Millis::from_secs(600));
        match self.apply(Change::IssueCommand(issue)) {
            Outcome::Issued(issued) => {
                assert_eq!(issued.targets, [agent]);
                issued.command
            }
            other => panic!("{other:?}"),
        }
    }

    fn restart(&mut self, agent: AgentId) -> CommandId {
        let command = self.issue(CommandKind::Restart, agent);
        self.settle();
        assert_eq!(self.stage(agent, command), Stage::Sent);
        command
    }

    fn delivery(&self, agent: AgentId, command: CommandId) -> muster_control::Delivery {
        let command: &Command = self.control.command(command).unwrap();
        command.deliveries[&agent].clone()
    }

    fn stage(&self, agent: AgentId, command: CommandId) -> Stage {
        self.delivery(agent, command).stage
    }

    fn proof(&self, agent: AgentId, command: CommandId) -> Option<Reason> {
        let delivery = self.delivery(agent, command);
        (delivery.stage == Stage::Confirmed).then_some(delivery.reason).flatten()
    }

    fn agent(&self, agent: AgentId) -> &muster_control::Agent {
        self.control.agents().get(agent).unwrap()
    }
}

/// Returns the reply with this message number, from a process that has sent this many messages.
fn state(asked_at: LogIndex, number: u64, messages_sent: u64) -> StateReply {
    let first_number = Some(MessageCounter::new(number - messages_sent));
    let process = Some(ProcessAge { messages_sent, has_sent_keepalive: true, first_number });
    StateReply { asked_at, number: MessageCounter::new(number), process, received: None }
}

fn renewal(node: NodeId) -> Change {
    Change::RenewLease(RenewLease {
        node,
        name: format!("node-{node}").parse().unwrap(),
        generation: FIRST,
        lease: LEASE,
        address: ShortText::truncated("127.0.0.1"),
        version: ShortText::truncated("0.1.0"),
        system: None,
        responses: None,
        events: None,
    })
}

fn elsewhere(agent: AgentId, startup_at: LogIndex) -> Change {
    let (peer, startup_at) = (ShortText::truncated("10.0.0.1:5000"), Some(startup_at));
    let session = OpenSession { agent, peer, version: None, was_heard: true, resume: None, startup_at, counter: None };
    Change::OpenSessions(OpenSessions { node: ELSEWHERE, generation: FIRST, sessions: vec![session] })
}

fn sent(sink: &Recorder) -> Vec<String> {
    // The last payload is the message itself. A restart has its markers in front.
    let text = |outgoing: &OutgoingMessage| {
        let has_markers = outgoing.payload.starts_with(b"#!-req m");
        String::from_utf8(outgoing.following.last().filter(|_| has_markers).unwrap_or(&outgoing.payload).clone())
            .unwrap()
    };
    sink.0.lock().unwrap().sent.iter().map(text).collect()
}

fn is_closed(sink: &Recorder) -> bool {
    sink.0.lock().unwrap().closed
}
