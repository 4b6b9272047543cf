//! Metrics of the gateway.

use hyper::StatusCode;
use muster_spool::SpoolMetrics;
use muster_wazuh::v5::{RequestError, Route};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

const CONNECTIONS: &str = "muster_https_agent_connections";
const CONNECTIONS_CLOSED: &str = "muster_https_agent_connections_closed";
const EVENT_BATCHES: &str = "muster_https_agent_event_batches";
const BATCHES_WAITING: &str = "muster_https_agent_event_batches_waiting";
const BATCHES_WAITING_BYTES: &str = "muster_https_agent_event_batches_waiting_bytes";
const BATCHES_OLDEST: &str = "muster_https_agent_event_batches_oldest_seconds";
const BATCHES_CAPACITY: &str = "muster_https_agent_event_batches_capacity_bytes";
const REQUESTS: &str = "muster_https_agent_requests";

/// Metrics of one gateway. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    connections: Gauge,
    closed: Family<[(&'static str, &'static str); 1], Counter>,
    event_batches: Family<[(&'static str, &'static str); 1], Counter>,
    /// Batches that wait for the engine.
    pub(crate) engine_waiting: SpoolMetrics,
    requests: Family<[(&'static str, &'static str); 2], Counter>,
}

/// What became of a batch of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchResult {
    /// It went to the analysis daemon of a Wazuh 4.x manager.
    Analysis,
    /// The engine of a Wazuh 5.0 manager accepted it.
    Engine,
    /// It was dropped, because no process receives events.
    NoReceiver,
    /// It was dropped, because the engine refused it.
    Refused,
    /// It was dropped from the full spool of the engine, to make space for quieter agents.
    Full,
    /// It was lost in a damaged file of this spool.
    Damaged,
    /// It was dropped, because the node stopped before the engine accepted it, and the spool could not keep it.
    Stopped,
}

impl BatchResult {
    /// Returns the stable label value for metrics.
    const fn label(self) -> &'static str {
        match self {
            Self::Analysis => "analysis",
            Self::Engine => "engine",
            Self::NoReceiver => "no_receiver",
            Self::Refused => "refused",
            Self::Full => "full",
            Self::Damaged => "damaged",
            Self::Stopped => "stopped",
        }
    }
}

/// Counts a connection as open until it is dropped.
pub(crate) struct OpenConnection(Gauge);

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Metrics {
    /// Creates the metrics and adds them to `registry`.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(CONNECTIONS, "Open HTTPS connections of agents", metrics.connections.clone());
        registry.register(CONNECTIONS_CLOSED, "Closed HTTPS connections of agents, by cause", metrics.closed.clone());
        registry.register(EVENT_BATCHES, "Batches of events, by result", metrics.event_batches.clone());
        let SpoolMetrics { records, bytes, oldest_seconds, capacity, .. } = metrics.engine_waiting.clone();
        registry.register(BATCHES_WAITING, "Batches of events that wait for the engine", records);
        registry.register(BATCHES_WAITING_BYTES, "Size of the batches that wait for the engine", bytes);
        registry.register(BATCHES_OLDEST, "Age of the oldest batch that waits for the engine", oldest_seconds);
        registry.register(BATCHES_CAPACITY, "Size of the batches that can wait for the engine", capacity);
        registry.register(REQUESTS, "HTTPS requests of agents, by route and result", metrics.requests.clone());
        metrics
    }

    /// Counts an open connection.
    pub(crate) fn open(&self) -> OpenConnection {
        self.connections.inc();
        OpenConnection(self.connections.clone())
    }

    /// Counts a closed connection.
    pub(crate) fn closed(&self, cause: &'static str) {
        self.closed.get_or_create(&[("cause", cause)]).inc();
    }

    /// Counts a batch of events.
    pub(crate) fn batch(&self, result: BatchResult) {
        self.batches(result, 1);
    }

    /// Counts batches of events.
    pub(crate) fn batches(&self, result: BatchResult, count: u64) {
        self.event_batches.get_or_create(&[("result", result.label())]).inc_by(count);
    }

    /// Counts a response. `error` is the reason if the request was not carried out.
    pub(crate) fn response(&self, route: Option<Route>, status: StatusCode, error: Option<&RequestError>) {
        let result = match status {
            _ if error == Some(&RequestError::NotImported) => "not_imported",
            _ if error == Some(&RequestError::TooMany) => "too_many",
            StatusCode::UNAUTHORIZED => "unauthenticated",
            StatusCode::SERVICE_UNAVAILABLE => "unavailable",
            status if status.is_success() => "ok",
            _ => "refused",
        };
        self.requests.get_or_create(&[("route", route.map_or("unknown", Route::label)), ("result", result)]).inc();
    }
}

/// Registers the metrics with a sample of each.
pub(crate) fn sample_metrics(registry: &mut Registry) {
    let metrics = Metrics::register(registry);
    metrics.closed("peer");
    metrics.batch(BatchResult::Engine);
    metrics.response(None, StatusCode::OK, None);
}
