//! Metrics of this node at `/metrics`.

use std::fmt;
use std::time::Duration;

use axum::http::Method;
use muster_control::{Control, Millis, RolloutState, Stage, Status, StopCause, Timestamp};
use muster_raft::{NotReady, Replica, Role};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

/// Time before the start of a node from which lost agents count: 1 hour. It covers the node's own stop, also in a slow upgrade.
const LOST_BEFORE_START: Millis = Millis::from_secs(3_600);

/// Names of the metrics of this crate. The text format adds `_total` to the names of counters.
mod name {
    pub(super) const REQUESTS: &str = "muster_http_requests";
    pub(super) const SECONDS: &str = "muster_http_request_seconds";
    pub(super) const IN_FLIGHT: &str = "muster_http_requests_in_flight";
    pub(super) const CONNECTIONS: &str = "muster_http_connections";
    pub(super) const WATCHERS: &str = "muster_http_watchers";
    pub(super) const CONNECTIONS_REJECTED: &str = "muster_http_connections_turned_away";
    pub(super) const LOGINS: &str = "muster_http_logins";
    pub(super) const TERM: &str = "muster_raft_term";
    pub(super) const IS_LEADER: &str = "muster_raft_is_leader";
    pub(super) const READY: &str = "muster_raft_ready";
    pub(super) const NOT_READY: &str = "muster_raft_not_ready";
    pub(super) const LAST_LOG: &str = "muster_raft_last_log_index";
    pub(super) const COMMITTED: &str = "muster_raft_committed_index";
    pub(super) const APPLIED: &str = "muster_raft_applied_index";
    pub(super) const SNAPSHOT: &str = "muster_raft_snapshot_index";
    pub(super) const SYNCS: &str = "muster_raft_log_sync_seconds";
    pub(super) const DISK_FREE: &str = "muster_disk_free_bytes";
    pub(super) const DISK_RESERVE: &str = "muster_disk_reserve_bytes";
    pub(super) const CLOCK_AHEAD: &str = "muster_clock_ahead_seconds";
    pub(super) const AGENTS: &str = "muster_agents";
    pub(super) const OWNED: &str = "muster_agents_active_here";
    pub(super) const RETURNING: &str = "muster_agents_returning";
    pub(super) const LOST: &str = "muster_agents_lost";
    pub(super) const GROUPS: &str = "muster_groups";
    pub(super) const STAGED: &str = "muster_staged_changes";
    pub(super) const COMMANDS: &str = "muster_commands";
    pub(super) const STOPPED: &str = "muster_commands_stopped";
    pub(super) const DELIVERIES: &str = "muster_deliveries";
}

/// Metrics of the HTTP servers.
pub(crate) struct Metrics {
    requests: Family<RequestLabels, Counter>,
    seconds: Histogram,
    /// Open requests.
    pub(crate) in_flight: Gauge,
    /// Open connections.
    pub(crate) connections: Gauge,
    /// Clients that watch changes.
    pub(crate) watchers: Gauge,
    /// Connections that were closed because of the connection limit.
    pub(crate) rejected: Counter,
    logins: Family<LoginLabels, Counter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    method: &'static str,
    route: String,
    status: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LoginLabels {
    result: &'static str,
}

impl Metrics {
    /// Registers the metrics of the API and of the replica.
    pub(crate) fn register(registry: &mut Registry, replica: Replica) -> Self {
        Self::register_with(registry, Box::new(move || ReplicaValues::read(&replica)))
    }

    fn register_with(registry: &mut Registry, read: ReadValues) -> Self {
        let metrics = Self {
            requests: Family::default(),
            seconds: Histogram::new(exponential_buckets(0.000_25, 2.0, 16)),
            in_flight: Gauge::default(),
            connections: Gauge::default(),
            watchers: Gauge::default(),
            rejected: Counter::default(),
            logins: Family::default(),
        };
        registry.register(name::REQUESTS, "HTTP responses", metrics.requests.clone());
        registry.register(name::SECONDS, "Time from request to response", metrics.seconds.clone());
        registry.register(name::IN_FLIGHT, "Open requests", metrics.in_flight.clone());
        registry.register(name::CONNECTIONS, "Open connections", metrics.connections.clone());
        registry.register(name::WATCHERS, "Clients that watch changes", metrics.watchers.clone());
        registry.register(
            name::CONNECTIONS_REJECTED,
            "Connections closed because of the connection limit",
            metrics.rejected.clone(),
        );
        registry.register(name::LOGINS, "Logins", metrics.logins.clone());
        registry.register_collector(Box::new(ReplicaMetrics { read }));
        metrics
    }

    /// Counts one response.
    pub(crate) fn record_response(&self, method: &Method, route: Option<&str>, status: u16, elapsed: Duration) {
        let (method, route) = (known(method), route.unwrap_or("none").to_owned());
        self.requests.get_or_create(&RequestLabels { method, route, status }).inc();
        self.seconds.observe(elapsed.as_secs_f64());
    }

    /// Counts one login.
    pub(crate) fn login(&self, succeeded: bool) {
        let result = if succeeded { "success" } else { "failure" };
        self.logins.get_or_create(&LoginLabels { result }).inc();
    }
}

/// Returns the method as a label value. Counters are never removed, and clients may send any method name. Therefore
/// unknown methods share one label.
fn known(method: &Method) -> &'static str {
    const KNOWN: [Method; 7] =
        [Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::DELETE, Method::OPTIONS, Method::PATCH];
    const NAMES: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"];
    KNOWN.iter().zip(NAMES).find(|(known, _)| *known == method).map_or("other", |(_, name)| name)
}

/// Registers the metrics of this crate with a sample of each, for the reference. Metrics without a sample are not encoded.
pub fn sample_metrics(registry: &mut Registry) {
    let read = || {
        let one = || vec![("", 0)];
        ReplicaValues {
            not_ready: one(),
            clock_ahead: Some(0.0),
            agents: one(),
            stopped: one(),
            staged: one(),
            deliveries: one(),
            ..ReplicaValues::default()
        }
    };
    let metrics = Metrics::register_with(registry, Box::new(read));
    metrics.record_response(&Method::GET, None, 200, Duration::ZERO);
    metrics.login(true);
}

/// Values of a gauge, each with the value of its label.
type LabelledValues = Vec<(&'static str, u64)>;

/// Values of the metrics of a replica at one time.
#[derive(Default)]
struct ReplicaValues {
    term: u64,
    is_leader: bool,
    is_ready: bool,
    last_log: u64,
    committed: u64,
    applied: u64,
    snapshot: u64,
    disk_free: u64,
    disk_reserve: u64,
    groups: u64,
    commands: u64,
    owned: u64,
    returning: u64,
    lost: u64,
    not_ready: LabelledValues,
    clock_ahead: Option<f64>,
    /// Upper limit of each range in seconds, and the number of synced writes in it.
    sync_ranges: Vec<(f64, u64)>,
    sync_time: Duration,
    agents: LabelledValues,
    stopped: LabelledValues,
    staged: LabelledValues,
    deliveries: LabelledValues,
}

impl ReplicaValues {
    fn read(replica: &Replica) -> Self {
        let status = replica.status();
        let control = replica.view().control;
        let (agents, counters) = (control.agents().counters(), replica.counters());
        let not_ready = NotReady::ALL.map(|reason| (reason.as_str(), u64::from(status.not_ready.contains(&reason))));
        let deliveries = Stage::ALL.map(|stage| {
            let count = control.commands().map(|command| u64::from(command.count(stage))).sum();
            (stage.as_str(), count)
        });
        let started_at = control.node(status.node_id).map_or(control.clock(), |node| node.started_at);
        let lost_since = Timestamp::from_millis(started_at.as_millis().saturating_sub(LOST_BEFORE_START.get()));
        Self {
            term: status.term,
            is_leader: status.role == Role::Leader,
            is_ready: status.is_ready(),
            last_log: status.last_log.get(),
            committed: status.committed.get(),
            applied: status.applied.get(),
            snapshot: status.snapshot.get(),
            disk_free: status.free_disk_bytes,
            disk_reserve: status.disk_reserve_bytes,
            groups: control.groups().count() as u64,
            commands: control.commands().count() as u64,
            owned: agents.active_on(status.node_id).into(),
            returning: control.returning_agents() as u64,
            lost: control.lost_agents(lost_since) as u64,
            not_ready: not_ready.into(),
            clock_ahead: status.clock_ahead,
            sync_ranges: counters.log_sync_durations.ranges(),
            sync_time: Duration::from_micros(counters.log_sync_micros.get()),
            agents: Status::ALL.map(|status| (status.as_str(), u64::from(agents.status(status)))).into(),
            stopped: stopped(&control).into(),
            staged: staged_changes(&control).into(),
            deliveries: deliveries.into(),
        }
    }
}

type ReadValues = Box<dyn Fn() -> ReplicaValues + Send + Sync>;

/// Reads the state of the replica when the metrics are requested.
struct ReplicaMetrics {
    read: ReadValues,
}

impl fmt::Debug for ReplicaMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReplicaMetrics")
    }
}

impl Collector for ReplicaMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        let values = (self.read)();
        let mut gauge = |name, help, value: u64| {
            let gauge = ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
            gauge.encode(encoder.encode_descriptor(name, help, None, gauge.metric_type())?)
        };
        gauge(name::TERM, "Current term", values.term)?;
        gauge(name::IS_LEADER, "1 if this node is the leader", values.is_leader.into())?;
        gauge(name::READY, "1 if this node is ready for requests", values.is_ready.into())?;
        gauge(name::LAST_LOG, "Log index of the last entry", values.last_log)?;
        gauge(name::COMMITTED, "Log index of the last committed entry", values.committed)?;
        gauge(name::APPLIED, "Log index of the last applied entry", values.applied)?;
        gauge(name::SNAPSHOT, "Log index of the newest snapshot", values.snapshot)?;
        gauge(name::DISK_FREE, "Free space of the file system with the data directory", values.disk_free)?;
        gauge(name::DISK_RESERVE, "Disk space that should stay free", values.disk_reserve)?;
        gauge(name::GROUPS, "Groups", values.groups)?;
        gauge(name::COMMANDS, "Stored commands", values.commands)?;
        gauge(name::OWNED, "Active agents of this node", values.owned)?;
        gauge(name::RETURNING, "Agents that lost their node and have to connect again", values.returning)?;
        gauge(
            name::LOST,
            "Agents that lost their node since an hour before this node started, and are still away",
            values.lost,
        )?;
        by_label(
            &mut encoder,
            name::NOT_READY,
            "1 for each reason why this node is not ready",
            "reason",
            &values.not_ready,
        )?;
        if let Some(seconds) = values.clock_ahead {
            let gauge = ConstGauge::new(seconds);
            let help = "Time by which the clock of this node is ahead of the cluster clock and of most voters";
            gauge.encode(encoder.encode_descriptor(name::CLOCK_AHEAD, help, None, gauge.metric_type())?)?;
        }
        syncs(&mut encoder, &values)?;
        by_label(&mut encoder, name::AGENTS, "Agents by status", "status", &values.agents)?;
        by_label(&mut encoder, name::STOPPED, "Stored commands that stopped, by cause", "cause", &values.stopped)?;
        by_label(&mut encoder, name::STAGED, "Stored rollouts of group files, by state", "state", &values.staged)?;
        by_label(&mut encoder, name::DELIVERIES, "Stored deliveries by stage", "stage", &values.deliveries)
    }
}

/// Returns the number of stored commands that stopped before all agents had their turn, by cause.
fn stopped(control: &Control) -> [(&'static str, u64); 7] {
    let causes = [
        ("failures", StopCause::Failures),
        ("canary", StopCause::Canary),
        ("cancelled", StopCause::Cancelled),
        ("deadline", StopCause::Deadline),
        ("unproven", StopCause::Unproven),
        ("too_few_confirmed", StopCause::TooFewConfirmed),
        ("superseded", StopCause::Superseded),
    ];
    causes.map(|(name, cause)| {
        let stopped = control.commands().filter(|command| command.head.state == RolloutState::Stopped(cause));
        (name, stopped.count() as u64)
    })
}

/// Returns the number of stored commands that roll out group files, by state.
fn staged_changes(control: &Control) -> [(&'static str, u64); 4] {
    let [mut running, mut paused, mut finished, mut rolled_back] = [0; 4];
    for command in control.commands().filter(|command| command.head.configuration().is_some()) {
        match command.head.state {
            RolloutState::Stopped(StopCause::Superseded) => {} // the next command has its files
            RolloutState::Stopped(_) => rolled_back += 1,
            _ if command.is_finished() => finished += 1,
            RolloutState::Paused => paused += 1,
            RolloutState::Running => running += 1,
        }
    }
    [("running", running), ("paused", paused), ("finished", finished), ("rolled_back", rolled_back)]
}

fn syncs(encoder: &mut DescriptorEncoder<'_>, values: &ReplicaValues) -> Result<(), fmt::Error> {
    let count: u64 = values.sync_ranges.iter().map(|(_, count)| count).sum();
    let help = "Duration of synced writes of the log";
    let mut metric = encoder.encode_descriptor(name::SYNCS, help, None, MetricType::Histogram)?;
    metric.encode_histogram::<NoLabelSet>(values.sync_time.as_secs_f64(), count, &values.sync_ranges, None)
}

fn by_label(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    label: &'static str,
    values: &[(&'static str, u64)],
) -> Result<(), fmt::Error> {
    let kind = ConstGauge::new(0_i64).metric_type();
    let mut metric = encoder.encode_descriptor(name, help, None, kind)?;
    for (word, value) in values {
        let gauge = ConstGauge::new(i64::try_from(*value).unwrap_or(i64::MAX));
        gauge.encode(metric.encode_family(&[(label, *word)])?)?;
    }
    Ok(())
}

/// Counts an open request or connection until it is dropped.
pub(crate) struct InFlightGuard(Gauge);

impl InFlightGuard {
    /// Adds one to the gauge.
    pub(crate) fn new(gauge: &Gauge) -> Self {
        gauge.inc();
        Self(gauge.clone())
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Returns all metrics in the OpenMetrics text format.
pub(crate) fn render(registry: &Registry) -> Result<String, fmt::Error> {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, registry)?;
    Ok(text)
}
