//! The simulated connections of a history: what they receive, what they write, and what they report.

use std::collections::{BTreeMap, BTreeSet};

use muster_control::{Dispatch, Epoch};

use super::*;
use crate::v4::session::sink::SendPermit;

/// One attempt of a command for an agent.
type Attempt = (AgentId, CommandId, u32);

/// All connections so far.
#[derive(Default)]
pub(super) struct Wires {
    wires: Vec<Wire>,
    /// All committed send permits, with the epochs of their sessions and the log indexes of their agents' keys.
    granted: BTreeMap<Attempt, (Epoch, LogIndex)>,
    /// Log index of the present key of each agent that has had several.
    key_given_in: BTreeMap<AgentId, LogIndex>,
    /// Deliveries that connections accepted and did not return.
    taken: BTreeSet<Attempt>,
    given_back: BTreeSet<Attempt>,
    /// Deliveries without a reply that connections reported as written.
    written: BTreeSet<Attempt>,
    /// Whether the agent may be applying group files.
    files: BTreeMap<AgentId, Files>,
    /// Commands that were ordered while the agent may have been applying files.
    issued_meanwhile: BTreeSet<CommandId>,
    pub(super) coverage: Coverage,
}

/// Number of events of each kind.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Coverage {
    pushes: u32,
    cut_off_pushes: u32,
    /// Active responses that a connection received.
    responses: u32,
    /// Restarts that a connection received in a format for execd.
    restarts_by_execd: u32,
    /// Commands that were ordered while their agent may have been applying files, and that a connection received.
    deferred: u32,
    written: u32,
    given_back: u32,
    /// Probes that an agent answered.
    probes: u32,
    /// Startups with a replaced key, after the agent had connected with the new one.
    late_startups: u32,
    /// Keepalives that stayed out of the log.
    pub(super) withheld: u32,
}

impl Coverage {
    fn all(&mut self) -> [&mut u32; 10] {
        let Self {
            pushes,
            cut_off_pushes,
            responses,
            restarts_by_execd,
            deferred,
            written,
            given_back,
            probes,
            late_startups,
            withheld,
        } = self;
        [
            pushes,
            cut_off_pushes,
            responses,
            restarts_by_execd,
            deferred,
            written,
            given_back,
            probes,
            late_startups,
            withheld,
        ]
    }

    pub(super) fn add(&mut self, mut others: Self) {
        self.all().into_iter().zip(others.all()).for_each(|(sum, other)| *sum += *other);
    }

    pub(super) fn is_complete(mut self) -> bool {
        self.all().into_iter().all(|figure| *figure > 0)
    }
}

/// An open connection.
struct Wire {
    agent: AgentId,
    connection: ConnectionId,
    sink: Arc<Recorder>,
    /// Log index at its startup. It has the key of that time.
    startup_at: LogIndex,
    /// Numbers of messages and pushes that were checked so far.
    checked: (usize, usize),
    /// Deliveries of which nothing was written, and whether a report is expected when all is written.
    waiting: VecDeque<(SendPermit, bool)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Files {
    UnderWay(ConnectionId),
    ReloadingSince(Instant),
}

impl Wires {
    pub(super) fn connect(&mut self, scenario: &mut Scenario, agent: AgentId, startup_at: LogIndex) {
        let sink = scenario.connect_with(agent, FirstMessage::Startup { version: None, at: startup_at, counter: None });
        let connection = scenario.connections[&agent].0;
        if let Some(Files::UnderWay(_)) = self.files.get(&agent) {
            self.push_ends(agent, scenario.now, true);
        }
        self.wires.push(Wire { agent, connection, sink, startup_at, checked: (0, 0), waiting: VecDeque::new() });
    }

    /// Connects with the agent's previous key, if it had one.
    pub(super) fn connect_late(&mut self, scenario: &mut Scenario, agent: AgentId) {
        let Some(given_in) = self.key_given_in.get(&agent).copied() else { return };
        self.coverage.late_startups += u32::from(scenario.agent(agent).is_connected());
        self.connect(scenario, agent, LogIndex::new(given_in.get() - 1));
    }

    pub(super) fn key_given(&mut self, agent: AgentId, index: LogIndex) {
        self.key_given_in.insert(agent, index);
    }

    pub(super) fn has_present_key(&self, connection: ConnectionId) -> bool {
        let mut wires = self.wires.iter().filter(|wire| wire.connection == connection);
        wires.all(|wire| Some(&wire.startup_at) >= self.key_given_in.get(&wire.agent))
    }

    pub(super) fn granted(&mut self, dispatch: &Dispatch) {
        let key_given_in = self.key_given_in.get(&dispatch.agent).copied().unwrap_or_default();
        self.granted.insert((dispatch.agent, dispatch.command, dispatch.attempt), (dispatch.epoch, key_given_in));
    }

    pub(super) fn issued(&mut self, command: CommandId, agent: AgentId, now: Instant) {
        if self.may_reload(agent, now) {
            self.issued_meanwhile.insert(command);
        }
    }

    /// The oldest connection of the agent writes everything that it was given. The agent replies to a probe.
    pub(super) fn write(&mut self, scenario: &mut Scenario, agent: AgentId) {
        let Some(wire) = self.wires.iter_mut().find(|wire| wire.agent == agent) else { return };
        let connection = wire.connection;
        let probes = std::mem::take(&mut wire.sink.0.lock().unwrap().probes);
        for asked_at in probes {
            self.coverage.probes += 1;
            let message = SessionMessage::ProbeAnswered(state(asked_at, 100, 50));
            scenario.manager.input(Input::Message { agent, connection, message });
        }
        for (permit, expects_no_reply) in std::mem::take(&mut wire.waiting) {
            if expects_no_reply {
                self.written.insert((agent, permit.command, permit.attempt));
                self.coverage.written += 1;
                scenario.manager.input(Input::Written { agent, permit });
            }
        }
        if self.files.get(&agent) == Some(&Files::UnderWay(connection)) {
            self.push_ends(agent, scenario.now, false);
            scenario.manager.input(Input::Pushed { agent, connection });
        }
    }

    /// The oldest connection of the agent closes. A part of its first waiting delivery may be written, and no report
    /// follows.
    pub(super) fn end(&mut self, scenario: &mut Scenario, agent: AgentId, in_the_middle: bool) {
        if let Some(index) = self.wires.iter().position(|wire| wire.agent == agent) {
            self.end_at(index, scenario, in_the_middle);
        }
    }

    fn end_at(&mut self, index: usize, scenario: &mut Scenario, in_the_middle: bool) {
        let Wire { agent, connection, sink, waiting, .. } = self.wires.remove(index);
        sink.close();
        if scenario.connections.get(&agent).is_some_and(|(live, _)| *live == connection) {
            scenario.connections.remove(&agent); // no more messages arrive on it
        }
        if self.files.get(&agent) == Some(&Files::UnderWay(connection)) {
            self.push_ends(agent, scenario.now, true);
        }
        let unwritten: Vec<_> = waiting.iter().skip(usize::from(in_the_middle)).map(|(permit, _)| *permit).collect();
        for permit in &unwritten {
            let attempt = (agent, permit.command, permit.attempt);
            self.taken.remove(&attempt);
            self.given_back.insert(attempt);
            self.coverage.given_back += 1;
        }
        scenario.manager.input(Input::Disconnected { agent, connection, unwritten, is_lost: true });
    }

    /// Removes the connections that the manager closed, and lets the others write. Returns `false` if the manager
    /// received new inputs.
    pub(super) fn run_until_idle(&mut self, scenario: &mut Scenario) -> bool {
        let count = self.wires.len();
        for index in (0..count).rev() {
            if is_closed(&self.wires[index].sink) {
                self.end_at(index, scenario, false);
            }
        }
        let mut is_quiet = count == self.wires.len();
        for agent in self.wires.iter().map(|wire| wire.agent).collect::<Vec<_>>() {
            is_quiet &=
                self.wires.iter().all(|wire| wire.waiting.is_empty() && wire.sink.0.lock().unwrap().probes.is_empty())
                    && !matches!(self.files.get(&agent), Some(Files::UnderWay(_)));
            self.write(scenario, agent);
        }
        is_quiet
    }

    /// Checks everything that the manager gave to connections since the last call. One agent reloads after a push.
    pub(super) fn check(&mut self, scenario: &Scenario, reloads: AgentId) {
        for index in 0..self.wires.len() {
            let wire = &mut self.wires[index];
            let (agent, connection, startup_at) = (wire.agent, wire.connection, wire.startup_at);
            let (new, pushes) = {
                let recorded = wire.sink.0.lock().unwrap();
                (recorded.sent[wire.checked.0..].to_vec(), recorded.pushed - wire.checked.1)
            };
            wire.checked = (wire.checked.0 + new.len(), wire.checked.1 + pushes);
            for OutgoingMessage { payload, permit, expects_no_reply, .. } in new {
                if let Some(permit) = permit {
                    self.wires[index].waiting.push_back((permit, expects_no_reply));
                    self.check_delivery(scenario, agent, &payload, permit, agent == reloads);
                    let (_, key_given_in) = self.granted[&(agent, permit.command, permit.attempt)];
                    assert!(startup_at >= key_given_in, "{permit:?} of agent {agent} went to a replaced key");
                }
            }
            if pushes > 0 {
                assert_eq!(pushes, 1, "agent {agent} has two pushes at once");
                self.check_push(scenario, agent, connection);
            }
        }
    }

    /// A connection receives a command only with a send permit, only once, and not while the agent applies files that
    /// the command must not meet.
    fn check_delivery(
        &mut self,
        scenario: &Scenario,
        agent: AgentId,
        payload: &[u8],
        permit: SendPermit,
        reloads: bool,
    ) {
        let attempt = (agent, permit.command, permit.attempt);
        let epoch = self.granted.get(&attempt).map(|(epoch, _)| *epoch);
        assert_eq!(epoch, Some(permit.epoch), "{attempt:?} was sent without a send permit");
        let is_new = !self.given_back.contains(&attempt) && self.taken.insert(attempt);
        assert!(is_new, "{attempt:?} was sent twice");
        let kind = scenario.control.command(permit.command).unwrap().head.kind();
        let is_execd = payload.starts_with(b"#!-execd ");
        let is_downloading = matches!(self.files.get(&agent), Some(Files::UnderWay(_)));
        let may_meet_files = (kind == CommandKind::ActiveResponse && is_downloading)
            || (!is_execd && (kind == CommandKind::Reconnect || reloads || is_downloading));
        let meets_files = self.may_reload(agent, scenario.now);
        assert!(may_meet_files || !meets_files, "{attempt:?} was sent while the agent applies files");
        self.coverage.responses += u32::from(kind == CommandKind::ActiveResponse);
        self.coverage.restarts_by_execd += u32::from(kind == CommandKind::Restart && is_execd);
        self.coverage.deferred += u32::from(!may_meet_files && self.issued_meanwhile.contains(&permit.command));
    }

    /// An agent has one push at a time, and none while a command is open. The total number of pushes is limited.
    fn check_push(&mut self, scenario: &Scenario, agent: AgentId, connection: ConnectionId) {
        assert_eq!(scenario.control.delivery_queue(agent), None, "agent {agent} has a push while a command is open");
        let before = self.files.insert(agent, Files::UnderWay(connection));
        assert!(!matches!(before, Some(Files::UnderWay(_))), "agent {agent} has two pushes at once");
        let under_way = self.files.values().filter(|files| matches!(files, Files::UnderWay(_))).count();
        assert!(under_way <= settings().pushes_at_once, "{under_way} agents have a push at once");
        self.coverage.pushes += 1;
    }

    fn push_ends(&mut self, agent: AgentId, now: Instant, is_cut_off: bool) {
        self.files.insert(agent, Files::ReloadingSince(now));
        self.coverage.cut_off_pushes += u32::from(is_cut_off);
    }

    fn may_reload(&self, agent: AgentId, now: Instant) -> bool {
        match self.files.get(&agent) {
            None => false,
            Some(Files::UnderWay(_)) => true,
            Some(Files::ReloadingSince(at)) => now < *at + settings().push_settle,
        }
    }

    pub(super) fn is_written(&self, agent: AgentId, command: CommandId, attempt: u32) -> bool {
        self.written.contains(&(agent, command, attempt))
    }

    pub(super) fn written(&self) -> impl Iterator<Item = Attempt> {
        self.written.iter().copied()
    }

    /// Returns whether a connection accepted the delivery and did not return it.
    pub(super) fn has_taken(&self, agent: AgentId, command: CommandId, attempt: u32) -> bool {
        self.taken.contains(&(agent, command, attempt))
    }
}
