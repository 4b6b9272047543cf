//! Inputs for enrollments, sessions and retention.

use muster_control::{
    AgentId, AgentInfo, AgentSet, ApproveEnrollment, Change, CloseCause, CloseSession, CloseSessions, EnrollAgent,
    EnrollAgents, EnrollHttpsAgent, EnrollmentCredential, EnrollmentTokenChange, EnrollmentTokenId,
    EnrollmentTokenSecret, Epoch, Force, GROUPS_LIMIT, Generation, GroupName, LivenessUpdate, Millis,
    NewEnrollmentToken, OpenSession, OpenSessions, Poll, PollKind, RecordLiveness, RecordPolls, ReenrollmentSecret,
    RemoveAgents, RenameAgent, RetentionChange, RetentionPolicy, ShortText, TokenDetails,
};

use super::fleet::{DAY, Fleet, GROUPS, NODE, group, ids, long, parse, text};

/// Epoch of the sessions of the fleet.
pub(super) const EPOCH: Epoch = Epoch::new(1);

/// Returns a report without an address, so that the end of a session also evaluates the rules.
pub(super) fn info(number: usize) -> AgentInfo {
    AgentInfo { version: Some(parse("Wazuh v4.14.7")), uname: Some(text(number)), ..AgentInfo::default() }
}

/// Returns an enrollment that replaces an agent.
pub(super) fn enrollment(number: usize) -> EnrollAgent {
    let (groups, force) = ((1..GROUPS_LIMIT).map(group).collect(), Force { enabled: true, ..Force::never() });
    EnrollAgent { groups, force, ..EnrollAgent::new(long(128, number), long(64, 0)) }
}

pub(super) fn enroll_batch(fleet: &Fleet) -> Change {
    Change::EnrollAgents(EnrollAgents { enrollments: (1..=fleet.sized(256)).map(enrollment).collect() })
}

pub(super) fn enroll_https() -> Change {
    let (secret, credential) = (ReenrollmentSecret::new([1; _]), EnrollmentCredential::Password);
    Change::EnrollHttpsAgent(EnrollHttpsAgent { enroll: enrollment(1), secret, credential })
}

pub(super) fn selection(fleet: &Fleet) -> AgentSet {
    AgentSet::Only(ids(fleet.part(fleet.shape.agents)).collect())
}

pub(super) fn remove(fleet: &Fleet) -> Change {
    let agents = selection(fleet);
    Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None })
}

pub(super) fn rename() -> Change {
    Change::RenameAgent(RenameAgent { agent: AgentId::new(1), name: long(128, 0) })
}

pub(super) fn approve(fleet: &Fleet) -> Change {
    Change::ApproveEnrollment(ApproveEnrollment { agents: selection(fleet), valid_for: DAY, from: None })
}

pub(super) fn open(count: usize) -> Change {
    let peer: ShortText = parse("[2001:db8::1]:51234");
    let sessions = ids(count).map(|agent| OpenSession {
        agent,
        peer: peer.clone(),
        version: None,
        was_heard: true,
        resume: None,
        startup_at: None,
        counter: None,
    });
    Change::OpenSessions(OpenSessions { node: NODE, generation: Generation::new(1), sessions: sessions.collect() })
}

pub(super) fn close(fleet: &Fleet) -> Change {
    let close = |agent| CloseSession { agent, epoch: EPOCH, cause: CloseCause::Shutdown, keepalive_at: None };
    Change::CloseSessions(CloseSessions { closes: ids(fleet.shape.batch()).map(close).collect() })
}

pub(super) fn keepalives(fleet: &Fleet) -> Change {
    let updates = ids(fleet.shape.batch()).zip(1..).map(|(agent, number)| LivenessUpdate {
        agent,
        epoch: EPOCH,
        keepalive_at: Some(fleet.now),
        info: Some(info(number)),
        withholds: None,
    });
    Change::RecordLiveness(RecordLiveness { updates: updates.collect(), refused: None })
}

pub(super) fn polls(fleet: &mut Fleet, count: usize) -> Change {
    fleet.now = fleet.now.plus(Millis::new(1));
    let (kind, at, read_at) = (PollKind::Startup, fleet.now, fleet.control.index());
    let poll = |agent| Poll { agent, kind, at, read_at, info: None, started_at: None };
    Change::RecordPolls(RecordPolls { polls: ids(count).map(poll).collect() })
}

pub(super) fn token(number: u128) -> NewEnrollmentToken {
    let (id, secret) = (EnrollmentTokenId::new(number.to_be_bytes()), EnrollmentTokenSecret::new([1; 16]));
    NewEnrollmentToken { id, secret, valid_for: DAY, max_uses: None }
}

pub(super) fn token_details() -> TokenDetails {
    TokenDetails { address: text(0), description: Some(text(0)), has_credential: true }
}

pub(super) fn retention(group: Option<GroupName>) -> RetentionPolicy {
    let limit = Some(Millis::from_secs(1));
    RetentionPolicy { group, disconnected_for: limit, never_connected_for: limit, max_percent: 100 }
}

impl Fleet {
    pub(super) fn with_tokens(&mut self, change: EnrollmentTokenChange) -> Change {
        self.prepare("tokens", |fleet| {
            for number in 1..fleet.sized(1_000).max(2) as u128 {
                fleet.apply(Change::EnrollmentToken(EnrollmentTokenChange::Create(token(number))));
            }
        });
        Change::EnrollmentToken(change)
    }

    pub(super) fn with_polling_agents(&mut self) -> &mut Self {
        let count = self.shape.agents;
        let change = polls(self, count);
        self.apply(change);
        self
    }

    pub(super) fn with_short_lease(&mut self) -> &mut Self {
        self.apply(super::nodes::renewal(1, 1, Millis::from_secs(10)));
        self
    }

    pub(super) fn with_lost_node(&mut self) -> &mut Self {
        self.prepare("lost node", |fleet| _ = fleet.apply(super::nodes::release()))
    }

    /// Disconnects all agents, and gives each group a retention policy.
    pub(super) fn with_retention(&mut self) -> &mut Self {
        self.prepare("retention", |fleet| {
            fleet.with_lost_node();
            fleet.now = fleet.now.plus(DAY);
            for group in (0..fleet.sized(GROUPS)).map(group).map(Some).chain([None]) {
                fleet.apply(Change::Retention(RetentionChange::Set(retention(group))));
            }
        })
    }
}
