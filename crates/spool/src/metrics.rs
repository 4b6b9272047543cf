//! What a spool reports to the metrics of its owner.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

/// Metrics of a spool, which its owner registers. The gauges change four times per second.
#[derive(Clone, Debug, Default)]
pub struct SpoolMetrics {
    /// Records that have entered the spool, including those that the previous process left.
    pub received: Counter,
    /// Records that the receiver has accepted.
    pub delivered: Counter,
    /// Records that wait, in memory and in files.
    pub records: Gauge,
    /// Their size in bytes.
    pub bytes: Gauge,
    /// Age of the oldest one in seconds, or 0.
    pub oldest_seconds: Gauge,
    /// Number of bytes that can wait now.
    pub capacity: Gauge,
}
