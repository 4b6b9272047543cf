//! Health probes and metrics. They need no token.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Raw;

operations! {
    /// Checks whether this process has a fatal error.
    CheckHealth: GET "/healthz" -> ProbeResult;
    /// Checks whether this node is ready for requests.
    CheckReadiness: GET "/readyz" -> ProbeResult;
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
