//! Changes of lost agents.

use muster_control::{AgentId, Change, CloseCause, CloseSession, CloseSessions, Epoch, FeatureLevel};

pub(super) const GOLDEN: &str = include_str!("lost_agents.txt");

pub(super) fn changes() -> Vec<Change> {
    let causes = [
        (CloseCause::ConnectionLost, FeatureLevel::FLEET_MAINTENANCE),
        (CloseCause::ConnectionClosed, FeatureLevel::V0_7),
        (CloseCause::Drained, FeatureLevel::V0_7),
    ];
    let close = |(cause, level)| {
        let close = CloseSession { agent: AgentId::new(7), epoch: Epoch::new(3), cause, keepalive_at: None };
        let change = Change::CloseSessions(CloseSessions { closes: vec![close] });
        assert_eq!(change.needs(), level);
        change
    };
    causes.map(close).into()
}
