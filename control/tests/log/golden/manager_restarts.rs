//! Restarts of managers, which require [`FeatureLevel::V0_4`].

use muster_control::ManagerRestartState::{Begun, Cancelled, Failed, Ordered, Refused, Restarted};
use muster_control::{Change, FeatureLevel, MaintainNodes, MaintenanceStep, NodeId, ShortText};

pub(super) const GOLDEN: &str = include_str!("manager_restarts.txt");

/// Returns the order, and one change for each state of a manager.
pub(super) fn changes() -> Vec<Change> {
    let (nodes, text) = (vec![NodeId::new(2)], ShortText::truncated);
    let order = MaintainNodes::new(nodes.clone(), MaintenanceStep::OrderRestartsWithManagers);
    let states = [Ordered, Begun(text("03:00")), Restarted, Refused(text("invalid")), Failed(text("late")), Cancelled];
    let record = |manager| MaintainNodes { nodes: nodes.clone(), step: MaintenanceStep::RecordManagerRestart, manager };
    let steps = [order, record(None)].into_iter().chain(states.map(Some).map(record));
    let changes: Vec<_> = steps.map(Change::MaintainNodes).collect();
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_4));
    changes
}
