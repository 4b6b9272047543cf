//! Changes of withheld keepalives, which require [`FeatureLevel::V0_3`].

use muster_control::{
    AgentId, AgentSet, Change, CloseCause, CloseSession, CloseSessions, Epoch, FeatureLevel, LivenessUpdate, Millis,
    RecordLiveness, RemoveAgents, Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("keepalives.txt");

pub(super) fn changes() -> Vec<Change> {
    let (agent, epoch, keepalive_at) = (AgentId::new(7), Epoch::new(3), Some(Timestamp::from_millis(5)));
    let update = LivenessUpdate { agent, epoch, keepalive_at, info: None, withholds: Some(true) };
    let close = CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at };
    let changes = vec![
        Change::RecordLiveness(RecordLiveness { updates: vec![update], refused: None }),
        Change::CloseSessions(CloseSessions { closes: vec![close] }),
        Change::RemoveAgents(RemoveAgents {
            agents: AgentSet::All,
            statuses: None,
            older_than: Millis::from_secs(60),
            idle: Some(vec![agent]),
        }),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    changes
}
