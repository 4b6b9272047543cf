//! Counts and logs active responses that are not delivered, or not recorded.

use std::time::Duration;

use muster_net::LogThrottle;
use tokio::time::Instant;

use crate::v4::metrics::Metrics;
use crate::v4::session::ReplyDropReason;

/// Shortest time between two log messages of one kind.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Reports lost responses and lost records.
pub(super) struct LossLog {
    metrics: Metrics,
    dropped: LogThrottle,
    unrecorded: LogThrottle,
}

impl LossLog {
    pub(super) fn new(metrics: Metrics) -> Self {
        Self { metrics, dropped: LogThrottle::new(LOG_INTERVAL), unrecorded: LogThrottle::new(LOG_INTERVAL) }
    }

    /// Reports responses that their agents do not get.
    pub(super) fn dropped(&self, cause: ReplyDropReason, count: usize) {
        if count == 0 {
            return;
        }
        let cause = cause.label();
        self.metrics.replies_dropped(cause, count as u64);
        if let Some(suppressed) = self.dropped.pass(Instant::now()) {
            tracing::warn!(cause, count, suppressed, "active response of the analysis daemon dropped");
        }
    }

    /// Reports delivered responses that the cluster will not list.
    pub(super) fn unrecorded(&self, count: usize) {
        if count == 0 {
            return;
        }
        self.metrics.responses_unrecorded.inc_by(count as u64);
        if let Some(suppressed) = self.unrecorded.pass(Instant::now()) {
            tracing::warn!(count, suppressed, "record of an active response dropped, the cluster will not list it");
        }
    }
}
