//! Requests for the state of an agent's process: the probe before a restart or reconnect, the markers that precede a restart,
//! and the requests after a restart whose result is open. `control/src/command/restart.rs` says what their replies prove.

use std::ops::RangeInclusive;
use std::time::Duration;

use muster_control::{
    AgentId, AgentVersion, CommandKind, Control, Dispatch, Epoch, FeatureLevel, MessageFormat, Millis, Probe,
    ProcessAge, StateReply,
};
use muster_wazuh::v4::ToAgent;
use tokio::time::Instant;

use super::SessionManager;
use crate::v4::session::last_seen::LastSeen;
use crate::v4::session::local_agent::{LiveConnection, PendingProbe};
use crate::v4::session::request_tag::RequestTag;
use crate::v4::session::sink::OutgoingMessage;

/// Shortest and longest time after which an unanswered probe is repeated. UDP can lose the probe or its reply, so the delay starts
/// short and doubles. Over TCP, a probe is lost only if the connection's queue was full.
const REPEAT_AFTER: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));

/// Time after which an agent that keeps sending messages gets its restart although it has not answered the probe.
const RESTART_UNANSWERED_AFTER: Duration = Duration::from_secs(120);

/// Like [`RESTART_UNANSWERED_AFTER`], for a reconnect. The time is much shorter than a drain, which moves agents with reconnects.
const RECONNECT_UNANSWERED_AFTER: Duration = Duration::from_secs(20);

/// Time without a message after which the wait for the reply starts again, because the network may be down.
const SILENT_AFTER: Duration = Duration::from_secs(90);

/// Shortest time between two state requests on one connection. The manager learns of a new session twice, from the outcome and
/// from the event, and must ask only once.
const REQUEST_SPACING: Millis = Millis::from_secs(2);

/// Versions that are known to use one message number for each request that they read, on Unix and Windows. Earlier versions
/// drop a request without a reply if their queue is full. Read `src/client-agent/request.c` of a release before you add it.
const COUNTABLE_VERSIONS: RangeInclusive<AgentVersion> = AgentVersion::new(4, 4, 0)..=AgentVersion::new(4, 14, 12);

/// Fewest and most markers before a restart. Four cover two keepalives to a silent host, and the startup and first keepalive of a
/// second move. Each marker costs two frames, and the agent sleeps for 1 s if it cannot write the reply.
const MARKERS: (u64, u64) = (4, 8);

/// Time for which an agent is expected to send events to a failed node. Each of these events needs a further marker.
const BLIND_SECONDS: u64 = 4;

/// Number of messages that a process must have sent before its restart. The next process is recognized by a lower count, and
/// may send a few startups and keepalives before its state reaches the log.
const OLD_ENOUGH: u64 = 16;

/// First version that sends its first keepalive one interval after its start, and not at once.
const LATE_KEEPALIVE_SINCE: AgentVersion = AgentVersion::new(4, 14, 7);

impl SessionManager {
    /// Sends the probe for a delivery, and returns its result when there is one. Each result serves one send permit.
    pub(super) fn probe(&mut self, dispatch: &Dispatch, control: &Control, now: Instant) -> Option<Probe> {
        let local = self.agents.get_mut(&dispatch.agent)?;
        let is_silent = local.last_seen.elapsed(now) >= SILENT_AFTER;
        let wanted_markers = markers_for(&local.last_seen, now);
        let connection = local.connection_in(dispatch.epoch)?;
        let version =
            control.agents().get(dispatch.agent).and_then(|agent| agent.info.version.as_ref()?.as_str().parse().ok());
        // A probe for an earlier command proves nothing about this command, and an abandoned probe may have been lost.
        let is_current = |probe: &PendingProbe| {
            probe.asked_at.get() >= dispatch.command.get() && now < probe.send_at + REPEAT_AFTER.1
        };
        let limit =
            if dispatch.kind == CommandKind::Restart { RESTART_UNANSWERED_AFTER } else { RECONNECT_UNANSWERED_AFTER };
        let mut probe = match connection.probe.take().filter(is_current) {
            Some(probe @ PendingProbe { reply: Some(reply), .. }) => {
                let is_restart = dispatch.kind == CommandKind::Restart;
                let missing = reply.process.map_or(0, |process| missing_messages(process, version));
                if !is_restart || missing == 0 || probe.is_after_aging {
                    let is_countable = dispatch.format == MessageFormat::ComRestart
                        && version.is_some_and(|version| COUNTABLE_VERSIONS.contains(&version))
                        && !connection.sink.is_lossy()
                        && control.feature_level() >= FeatureLevel::V0_8;
                    return Some(Probe::Answered(reply, is_countable.then_some(wanted_markers)));
                }
                // The reply to the first probe is one of the missing messages.
                send(connection, dispatch.agent, missing - 1, RequestTag::Probe(probe.asked_at));
                let send_at = now + if connection.sink.is_lossy() { REPEAT_AFTER.0 } else { REPEAT_AFTER.1 };
                PendingProbe { since: now, send_at, reply: None, is_after_aging: true, ..probe }
            }
            Some(probe) if is_silent => PendingProbe { since: now, ..probe },
            Some(probe) if now >= probe.since + limit => return Some(Probe::Unanswered),
            Some(probe) => probe,
            None => {
                PendingProbe { asked_at: control.index(), since: now, send_at: now, reply: None, is_after_aging: false }
            }
        };
        if now >= probe.send_at {
            let (shortest, longest) = REPEAT_AFTER;
            let may_be_lost = connection.sink.is_lossy() && !is_silent;
            probe.send_at = now + if may_be_lost { (now - probe.since).clamp(shortest, longest) } else { longest };
            send(connection, dispatch.agent, 0, RequestTag::Probe(probe.asked_at));
        }
        connection.probe = Some(probe);
        None
    }

    /// Handles the reply to a probe, on the agent's current connection.
    pub(super) fn probe_answered(&mut self, agent: AgentId, reply: StateReply) {
        let connection = self.agents.get_mut(&agent).and_then(|local| local.connection.as_mut());
        if let Some(probe) =
            connection.and_then(|it| it.probe.as_mut()).filter(|probe| reply.asked_at >= probe.asked_at)
        {
            probe.reply = Some(reply);
            self.deferred.check_again(agent);
        }
    }

    /// Requests the state of an agent whose restart has no result yet.
    pub(super) fn request_state(&mut self, agent: AgentId, epoch: Epoch, control: &Control) {
        // The state may have a restart that this node has not written yet. The request must not overtake it.
        let local = self.agents.get_mut(&agent).filter(|local| local.requested_permit.is_none());
        let Some(connection) = local.and_then(|local| local.connection_in(epoch)) else { return };
        if connection.state_requested_at.is_none_or(|at| control.clock().since(at) >= REQUEST_SPACING) {
            connection.state_requested_at = Some(control.clock());
            send(connection, agent, 0, RequestTag::State(control.index()));
        }
    }
}

/// Returns the payloads of this many markers. Their request numbers differ, because an agent ignores a repeated number.
pub(super) fn markers(count: u8) -> impl Iterator<Item = Vec<u8>> {
    (0..count).map(|position| state_query(RequestTag::Marker(position)))
}

/// Returns the number of markers for the rate of events on this connection.
fn markers_for(connection: &LastSeen, now: Instant) -> u8 {
    let seconds = now.saturating_duration_since(connection.opened).as_secs().max(BLIND_SECONDS);
    let blind_events = connection.counts.events().saturating_mul(BLIND_SECONDS) / seconds;
    blind_events.saturating_add(MARKERS.0).min(MARKERS.1) as u8
}

/// Returns how many more messages this process must send, so that its state cannot be mistaken for the state of the next process.
/// The state is the only evidence of a restart if both the shutdown message and "Agent started" are lost.
fn missing_messages(process: ProcessAge, version: Option<AgentVersion>) -> u8 {
    let differs_by_keepalive =
        process.has_sent_keepalive && version.is_none_or(|version| version >= LATE_KEEPALIVE_SINCE);
    if differs_by_keepalive { 0 } else { OLD_ENOUGH.saturating_sub(process.messages_sent) as u8 }
}

fn state_query(tag: RequestTag) -> Vec<u8> {
    tag.encode(|number| ToAgent::state_query(number).encode())
}

/// Sends a request for the state, after this many markers.
fn send(connection: &LiveConnection, agent: AgentId, marker_count: u8, tag: RequestTag) {
    let mut following = Vec::from_iter(markers(marker_count).chain([state_query(tag)]));
    let payload = following.remove(0);
    if connection.sink.send(OutgoingMessage { payload, following, ..OutgoingMessage::default() }).is_err() {
        tracing::debug!(agent_id = %agent, "request for the agent's process state not sent");
    }
}
