//! Metrics of the rows in `global.db` and of the inventory. [`Health`] has the metric of the interfaces.

use muster_spool::SpoolMetrics;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::health::{Health, Interface};

/// One label with its value.
type Label = [(&'static str, &'static str); 1];

/// Metrics of the rows of agents in `global.db`.
#[derive(Debug, Default)]
pub(crate) struct RowMetrics {
    /// Agents that wait to be compared with their row.
    pub(crate) waiting: Gauge,
    /// Written rows.
    pub(crate) written: Counter,
}

impl RowMetrics {
    /// Creates the metrics and adds them to `registry`.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "Agents that wait to be compared with their row in global.db";
        registry.register("muster_manager_rows_waiting", help, metrics.waiting.clone());
        let help = "Rows of agents written to global.db";
        registry.register("muster_manager_rows_written", help, metrics.written.clone());
        metrics
    }
}

/// Metrics of the inventory events for the router.
#[derive(Debug, Default)]
pub(crate) struct InventoryMetrics {
    published: Family<Label, Counter>,
    dropped: Family<Label, Counter>,
    pub(crate) spool: SpoolMetrics,
}

impl InventoryMetrics {
    /// Creates the metrics and adds them to `registry`.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "Inventory messages that were written to the router of the manager, by topic";
        registry.register("muster_manager_inventory_published", help, metrics.published.clone());
        let help = "Inventory events that did not reach the router of the manager, by cause";
        registry.register("muster_manager_inventory_dropped", help, metrics.dropped.clone());
        let help = "Size of the inventory events that wait for the router of the manager";
        registry.register("muster_manager_inventory_backlog_bytes", help, metrics.spool.bytes.clone());
        metrics
    }

    /// Counts a message that was written to the router.
    pub(crate) fn published(&self, topic: &'static str) {
        self.published.get_or_create(&[("topic", topic)]).inc();
    }

    /// Counts dropped events.
    pub(crate) fn dropped(&self, cause: &'static str, events: u64) {
        self.dropped.get_or_create(&[("cause", cause)]).inc_by(events);
    }
}

/// Registers the metrics of this crate with a sample of each, for the reference. Metrics without a sample are not encoded.
pub fn sample_metrics(registry: &mut Registry) {
    let health = Health::default();
    health.register(registry);
    health.report(Interface::Events, Ok(()));
    RowMetrics::register(registry);
    let inventory = InventoryMetrics::register(registry);
    inventory.published("deltas");
    inventory.dropped("backlog_full", 1);
}
