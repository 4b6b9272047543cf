//! Metrics of the forwarding of events.

use muster_spool::SpoolGauges;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

const EVENTS_FORWARDED: &str = "muster_agent_events_forwarded";
const EVENTS_DROPPED: &str = "muster_agent_events_dropped";
const EVENTS_WAITING: &str = "muster_agent_events_waiting";
const EVENTS_WAITING_BYTES: &str = "muster_agent_events_waiting_bytes";
const EVENTS_OLDEST: &str = "muster_agent_events_oldest_seconds";
const EVENTS_CAPACITY: &str = "muster_agent_events_capacity_bytes";

/// Reason why an event was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventDropReason {
    /// No socket is configured.
    NoSink,
    /// The event is an internal keepalive mark of the agent.
    Mark,
    /// Too many events wait.
    Busy,
    /// Too many events wait, and no process listens on the socket.
    Absent,
    /// The socket never accepts the event, or its file in the spool is damaged.
    Failed,
    /// The node stopped before the event was sent, and the spool could not keep it.
    Stopped,
}

impl EventDropReason {
    /// Returns the stable label value for metrics.
    fn label(self) -> &'static str {
        match self {
            Self::NoSink => "no_sink",
            Self::Mark => "mark",
            Self::Busy => "busy",
            Self::Absent => "absent",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
        }
    }
}

/// Metrics of one forwarder. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub(super) struct Metrics {
    /// Events that the analysis daemon accepted.
    pub(super) forwarded: Counter,
    dropped: Family<[(&'static str, &'static str); 1], Counter>,
    /// Events that wait for the analysis daemon.
    pub(super) waiting: SpoolGauges,
}

impl Metrics {
    /// Creates the metrics and adds them to `registry`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(EVENTS_FORWARDED, "Events sent to the analysis daemon", metrics.forwarded.clone());
        registry.register(EVENTS_DROPPED, "Dropped events, by cause", metrics.dropped.clone());
        let SpoolGauges { records, bytes, oldest_seconds, capacity } = metrics.waiting.clone();
        registry.register(EVENTS_WAITING, "Events that wait for the analysis daemon", records);
        registry.register(EVENTS_WAITING_BYTES, "Size of the events that wait for the analysis daemon", bytes);
        registry.register(EVENTS_OLDEST, "Age of the oldest event that waits for the analysis daemon", oldest_seconds);
        registry.register(EVENTS_CAPACITY, "Size of the events that can wait for the analysis daemon", capacity);
        metrics
    }

    /// Counts dropped events.
    pub(super) fn count_dropped(&self, reason: EventDropReason, events: u64) {
        self.dropped.get_or_create(&[("cause", reason.label())]).inc_by(events);
    }

    /// Returns the number of events that were dropped for this cause.
    #[cfg(test)]
    pub(super) fn dropped(&self, cause: &'static str) -> u64 {
        self.dropped.get_or_create(&[("cause", cause)]).get()
    }
}

/// Registers the metrics with a sample of each.
pub(crate) fn sample_metrics(registry: &mut Registry) {
    Metrics::register(registry).count_dropped(EventDropReason::Busy, 0);
}
