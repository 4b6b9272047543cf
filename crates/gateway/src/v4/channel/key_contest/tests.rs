use muster_control::{
    AgentTimes, Change, ChangeId, CloseCause, CloseSession, CloseSessions, EnrollAgent, Entry, FeatureLevel,
    Generation, LivenessUpdate, LogIndex, OpenSession, OpenSessions, RecordLiveness, RefusedStartup, RenewLease,
    ShortText, StatusCode, Timestamp,
};
use muster_wazuh::v4::Numbering;
use tokio::time::Instant;

use super::*;
use crate::v4::channel::key_owners::KeyOwners;
use crate::v4::session::{ConnectionId, LastSeenClock};

const AGENT: AgentId = AgentId::new(1);
const OVERTAKE_TIME: Duration = Duration::from_secs(60);

/// Returns a startup over TCP.
fn startup(peer: &str, local: u16) -> Claimant {
    let sequence = Numbering { global: 0, local, noise: 0 }.sequence();
    Claimant { agent: AGENT, peer: peer.parse().unwrap(), sequence, is_connection: true }
}

/// The log of a cluster with one agent.
struct Cluster {
    control: Control,
    index: u64,
}

impl Cluster {
    fn new() -> Self {
        let mut cluster = Self { control: Control::at_level(FeatureLevel::NEWEST, Timestamp::default()), index: 0 };
        let enroll = EnrollAgent::new("web-01".parse().unwrap(), "0f".repeat(32).parse().unwrap());
        cluster.apply(Change::EnrollAgent(enroll));
        for node in [1, 2] {
            cluster.apply(Change::RenewLease(RenewLease {
                node: NodeId::new(node),
                name: format!("node-{node}").parse().unwrap(),
                generation: Generation::new(1),
                lease: Duration::from_secs(3600).into(),
                address: ShortText::truncated("x"),
                version: ShortText::truncated("x"),
                system: None,
                responses: None,
                events: None,
            }));
        }
        cluster
    }

    fn apply(&mut self, change: Change) {
        self.index += 1;
        let (stamp, change_id) = (Timestamp::from_millis(self.index * 10), ChangeId::new([self.index as u8; 16]));
        self.control.apply(&Entry {
            index: LogIndex::new(self.index),
            timestamp: stamp,
            change_id,
            fingerprint: 0,
            change,
        });
    }

    /// Returns a cluster in which the agent has had sessions with these message numbers, on nodes 1 and 2 in turn.
    fn with_sessions(counters: &[u16]) -> Self {
        let mut cluster = Self::new();
        for (node, counter) in [1, 2].into_iter().cycle().zip(counters) {
            cluster.open(node, *counter);
        }
        cluster
    }

    fn open(&mut self, node: u64, counter: u16) {
        let session = OpenSession {
            agent: AGENT,
            peer: ShortText::truncated("10.0.0.1:1"),
            version: None,
            was_heard: true,
            resume: None,
            startup_at: Some(self.control.index()),
            counter: Some(MessageCounter::new(counter.into())),
        };
        let (node, generation) = (NodeId::new(node), Generation::new(1));
        self.apply(Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] }));
    }

    fn report_conflict(&mut self) {
        let conflict_address = Some(ShortText::truncated("10.0.0.1:2"));
        let refused = Some(vec![RefusedStartup { agent: AGENT, code: StatusCode::None, conflict_address }]);
        self.apply(Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused }));
    }

    fn agent(&self) -> &Agent {
        self.control.agents().get(AGENT).unwrap()
    }

    /// Returns the contest that a node without the session finds, `secs` after the last entry.
    fn contest(&self, claimant: &Claimant, overtake_time: Duration, secs: u64) -> Option<KeyContest> {
        let now = self.control.clock().plus(Millis::from_secs(secs));
        let here = NodeId::new(if self.agent().session_node() == Some(NodeId::new(1)) { 2 } else { 1 });
        let owner = KeyOwner::elsewhere(&self.control, self.agent(), here, overtake_time, now)?;
        KeyContest::of(claimant, owner, self.agent(), now)
    }

    fn is_contested(&self, secs: u64) -> bool {
        self.contest(&startup("10.0.0.1:2", 1), OVERTAKE_TIME, secs).is_some()
    }
}

/// A node whose sessions do not reach the log.
struct Node {
    key_owners: KeyOwners,
    connections: u64,
    now: Instant,
}

impl Node {
    /// Returns a node that has granted the key to startups with these message numbers.
    fn with_startups(overtake_time: Duration, counters: &[u16]) -> Self {
        let mut node = Self { key_owners: KeyOwners::new(overtake_time), connections: 0, now: Instant::now() };
        for counter in counters {
            let (claimant, last_seen) = (startup("10.0.0.1:1", *counter), LastSeenClock::new().start());
            last_seen.record(claimant.sequence);
            node.connections += 1;
            node.key_owners.grant(&claimant, ConnectionId(node.connections), last_seen, node.now);
        }
        node
    }

    fn is_contested(&self, secs: u64) -> bool {
        let claimant = startup("10.0.0.3:1", 1);
        let owner = self.key_owners.get(&claimant, self.now + Duration::from_secs(secs));
        owner.and_then(|owner| KeyContest::of(&claimant, owner, Cluster::new().agent(), Timestamp::default())).is_some()
    }
}

#[test]
fn two_recent_takeovers_make_a_key_contested() {
    for (counters, secs, expected) in [(&[1, 2][..], 0, false), (&[1, 2, 3], 0, true), (&[1, 2, 3], 31, false)] {
        assert_eq!(Cluster::with_sessions(counters).is_contested(secs), expected, "{counters:?} {secs}");
        assert_eq!(Node::with_startups(OVERTAKE_TIME, counters).is_contested(secs), expected, "{counters:?} {secs}");
    }
}

#[test]
fn takeovers_count_longer_over_udp() {
    let claimant = Claimant { is_connection: false, ..startup("10.0.0.1:2", 4) };
    let cluster = Cluster::with_sessions(&[1, 2, 3]);
    assert_eq!([250, 350].map(|secs| cluster.contest(&claimant, Duration::ZERO, secs).is_some()), [true, false]);
}

#[test]
fn session_after_a_shutdown_is_no_takeover() {
    let mut cluster = Cluster::with_sessions(&[1, 2]);
    let close =
        CloseSession { agent: AGENT, epoch: cluster.agent().epoch, cause: CloseCause::Shutdown, keepalive_at: None };
    cluster.apply(Change::CloseSessions(CloseSessions { closes: vec![close] }));
    cluster.open(1, 3);
    assert!(!cluster.is_contested(0));
}

#[test]
fn owner_does_not_contest_its_own_key() {
    assert!(Cluster::with_sessions(&[1, 2, 3]).contest(&startup("10.0.0.1:1", 3), OVERTAKE_TIME, 0).is_none());
}

#[test]
fn numbers_show_a_second_machine_and_addresses_do_not() {
    let cluster = Cluster::with_sessions(&[10, 10, 11]);
    for peer in ["10.0.0.1:2", "10.0.0.2:1"] {
        let contest = |counter| cluster.contest(&startup(peer, counter), OVERTAKE_TIME, 0).unwrap();
        assert_eq!([10, 11, 12].map(|counter| contest(counter).has_used_number(true)), [true, false, false]);
        assert_eq!([10, 11, 12].map(|counter| contest(counter).has_new_number()), [false, false, true]);
        let mut local = contest(11);
        local.owner.node = None;
        assert_eq!([true, false].map(|must_grow| local.has_used_number(must_grow)), [true, false]);
    }
}

#[test]
fn resumed_session_has_the_number_of_the_last_startup() {
    let cluster = Cluster::with_sessions(&[500, 501, 502]);
    let mut agent = cluster.agent().clone();
    agent.session.as_mut().unwrap().make_mut().counter = None;
    let now = cluster.control.clock();
    let owner = KeyOwner::elsewhere(&cluster.control, &agent, NodeId::new(2), OVERTAKE_TIME, now).unwrap();
    assert!(!KeyContest::of(&startup("10.0.0.1:2", 503), owner, &agent, now).unwrap().continues_other_numbers());
}

#[test]
fn only_distant_numbers_decide_without_a_reply() {
    for (second, counter, expected) in [(900, 901, true), (900, 502, false), (503, 504, false), (20, 502, false)] {
        let cluster = Cluster::with_sessions(&[500, second, 501]);
        let contest = cluster.contest(&startup("10.0.0.1:2", counter), OVERTAKE_TIME, 0).unwrap();
        assert_eq!(contest.continues_other_numbers(), expected, "{second} {counter}");
    }
}

#[test]
fn conflict_protects_the_owner_until_it_is_silent() {
    let (mut cluster, node) = (Cluster::with_sessions(&[1]), Node::with_startups(OVERTAKE_TIME, &[1]));
    cluster.report_conflict();
    node.key_owners.refused(AGENT, node.now);
    assert_eq!([59, 61].map(|secs| cluster.is_contested(secs)), [true, false]);
    assert_eq!([59, 61].map(|secs| node.is_contested(secs)), [true, false]);
}

#[test]
fn zero_overtake_time_lasts_as_long_as_the_conflict() {
    let (mut cluster, node) = (Cluster::with_sessions(&[1]), Node::with_startups(Duration::ZERO, &[1]));
    cluster.report_conflict();
    node.key_owners.refused(AGENT, node.now);
    let claimant = startup("10.0.0.1:2", 1);
    assert_eq!([200, 700].map(|secs| cluster.contest(&claimant, Duration::ZERO, secs).is_some()), [true, false]);
    assert_eq!([200, 700].map(|secs| node.is_contested(secs)), [true, false]);
}

#[test]
fn withheld_keepalives_protect_the_owner() {
    let mut cluster = Cluster::with_sessions(&[1]);
    cluster.report_conflict();
    let (epoch, keepalive_at) = (cluster.agent().epoch, Some(cluster.control.clock()));
    let updates = vec![LivenessUpdate { agent: AGENT, epoch, keepalive_at, info: None, withholds: Some(true) }];
    cluster.apply(Change::RecordLiveness(RecordLiveness { updates, refused: None }));
    let mut times = AgentTimes::default();
    times.extend([(AGENT, Timestamp::from_secs(30))]);
    cluster.control = cluster.control.with_times(muster_control::Activity::Keepalive, times);
    assert_eq!([80, 100].map(|secs| cluster.is_contested(secs)), [true, false]);
}

#[test]
fn only_the_owner_releases_its_key() {
    let node = Node::with_startups(OVERTAKE_TIME, &[1, 2, 3]);
    node.key_owners.release(AGENT, ConnectionId(2));
    assert_eq!(node.key_owners.newest(AGENT), Some(3));
    node.key_owners.release(AGENT, ConnectionId(3));
    assert_eq!(node.key_owners.newest(AGENT), None);
}

#[test]
fn new_udp_address_is_a_takeover_only_with_a_used_number() {
    for (counter, expected) in [(500, true), (501, false)] {
        let node = Node::with_startups(OVERTAKE_TIME, &[500]);
        for peer in ["10.0.0.2:1", "10.0.0.1:1", "10.0.0.2:1"] {
            node.key_owners.moved(&startup(peer, counter), node.now);
        }
        assert_eq!(node.is_contested(0), expected, "{counter}");
    }
}
