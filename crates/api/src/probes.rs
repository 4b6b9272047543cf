//! Health probes and metrics. They need no token.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Raw;

operations! {
    /// Checks whether this process has a fatal error.
    CheckHealth: GET "/healthz" -> ProbeResult;
    /// Checks whether this node is ready for requests.
    CheckReadiness: GET "/readyz" -> ProbeResult;
    /// Checks whether a load balancer should send agents to this node. A node that is draining or stopping returns 404,
    /// and moves its connected agents itself. 503 means that another node can serve agents better. So some node passes even
    /// without a quorum.
    CheckAgentReadiness: GET "/readyz/agents" -> ProbeResult;
    /// Returns the metrics of this process.
    GetMetrics: GET "/metrics" -> Raw { media_types: &["application/openmetrics-text"] };
}

/// Result of a successful probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Verdict")]
pub struct ProbeResult {
    /// `ok` for the health probe, `ready` for the readiness probe.
    pub status: String,
}
