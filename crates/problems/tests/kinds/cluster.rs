//! A state of a cluster for tests, which grows by log entries. The tests of `notify` use it too.

use muster_control::{
    AgentId, AgentInfo, Change, ChangeId, Control, Duty, EnrollAgent, Entry, Epoch, FeatureLevel, Generation,
    GroupName, LivenessUpdate, Millis, NodeFacts, NodeFault, NodeHealth, NodeId, NotifyChange, OpenSession,
    OpenSessions, Outcome, RecordLiveness, RefusedStartup, ReleaseLease, RenewLease, SessionOutcome, Shared, ShortText,
    StatusCode, Timestamp,
};
use muster_problems::{Facts, Limits, Member};

pub(crate) fn label(text: &str) -> ShortText {
    ShortText::truncated(text)
}

pub(crate) fn voter(node: u64) -> Member {
    Member { node: NodeId::new(node), is_voter: true, health: NodeHealth::new(&[Duty::Voting], []), is_restored: false }
}

/// Returns the faults of a node that cannot vote.
pub(crate) fn failed(cause: &str) -> Vec<NodeFault> {
    vec![NodeFault::failure(Duty::Voting, cause.into(), "has a fault")]
}

/// Returns the facts of a node that has no problem.
pub(crate) fn healthy(node: u64) -> NodeFacts {
    NodeFacts {
        node: NodeId::new(node),
        low_disk: None,
        certificates: vec![],
        agent_listener: None,
        faults: None,
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: None,
    }
}

/// Returns the renewal of a lease that does not expire during a test.
pub(crate) fn renewal(node: u64, address: &str) -> RenewLease {
    RenewLease {
        node: NodeId::new(node),
        name: format!("node-{node}").parse().unwrap(),
        generation: Generation::new(1),
        lease: Millis::from_secs(100_000_000),
        address: label(address),
        version: label("0.1.0"),
        system: None,
        responses: None,
        events: None,
    }
}

/// A cluster with three voters. Each node has a lease until [`TestCluster::lose`].
pub(crate) struct TestCluster {
    pub(crate) control: Control,
    pub(crate) limits: Limits,
    pub(crate) voters: Vec<Member>,
    pub(crate) now: Timestamp,
}

impl TestCluster {
    pub(crate) fn new() -> Self {
        Self::at_level(FeatureLevel::NEWEST)
    }

    pub(crate) fn at_level(level: FeatureLevel) -> Self {
        let voters = [1, 2, 3].map(voter).to_vec();
        let now = Timestamp::from_millis(1_700_000_000_000);
        let mut cluster = Self { control: Control::at_first_level(), limits: Limits::default(), voters, now };
        cluster.apply(Change::RaiseLevel(level));
        (1..=3).for_each(|node| cluster.start(node));
        cluster
    }

    pub(crate) fn facts(&self) -> Facts<'_> {
        Facts::new(&self.control, &self.voters, &self.limits, self.now)
    }

    pub(crate) fn pass(&mut self, secs: u64) {
        self.now = self.now.plus(Millis::from_secs(secs));
    }

    pub(crate) fn apply(&mut self, change: Change) -> Outcome {
        let index = self.control.index().next();
        let mut id = [0; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        let entry = Entry { index, timestamp: self.now, change_id: ChangeId::new(id), fingerprint: 0, change };
        self.control.apply(&entry).outcome
    }

    /// Gives a node a lease that does not expire during a test.
    pub(crate) fn start(&mut self, node: u64) {
        self.start_at(node, "127.0.0.1");
    }

    pub(crate) fn start_at(&mut self, node: u64, address: &str) {
        let outcome = self.apply(Change::RenewLease(renewal(node, address)));
        assert_eq!(outcome, Outcome::Done);
    }

    /// Ends the lease of a node.
    pub(crate) fn lose(&mut self, node: u64) {
        let release = ReleaseLease { node: NodeId::new(node), generation: Generation::new(1) };
        assert_eq!(self.apply(Change::ReleaseLease(release)), Outcome::Done);
    }

    /// Registers an agent in these groups, and connects it to a node.
    pub(crate) fn agent(&mut self, name: &str, groups: &[&str], node: u64) -> AgentId {
        let groups: Vec<GroupName> = groups.iter().map(|group| group.parse().unwrap()).collect();
        for group in &groups {
            self.apply(Change::CreateGroup(group.clone()));
        }
        let enroll = EnrollAgent::new(name.parse().unwrap(), "00".repeat(32).parse().unwrap());
        let outcome = self.apply(Change::EnrollAgent(EnrollAgent { groups, ..enroll }));
        let Outcome::Enrolled(enrolled) = outcome else { panic!("{outcome:?}") };
        self.connect(enrolled.agent, node);
        enrolled.agent
    }

    /// Opens a session, which counts as a message of the agent.
    pub(crate) fn connect(&mut self, agent: AgentId, node: u64) -> Epoch {
        let (peer, startup_at) = (label("10.0.0.5:40000"), Some(self.control.index()));
        let session =
            OpenSession { agent, peer, version: None, was_heard: true, resume: None, startup_at, counter: None };
        let (node, generation) = (NodeId::new(node), Generation::new(1));
        match self.apply(Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] })) {
            Outcome::Sessions(outcomes) => match outcomes[..] {
                [SessionOutcome::Opened(epoch)] => epoch,
                _ => panic!("{outcomes:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn report(&mut self, agent: AgentId, info: AgentInfo) {
        let epoch = self.control.agents().get(agent).unwrap().epoch;
        let liveness = LivenessUpdate { agent, epoch, keepalive_at: None, info: Some(info), withholds: None };
        self.apply(Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None }));
    }

    /// Records that another machine uses the key of an agent.
    pub(crate) fn conflict(&mut self, agent: AgentId) {
        let refused = RefusedStartup { agent, code: StatusCode::None, conflict_address: Some(label("10.0.0.9:40000")) };
        self.apply(Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused: Some(vec![refused]) }));
    }

    pub(crate) fn set_facts(&mut self, facts: NodeFacts) {
        self.apply(Change::Notify(NotifyChange::Node(Shared::new(facts))));
    }
}
