//! Statistics of this node in the format of a Wazuh manager (`docs/internals/wazuh-api.md`, section 2.18).
//!
//! muster receives the messages of agents, like Wazuh's `wazuh-remoted`. It does not analyze events. If no other process
//! does, the counts of the analysis are zero. So are the figures that muster has no counterpart for, such as remoted's queues.

use indexmap::IndexMap;
use muster_api::ApiTimestamp;
use muster_control::Control;
use serde_json::{Value, json};

use crate::app::App;
use crate::metrics::render;
use crate::response::problem::Problem;

/// Days of the week, as Wazuh abbreviates them.
const DAYS: [&str; 7] = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];

/// Hours of a day.
const HOURS: usize = 24;

/// Counts of the analysis that older Wazuh clients read.
const ANALYSIS_COUNTS: [&str; 21] = [
    "total_events_decoded",
    "syscheck_events_decoded",
    "syscollector_events_decoded",
    "rootcheck_events_decoded",
    "sca_events_decoded",
    "hostinfo_events_decoded",
    "winevt_events_decoded",
    "dbsync_messages_dispatched",
    "other_events_decoded",
    "events_processed",
    "events_received",
    "events_dropped",
    "alerts_written",
    "firewall_written",
    "fts_written",
    "event_queue_usage",
    "rule_matching_queue_usage",
    "alerts_queue_usage",
    "firewall_queue_usage",
    "statistical_queue_usage",
    "archives_queue_usage",
];

/// Metrics of this process.
struct MetricValues(String);

impl MetricValues {
    fn read(app: &App) -> Result<Self, Problem> {
        render(&app.registry).map(Self).map_err(|error| Problem::internal(&error))
    }

    /// Returns the sum of all values of a metric, or of those with one of these values of their label.
    fn sum(&self, name: &str, labels: &[&str]) -> u64 {
        let value = |line: &str| {
            let (label, value) = line.strip_prefix(name)?.rsplit_once(' ')?;
            let is_selected =
                labels.is_empty() || labels.iter().any(|selected| label.ends_with(&format!("=\"{selected}\"}}")));
            if is_selected && (label.is_empty() || label.starts_with('{')) { value.parse::<u64>().ok() } else { None }
        };
        self.0.lines().filter_map(value).sum()
    }
}

/// Messages from and to agents since the start of this process.
struct Traffic {
    events: u64,
    keepalives: u64,
    startups: u64,
    shutdowns: u64,
    replies: u64,
    discarded: u64,
    connections: u64,
    unknown: u64,
    received_bytes: u64,
    sent_bytes: u64,
    sent_breakdown: Value,
}

impl Traffic {
    fn of(app: &App) -> Result<Self, Problem> {
        let values = MetricValues::read(app)?;
        let messages = |kinds: &[&str]| values.sum("muster_agent_messages_total", kinds);
        let sent = |kind| values.sum("muster_agent_messages_sent_total", &[kind]);
        Ok(Self {
            events: messages(&["event", "started"]),
            keepalives: messages(&["keepalive"]),
            startups: messages(&["startup"]),
            shutdowns: messages(&["shutdown"]),
            replies: messages(&["answer"]),
            discarded: values.sum("muster_agent_events_dropped_total", &[]),
            connections: values.sum("muster_agent_connections", &[]),
            unknown: messages(&["other"]),
            received_bytes: values.sum("muster_agent_received_bytes_total", &[]),
            sent_bytes: values.sum("muster_agent_sent_bytes_total", &[]),
            sent_breakdown: json!({
                "ack": sent("ack"),
                "ar": sent("active_response"),
                "discarded": values.sum("muster_analysis_answers_dropped_total", &[]),
                "request": sent("request"),
                "sca": sent("sca"),
                "shared": sent("group_files"),
            }),
        })
    }

    fn control(&self) -> u64 {
        self.keepalives + self.startups + self.shutdowns + self.replies
    }
}

/// Returns the statistics of the part that receives the messages of agents.
///
/// # Errors
/// If the metrics cannot be read.
pub(crate) fn receiver(app: &App, control: &Control) -> Result<Value, Problem> {
    let traffic = Traffic::of(app)?;
    let started_at = control.node(app.replica().node_id()).map_or(app.replica().now(), |node| node.started_at);
    let control_breakdown = json!({
        "keepalive": traffic.keepalives,
        "request": traffic.replies,
        "shutdown": traffic.shutdowns,
        "startup": traffic.startups,
    });
    let breakdown = json!({
        "control": traffic.control(),
        "control_breakdown": control_breakdown,
        "dequeued_after": 0,
        "discarded": traffic.discarded,
        "event": traffic.events,
        "ping": 0,
        "unknown": traffic.unknown,
    });
    let metrics = json!({
        "bytes": {"received": traffic.received_bytes, "sent": traffic.sent_bytes},
        "keys_reload_count": 0,
        "messages": {"received_breakdown": breakdown, "sent_breakdown": traffic.sent_breakdown},
        "queues": {"received": {"size": 0, "usage": 0}},
        "tcp_sessions": traffic.connections,
        "control_messages_queue_usage": 0,
        "control_messages_queue_breakdown": {"inserted": 0, "replaced": 0, "processed": 0},
    });
    Ok(json!({
        "uptime": ApiTimestamp::offset(started_at),
        "timestamp": ApiTimestamp::offset(app.replica().now()),
        "name": "wazuh-remoted",
        "metrics": metrics,
    }))
}

/// Returns the same counts with the names of the deprecated operation, which has only decimal numbers.
///
/// # Errors
/// If the metrics cannot be read.
pub(crate) fn receiver_counts(app: &App) -> Result<Value, Problem> {
    let traffic = Traffic::of(app)?;
    Ok(json!({
        "queue_size": 0.0,
        "total_queue_size": 0.0,
        "tcp_sessions": traffic.connections as f64,
        "evt_count": traffic.events as f64,
        "ctrl_msg_count": traffic.control() as f64,
        "discarded_count": traffic.discarded as f64,
        "sent_bytes": traffic.sent_bytes as f64,
        "recv_bytes": traffic.received_bytes as f64,
        "dequeued_after_close": 0.0,
        "ctrl_msg_queue_usage": 0.0,
        "ctrl_msg_queue_inserted": 0.0,
        "ctrl_msg_queue_replaced": 0.0,
        "ctrl_msg_queue_processed": 0.0,
    }))
}

/// Returns the counts of an analysis that has received no events.
pub(crate) fn no_analysis_counts() -> IndexMap<&'static str, f64> {
    ANALYSIS_COUNTS.into_iter().map(|name| (name, 0.0)).collect()
}

/// Returns the average number of events per hour, if there were none.
pub(crate) fn no_events_per_hour() -> Value {
    json!({"averages": vec![0; HOURS], "interactions": 0})
}

/// Returns the average number of events per hour of each day, if there were none.
pub(crate) fn no_events_per_day() -> Vec<Value> {
    DAYS.into_iter().map(|day| json!({day: {"hours": vec![0; HOURS], "interactions": 0}})).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_added_up_by_name_and_label() {
        let values = MetricValues(
            "# HELP a_total x\n# TYPE a_total counter\na_total{kind=\"x\"} 2\na_total{kind=\"y\"} 3\na_total_more 7\na 5\n"
                .to_owned(),
        );
        assert_eq!((values.sum("a_total", &[]), values.sum("a_total", &["y", "z"]), values.sum("a", &[])), (5, 3, 5));
        assert_eq!(values.sum("nothing", &[]), 0);
    }
}
