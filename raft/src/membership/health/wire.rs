//! Verdicts in messages between nodes.

use std::time::Duration;

use muster_control::{
    AddressClaim, AgentAccess, AgentId, ConnectionUse, DiskUse, Duty, LockedOut, NodeFault, NodeHealth,
};

use crate::proto;

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl proto::HealthReport {
    /// Returns the sender's verdict.
    pub(super) fn health(&self) -> NodeHealth {
        self.verdict.clone().map(NodeHealth::from).unwrap_or_default()
    }
}

impl From<NodeHealth> for proto::Verdict {
    fn from(health: NodeHealth) -> Self {
        let fault = |NodeFault { duty, cause, detail, is_failure, lasted }| proto::Fault {
            duty: duty.as_str().to_owned(),
            cause: cause.to_string(),
            detail,
            is_failure,
            lasted_ms: millis(lasted),
        };
        let claim = |AddressClaim { address, offer, is_held }| proto::AddressClaim {
            address: address.to_string(),
            offer: offer.into(),
            is_held,
        };
        Self {
            claims: health.access.claims.into_iter().map(claim).collect(),
            address_fault: health.access.fault,
            dependent_agent: health.access.dependent_agent.map(AgentId::get),
            locked_out: health
                .access
                .locked_out
                .into_iter()
                .map(|LockedOut { reason, count, examples }| proto::LockedOut { reason, count, examples })
                .collect(),
            connections: health
                .access
                .connections
                .map(|ConnectionUse { open, limit }| proto::ConnectionUse { open, limit }),
            checked: health.checked.iter().map(|duty| duty.as_str().to_owned()).collect(),
            faults: health.faults.into_iter().map(fault).collect(),
            disk: health.disk.map(|DiskUse { free_bytes, total_bytes, sync_ms }| proto::DiskUse {
                free_bytes,
                total_bytes,
                sync_ms,
            }),
            alerting_for_ms: millis(health.alerting_for),
        }
    }
}

impl From<proto::Verdict> for NodeHealth {
    fn from(verdict: proto::Verdict) -> Self {
        let fault = |proto::Fault { duty, cause, detail, is_failure, lasted_ms }| {
            let lasted = Duration::from_millis(lasted_ms);
            Some(NodeFault { duty: Duty::from_name(&duty)?, cause: cause.as_str().into(), detail, is_failure, lasted })
        };
        let claim = |proto::AddressClaim { address, offer, is_held }| {
            Some(AddressClaim { address: address.parse().ok()?, offer: offer.try_into().ok()?, is_held })
        };
        Self {
            access: AgentAccess {
                claims: verdict.claims.into_iter().filter_map(claim).collect(),
                fault: verdict.address_fault,
                connections: verdict
                    .connections
                    .map(|proto::ConnectionUse { open, limit }| ConnectionUse { open, limit }),
                dependent_agent: verdict.dependent_agent.map(AgentId::new),
                locked_out: verdict
                    .locked_out
                    .into_iter()
                    .map(|proto::LockedOut { reason, count, examples }| LockedOut { reason, count, examples })
                    .collect(),
            },
            checked: verdict.checked.iter().filter_map(|duty| Duty::from_name(duty)).collect(),
            faults: verdict.faults.into_iter().filter_map(fault).collect(),
            alerting_for: Duration::from_millis(verdict.alerting_for_ms),
            disk: verdict.disk.map(|proto::DiskUse { free_bytes, total_bytes, sync_ms }| DiskUse {
                free_bytes,
                total_bytes,
                sync_ms,
            }),
            age: Duration::ZERO,
        }
    }
}
