//! A state of the cluster for tests.

use muster_control::{
    AgentId, AgentInfo, AgentSet, Change, ChangeId, CloseCause, CloseSession, CloseSessions, Control, EnrollAgent,
    Entry, FeatureLevel, FileContent, FilePath, Generation, GroupName, LivenessUpdate, Millis, NodeId, OpenSession,
    OpenSessions, PutGroupFile, RecordLiveness, RemoveAgents, RemoveGroups, RenewLease, ShortText, Timestamp,
};

const NODE: NodeId = NodeId::new(1);
const GENERATION: Generation = Generation::new(1);

/// Time of all entries, in Unix time.
pub(super) const NOW: u64 = 1_798_238_988;

/// A cluster with the node `manager-1`.
pub(super) struct State {
    pub(super) control: Control,
}

impl State {
    pub(super) fn new() -> Self {
        let mut state = Self { control: Control::at_first_level() };
        state.apply(Change::RaiseLevel(FeatureLevel::NEWEST));
        state.apply(Change::RenewLease(RenewLease {
            node: NODE,
            name: "manager-1".parse().unwrap(),
            generation: GENERATION,
            lease: Millis::from_secs(10),
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        }));
        state
    }

    pub(super) fn apply(&mut self, change: Change) {
        let index = self.control.index().next();
        let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
        self.control.apply(&Entry { index, timestamp: Timestamp::from_secs(NOW), change_id, fingerprint: 0, change });
    }

    pub(super) fn enroll(&mut self, name: &str, key: &str) -> AgentId {
        self.apply(Change::EnrollAgent(EnrollAgent::new(name.parse().unwrap(), key.parse().unwrap())));
        self.control.last_agent()
    }

    pub(super) fn add_default_secret(&mut self) {
        let group = self.create_group("default");
        let content = FileContent::new(&b"<agent_config><secret_key>abc</secret_key></agent_config>"[..]);
        self.apply(Change::PutGroupFile(PutGroupFile { group, path: FilePath::agent_conf(), content, keep: false }));
    }

    /// Gives the default group a secret, and enrolls an agent without a password.
    pub(super) fn enroll_waiting(&mut self, name: &str, key: &str) -> AgentId {
        self.add_default_secret();
        let enrollment = EnrollAgent::new(name.parse().unwrap(), key.parse().unwrap());
        self.apply(Change::EnrollAgent(EnrollAgent { is_anonymous: Some(true), ..enrollment }));
        self.control.last_agent()
    }

    pub(super) fn remove(&mut self, agent: AgentId) {
        let agents = AgentSet::Only(vec![agent]);
        self.apply(Change::RemoveAgents(RemoveAgents {
            agents,
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        }));
    }

    pub(super) fn create_group(&mut self, name: &str) -> GroupName {
        let name: GroupName = name.parse().unwrap();
        self.apply(Change::CreateGroup(name.clone()));
        name
    }

    pub(super) fn remove_groups(&mut self, groups: &[GroupName]) {
        self.apply(Change::RemoveGroups(RemoveGroups { groups: Some(groups.to_vec()) }));
    }

    /// Opens a session, with a first keepalive.
    pub(super) fn connect(&mut self, agent: AgentId, info: AgentInfo) {
        let peer = ShortText::truncated("127.0.0.1:40000");
        let session =
            OpenSession { agent, peer, version: None, was_heard: true, resume: None, startup_at: None, counter: None };
        self.apply(Change::OpenSessions(OpenSessions { node: NODE, generation: GENERATION, sessions: vec![session] }));
        let epoch = self.control.agents().get(agent).unwrap().epoch;
        let keepalive = LivenessUpdate {
            agent,
            epoch,
            keepalive_at: Some(Timestamp::from_secs(NOW)),
            info: Some(info),
            withholds: None,
        };
        self.apply(Change::RecordLiveness(RecordLiveness { updates: vec![keepalive], refused: None }));
    }

    pub(super) fn shut_down(&mut self, agent: AgentId) {
        let epoch = self.control.agents().get(agent).unwrap().epoch;
        let closes = vec![CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at: None }];
        self.apply(Change::CloseSessions(CloseSessions { closes }));
    }
}
