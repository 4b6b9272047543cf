//! What a spool reports to the metrics of its owner.

use prometheus_client::metrics::gauge::Gauge;

/// Gauges that a spool updates four times per second. The owner registers them.
#[derive(Clone, Debug, Default)]
pub struct SpoolGauges {
    /// Records that wait, in memory and in files.
    pub records: Gauge,
    /// Their size in bytes.
    pub bytes: Gauge,
    /// Age of the oldest one in seconds, or 0.
    pub oldest_seconds: Gauge,
    /// Number of bytes that can wait now.
    pub capacity: Gauge,
}

/// Reason why a spool dropped records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropCause {
    /// The spool is full, and the agent is one of the loudest.
    Full,
    /// A file is damaged, missing or unreadable.
    Damaged,
    /// The spool was closed, and the records are not in a file.
    Stopped,
}
