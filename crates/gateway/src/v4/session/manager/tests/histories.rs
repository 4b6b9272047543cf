//! Tests of the session manager with random histories.
//!
//! Batches, outcomes and events are late, fail or are lost. Meanwhile connections open and close, receive commands and
//! files, and report what they have written.

mod connections;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::env;

use connections::Wires;
use muster_control::{
    ActiveResponse, CloseCause, CloseSession, CloseSessions, DeliveryQueue, EnrollAgents, OperatingSystem, Session,
    Shared, key_hash,
};
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;

use super::triggered_responses::triggered;
use super::*;

/// The agents:
///
/// - The first reloads after a push.
/// - The second uses the text format for execd, and restarts after a push.
/// - The third restarts after a push because of its platform.
const KINDS: [(&str, &str); AGENTS] =
    [("Wazuh v4.14.7", "debian"), ("Wazuh v4.1.5", "debian"), ("Wazuh v4.14.7", "windows")];

const AGENTS: usize = 3;

/// One step of a history.
#[derive(Clone, Copy, Debug)]
enum Step {
    Connect(usize),
    /// A startup with the agent's previous key arrives. The connection has read it before the key was replaced.
    ConnectLate(usize),
    /// The agent is removed, and its id is inserted again with another key.
    Reinsert(usize),
    /// The agent moves to another node, stops there, and enrolls again.
    NewKey(usize),
    Say(usize, AgentMessage),
    OpenElsewhere(usize),
    Issue(usize, CommandKind),
    /// A rule triggers an active response.
    Trigger(usize),
    /// An open connection of the agent writes everything that it was given, pushes included.
    Write(usize),
    /// An open connection of the agent closes.
    Break {
        agent: usize,
        in_the_middle: bool,
    },
    Put(u8),
    /// The session manager checks the group files of agents that are due.
    CheckFiles,
    /// A batch is proposed and applied. Its outcome and its events are still pending.
    Apply(usize),
    /// A batch is proposed, but not applied.
    Fail(usize),
    /// The oldest outcome arrives.
    Outcome,
    /// The oldest events arrive.
    Events,
    /// All pending events are lost.
    Jump,
    LeaseLapses,
    /// This number of seconds passes.
    Pass(u64),
    Interval,
    Sweep,
    /// All waiting updates are committed, and their outcomes and events arrive.
    Quiesce,
    /// A restart is ordered, and the agent refuses all messages for a while.
    Refuse(usize),
    /// The leader raises the feature level to the newest one.
    RaiseLevel,
}

/// Message from an agent. Evidence refers to the delivery in progress.
#[derive(Clone, Copy, Debug)]
enum AgentMessage {
    Active,
    Started,
    Replied,
    Refused,
    State,
    Shutdown,
    Keepalive,
    /// A keepalive with agent info. The value says whether the agent has the files that it should have.
    Report {
        has_files: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let agent = || 0..AGENTS;
    let message = prop_oneof![
        1 => Just(AgentMessage::Active),
        1 => Just(AgentMessage::Started),
        1 => Just(AgentMessage::Replied),
        1 => Just(AgentMessage::Refused),
        1 => Just(AgentMessage::State),
        1 => Just(AgentMessage::Shutdown),
        2 => Just(AgentMessage::Keepalive),
        10 => proptest::bool::weighted(0.3).prop_map(|has_files| AgentMessage::Report { has_files }),
    ];
    let kind = prop_oneof![
        2 => Just(CommandKind::Restart),
        1 => Just(CommandKind::Reconnect),
        2 => Just(CommandKind::ActiveResponse),
    ];
    prop_oneof![
        4 => agent().prop_map(Step::Connect),
        12 => (agent(), message).prop_map(|(agent, message)| Step::Say(agent, message)),
        1 => agent().prop_map(Step::OpenElsewhere),
        1 => prop_oneof![agent().prop_map(Step::Reinsert), agent().prop_map(Step::NewKey)],
        2 => agent().prop_map(Step::ConnectLate),
        4 => (agent(), kind).prop_map(|(agent, kind)| Step::Issue(agent, kind)),
        4 => agent().prop_map(Step::Trigger),
        3 => agent().prop_map(Step::Write),
        2 => (agent(), any::<bool>()).prop_map(|(agent, in_the_middle)| Step::Break { agent, in_the_middle }),
        2 => (0..3_u8).prop_map(Step::Put),
        4 => Just(Step::CheckFiles),
        10 => (0..UpdateKind::ALL.len()).prop_map(Step::Apply),
        1 => (0..UpdateKind::ALL.len()).prop_map(Step::Fail),
        6 => Just(Step::Outcome),
        6 => Just(Step::Events),
        1 => Just(Step::Jump),
        1 => Just(Step::LeaseLapses),
        2 => (1..20_u64).prop_map(Step::Pass),
        1 => Just(Step::Interval),
        2 => Just(Step::Sweep),
        8 => Just(Step::Quiesce),
        1 => agent().prop_map(Step::Refuse),
    ]
}

/// Returns the first level of a history, and its steps. A quarter of the histories start at the floor, and are
/// upgraded at a random place.
fn history() -> impl Strategy<Value = (FeatureLevel, Vec<Step>)> {
    let level = prop_oneof![3 => Just(FeatureLevel::NEWEST), 1 => Just(FeatureLevel::OLDEST_LIVE)];
    (level, proptest::collection::vec(step(), 1..150), any::<Index>()).prop_map(|(level, mut steps, place)| {
        if level < FeatureLevel::NEWEST {
            steps.insert(place.index(steps.len() + 1), Step::RaiseLevel);
        }
        (level, steps)
    })
}

/// A test in which the session manager receives outcomes and events late.
struct History {
    scenario: Scenario,
    agents: Vec<AgentId>,
    outcomes: VecDeque<(Batch, LogIndex, Outcome)>,
    events: VecDeque<Vec<Event>>,
    wires: Wires,
}

impl History {
    fn new(level: FeatureLevel) -> Self {
        let mut scenario = Scenario { answers_probes: false, ..Scenario::at_level(level) };
        let agents = (0..AGENTS).map(|_| scenario.enroll()).collect();
        let (outcomes, events) = (VecDeque::new(), VecDeque::new());
        Self { scenario, agents, outcomes, events, wires: Wires::default() }
    }

    fn apply(&mut self, change: Change) -> (LogIndex, Outcome) {
        let applied = self.scenario.apply_unseen(change);
        for event in &applied.events {
            match event {
                Event::DeliverySent(dispatch) | Event::ResponsePermitted(dispatch) => self.wires.granted(dispatch),
                Event::AgentEnrolled { agent } | Event::KeyReplaced { agent } => {
                    self.wires.key_given(*agent, applied.index);
                }
                _ => {}
            }
        }
        self.events.push_back(applied.events);
        (applied.index, applied.outcome)
    }

    fn take(&mut self, step: Step) {
        self.run(step);
        self.scenario.manager.send_responses(self.scenario.now); // as the driver does after each input
        self.wires.check(&self.scenario, self.agents[0]);
        self.what_ended_as_written_was_written();
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Connect(agent) => {
                // The driver handles the end of a key before a connection with the next one.
                let ends_key = |event: &Event| matches!(event, Event::AgentRemoved { .. } | Event::KeyReplaced { .. });
                while self.events.iter().flatten().any(ends_key) {
                    self.take(Step::Events);
                }
                let at = self.scenario.control.index();
                self.wires.connect(&mut self.scenario, self.agents[agent], at);
            }
            Step::ConnectLate(agent) => self.wires.connect_late(&mut self.scenario, self.agents[agent]),
            Step::Reinsert(agent) => self.reinsert(self.agents[agent]),
            Step::NewKey(agent) => self.enroll_again(self.agents[agent]),
            Step::Say(agent, message) => {
                if self.scenario.connections.contains_key(&self.agents[agent]) {
                    self.say(agent, message);
                }
            }
            Step::OpenElsewhere(agent) => {
                let open = elsewhere(self.agents[agent], self.scenario.control.index());
                self.apply(open);
            }
            Step::Issue(agent, kind) => self.issue(self.agents[agent], kind),
            Step::Trigger(agent) => {
                let agent = self.agents[agent];
                let (index, _) = self.apply(triggered(&[agent]));
                self.wires.issued(CommandId::new(index.get()), agent, self.scenario.now);
            }
            Step::Write(agent) => self.wires.write(&mut self.scenario, self.agents[agent]),
            Step::Break { agent, in_the_middle } => {
                self.wires.end(&mut self.scenario, self.agents[agent], in_the_middle);
            }
            Step::Put(content) => self.scenario.put(&format!("<agent_config{content}/>")),
            Step::CheckFiles => self.scenario.check_group_files(),
            Step::Apply(kind) => self.propose_batch(UpdateKind::ALL[kind]),
            Step::Fail(kind) if !self.is_out(UpdateKind::ALL[kind]) => {
                if let Some(batch) = self.scenario.take(UpdateKind::ALL[kind]) {
                    self.scenario.manager.failed(batch);
                }
            }
            Step::Fail(_) => {}
            Step::Outcome => {
                if let Some((batch, index, outcome)) = self.outcomes.pop_front() {
                    self.scenario.manager.settled(batch, index, outcome, &self.scenario.control);
                }
            }
            Step::Events => {
                if let Some(events) = self.events.pop_front() {
                    self.scenario.manager.applied(&events, &self.scenario.control);
                }
            }
            Step::Jump => {
                self.events.clear();
                self.scenario.manager.jumped(&self.scenario.control);
            }
            Step::LeaseLapses => self.pass(LEASE),
            Step::Pass(seconds) => {
                for _ in 0..seconds.div_ceil(5) {
                    self.pass(Millis::from_secs(5));
                }
            }
            Step::Interval => self.wires.coverage.withheld += self.scenario.end_interval().len() as u32,
            Step::Sweep => self.scenario.sweep(self.scenario.now),
            Step::Quiesce => self.quiesce(),
            Step::RaiseLevel => _ = self.apply(Change::RaiseLevel(FeatureLevel::NEWEST)),
            Step::Refuse(agent) => {
                self.take(Step::Issue(agent, CommandKind::Restart));
                for _ in 0..5 {
                    self.quiesce();
                    self.take(Step::Write(agent)); // the reply to the probe
                    self.quiesce();
                    self.take(Step::Say(agent, AgentMessage::Refused));
                    self.take(Step::Pass(5));
                }
            }
        }
    }

    /// Advances the time, after which both nodes renew their leases.
    fn pass(&mut self, duration: Millis) {
        self.scenario.timestamp = self.scenario.timestamp.plus(duration);
        self.scenario.now += Duration::from_millis(duration.get());
        for node in [HERE, ELSEWHERE] {
            self.apply(renewal(node));
        }
    }

    fn issue(&mut self, agent: AgentId, kind: CommandKind) {
        let active_response = (kind == CommandKind::ActiveResponse).then(|| {
            let command = "!firewall-drop".parse().unwrap();
            Shared::new(ActiveResponse { command, arguments: Vec::new(), alert: None })
        });
        let issue = IssueCommand::new(kind, Selector::Agents(vec![agent]), None, Millis::from_secs(60));
        let (_, outcome) = self.apply(Change::IssueCommand(IssueCommand { active_response, ..issue }));
        if let Outcome::Issued(issued) = outcome {
            self.wires.issued(issued.command, agent, self.scenario.now);
        }
    }

    /// Returns a registration with the name of an agent and a new key.
    fn with_new_key(&self, agent: AgentId) -> EnrollAgent {
        let key = format!("key-{}", self.scenario.control.index().get());
        EnrollAgent::new(self.scenario.agent(agent).name.clone(), key.parse().unwrap())
    }

    fn reinsert(&mut self, agent: AgentId) {
        let again = EnrollAgent { id: Some(agent), ..self.with_new_key(agent) };
        let agents = AgentSet::Only(vec![agent]);
        self.apply(Change::RemoveAgents(RemoveAgents {
            agents,
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        }));
        self.apply(Change::EnrollAgent(again));
    }

    fn enroll_again(&mut self, agent: AgentId) {
        self.apply(elsewhere(agent, self.scenario.control.index()));
        let record = self.scenario.agent(agent);
        let hash = key_hash(&agent.to_string(), record.name.as_str(), &record.key.to_string());
        let closes = vec![CloseSession { agent, epoch: record.epoch, cause: CloseCause::Shutdown, keepalive_at: None }];
        let (key_hash, keeps_registration) = (Some(ShortText::truncated(&hash)), Some(true));
        let enrollments = vec![EnrollAgent { key_hash, keeps_registration, ..self.with_new_key(agent) }];
        self.apply(Change::CloseSessions(CloseSessions { closes }));
        self.apply(Change::EnrollAgents(EnrollAgents { enrollments }));
    }

    fn is_out(&self, kind: UpdateKind) -> bool {
        self.outcomes.iter().any(|(batch, ..)| batch.kind == kind)
    }

    fn propose_batch(&mut self, kind: UpdateKind) {
        if self.is_out(kind) {
            return;
        }
        if let Some(batch) = self.scenario.take(kind) {
            let before = self.sessions_elsewhere();
            let (index, outcome) = self.apply(batch.change.clone());
            let is_harmless = kind == UpdateKind::Open || self.sessions_elsewhere() == before;
            assert!(is_harmless, "a late update changed a session of another node: {:?}", batch.change);
            self.outcomes.push_back((batch, index, outcome));
        }
    }

    fn sessions_elsewhere(&self) -> Vec<Shared<Session>> {
        let sessions = self.agents.iter().filter_map(|agent| self.scenario.agent(*agent).session.clone());
        sessions.filter(|session| session.node == ELSEWHERE).collect()
    }

    fn say(&mut self, agent: usize, message: AgentMessage) {
        let (id, (version, platform)) = (self.agents[agent], KINDS[agent]);
        let head = self.scenario.control.delivery_queue(id).and_then(DeliveryQueue::head);
        let (command, attempt) = head.map_or((CommandId::new(1), 1), |head| (head.command, head.attempts()));
        let message = match message {
            AgentMessage::Active => SessionMessage::Active,
            AgentMessage::Started => STARTED,
            AgentMessage::Replied => SessionMessage::Replied(command, attempt),
            AgentMessage::Refused => {
                SessionMessage::Refused(command, attempt, ShortText::truncated("Connection refused"))
            }
            AgentMessage::State => SessionMessage::State(state(self.scenario.control.index(), 200, 2)),
            AgentMessage::Shutdown => SessionMessage::Shutdown,
            AgentMessage::Keepalive => SessionMessage::Keepalive { at: self.scenario.timestamp, info: None },
            AgentMessage::Report { has_files } => {
                let bundle = self.scenario.control.bundle(&self.scenario.agent(id).groups).filter(|_| has_files);
                let checksum = bundle.map_or("x".to_owned(), |bundle| bundle.checksum().to_string());
                let platform = Some(ShortText::truncated(platform));
                let info = AgentInfo {
                    version: Some(ShortText::truncated(version)),
                    os: Shared::new(OperatingSystem { platform, ..OperatingSystem::default() }),
                    merged_sum: Some(ShortText::truncated(&checksum)),
                    ..AgentInfo::default()
                };
                SessionMessage::Keepalive { at: self.scenario.timestamp, info: Some(Box::new(info)) }
            }
        };
        self.scenario.say(id, message);
    }

    /// Runs until nothing is pending, deferred commands included.
    fn settle(&mut self) {
        for _ in 0..3 {
            self.run_until_idle();
            self.scenario.now += settings().push_settle;
            self.take(Step::Sweep);
        }
        self.run_until_idle();
    }

    fn run_until_idle(&mut self) {
        loop {
            self.quiesce();
            self.take(Step::CheckFiles);
            if self.wires.run_until_idle(&mut self.scenario) {
                return;
            }
        }
    }

    fn quiesce(&mut self) {
        for _ in 0..500 {
            (0..UpdateKind::ALL.len()).for_each(|kind| self.take(Step::Apply(kind)));
            [Step::Outcome, Step::Events].into_iter().for_each(|step| self.take(step));
            let waits = UpdateKind::ALL.into_iter().any(|kind| self.scenario.manager.has_waiting(kind));
            if !waits && self.outcomes.is_empty() && self.events.is_empty() {
                return;
            }
        }
        panic!("the session manager always has more to do");
    }

    /// A delivery that agents do not answer ended as written only if its connection reported this.
    fn what_ended_as_written_was_written(&self) {
        for command in self.scenario.control.commands() {
            for (agent, delivery) in command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Written)
            {
                let is_written = self.wires.is_written(*agent, command.head.id, delivery.attempts);
                assert!(is_written, "command {} of agent {agent}: {delivery:?}", command.head.id);
            }
        }
    }

    /// If nothing is pending, deliveries that a connection reported as written have ended.
    fn at_rest_what_was_written_has_ended(&self) {
        for (agent, command, _) in self.wires.written() {
            let stage = self.scenario.stage(agent, command);
            assert!(stage.is_final(), "command {command} of agent {agent} was written and is {stage:?}");
        }
    }

    /// If nothing is pending, each delivery that counts as sent was given to a connection, which did not return it.
    fn at_rest_what_was_to_be_sent_was_written_or_given_back(&self) {
        for agent in &self.agents {
            let head = self
                .scenario
                .control
                .delivery_queue(*agent)
                .and_then(DeliveryQueue::head)
                .filter(|head| head.sent().is_some());
            if let Some(head) = head {
                let is_with_it = self.wires.has_taken(*agent, head.command, head.attempts());
                assert!(is_with_it, "command {} of agent {agent} counts as sent", head.command);
            }
        }
    }

    /// If nothing is pending, each permit for a triggered response was given to a connection, which did not return it.
    /// None waits for an agent that is connected.
    fn at_rest_triggered_responses_were_sent(&self) {
        let permits = self.agents.iter().flat_map(|agent| self.scenario.control.responses_of(*agent));
        for permit in permits.filter(|permit| permit.node == HERE) {
            let is_with_it = self.wires.has_taken(permit.agent, permit.command, permit.attempt);
            assert!(is_with_it, "{permit:?} was not used");
        }
        for command in self.scenario.control.commands().filter(|command| command.head.triggered().is_some()) {
            for (agent, delivery) in &command.deliveries {
                let connection = self.scenario.manager.agents.get(agent).and_then(|local| local.connection.as_ref());
                assert!(delivery.stage != Stage::Queued || connection.is_none(), "agent {agent}: {delivery:?}");
            }
        }
    }

    /// If nothing is pending, each open connection has the agent's session, and no delivery that could be sent waits.
    fn at_rest_connections_and_sessions_agree(&self) {
        assert!(self.scenario.manager.is_settled());
        for agent in &self.agents {
            let record = self.scenario.agent(*agent);
            let connection = self.scenario.manager.agents.get(agent).and_then(|local| local.connection.as_ref());
            let here = record.session.as_ref().filter(|session| session.node == HERE).map(|session| session.epoch);
            if let Some(connection) = connection {
                assert_eq!(connection.epoch, here, "the open connection of agent {agent} and its session");
                assert!(connection.epoch.is_some(), "agent {agent} is connected without a session");
                assert!(self.wires.has_present_key(connection.id), "agent {agent} is connected with a replaced key");
                let waiting = self.scenario.control.queued_on(HERE).find(|dispatch| dispatch.agent == *agent);
                assert_eq!(waiting, None, "a delivery waits although its agent is connected");
            }
        }
    }
}

fn run_steps(level: FeatureLevel, steps: impl IntoIterator<Item = Step>) -> History {
    let mut history = History::new(level);
    steps.into_iter().for_each(|step| history.take(step));
    history.settle();
    history.at_rest_connections_and_sessions_agree();
    history.at_rest_what_was_to_be_sent_was_written_or_given_back();
    history.at_rest_what_was_written_has_ended();
    history.at_rest_triggered_responses_were_sent();
    history
}

/// Every run checks the same cases. `make seeds` sets other seeds, whose cases may miss a kind of event.
#[test]
#[ignore = "slow"]
fn random_histories_converge() {
    let coverage = RefCell::new(connections::Coverage::default());
    let config = ProptestConfig { cases: 250, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() };
    proptest!(config, |((level, steps) in history())| {
        let history = run_steps(level, steps);
        coverage.borrow_mut().add(history.wires.coverage);
    });
    let (coverage, has_other_seed) = (coverage.into_inner(), env::var_os("PROPTEST_RNG_SEED").is_some());
    assert!(coverage.is_complete() || has_other_seed, "the cases miss a kind of event: {coverage:?}");
}

#[test]
fn regression_histories_converge() {
    use Step::{Apply, Break, Connect, Events, Issue, Jump, LeaseLapses, Outcome, Say};
    let end = Break { agent: 0, in_the_middle: false };
    let restart = |agent| Issue(agent, CommandKind::Restart);
    let spoke = Say(0, AgentMessage::Active);
    for level in [FeatureLevel::OLDEST_LIVE, FeatureLevel::NEWEST] {
        run_steps(level, [Connect(1), Apply(0), Say(1, AgentMessage::Started), Events, Connect(1)]);
        run_steps(level, [Connect(2), Say(2, AgentMessage::Shutdown), Apply(0), restart(2), Connect(2), LeaseLapses]);
        run_steps(level, [Connect(0), Apply(0), Outcome, spoke, Apply(3), restart(0), Jump, Connect(0), end, end]);
    }
}

/// The agent reports the pushed files and restarts. A sweep runs before it is back.
#[test]
fn command_waits_for_a_push_across_a_restart() {
    use Step::{CheckFiles, Connect, Issue, Quiesce, Say, Sweep};
    let report = |has_files| [Say(2, AgentMessage::Report { has_files }), Quiesce, CheckFiles];
    let order = [Connect(2), Issue(2, CommandKind::ActiveResponse)];
    let restart = [Say(2, AgentMessage::Shutdown), Quiesce, Sweep, Connect(2)];
    run_steps(FeatureLevel::NEWEST, [&[Connect(2)][..], &report(false), &order, &report(true), &restart].concat());
}
