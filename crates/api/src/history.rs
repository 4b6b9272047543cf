//! `GET /v1/history`: active agents, events and restarts over time.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ApiTimestamp;

operations! {
    /// Returns active agents, events and restarts over 1 hour, 24 hours or 30 days, with marks for rollouts and failovers.
    GetHistory: GET "/v1/history" query HistoryQuery -> FleetHistory { actions: &["agent:read"] };
}

/// Parameters of [`GetHistory`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct HistoryQuery {
    /// Time that the history covers. Default: `24h`.
    pub range: Option<HistoryRange>,
}

keywords! {
    /// Time that a history covers.
    HistoryRange {
        /// 1 hour.
        Hour = "1h",
        /// 24 hours.
        Day = "24h",
        /// 30 days.
        Month = "30d",
    }
}

/// History of all agents. It is the same on every node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FleetHistory {
    /// Length of a bucket, in seconds.
    pub step_seconds: u64,
    /// Time of the cluster. The last bucket contains it, and is not complete.
    pub now: ApiTimestamp,
    /// All buckets of the range, oldest first.
    pub buckets: Vec<HistoryBucket>,
    /// What happened within the range, oldest first. The cluster stores the last 200 marks of each kind.
    pub marks: Vec<HistoryMark>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// One interval of the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryBucket {
    /// Start of the interval.
    pub at: ApiTimestamp,
    /// What the cluster counted. It is null if the cluster had no leader or stored no history.
    pub counts: Option<HistoryCounts>,
}

/// Counts of one interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryCounts {
    /// Active agents at the end.
    pub active: u32,
    /// Lowest number of active agents.
    pub min_active: u32,
    /// Registered agents at the end.
    pub registered: u32,
    /// Events that the nodes received from agents.
    pub events: u64,
    /// Restarts that were proven.
    pub restarts: u32,
    /// Restarts that were sent, and ended without a proof.
    pub failed_restarts: u32,
}

/// Something that happened to many agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryMark {
    /// Kind of the mark.
    pub kind: HistoryMarkKind,
    /// Time at which it began.
    pub at: ApiTimestamp,
    /// End of an outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<ApiTimestamp>,
    /// Id of the command, while the cluster stores it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<u64>,
    /// Name of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Description in one line.
    pub detail: String,
}

keywords! {
    /// Kind of a mark.
    HistoryMarkKind {
        /// A command for several agents started.
        Rollout = "rollout",
        /// A node failed.
        Failover = "failover",
        /// A node was stopped.
        NodeStop = "node_stop",
        /// The cluster had no leader, or did not run.
        Outage = "outage",
    }
}
