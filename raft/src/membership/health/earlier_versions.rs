//! The health of nodes up to version 0.5.0, during a rolling upgrade. They send no verdict.

use std::time::Duration;

use muster_control::{Control, Duty, FaultCause, NodeFault, NodeHealth, NodeId};

/// Checks whether a verdict comes from such a node. Later versions always check whether they can serve clients.
pub(super) fn is_earlier(health: &NodeHealth) -> bool {
    health.is_known() && !health.checked.contains(&Duty::Clients)
}

/// Adds what such a node has reported to the log about its analysis daemon.
pub(super) fn add_alerts(health: &mut NodeHealth, node: NodeId, control: &Control) {
    let Some(facts) = control.notifications().node(node) else { return };
    match facts.analysis {
        Some(working) => health.alerting_for = Duration::from_millis(control.clock().since(working.since).get()),
        None if facts.analysis_failed_at().is_some() => {
            health.faults.push(NodeFault::failure(
                Duty::Alerts,
                FaultCause::AnalysisDown,
                "cannot reach wazuh-analysisd",
            ));
        }
        None => return,
    }
    health.checked.push(Duty::Alerts);
}
