//! Metrics of scheduled backups. A node without backups has none.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::directory::BackupFile;

/// Metrics of the backups of this node.
#[derive(Debug, Default)]
pub(crate) struct BackupMetrics {
    last_success: Gauge,
    size: Gauge,
    failures: Counter,
}

impl BackupMetrics {
    /// Creates the metrics, and adds them to `registry`.
    pub(crate) fn register(registry: &mut Registry, interval: Duration) -> Self {
        let (metrics, seconds) = (Self::default(), Gauge::default());
        set(&seconds, interval.as_secs());
        registry.register("muster_backup_interval_seconds", "Interval between two backups of this node", seconds);
        registry.register(
            "muster_backup_last_success_timestamp_seconds",
            "Unix time of the newest verified backup of this node, or 0",
            metrics.last_success.clone(),
        );
        registry.register("muster_backup_size_bytes", "Size of the newest backup of this node", metrics.size.clone());
        registry.register("muster_backup_failures", "Failed attempts to write a backup", metrics.failures.clone());
        metrics
    }

    pub(super) fn set_newest(&self, newest: Option<&BackupFile>) {
        set(&self.last_success, newest.map_or(0, |file| file.at.as_secs()));
        set(&self.size, newest.map_or(0, |file| file.bytes));
    }

    pub(super) fn count_failure(&self) {
        self.failures.inc();
    }
}

fn set(gauge: &Gauge, value: u64) {
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
}
