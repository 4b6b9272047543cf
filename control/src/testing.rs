//! A sequence of changes with its own clock, for the tests of this crate.

use std::sync::Arc;

use proptest::test_runner::{Config, RngSeed};

use crate::agent::{Agent, AgentInfo, PerAgent};
use crate::base::{
    AgentId, AgentSet, ChangeId, CommandId, Epoch, FeatureLevel, Generation, LogIndex, MessageCounter, Millis, NodeId,
    PolicyId, Refusal, RoleId, Selector, Shared, ShortText, Timestamp, UserId,
};
use crate::cluster::{InitializeCluster, NewUser, RenewLease};
use crate::command::{
    ActiveResponse, CommandKind, ControlRollout, Delivery, DeliveryQueue, DeliveryQueueItem, Evidence, IssueCommand,
    Issued, MarkSent, Offline, Probe, Receipt, Receipts, RollOut, RolloutAction, RolloutPlan, Send,
};
use crate::control::Control;
use crate::enrollment::{EnrollAgent, RemoveAgents};
use crate::log::{Change, Dispatch, Entry, Event, Outcome};
use crate::security::{
    ApiKeyChange, ApiKeyHash, ApiKeyId, ApiKeyLabel, Author, KeyGrant, KeyGrants, NewApiKey, PerObject, PolicyBody,
    SecurityChange, SecurityObject, SigningKey,
};
use crate::session::{
    CloseCause, CloseSession, CloseSessions, LivenessUpdate, OpenSession, OpenSessions, Poll, PollKind, RecordLiveness,
    RecordPolls, SessionOutcome,
};
use crate::snapshot::{RecordDecoder, Restore};

#[derive(Clone)]
pub(crate) struct Script {
    pub(crate) control: Control,
    pub(crate) lease: Millis,
    /// Events of the last change.
    pub(crate) events: Vec<Event>,
    pub(crate) now: Timestamp,
    generations: [u64; 10],
    names: u32,
}

/// "Agent started" of a process that is newer than the probe of [`Script::send`].
pub(crate) const STARTED: Evidence = Evidence::ProcessStarted(MessageCounter::new(200));

pub(crate) fn node(number: u64) -> NodeId {
    NodeId::new(number)
}

/// Returns the settings of a slow random test: the same cases in every run. `make seeds` sets other seeds.
pub(crate) fn fixed_cases(cases: u32) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(1), ..Config::default() }
}

/// Returns a registration that replaces no other agent.
pub(crate) fn enrollment(name: &str) -> EnrollAgent {
    EnrollAgent::new(name.parse().expect("a valid agent name"), "00".repeat(32).parse().expect("a valid key"))
}

impl Control {
    /// Encodes the state as a snapshot, and restores it as a node does.
    pub(crate) fn restored(&self) -> Self {
        let (mut decoder, mut restore) = (RecordDecoder::default(), Restore::new());
        for record in self.records() {
            restore.push(decoder.decode(&record.to_bytes()).expect("just encoded")).expect("in order");
        }
        decoder.finish(restore).expect("complete")
    }
}

impl Script {
    /// Returns a script with the rules of the newest feature level.
    pub(crate) fn new() -> Self {
        Self::at_level(FeatureLevel::NEWEST)
    }

    /// Returns a script for a test of the rules of an older level.
    pub(crate) fn at_level(level: FeatureLevel) -> Self {
        Self::starting(level, Timestamp::from_millis(1_700_000_000_000))
    }

    /// Returns a script whose clock starts at this time.
    pub(crate) fn starting(level: FeatureLevel, now: Timestamp) -> Self {
        Self {
            control: Control::at_level(level, now),
            lease: Millis::from_secs(10),
            events: Vec::new(),
            now,
            generations: [1; 10],
            names: 0,
        }
    }

    /// Returns a script whose cluster has the user `wazuh`.
    pub(crate) fn initialized() -> Self {
        Self::new().with_first_user()
    }

    /// Creates the user `wazuh`.
    pub(crate) fn with_first_user(mut self) -> Self {
        let user = NewUser {
            name: "wazuh".parse().expect("a user name"),
            password_hash: "$argon2id$".parse().expect("a short text"),
        };
        let initialize = InitializeCluster { users: vec![user], signing_key: SigningKey { pkcs8: vec![1] } };
        assert_eq!(self.apply(Change::InitializeCluster(initialize)), Outcome::Done);
        self
    }

    /// Raises the feature level. A level never falls, so a test of an upgrade must start with [`Script::at_level`].
    #[track_caller]
    pub(crate) fn upgrade(&mut self, level: FeatureLevel) {
        self.apply(Change::RaiseLevel(level));
        assert_eq!(self.control.feature_level(), level, "the script was above this level already");
    }

    /// Returns an author with a token that is issued now.
    pub(crate) fn author(&self, name: &str) -> Author {
        let user = name.parse().expect("a user name");
        let (token_issued_at, key_set_at) = (self.control.clock(), self.control.signing_key_set_at());
        Author { user, token_issued_at, run_as: None, key_set_at, api_key: None }
    }

    /// Applies a change of a user, with a token of the next second.
    pub(crate) fn apply_by(&mut self, name: &str, change: Change) -> Outcome {
        self.pass(1_000);
        let author = self.author(name);
        self.apply(change.with_author(author))
    }

    /// Returns a new API key for one day. Each grant has actions and resources.
    pub(crate) fn new_api_key(&self, grants: &[(&[&str], &[&str])]) -> NewApiKey {
        let texts = |texts: &[&str]| texts.iter().map(|text| ShortText::truncated(text)).collect();
        let grants =
            grants.iter().map(|(actions, resources)| KeyGrant { actions: texts(actions), resources: texts(resources) });
        let number = self.control.index().get();
        let label = ApiKeyLabel { id: ApiKeyId::new(number), name: format!("key-{number}").parse().expect("a name") };
        NewApiKey {
            label,
            hash: ApiKeyHash::of(&[1; 32]),
            grants: KeyGrants(grants.collect()),
            lifetime: Millis::from_secs(86_400),
        }
    }

    /// Creates an API key of a user, and returns the author of its changes.
    pub(crate) fn api_key(&mut self, user: &str, grants: &[(&[&str], &[&str])]) -> Author {
        let new = self.new_api_key(grants);
        let api_key = Some(new.label.clone());
        assert_eq!(self.apply_by(user, Change::ApiKey(ApiKeyChange::Create(new))), Outcome::Done);
        Author { api_key, ..self.author(user) }
    }

    /// Applies a change of users or permissions as `wazuh`.
    pub(crate) fn secure(&mut self, change: SecurityChange) -> Result<PerObject, Refusal> {
        self.secure_by("wazuh", change)
    }

    pub(crate) fn secure_by(&mut self, name: &str, change: SecurityChange) -> Result<PerObject, Refusal> {
        match self.apply_by(name, Change::Security(change)) {
            Outcome::Security(result) => Ok(result),
            Outcome::Refused(refusal) => Err(refusal),
            other => panic!("unexpected outcome: {other:?}"),
        }
    }

    pub(crate) fn user(&mut self, name: &str) -> UserId {
        let (name, hash) = (name.parse().expect("a user name"), "$argon2id$".parse().expect("a short text"));
        match &self.secure(SecurityChange::CreateUser(name, hash)).expect("a new user").done[..] {
            [SecurityObject::User { id, .. }] => *id,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn role(&mut self, name: &str) -> RoleId {
        let name = name.parse().expect("a name");
        match &self.secure(SecurityChange::CreateRole(name)).expect("a new role").done[..] {
            [SecurityObject::Role { id, .. }] => *id,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn policy(&mut self, name: &str, effect: &str, actions: &[&str], resources: &[&str]) -> PolicyId {
        let labels = |texts: &[&str]| texts.iter().map(|text| ShortText::truncated(text)).collect();
        let body =
            PolicyBody { actions: labels(actions), resources: labels(resources), effect: ShortText::truncated(effect) };
        let name = name.parse().expect("a name");
        match &self.secure(SecurityChange::CreatePolicy(name, body)).expect("a new policy").done[..] {
            [SecurityObject::Policy { id, .. }] => *id,
            other => panic!("{other:?}"),
        }
    }

    /// Creates a user with one role. The role has one policy for each effect with its actions and resources.
    pub(crate) fn user_with(&mut self, name: &str, policies: &[(&str, &[&str], &[&str])]) -> UserId {
        let (user, role) = (self.user(name), self.role(name));
        for (number, (effect, actions, resources)) in policies.iter().enumerate() {
            let policy = self.policy(&format!("{name}-{number}"), effect, actions, resources);
            self.secure(SecurityChange::LinkPolicies(role, vec![policy], None)).expect("a new link");
        }
        self.secure(SecurityChange::LinkRoles(user, vec![role], None)).expect("a new link");
        user
    }

    pub(crate) fn apply(&mut self, change: Change) -> Outcome {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&self.control.index().next().get().to_be_bytes());
        self.apply_as(ChangeId::new(id), change)
    }

    pub(crate) fn apply_as(&mut self, change_id: ChangeId, change: Change) -> Outcome {
        let index = LogIndex::new(self.control.index().get() + 1);
        let bytes = change.to_bytes();
        let change = Change::from_bytes(&bytes).expect("just encoded");
        let retried = Change::bytes_without_author(&bytes).expect("just encoded");
        let fingerprint = retried.iter().fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(u32::from(*byte)));
        let applied = self.control.apply(&Entry { index, timestamp: self.now, change_id, fingerprint, change });
        self.events = applied.events;
        applied.outcome
    }

    /// Advances the clock and applies a tick.
    pub(crate) fn pass(&mut self, millis: u64) {
        self.pass_unnoticed(millis);
        self.apply(Change::Tick);
    }

    /// Advances the clock with a tick every hour, so that it does not jump.
    pub(crate) fn run(&mut self, millis: u64) {
        const HOUR: u64 = 3_600_000;
        (0..millis / HOUR).for_each(|_| self.pass(HOUR));
        self.pass(millis % HOUR);
    }

    /// Advances the clock without a tick.
    pub(crate) fn pass_unnoticed(&mut self, millis: u64) {
        self.now = self.now.plus(Millis::new(millis));
    }

    /// Advances the clock, and renews all leases in time.
    pub(crate) fn keep_leases(&mut self, millis: u64) {
        let step = self.lease.get() / 2;
        let mut left = millis;
        while left > 0 {
            self.pass(left.min(step));
            left -= left.min(step);
            let check_lease: Vec<_> =
                self.control.nodes().filter(|node| node.lease_until.is_some()).map(|node| node.id.get()).collect();
            check_lease.into_iter().for_each(|number| self.node(number));
        }
    }

    pub(crate) fn renewal(&self, number: u64) -> Change {
        Change::RenewLease(RenewLease {
            node: node(number),
            name: format!("node-{number}").parse().expect("a valid node name"),
            generation: self.generation(number),
            lease: self.lease,
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        })
    }

    pub(crate) fn node(&mut self, number: u64) {
        let renewal = self.renewal(number);
        assert_eq!(self.apply(renewal), Outcome::Done);
    }

    pub(crate) fn restart_node(&mut self, number: u64) {
        self.generations[number as usize] += 1;
        self.node(number);
    }

    pub(crate) fn generation(&self, number: u64) -> Generation {
        Generation::new(self.generations[number as usize])
    }

    pub(crate) fn enroll(&mut self) -> AgentId {
        self.names += 1;
        let enrollment = enrollment(&format!("agent-{}", self.names));
        match self.apply(Change::EnrollAgent(enrollment)) {
            Outcome::Enrolled(enrolled) => enrolled.agent,
            other => panic!("not enrolled: {other:?}"),
        }
    }

    pub(crate) fn remove(&mut self, agent: AgentId) {
        let remove = RemoveAgents {
            agents: AgentSet::Only(vec![agent]),
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        };
        let done = PerAgent { done: vec![agent], ..PerAgent::default() };
        assert_eq!(self.apply(Change::RemoveAgents(remove)), Outcome::Agents(done));
    }

    pub(crate) fn open_under(&self, agent: AgentId, number: u64, generation: u64) -> Change {
        let peer = ShortText::truncated("127.0.0.1:40000");
        Change::OpenSessions(OpenSessions {
            node: node(number),
            generation: Generation::new(generation),
            sessions: vec![OpenSession {
                agent,
                peer,
                version: None,
                was_heard: false,
                resume: None,
                startup_at: Some(self.control.index()),
                counter: None,
            }],
        })
    }

    fn open_with(&mut self, agent: AgentId, number: u64, resume: Option<Epoch>) -> SessionOutcome {
        let Change::OpenSessions(mut open) = self.open_under(agent, number, self.generation(number).get()) else {
            unreachable!("`open_under` returns this variant")
        };
        open.sessions[0].resume = resume;
        open.sessions[0].was_heard = resume.is_some();
        match self.apply(Change::OpenSessions(open)) {
            Outcome::Sessions(results) => results[0].clone(),
            Outcome::Refused(refusal) => SessionOutcome::Refused(refusal),
            other => panic!("unexpected outcome: {other:?}"),
        }
    }

    pub(crate) fn open(&mut self, agent: AgentId, number: u64) -> SessionOutcome {
        self.open_with(agent, number, None)
    }

    pub(crate) fn resume(&mut self, agent: AgentId, number: u64, epoch: Epoch) -> SessionOutcome {
        self.open_with(agent, number, Some(epoch))
    }

    pub(crate) fn opened(&mut self, agent: AgentId, number: u64) -> Epoch {
        match self.open(agent, number) {
            SessionOutcome::Opened(epoch) => epoch,
            SessionOutcome::Refused(refusal) => panic!("not opened: {refusal}"),
        }
    }

    pub(crate) fn keepalive(&mut self, agent: AgentId, epoch: Epoch) -> Result<(), Refusal> {
        self.record_liveness(LivenessUpdate { agent, epoch, keepalive_at: Some(self.now), info: None, withholds: None })
    }

    pub(crate) fn record_liveness(&mut self, liveness: LivenessUpdate) -> Result<(), Refusal> {
        single(self.apply(Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None })))
    }

    /// Records a request without a connection.
    pub(crate) fn polled(&mut self, poll: Poll) -> Result<(), Refusal> {
        single(self.apply(Change::RecordPolls(RecordPolls { polls: vec![poll] })))
    }

    /// Records a request without a connection at the current time.
    pub(crate) fn poll(&mut self, agent: AgentId, kind: PollKind) -> Result<(), Refusal> {
        self.polled(Poll { agent, kind, at: self.now, read_at: self.control.index(), info: None, started_at: None })
    }

    /// Opens a session and records a keepalive.
    pub(crate) fn connect(&mut self, agent: AgentId, number: u64) -> Epoch {
        let epoch = self.opened(agent, number);
        self.keepalive(agent, epoch).expect("the session was just opened");
        epoch
    }

    pub(crate) fn connected(&mut self, number: u64) -> (AgentId, Epoch) {
        let agent = self.enroll();
        (agent, self.connect(agent, number))
    }

    /// Returns a connected agent that reported this version.
    pub(crate) fn connected_with(&mut self, number: u64, version: &str) -> (AgentId, Epoch) {
        let (agent, epoch) = self.connected(number);
        let info = Some(AgentInfo { version: Some(ShortText::truncated(version)), ..AgentInfo::default() });
        self.record_liveness(LivenessUpdate { agent, epoch, keepalive_at: None, info, withholds: None })
            .expect("the session was just opened");
        (agent, epoch)
    }

    pub(crate) fn close(&mut self, agent: AgentId, epoch: Epoch, cause: CloseCause) -> Result<(), Refusal> {
        single(self.apply(Change::CloseSessions(CloseSessions {
            closes: vec![CloseSession { agent, epoch, cause, keepalive_at: None }],
        })))
    }

    pub(crate) fn issue(&mut self, kind: CommandKind, selector: Selector) -> Result<Issued, Refusal> {
        self.issue_command(IssueCommand::new(kind, selector, None, Millis::from_secs(120)))
    }

    pub(crate) fn issue_command(&mut self, issue: IssueCommand) -> Result<Issued, Refusal> {
        issued(self.apply(Change::IssueCommand(issue)))
    }

    /// Returns a plan without limits for the next hour.
    pub(crate) fn plan(&self) -> RolloutPlan {
        let (stop_after, not_before, offline) = (None, None, Offline::Fail);
        let deadline = self.now.plus(Millis::from_secs(3_600));
        RolloutPlan { max_in_flight: None, stop_after, canaries: 0, not_before, deadline, offline, windows: None }
    }

    /// Issues a restart as a rollout.
    pub(crate) fn roll_out(&mut self, selector: Selector, plan: RolloutPlan) -> Result<Issued, Refusal> {
        let issue = IssueCommand::new(CommandKind::Restart, selector, None, Millis::new(0));
        issued(self.apply(Change::RollOut(RollOut { issue, plan })))
    }

    pub(crate) fn control_rollout(&mut self, command: CommandId, action: RolloutAction) -> Outcome {
        self.apply(Change::ControlRollout(ControlRollout { command, action }))
    }

    /// Issues an active response with the argument `10.0.0.9`.
    pub(crate) fn respond(&mut self, program: &str, selector: Selector) -> Issued {
        let (command, arguments) = (program.parse().expect("a name"), vec!["10.0.0.9".parse().expect("an argument")]);
        let active_response = Some(Shared::new(ActiveResponse { command, arguments, alert: None }));
        let issue = IssueCommand::new(CommandKind::ActiveResponse, selector, None, Millis::from_secs(120));
        self.issue_command(IssueCommand { active_response, ..issue }).expect("the command is not refused as a whole")
    }

    pub(crate) fn restart(&mut self, agent: AgentId) -> CommandId {
        self.issue(CommandKind::Restart, Selector::Agents(vec![agent]))
            .expect("a list of agents is not refused as a whole")
            .command
    }

    pub(crate) fn send(&mut self, agent: AgentId, epoch: Epoch, command: CommandId) -> Result<(), Refusal> {
        let head = self.control.delivery_queue(agent).and_then(DeliveryQueue::head);
        let attempt = head.map(|head| head.attempts() + 1);
        let has_probe =
            self.control.feature_level() >= FeatureLevel::V0_7 && head.is_some_and(|it| it.kind.needs_probe());
        let probe = has_probe.then(|| Probe::answered_at(self.control.index()));
        let sends = vec![Send { agent, epoch, command, attempt, heard: None, probe }];
        single(self.apply(Change::MarkSent(MarkSent { sends })))
    }

    pub(crate) fn receipt(
        &mut self,
        agent: AgentId,
        epoch: Epoch,
        command: Option<CommandId>,
        evidence: Evidence,
    ) -> Result<(), Refusal> {
        let about_one =
            matches!(evidence, Evidence::Replied | Evidence::Refused(_) | Evidence::Unwritten | Evidence::Written);
        let attempts =
            self.control.delivery_queue(agent).and_then(DeliveryQueue::head).map(DeliveryQueueItem::attempts);
        let attempt = attempts.filter(|_| about_one);
        let receipts = vec![Receipt { agent, epoch, command, evidence, attempt }];
        single(self.apply(Change::Receipts(Receipts { receipts })))
    }

    pub(crate) fn agent(&self, id: AgentId) -> Arc<Agent> {
        Arc::clone(self.control.agents().get(id).expect("the agent is registered"))
    }

    pub(crate) fn delivery(&self, command: CommandId, agent: AgentId) -> Delivery {
        self.control
            .command(command)
            .expect("the command is stored")
            .deliveries
            .get(&agent)
            .expect("the command is for this agent")
            .clone()
    }

    /// Returns the deliveries that the last change offered to owners.
    pub(crate) fn offered(&self) -> Vec<Dispatch> {
        let mut offered = Vec::new();
        for event in &self.events {
            match event {
                Event::DeliveryQueued(dispatch) => offered.push(*dispatch),
                Event::CommandQueued { command } => {
                    offered.extend(self.control.nodes.keys().flat_map(|node| self.control.queued_of(*command, *node)));
                    offered.sort_by_key(|dispatch| dispatch.agent);
                    offered.dedup();
                }
                _ => {}
            }
        }
        offered
    }

    /// Returns the deliveries for which the last change gave a send permit.
    pub(crate) fn allowed(&self) -> Vec<Dispatch> {
        let allow = |event: &Event| if let Event::DeliverySent(dispatch) = event { Some(*dispatch) } else { None };
        self.events.iter().filter_map(allow).collect()
    }
}

fn issued(outcome: Outcome) -> Result<Issued, Refusal> {
    match outcome {
        Outcome::Issued(issued) => Ok(issued),
        Outcome::Refused(refusal) => Err(refusal),
        other => panic!("unexpected outcome: {other:?}"),
    }
}

fn single(outcome: Outcome) -> Result<(), Refusal> {
    match outcome {
        Outcome::Agents(PerAgent { refused, .. }) => refused.first().map_or(Ok(()), |refused| Err(refused.refusal)),
        other => panic!("unexpected outcome: {other:?}"),
    }
}
