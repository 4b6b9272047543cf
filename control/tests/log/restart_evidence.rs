//! Tests of restarts with a model of a real agent and lost or late messages. A restart is confirmed only after it was
//! executed, and no restart is executed twice.

use std::collections::{BTreeMap, VecDeque};

use muster_control::{
    AgentId, Change, CloseCause, CloseSession, CloseSessions, CommandId, CommandKind, Dispatch, EnrollAgent, Epoch,
    Event, Evidence, FeatureLevel, Generation, IssueCommand, LivenessUpdate, LogIndex, MarkSent, MessageCounter,
    Millis, NodeId, OpenSession, OpenSessions, Outcome, Reason, Receipt, Receipts, RecordLiveness, Selector, Send,
    SessionOutcome, ShortText, Stage, Timestamp,
};
use proptest::prelude::*;

use crate::agent::{Attempt, Condition, Downward, RealAgent, Reply};
use crate::cases::{assert_reached, for_each_case, with_levels};
use crate::support::Log;

const NODES: u64 = 2;

/// Time after a push within which an agent has restarted because of the files and its new session is in the log. Until
/// then its owner defers commands.
const TAKES_UP_WITHIN: Millis = Millis::from_secs(15);

/// Update of a node, in the order in which its inputs arrived.
enum Update {
    Open { startup_at: LogIndex, counter: MessageCounter },
    Heard { keepalive_at: Option<Timestamp> },
    Send { command: CommandId, attempt: u32 },
    Evidence { command: Option<CommandId>, evidence: Evidence, attempt: Option<u32> },
    Close(CloseCause),
}

/// One connection of the agent.
struct Connection {
    node: u64,
    is_acked: bool,
    epoch: Option<Epoch>,
    to_agent: VecDeque<Downward>,
    /// Number of the last message that the node received.
    heard: u64,
}

/// One agent, the nodes to which it may connect, and the log.
struct World {
    log: Log,
    id: AgentId,
    agent: RealAgent,
    connections: Vec<Connection>,
    connected: Option<usize>,
    /// Pending updates of each node, with their connections.
    pending: [VecDeque<(usize, Update)>; NODES as usize],
    /// Time until which commands are deferred.
    deferred_until: Timestamp,
    /// Whether a command is deferred.
    is_deferred: bool,
    /// Number of executions of each command.
    carried_out: BTreeMap<CommandId, u32>,
    figures: Figures,
}

/// Number of events of each kind.
#[derive(Clone, Copy, Debug, Default)]
struct Figures {
    confirmed: u32,
    /// Restarts that were sent to execd after the agent refused the first message.
    after_refusal: u32,
    /// Restarts that were sent to execd after the first message had no evidence.
    without_evidence: u32,
    /// Confirmed restarts of these.
    confirmed_by_execd: u32,
    /// Restarts that were executed after their delivery had ended as unproven.
    late: u32,
    /// Restarts because of group files.
    for_files: u32,
    /// Restarts that were sent again because the agent had not received them.
    not_received: u32,
}

/// One step of a history. `luck` decides which messages are lost.
#[derive(Clone, Debug)]
enum Step {
    Connect { node: u64, lag: u64, notice: bool },
    Read { reply_lost: bool, heard: bool },
    KeepAlive,
    Commit { node: u64 },
    CarryOut { shutdown_lost: bool },
    Issue,
    Push,
    Become(Condition),
    Pass(u64),
    Calm,
    RaiseLevel,
}

fn step() -> impl Strategy<Value = Step> {
    let luck = || any::<bool>();
    let condition = || {
        let rarely = || proptest::bool::weighted(0.2);
        (rarely(), rarely(), rarely(), rarely()).prop_map(
            |(is_response_off, lacks_ar_conf, is_reloading, is_locked)| Condition {
                is_response_off,
                lacks_ar_conf,
                is_reloading,
                is_locked,
            },
        )
    };
    prop_oneof![
        2 => (0..NODES, 0..3_u64, luck()).prop_map(|(node, lag, notice)| Step::Connect { node, lag, notice }),
        8 => (luck(), luck()).prop_map(|(reply_lost, heard)| Step::Read { reply_lost, heard }),
        2 => Just(Step::KeepAlive),
        30 => (0..NODES).prop_map(|node| Step::Commit { node }),
        2 => luck().prop_map(|shutdown_lost| Step::CarryOut { shutdown_lost }),
        1 => Just(Step::Issue),
        1 => Just(Step::Push),
        2 => condition().prop_map(Step::Become),
        2 => (1..50_u64).prop_map(Step::Pass),
        1 => Just(Step::Calm),
    ]
}

impl World {
    fn new(level: FeatureLevel, figures: Figures) -> Self {
        let mut log = Log::at_level(level).unchecked();
        (0..NODES).for_each(|node| _ = log.renew(node));
        let enrolled = log.apply(Change::EnrollAgent(EnrollAgent::new(
            "web-01".parse().expect("a valid agent name"),
            "00".repeat(32).parse().expect("a valid key"),
        )));
        let Outcome::Enrolled(enrolled) = enrolled else { panic!("{enrolled:?}") };
        Self {
            log,
            id: enrolled.agent,
            agent: RealAgent::new(),
            connections: Vec::new(),
            connected: None,
            pending: [VecDeque::new(), VecDeque::new()],
            deferred_until: Timestamp::default(),
            is_deferred: false,
            carried_out: BTreeMap::new(),
            figures,
        }
    }

    fn take(&mut self, step: &Step) {
        match *step {
            Step::Connect { node, lag, notice } => self.connect(node, lag, notice),
            Step::Read { reply_lost, heard } => self.read(reply_lost, heard),
            Step::KeepAlive => self.keep_alive(),
            Step::Commit { node } => self.commit(node),
            Step::CarryOut { shutdown_lost } => self.carry_out(shutdown_lost),
            Step::Issue => {
                let selector = Selector::Agents(vec![self.id]);
                let send_within = Millis::from_secs(300);
                let kind = CommandKind::Restart;
                self.apply(Change::IssueCommand(IssueCommand::new(kind, selector, None, send_within)));
            }
            Step::Push => self.push(),
            Step::Become(condition) => self.agent.condition = condition,
            Step::Pass(seconds) => self.pass(seconds),
            Step::Calm => self.calm(),
            Step::RaiseLevel => self.apply(Change::RaiseLevel(FeatureLevel::NEWEST)),
        }
    }

    /// Closes the present connection of the agent, if there is one, and opens another.
    fn connect(&mut self, node: u64, lag: u64, notice: bool) {
        if let Some(left) = self.disconnect().filter(|_| notice) {
            self.report(left, Update::Close(CloseCause::Silent));
        }
        let startup_at = LogIndex::new(self.log.control.index().get().saturating_sub(lag));
        self.agent.start_up();
        let to_agent = VecDeque::from([Downward::Ack]);
        self.connections.push(Connection { node, is_acked: false, epoch: None, to_agent, heard: self.agent.number });
        let connection = self.connections.len() - 1;
        self.connected = Some(connection);
        self.report(connection, Update::Open { startup_at, counter: MessageCounter::new(self.agent.number) });
    }

    /// The agent reads one message.
    fn read(&mut self, reply_lost: bool, heard: bool) {
        let Some(connection) = self.connected else { return };
        let reply = match self.connections[connection].to_agent.pop_front() {
            None => return,
            Some(Downward::Ack) => {
                self.connections[connection].is_acked = true;
                // The agent sends this event once. If it is lost, it is not repeated.
                let is_new = !std::mem::replace(&mut self.agent.reported_start, true);
                is_new.then(|| {
                    self.agent.send();
                    (None, Evidence::Started, None)
                })
            }
            Some(Downward::Attempt(attempt)) => self.agent.read(attempt).map(|reply| {
                self.agent.send();
                let evidence = match reply {
                    Reply::Ok => Evidence::Replied,
                    Reply::Err => Evidence::Refused(ShortText::truncated("Connection refused")),
                };
                (Some(attempt.command), evidence, Some(attempt.number))
            }),
            Some(Downward::RequestState(command)) => Some((Some(command), Evidence::State(self.agent.state()), None)),
        };
        if let Some((command, evidence, attempt)) = reply.filter(|_| !reply_lost) {
            self.connections[connection].heard = self.agent.number;
            if heard {
                self.report(connection, Update::Heard { keepalive_at: None });
            }
            self.report(connection, Update::Evidence { command, evidence, attempt });
        }
    }

    fn keep_alive(&mut self) {
        let Some(connection) = self.connected.filter(|connection| self.connections[*connection].is_acked) else {
            return;
        };
        if self.agent.is_free(self.log.now, self.connections[connection].to_agent.iter_mut()) {
            self.connections[connection].heard = self.agent.number;
            self.report(connection, Update::Heard { keepalive_at: Some(self.log.now) });
        }
    }

    /// Pushes files to the agent, unless a command for it is open.
    fn push(&mut self) {
        let record = self.log.control.agents().get(self.id).expect("the agent is registered");
        let epoch = self.connected.and_then(|connection| self.connections[connection].epoch);
        if epoch.is_some_and(|epoch| record.holds(epoch)) && self.log.control.delivery_queue(self.id).is_none() {
            self.agent.take_files();
            self.deferred_until = self.log.now.plus(TAKES_UP_WITHIN);
        }
    }

    /// Executes the first waiting restart of the agent: it sends a shutdown, and a new process starts.
    fn carry_out(&mut self, shutdown_lost: bool) {
        match self.agent.restart() {
            None => return,
            Some(None) => self.figures.for_files += 1,
            Some(Some(command)) => {
                let times = self.carried_out.entry(command).or_default();
                *times += 1;
                assert_eq!(*times, 1, "{command} was executed twice");
                let stage =
                    self.log.control.command(command).expect("the command is stored").deliveries[&self.id].stage;
                self.figures.late += u32::from(stage == Stage::Unproven);
            }
        }
        if let Some(left) =
            self.disconnect().filter(|connection| !shutdown_lost && self.connections[*connection].is_acked)
        {
            self.report(left, Update::Close(CloseCause::Shutdown));
        }
    }

    /// Advances the time. The nodes renew their leases.
    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds.div_ceil(5) {
            let then = self.log.now.plus(Millis::from_secs(5));
            if self.log.now < self.deferred_until && self.deferred_until <= then {
                self.take_up_files();
            }
            self.log.now = then;
            (0..NODES).for_each(|node| _ = self.log.renew(node));
            self.judge();
            let next = self.log.control.sendable(self.id).filter(|_| self.is_deferred);
            if let Some(dispatch) = next.filter(|_| self.log.now >= self.deferred_until) {
                self.queued(&dispatch);
            }
        }
    }

    /// Executes the restart because of group files, and reconnects the agent.
    fn take_up_files(&mut self) {
        while self.agent.has_files() {
            self.carry_out(false);
        }
        if self.connected.is_none() {
            self.connect(0, 0, false);
        }
        let connection = self.connected.expect("the agent is connected");
        while self.connections[connection].epoch.is_none() {
            self.commit(self.connections[connection].node); // and the log has the session
        }
    }

    /// Delivers all pending messages. For a while the agent sends keepalives and does nothing that can wait.
    fn calm(&mut self) {
        for _ in 0..14 {
            self.pass(10);
            self.keep_alive();
            loop {
                let reads = self.connected.is_some_and(|connection| !self.connections[connection].to_agent.is_empty());
                match (0..NODES).find(|node| !self.pending[*node as usize].is_empty()) {
                    Some(node) => self.commit(node),
                    None if reads => self.read(false, false),
                    None if self.connected.is_none() => self.connect(0, 0, false),
                    None => break,
                }
            }
        }
    }

    fn disconnect(&mut self) -> Option<usize> {
        let left = self.connected.take()?;
        self.connections[left].to_agent.clear();
        Some(left)
    }

    fn report(&mut self, connection: usize, update: Update) {
        self.pending[self.connections[connection].node as usize].push_back((connection, update));
    }

    /// Commits the first pending update of a node.
    fn commit(&mut self, node: u64) {
        let Some((connection, update)) = self.pending[node as usize].pop_front() else { return };
        let agent = self.id;
        if let Update::Open { startup_at, counter } = update {
            let peer = ShortText::truncated("127.0.0.1:40000");
            let (version, was_heard, resume, startup_at) = (None, false, None, Some(startup_at));
            let sessions =
                vec![OpenSession { agent, peer, version, was_heard, resume, startup_at, counter: Some(counter) }];
            let (node, generation) = (NodeId::new(node), Generation::new(1));
            let outcome = self.log.apply(Change::OpenSessions(OpenSessions { node, generation, sessions }));
            let Outcome::Sessions(results) = outcome else { panic!("{outcome:?}") };
            match results[0] {
                SessionOutcome::Opened(epoch) => self.connections[connection].epoch = Some(epoch),
                SessionOutcome::Refused(_) => assert_ne!(self.connected, Some(connection), "only old startups fail"),
            }
            return self.judge();
        }
        let Some(epoch) = self.connections[connection].epoch else { return }; // the log refused the session
        self.apply(match update {
            Update::Heard { keepalive_at } => Change::RecordLiveness(RecordLiveness {
                updates: vec![LivenessUpdate { agent, epoch, keepalive_at, info: None, withholds: None }],
                refused: None,
            }),
            Update::Send { command, attempt } => {
                let (attempt, heard) = (Some(attempt), Some(MessageCounter::new(self.connections[connection].heard)));
                Change::MarkSent(MarkSent { sends: vec![Send { agent, epoch, command, attempt, heard }] })
            }
            Update::Evidence { command, evidence, attempt } => {
                Change::Receipts(Receipts { receipts: vec![Receipt { agent, epoch, command, evidence, attempt }] })
            }
            Update::Close(cause) => Change::CloseSessions(CloseSessions {
                closes: vec![CloseSession { agent, epoch, cause, keepalive_at: None }],
            }),
            Update::Open { .. } => unreachable!("handled above"),
        });
    }

    fn apply(&mut self, change: Change) {
        self.log.apply(change);
        self.judge();
    }

    /// Handles the events of the last change, and compares them with the actions of the agent.
    fn judge(&mut self) {
        for event in std::mem::take(&mut self.log.events) {
            match event {
                Event::DeliveryQueued(dispatch) => {
                    let command = self.log.control.command(dispatch.command).expect("the command is stored");
                    let reason = &command.deliveries[&self.id].reason;
                    self.figures.not_received += u32::from(*reason == Some(Reason::NotReceived));
                    self.queued(&dispatch);
                }
                Event::CommandQueued { command } => {
                    if let Some(dispatch) = self.log.control.sendable(self.id).filter(|next| next.command == command) {
                        self.queued(&dispatch);
                    }
                }
                Event::DeliverySent(dispatch) => self.sent(&dispatch),
                Event::StateRequested(dispatch) => self.write(dispatch.epoch, Downward::RequestState(dispatch.command)),
                Event::DeliveryEnded { command, stage: Stage::Confirmed, .. } => {
                    let delivery =
                        &self.log.control.command(command).expect("the command is stored").deliveries[&self.id];
                    let carrier = delivery.coalesced_into.unwrap_or(command);
                    assert!(self.carried_out.contains_key(&carrier), "{carrier} was not executed: {delivery:?}");
                    self.figures.confirmed += 1;
                    self.figures.confirmed_by_execd += u32::from(delivery.fallback_reason.is_some());
                }
                _ => {}
            }
        }
    }

    fn queued(&mut self, dispatch: &Dispatch) {
        self.is_deferred = self.log.now < self.deferred_until;
        if !self.is_deferred {
            let Dispatch { epoch, command, attempt, .. } = *dispatch;
            self.report(self.connection(epoch), Update::Send { command, attempt });
        }
    }

    fn sent(&mut self, dispatch: &Dispatch) {
        let Dispatch { epoch, command, attempt, format, .. } = *dispatch;
        if format.is_execd() {
            let delivery = &self.log.control.command(command).expect("the command is stored").deliveries[&self.id];
            match &delivery.fallback_reason {
                Some(Reason::NoEvidence) => self.figures.without_evidence += 1,
                Some(_) => self.figures.after_refusal += 1,
                None => panic!("no reason for sending {command} to execd"),
            }
        }
        self.write(epoch, Downward::Attempt(Attempt::new(command, attempt, format)));
    }

    fn connection(&self, epoch: Epoch) -> usize {
        self.connections
            .iter()
            .position(|connection| connection.epoch == Some(epoch))
            .expect("a session has a connection")
    }

    /// Writes a message. If the agent has left the connection, the message is lost, and its node may not know this.
    fn write(&mut self, epoch: Epoch, message: Downward) {
        let connection = self.connection(epoch);
        if self.connected == Some(connection) {
            self.connections[connection].to_agent.push_back(message);
        }
    }
}

/// `World` checks both properties during the test.
#[test]
#[ignore = "slow"]
fn confirmed_restart_was_executed_and_none_runs_twice() {
    let mut figures = Figures::default();
    for_each_case(100, with_levels(proptest::collection::vec(step(), 1..400), Step::RaiseLevel), |(level, steps)| {
        let mut world = World::new(level, figures);
        steps.iter().for_each(|step| world.take(step));
        figures = world.figures;
    });
    let Figures { confirmed, after_refusal, without_evidence, confirmed_by_execd, late, for_files, not_received } =
        figures;
    let counts = [confirmed, after_refusal, without_evidence, confirmed_by_execd, late, for_files, not_received];
    assert_reached(!counts.contains(&0), figures);
}
