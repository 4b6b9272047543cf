//! Metrics of the forwarding of events.

use muster_spool::SpoolMetrics;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use super::drill_count::DrillCount;

const EVENTS_RECEIVED: &str = "muster_agent_events_received";
const EVENTS_FORWARDED: &str = "muster_agent_events_forwarded";
const EVENTS_DROPPED: &str = "muster_agent_events_dropped";
const EVENTS_WAITING: &str = "muster_agent_events_waiting";
const EVENTS_WAITING_BYTES: &str = "muster_agent_events_waiting_bytes";
const EVENTS_OLDEST: &str = "muster_agent_events_oldest_seconds";
const EVENTS_CAPACITY: &str = "muster_agent_events_capacity_bytes";

/// Metrics of one forwarder. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub(super) struct Metrics {
    dropped: Family<[(&'static str, &'static str); 1], Counter>,
    pub(super) spool: SpoolMetrics,
    pub(super) drill: DrillCount,
}

impl Metrics {
    /// Creates the metrics and adds them to `registry`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self { drill: DrillCount::register(registry), ..Self::default() };
        let SpoolMetrics { received, delivered, records, bytes, oldest_seconds, capacity } = metrics.spool.clone();
        registry.register(EVENTS_RECEIVED, "Events that have been forwarded or dropped, or that wait", received);
        registry.register(EVENTS_FORWARDED, "Events sent to the analysis daemon", delivered);
        registry.register(EVENTS_DROPPED, "Dropped events, by cause", metrics.dropped.clone());
        registry.register(EVENTS_WAITING, "Events that wait for the analysis daemon", records);
        registry.register(EVENTS_WAITING_BYTES, "Size of the events that wait for the analysis daemon", bytes);
        registry.register(EVENTS_OLDEST, "Age of the oldest event that waits for the analysis daemon", oldest_seconds);
        registry.register(EVENTS_CAPACITY, "Size of the events that can wait for the analysis daemon", capacity);
        metrics
    }

    /// Counts received events as dropped.
    pub(super) fn count_dropped(&self, cause: &'static str, events: u64) {
        self.dropped.get_or_create(&[("cause", cause)]).inc_by(events);
    }

    /// Counts an event that no manager is meant to get. It never enters the spool, and is no loss.
    pub(super) fn count_unwanted(&self, cause: &'static str) {
        self.spool.received.inc();
        self.count_dropped(cause, 1);
    }

    /// Returns the number of events that were dropped for this cause.
    #[cfg(test)]
    pub(super) fn dropped(&self, cause: &'static str) -> u64 {
        self.dropped.get_or_create(&[("cause", cause)]).get()
    }
}

/// Registers the metrics with a sample of each.
pub(crate) fn sample_metrics(registry: &mut Registry) {
    Metrics::register(registry).count_dropped("busy", 0);
}
