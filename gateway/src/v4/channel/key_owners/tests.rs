use muster_control::{
    AgentId, Change, ChangeId, Control, EnrollAgent, Entry, FeatureLevel, Generation, KeepaliveTimes, LivenessUpdate,
    LogIndex, OpenSession, OpenSessions, RecordLiveness, RefusedStartup, RenewLease, ShortText, StatusCode,
};
use muster_wazuh::v4::Numbering;

use super::*;
use crate::v4::session::LastSeenClock;

const AGENT: AgentId = AgentId::new(1);

/// Machines that use the same key.
struct Site {
    key_owners: KeyOwners,
    last_seen_clock: LastSeenClock,
    connections: u64,
    now: Instant,
}

impl Site {
    fn new(overtake_time: Duration) -> Self {
        Self {
            key_owners: KeyOwners::new(overtake_time),
            last_seen_clock: LastSeenClock::new(),
            connections: 0,
            now: Instant::now(),
        }
    }

    fn startup(&mut self, peer: &str, counter: u16) -> (ConnectionId, ClaimResult) {
        self.connections += 1;
        let (connection, sequence) = (ConnectionId(self.connections), sequence(counter));
        let last_seen = self.last_seen_clock.start();
        last_seen.record(sequence);
        let key_claim = KeyClaim { agent: AGENT, connection, peer: peer.parse().unwrap(), sequence, last_seen };
        (connection, self.key_owners.claim(key_claim, None, self.now))
    }

    /// Returns the owner that keeps the key against a startup. `highest` is the highest number in the log, if the log
    /// contains a conflict.
    fn protected_owner(&self, peer: &str, counter: u16, highest: Option<u16>) -> Option<SocketAddr> {
        let highest = highest.map(|highest| sequence(highest).get());
        self.key_owners.protected_owner(AGENT, (peer.parse().unwrap(), sequence(counter)), highest, self.now)
    }

    fn with_conflict() -> Self {
        let mut site = Self::new(Duration::from_secs(60));
        for (peer, counter) in [("10.0.0.1:1", 500), ("10.0.0.2:1", 20), ("10.0.0.1:2", 501)] {
            assert_eq!(site.startup(peer, counter).1, ClaimResult::Granted);
        }
        assert_eq!(site.startup("10.0.0.2:1", 21).1, in_use("10.0.0.1:2"));
        site
    }
}

fn sequence(local: u16) -> SequenceNumber {
    Numbering { global: 0, local, noise: 0 }.sequence()
}

fn in_use(peer: &str) -> ClaimResult {
    ClaimResult::InUse(Some(peer.parse().unwrap()))
}

#[test]
fn reconnects_of_one_machine_are_no_key_conflict() {
    let mut site = Site::new(Duration::from_secs(60));
    for counter in 1..50 {
        assert_eq!(site.startup("10.0.0.1:1", counter).1, ClaimResult::Granted, "{counter}");
    }
}

#[test]
fn repeated_takeovers_become_a_key_conflict() {
    let mut site = Site::with_conflict();
    for counter in 22..40 {
        assert_eq!(site.startup("10.0.0.2:2", counter).1, in_use("10.0.0.1:2"));
    }
    assert_eq!(site.startup("10.0.0.3:1", 600).1, in_use("10.0.0.1:2"));
}

#[test]
fn counters_reveal_two_machines_behind_one_address() {
    let mut site = Site::new(Duration::from_secs(60));
    let mut refused = 0;
    for round in 0..6 {
        refused += usize::from(site.startup("10.0.0.1:1", 500 + round).1 != ClaimResult::Granted);
        refused += usize::from(site.startup("10.0.0.1:2", 20 + round).1 != ClaimResult::Granted);
    }
    assert!(refused >= 3, "{refused}");
}

#[test]
fn first_machine_keeps_the_key_with_any_counter() {
    for (first, second) in [(500, 20), (500, 900)] {
        let mut site = Site::new(Duration::from_secs(60));
        for (peer, counter) in [("10.0.0.1:1", first), ("10.0.0.1:2", second), ("10.0.0.1:3", first + 1)] {
            assert_eq!(site.startup(peer, counter).1, ClaimResult::Granted, "{peer}");
        }
        assert_eq!(site.startup("10.0.0.1:4", second + 1).1, in_use("10.0.0.1:3"), "{first} {second}");
    }
}

#[test]
fn counter_reset_is_no_key_conflict() {
    let mut site = Site::new(Duration::from_secs(60));
    for counter in [500, 501, 1, 2, 3, 4, 5] {
        assert_eq!(site.startup("10.0.0.1:1", counter).1, ClaimResult::Granted, "{counter}");
    }
}

#[test]
fn committed_conflict_applies_to_the_first_startup() {
    let mut site = Site::new(Duration::from_secs(60));
    site.startup("10.0.0.1:1", 500);
    let owner: Option<SocketAddr> = Some("10.0.0.1:1".parse().unwrap());
    assert_eq!(site.protected_owner("10.0.0.2:1", 20, None), None);
    assert_eq!(site.protected_owner("10.0.0.2:1", 20, Some(500)), owner);
    site.now += Duration::from_secs(61);
    assert_eq!(site.protected_owner("10.0.0.2:1", 21, Some(500)), None, "the owner is silent");
}

#[test]
fn only_the_key_owner_reconnects_during_a_conflict() {
    for (first, second) in [(500, 20), (500, 900)] {
        let mut site = Site::new(Duration::from_secs(60));
        for (peer, counter) in [("10.0.0.1:1", first), ("10.0.0.1:2", second), ("10.0.0.1:3", first + 1)] {
            assert_eq!(site.startup(peer, counter).1, ClaimResult::Granted, "{peer}");
        }
        let mut owner = "10.0.0.1:3".to_owned();
        for round in 2..9 {
            assert_eq!(site.startup("10.0.0.1:4", second + round).1, in_use(&owner), "{first} {second}");
            owner = format!("10.0.0.1:{}", 10 + round);
            assert_eq!(site.startup(&owner, first + round).1, ClaimResult::Granted, "its old connection is dead");
        }
    }
}

#[test]
fn committed_counters_identify_the_second_machine() {
    let mut site = Site::new(Duration::from_secs(60));
    site.startup("10.0.0.1:1", 500);
    let owner: Option<SocketAddr> = Some("10.0.0.1:1".parse().unwrap());
    for counter in [950, 950, 951] {
        assert_eq!(site.protected_owner("10.0.0.1:2", counter, Some(900)), owner, "a startup is checked several times");
    }
    assert_eq!(site.protected_owner("10.0.0.1:3", 501, Some(900)), None);
}

#[test]
fn idle_key_owner_is_replaced_after_the_overtake_time() {
    let mut site = Site::with_conflict();
    site.now += Duration::from_secs(59);
    assert_eq!(site.startup("10.0.0.2:3", 30).1, in_use("10.0.0.1:2"));
    site.now += Duration::from_secs(2);
    assert_eq!(site.startup("10.0.0.2:4", 31).1, ClaimResult::Granted);
}

#[test]
fn zero_overtake_time_never_replaces_the_key_owner() {
    let mut site = Site { key_owners: KeyOwners::new(Duration::ZERO), ..Site::with_conflict() };
    for (peer, counter) in [("10.0.0.1:1", 500), ("10.0.0.2:1", 20), ("10.0.0.1:2", 501)] {
        site.startup(peer, counter);
    }
    assert_eq!(site.startup("10.0.0.2:1", 21).1, in_use("10.0.0.1:2"));
    site.now += Duration::from_secs(200);
    assert_eq!(site.startup("10.0.0.2:1", 22).1, in_use("10.0.0.1:2"));
}

#[test]
fn disconnected_key_owner_releases_its_key() {
    let mut site = Site::new(Duration::from_secs(60));
    let mut last = ConnectionId(0);
    for counter in 0..20 {
        let peer = if counter % 2 == 0 { "10.0.0.1:1" } else { "10.0.0.2:1" };
        site.key_owners.release(AGENT, last, site.now);
        let (connection, decision) = site.startup(peer, counter + 1);
        assert_eq!(decision, ClaimResult::Granted);
        last = connection;
    }
    site.key_owners.release(AGENT, last, site.now);
    assert!(site.key_owners.by_agent.lock().unwrap().is_empty(), "the owner is removed");
}

#[test]
fn key_conflict_expires() {
    let mut site = Site::with_conflict();
    site.now += TAKEOVER_WINDOW + Duration::from_secs(1);
    assert_eq!(site.startup("10.0.0.2:2", 30).1, ClaimResult::Granted);
    site.key_owners.release(AGENT, ConnectionId(site.connections), site.now);
    assert!(site.key_owners.by_agent.lock().unwrap().is_empty());
}

#[test]
fn alternating_udp_addresses_are_a_key_conflict() {
    let mut site = Site::new(Duration::from_secs(60));
    site.startup("10.0.0.1:1", 1);
    let moved = |peer: &str| site.key_owners.moved(AGENT, peer.parse().unwrap(), site.now);
    for port in 2..20 {
        assert_eq!(moved(&format!("10.0.0.1:{port}")), ClaimResult::Granted);
    }
    for peer in ["10.0.0.2:1", "10.0.0.1:19"] {
        assert_eq!(moved(peer), ClaimResult::Granted);
    }
    assert_eq!(moved("10.0.0.2:1"), ClaimResult::Granted);
    assert_eq!(moved("10.0.0.1:19"), in_use("10.0.0.2:1"));
}

/// A cluster of two nodes, and an agent whose key two machines use.
struct Cluster {
    control: Control,
    index: u64,
}

impl Cluster {
    fn new() -> Self {
        let mut cluster = Self { control: Control::default(), index: 0 };
        cluster.apply(Change::RaiseLevel(FeatureLevel::WAZUH_COMPATIBILITY));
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

    /// Opens a session of a machine.
    fn open(&mut self, node: u64, address: &str, counter: Option<u16>) {
        let session = OpenSession {
            agent: AGENT,
            peer: ShortText::truncated(&format!("{address}:1")),
            version: None,
            was_heard: true,
            resume: None,
            startup_at: Some(self.control.index()),
            counter: counter.map(|counter| MessageCounter::new(sequence(counter).get())),
        };
        let (node, generation) = (NodeId::new(node), Generation::new(1));
        self.apply(Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] }));
    }

    /// Returns whether a node refuses a startup, because the owner on the other node keeps the key.
    fn is_refused(&self, node: u64, address: &str, counter: u16, after: Duration) -> bool {
        let (agent, startup) =
            (self.control.agents().get(AGENT).unwrap(), (address.parse().unwrap(), sequence(counter)));
        let now = self.control.clock().plus(after.into());
        is_kept_elsewhere(&self.control, agent, NodeId::new(node), startup, Duration::from_secs(60), now)
    }
}

#[test]
fn key_conflict_across_nodes_keeps_the_owner() {
    let (mut cluster, mut refused) = (Cluster::new(), Vec::new());
    for round in 0..5 {
        let (here, there) = (round % 2 + 1, (round + 1) % 2 + 1);
        let address = |node: u64| format!("10.0.0.{node}");
        cluster.open(here, &address(here), None);
        refused.push(cluster.is_refused(there, &address(there), 1, Duration::ZERO));
        let is_free = |node, address: String, after| !cluster.is_refused(node, &address, 1, after);
        assert!(is_free(there, address(here), Duration::ZERO), "a single machine may change its node");
        assert!(is_free(here, address(there), Duration::ZERO), "the owner's node compares connections instead");
        assert!(is_free(there, address(there), Duration::from_secs(60)), "the owner is silent");
    }
    assert_eq!(refused, [false, false, false, true, true]);
}

#[test]
fn counters_reveal_a_key_conflict_across_nodes() {
    for (first, second) in [(500, 20), (500, 900)] {
        let mut cluster = Cluster::new();
        for (node, counter) in [(1, first), (2, second), (1, first + 1)] {
            assert!(!cluster.is_refused(node, "10.0.0.1", counter, Duration::ZERO), "{counter}");
            cluster.open(node, "10.0.0.1", Some(counter));
        }
        assert!(cluster.is_refused(2, "10.0.0.1", second + 1, Duration::ZERO), "the first machine keeps the key");
        assert!(!cluster.is_refused(2, "10.0.0.1", first + 2, Duration::ZERO), "the first machine may change its node");
        let rival = Some(ShortText::truncated("10.0.0.1:2"));
        let refused = Some(vec![RefusedStartup { agent: AGENT, code: StatusCode::None, conflict_address: rival }]);
        cluster.apply(Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused }));
        assert!(cluster.is_refused(3, "10.0.0.1", second + 1, Duration::ZERO), "every node knows the conflict");
    }
}

#[test]
fn owner_with_withheld_keepalives_loses_the_key_after_the_overtake_time() {
    let mut cluster = Cluster::new();
    for (node, counter) in [(1, 500), (2, 20), (1, 501)] {
        cluster.open(node, "10.0.0.1", Some(counter));
    }
    cluster.apply(Change::RaiseLevel(FeatureLevel::V0_3));
    let (epoch, keepalive_at) = (cluster.control.agents().get(AGENT).unwrap().epoch, Some(cluster.control.clock()));
    let updates = vec![LivenessUpdate { agent: AGENT, epoch, keepalive_at, info: None, withholds: Some(true) }];
    cluster.apply(Change::RecordLiveness(RecordLiveness { updates, refused: None }));
    let mut times = KeepaliveTimes::default();
    times.extend([(AGENT, Timestamp::from_secs(30))]);
    cluster.control = cluster.control.with_keepalive_times(times);
    let is_refused = |secs: u64| cluster.is_refused(2, "10.0.0.1", 21, Duration::from_secs(secs));
    assert_eq!([80, 100].map(is_refused), [true, false]);
}

#[test]
fn departed_owner_is_forgotten_with_its_takeovers() {
    for (elapsed, is_known) in [(TAKEOVER_WINDOW, true), (TAKEOVER_WINDOW * 2, false)] {
        let mut site = Site::new(Duration::from_secs(60));
        site.startup("10.0.0.1:1", 1);
        let (connection, _) = site.startup("10.0.0.2:1", 2);
        site.key_owners.release(AGENT, connection, site.now);
        let mut others = (2..100).map(AgentId::new);
        for agent in others.clone() {
            let (peer, last_seen) = ("10.0.0.3:1".parse().unwrap(), site.last_seen_clock.start());
            let key_claim = KeyClaim { agent, connection, peer, sequence: sequence(1), last_seen };
            site.key_owners.claim(key_claim, None, site.now + elapsed);
        }
        assert_eq!(site.key_owners.newest(AGENT).is_some(), is_known);
        assert!(others.all(|agent| site.key_owners.newest(agent).is_some()));
    }
}
