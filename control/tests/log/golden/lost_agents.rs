//! Changes of lost agents, which require [`FeatureLevel::FLEET_MAINTENANCE`].

use muster_control::{AgentId, Change, CloseCause, CloseSession, CloseSessions, Epoch, FeatureLevel};

pub(super) const GOLDEN: &str = include_str!("lost_agents.txt");

pub(super) fn changes() -> Vec<Change> {
    let close = CloseSession {
        agent: AgentId::new(7),
        epoch: Epoch::new(3),
        cause: CloseCause::ConnectionLost,
        keepalive_at: None,
    };
    let changes = vec![Change::CloseSessions(CloseSessions { closes: vec![close] })];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::FLEET_MAINTENANCE));
    changes
}
