//! The health verdict of a member.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ApiTimestamp;

/// A node's verdict on itself, with the faults that only its peers can see. It is also available without a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberHealth {
    /// Whether the node can store log entries and vote.
    pub voting: DutyState,
    /// Whether it can serve API clients.
    pub clients: DutyState,
    /// Whether it can turn an event into an alert and an active response. `unknown` for a node without a manager.
    pub alerts: DutyState,
    /// Its faults. Causes come before their effects.
    pub faults: Vec<MemberFault>,
    /// The floating addresses in its configuration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub floating_addresses: Vec<FloatingAddress>,
    /// The disk with its data directory. Missing for an unreachable node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<MemberDisk>,
}

/// Space and speed of a node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberDisk {
    /// Space that the node can still use.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Typical time for a sync of the Raft log, in milliseconds.
    pub sync_ms: u64,
}

/// An address that keepalived moves between the hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FloatingAddress {
    /// The IP address.
    pub address: String,
    /// Whether this node's host has it now.
    pub held: bool,
    /// Whether this node's host could take it over.
    pub standby: bool,
}

keywords! {
    /// Whether a node can do one of its duties.
    DutyState {
        /// It has checked this recently, and found no fault.
        Ok = "ok",
        /// It can, but has a fault.
        Degraded = "degraded",
        /// It cannot.
        Failed = "failed",
        /// There is no recent check.
        Unknown = "unknown",
    }
}

/// The reason why a node cannot do a duty, or does it badly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberFault {
    /// The affected duty: `voting`, `clients` or `alerts`.
    pub duty: String,
    /// The cause as a keyword, such as `disk_full`. Later versions may add keywords.
    pub cause: String,
    /// The cause in words that follow the node's name, such as `cannot sync its log`.
    pub detail: String,
}

/// What one node has seen in the last hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterHistory {
    /// The periods, oldest first. There is a gap between two of them if the node was paused.
    pub periods: Vec<ClusterPeriod>,
}

/// About 30 seconds, or less if the leader changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterPeriod {
    /// Start of the period.
    pub at: ApiTimestamp,
    /// End of the period.
    pub until: ApiTimestamp,
    /// Id of the leader, if the node had contact with one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<u64>,
    /// The members that reported their sync time.
    pub members: Vec<MemberSync>,
}

/// Speed of a node's disk during a period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberSync {
    /// Id of the node.
    pub node_id: u64,
    /// The highest `sync_ms` that the node reported for its disk.
    pub sync_ms: u64,
}
