//! Vectors for the decision whether an enrollment replaces a registered agent. Each test creates the state of a vector
//! and then enrolls an agent.

use muster_control::{
    AgentId, AgentInfo, Change, ChangeId, Control, EnrollAgent, Entry, FeatureLevel, Force, Generation, ImportAgents,
    ImportedAgent, LivenessUpdate, LogIndex, Millis, NodeId, OpenSession, OpenSessions, Outcome, Past, RecordLiveness,
    Refusal, RegisteredAddress, RenewLease, SessionOutcome, ShortText, StatusCode, Timestamp,
};
use serde_json::Value;

use super::{section, text};
use crate::v4::key_hash;

const KEY: &str = "6f1c2b7a9d3e4f508172635445362718a9b8c7d6e5f4031221304f5e6d7c8b9a";
const AGENT: AgentId = AgentId::new(1);

/// A state whose changes all have the same timestamp.
struct Site {
    control: Control,
    now: Timestamp,
}

impl Site {
    fn apply(&mut self, change: Change) -> Outcome {
        let index = LogIndex::new(self.control.index().get() + 1);
        let mut id = [0; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        let entry = Entry { index, timestamp: self.now, change_id: ChangeId::new(id), fingerprint: 0, change };
        self.control.apply(&entry).outcome
    }

    /// Adds an agent that was registered with another manager. An agent that was connected there is not connected here
    /// before its first startup.
    fn import(&mut self, registered_at: Timestamp, past: Option<Past>) {
        let agent = ImportedAgent {
            id: AGENT,
            name: "web-01".parse().unwrap(),
            key: KEY.parse().unwrap(),
            address: RegisteredAddress::any(),
            groups: Vec::new(),
            registered_at: Some(registered_at),
            past,
            info: AgentInfo::default(),
        };
        let import = ImportAgents {
            through: AGENT,
            groups: Vec::new(),
            agents: vec![agent],
            removed: Vec::new(),
            skip_conflicts: false,
        };
        assert!(matches!(self.apply(Change::ImportAgents(import)), Outcome::Agents(_)));
    }

    fn connect(&mut self, is_active: bool) {
        let (node, generation) = (NodeId::new(1), Generation::new(1));
        let renewal = RenewLease {
            node,
            name: "node-1".parse().unwrap(),
            generation,
            lease: Millis::from_secs(10),
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        };
        assert_eq!(self.apply(Change::RenewLease(renewal)), Outcome::Done);
        let session = OpenSession {
            agent: AGENT,
            peer: ShortText::truncated("127.0.0.1:40000"),
            version: None,
            was_heard: false,
            resume: None,
            startup_at: None,
            counter: None,
        };
        let opened = self.apply(Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] }));
        let Outcome::Sessions(results) = opened else { panic!("{opened:?}") };
        let SessionOutcome::Opened(epoch) = results[0] else { panic!("{results:?}") };
        if is_active {
            let update =
                LivenessUpdate { agent: AGENT, epoch, keepalive_at: Some(self.now), info: None, withholds: None };
            self.apply(Change::RecordLiveness(RecordLiveness { updates: vec![update], refused: None }));
        }
    }
}

/// Converts the seconds of a vector to a timestamp.
fn timestamp(value: &Value) -> Timestamp {
    Timestamp::from_millis(value.as_u64().unwrap() * 1_000)
}

fn is_replaced(vector: &Value) -> bool {
    let (existing, options) = (&vector["existing"], &vector["options"]);
    let now = timestamp(&vector["now"]);
    let mut site = Site { control: Control::at_level(FeatureLevel::NEWEST, now), now };
    let status = text(existing, "connection_status");
    let past = (status == "disconnected").then(|| Past {
        last_keepalive: None,
        disconnected_at: Some(timestamp(&existing["disconnection_time"])),
        status_code: StatusCode::Shutdown,
        node: None,
    });
    site.import(timestamp(&existing["date_add"]), past);
    if matches!(status, "active" | "pending") {
        site.connect(status == "active");
    }
    assert_eq!(site.control.agents().get(AGENT).unwrap().status.as_str(), status);
    let is = |option: &str| options[option].as_bool().unwrap();
    let duration = |option: &str| Millis::from_secs(options[option].as_u64().unwrap());
    let enroll = EnrollAgent {
        force: Force {
            enabled: is("enabled"),
            disconnected_for: is("disconnected_time_enabled").then(|| duration("disconnected_time")),
            registered_for: duration("after_registration_time"),
            key_mismatch: is("key_mismatch"),
        },
        key_hash: match text(vector, "request_key_hash") {
            "absent" => None,
            "differs" => Some(ShortText::truncated(&"0".repeat(40))),
            _ => Some(ShortText::truncated(&key_hash("001", "web-01", KEY))),
        },
        ..EnrollAgent::new("web-01".parse().unwrap(), "ab".repeat(32).parse().unwrap())
    };
    match site.apply(Change::EnrollAgent(enroll)) {
        Outcome::Enrolled(enrolled) => enrolled.replaced == [AGENT],
        Outcome::Refused(Refusal::DuplicateName(AGENT)) => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn agents_are_replaced_or_kept_as_in_wazuh() {
    for vector in section("force_decisions") {
        assert_eq!(is_replaced(&vector), vector["replace"].as_bool().unwrap(), "{}", text(&vector, "id"));
    }
}
