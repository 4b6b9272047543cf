//! Changes that require [`FeatureLevel::FLEET_MAINTENANCE`].

use muster_control::{Change, FeatureLevel, MaintainNodes, MaintenanceStep, NodeId};

pub(super) const GOLDEN: &str = include_str!("node_maintenance.txt");

/// Returns one change for each step of the maintenance of nodes.
pub(super) fn changes() -> Vec<Change> {
    let maintain = |nodes: &[u64], step| {
        Change::MaintainNodes(MaintainNodes::new(nodes.iter().copied().map(NodeId::new).collect(), step))
    };
    let changes = vec![
        maintain(&[1, 2], MaintenanceStep::OrderRestarts),
        maintain(&[2], MaintenanceStep::BeginRestart),
        maintain(&[1, 2], MaintenanceStep::CancelRestarts),
        maintain(&[], MaintenanceStep::Rebalance),
        maintain(&[2], MaintenanceStep::EndRebalance),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::FLEET_MAINTENANCE));
    changes
}
