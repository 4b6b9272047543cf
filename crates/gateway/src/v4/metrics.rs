//! Metrics of the gateway.

use std::sync::OnceLock;

use muster_wazuh::v4::ToAgent;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

const CONNECTIONS: &str = "muster_agent_connections";
const CONNECTIONS_CLOSED: &str = "muster_agent_connections_closed";
const UDP_SESSIONS: &str = "muster_agent_udp_sessions";
const DATAGRAMS_DROPPED: &str = "muster_agent_datagrams_dropped";
const KEY_CONFLICTS: &str = "muster_agent_key_contests";
const MESSAGES: &str = "muster_agent_messages";
const MESSAGES_SENT: &str = "muster_agent_messages_sent";
const RECEIVED_BYTES: &str = "muster_agent_received_bytes";
const SENT_BYTES: &str = "muster_agent_sent_bytes";
const REPLIES_SENT: &str = "muster_analysis_answers_carried";
const REPLIES_DROPPED: &str = "muster_analysis_answers_dropped";
const RESPONSES_RECEIVED: &str = "muster_analysis_responses_received";
const RESPONSES_SENT: &str = "muster_analysis_responses_sent";
const RESPONSES_WAITING: &str = "muster_analysis_responses_waiting";
const RESPONSES_LOST: &str = "muster_analysis_responses_lost";
const RESPONSES_COMMITTED: &str = "muster_analysis_responses_committed";
const RESPONSES_UNRECORDED: &str = "muster_analysis_responses_unrecorded";
const BATCHES: &str = "muster_agent_batches";
const UPDATES: &str = "muster_agent_statements";
const UPDATES_REFUSED: &str = "muster_agent_statements_refused";
const DELIVERIES_WRITTEN: &str = "muster_agent_deliveries_written";
const DELIVERIES_UNWRITTEN: &str = "muster_agent_deliveries_unwritten";
const AGENT_REQUESTS: &str = "muster_agent_questions";
const BUNDLES_PUSHED: &str = "muster_agent_bundles_pushed";
const BUNDLES_NOT_TAKEN: &str = "muster_agent_bundles_not_taken";
const AGENTS_WITHOUT_BUNDLE: &str = "muster_agents_without_bundle";
const ENROLLMENTS: &str = "muster_enrollments";
const ENROLLMENTS_IN_FLIGHT: &str = "muster_enrollments_in_flight";

/// One label with its value.
type Label = [(&'static str, &'static str); 1];

/// Metrics of one gateway. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    /// Open TCP connections of the secure channel.
    pub(crate) connections: Gauge,
    closed: Family<Label, Counter>,
    /// Agents that are connected over UDP.
    pub(crate) udp_sessions: Gauge,
    datagrams_dropped: Family<Label, Counter>,
    /// Key conflicts in which one of two machines was refused.
    pub(crate) key_conflicts: Counter,
    messages: Family<Label, Counter>,
    /// The counter of `messages` for events, which are too frequent for a lookup.
    event_messages: OnceLock<Counter>,
    messages_sent: Family<Label, Counter>,
    /// Size of the encrypted messages from agents.
    pub(crate) received_bytes: Counter,
    sent_bytes: Counter,
    /// Replies of the analysis daemon that were sent to agents.
    pub(crate) replies_sent: Counter,
    replies_dropped: Family<Label, Counter>,
    /// Active responses of the analysis daemon. Only its ledger changes these four.
    pub(crate) responses_received: Counter,
    pub(crate) responses_sent: Counter,
    pub(crate) responses_waiting: Gauge,
    responses_lost: Family<Label, Counter>,
    /// Active responses of the analysis daemon that are in the log.
    pub(crate) responses_committed: Counter,
    /// Active responses that this node delivered by itself, and that the log will not record.
    pub(crate) responses_unrecorded: Counter,
    batches: Family<Label, Counter>,
    updates: Family<Label, Counter>,
    /// Agent updates that were refused in `apply`, because their session had ended.
    pub(crate) refused: Counter,
    /// Deliveries of which at least one byte was written to the agent's socket.
    pub(crate) written: Counter,
    /// Deliveries of which no byte was written to the agent's socket.
    pub(crate) unwritten: Counter,
    agent_requests: Family<Label, Counter>,
    /// Started pushes of group files.
    pub(crate) bundles_pushed: Counter,
    /// Pushes after which the agent did not report the new files.
    pub(crate) bundles_not_taken: Counter,
    /// Agents that do not accept their group files.
    pub(crate) agents_without_bundle: Gauge,
    enrollments: Family<Label, Counter>,
    /// Open enrollment connections.
    pub(crate) enrolling: Gauge,
}

impl Metrics {
    /// Creates the metrics and adds them to `registry`.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(CONNECTIONS, "Open TCP connections of agents", metrics.connections.clone());
        registry.register(CONNECTIONS_CLOSED, "Closed agent connections, by cause", metrics.closed.clone());
        registry.register(UDP_SESSIONS, "Agents that are connected over UDP", metrics.udp_sessions.clone());
        registry.register(DATAGRAMS_DROPPED, "Dropped datagrams, by cause", metrics.datagrams_dropped.clone());
        registry.register(KEY_CONFLICTS, "Connections refused due to a key conflict", metrics.key_conflicts.clone());
        registry.register(MESSAGES, "Valid messages from agents, by kind", metrics.messages.clone());
        registry.register(MESSAGES_SENT, "Messages to agents, by kind", metrics.messages_sent.clone());
        registry.register(RECEIVED_BYTES, "Size of the messages from agents", metrics.received_bytes.clone());
        registry.register(SENT_BYTES, "Size of the messages to agents", metrics.sent_bytes.clone());
        registry.register(REPLIES_SENT, "Replies of the analysis daemon sent to agents", metrics.replies_sent.clone());
        registry.register(
            REPLIES_DROPPED,
            "Dropped replies and active responses of the analysis daemon, by cause",
            metrics.replies_dropped.clone(),
        );
        registry.register(
            RESPONSES_RECEIVED,
            "Active responses of the analysis daemon",
            metrics.responses_received.clone(),
        );
        registry.register(RESPONSES_SENT, "Active responses that any node has written", metrics.responses_sent.clone());
        registry.register(
            RESPONSES_WAITING,
            "Active responses that wait here or in the log",
            metrics.responses_waiting.clone(),
        );
        registry.register(RESPONSES_LOST, "Lost active responses, by cause", metrics.responses_lost.clone());
        registry.register(
            RESPONSES_COMMITTED,
            "Active responses of the analysis daemon that the cluster accepted",
            metrics.responses_committed.clone(),
        );
        registry.register(
            RESPONSES_UNRECORDED,
            "Active responses that this node delivered by itself, and could not record in the cluster",
            metrics.responses_unrecorded.clone(),
        );
        registry.register(BATCHES, "Committed batches of agent updates, by change", metrics.batches.clone());
        registry.register(UPDATES, "Committed agent updates, by change", metrics.updates.clone());
        registry.register(UPDATES_REFUSED, "Refused outdated agent updates", metrics.refused.clone());
        registry.register(DELIVERIES_WRITTEN, "Deliveries written to agents", metrics.written.clone());
        registry.register(DELIVERIES_UNWRITTEN, "Deliveries not written to a socket", metrics.unwritten.clone());
        registry.register(AGENT_REQUESTS, "Requests to agents of this node, by result", metrics.agent_requests.clone());
        registry.register(BUNDLES_PUSHED, "Pushes of group files to agents", metrics.bundles_pushed.clone());
        registry.register(
            BUNDLES_NOT_TAKEN,
            "Pushes after which the agent did not report the new files",
            metrics.bundles_not_taken.clone(),
        );
        registry.register(
            AGENTS_WITHOUT_BUNDLE,
            "Agents of this node that received their group files and do not report them",
            metrics.agents_without_bundle.clone(),
        );
        registry.register(ENROLLMENTS, "Closed enrollment connections, by result", metrics.enrollments.clone());
        registry.register(ENROLLMENTS_IN_FLIGHT, "Open enrollment connections", metrics.enrolling.clone());
        metrics
    }

    /// Counts a closed connection of the secure channel.
    pub(crate) fn closed(&self, cause: &'static str) {
        self.closed.get_or_create(&[("cause", cause)]).inc();
    }

    /// Counts a dropped datagram.
    pub(crate) fn datagram_dropped(&self, cause: &'static str) {
        self.datagrams_dropped.get_or_create(&[("cause", cause)]).inc();
    }

    /// Counts a valid message.
    pub(crate) fn message(&self, kind: &'static str) {
        let counter = || self.messages.get_or_create(&[("kind", kind)]);
        if kind == "event" {
            self.event_messages.get_or_init(|| counter().clone()).inc();
        } else {
            counter().inc();
        }
    }

    /// Counts a message to an agent, with its size on the wire. Returns its kind.
    pub(crate) fn sent(&self, payload: &[u8], bytes: usize) -> &'static str {
        let kind = match ToAgent::decode(payload) {
            ToAgent::Ack => "ack",
            ToAgent::Execd(_) => "active_response",
            ToAgent::Request { .. } | ToAgent::RequestAck(_) => "request",
            _ if payload.starts_with(b"#!-sca-dump") => "sca",
            ToAgent::FileOpen { .. } | ToAgent::Content(_) | ToAgent::FileClose => "group_files",
            _ => "other",
        };
        self.messages_sent.get_or_create(&[("kind", kind)]).inc();
        self.sent_bytes.inc_by(bytes as u64);
        kind
    }

    /// Counts a dropped reply of the analysis daemon.
    pub(crate) fn reply_dropped(&self, cause: &'static str) {
        self.replies_dropped.get_or_create(&[("cause", cause)]).inc();
    }

    /// Counts a lost active response. The metric of dropped replies includes these.
    pub(crate) fn response_lost(&self, cause: &'static str) {
        self.responses_lost.get_or_create(&[("cause", cause)]).inc();
        self.reply_dropped(cause);
    }

    /// Counts a committed batch of agent updates.
    pub(crate) fn batch(&self, change: &'static str, updates: usize) {
        self.batches.get_or_create(&[("change", change)]).inc();
        self.updates.get_or_create(&[("change", change)]).inc_by(updates as u64);
    }

    /// Counts a finished request to an agent of this node.
    pub(crate) fn agent_request(&self, result: &'static str) {
        self.agent_requests.get_or_create(&[("result", result)]).inc();
    }

    /// Counts a closed enrollment connection.
    pub(crate) fn enrollment(&self, result: &'static str) {
        self.enrollments.get_or_create(&[("result", result)]).inc();
    }
}

/// Registers the metrics with a sample of each.
pub(crate) fn sample_metrics(registry: &mut Registry) {
    let metrics = Metrics::register(registry);
    metrics.closed("peer");
    metrics.datagram_dropped("repeated");
    metrics.message("event");
    metrics.sent(&ToAgent::Ack.encode(), 89);
    metrics.response_lost("busy");
    metrics.batch("seen", 2);
    metrics.agent_request("answered");
    metrics.enrollment("enrolled");
}
