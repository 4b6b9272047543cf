//! The health verdict of a member.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
    /// The disk with its data directory. Unreachable nodes and versions before 0.6.0 do not report it.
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
