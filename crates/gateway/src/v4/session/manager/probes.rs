//! Requests for the state of an agent's process: the probe before a restart or reconnect, and the requests after a restart
//! whose result is open. `control/src/command/restart.rs` says what their replies prove.

use std::time::Duration;

use muster_control::{AgentId, CommandKind, Control, Dispatch, Epoch, Millis, Probe, StateReply};
use muster_wazuh::v4::ToAgent;
use tokio::time::Instant;

use super::SessionManager;
use crate::v4::session::local_agent::{LiveConnection, PendingProbe};
use crate::v4::session::request_tag::RequestTag;
use crate::v4::session::sink::OutgoingMessage;

/// Shortest and longest time after which a probe without a reply is repeated. UDP can lose both, so the time begins short and
/// doubles. Over TCP, a probe is only lost if the connection's queue was full.
const REPEAT_AFTER: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));

/// Time after which an agent that keeps sending messages gets its restart although it has not answered the probe.
const RESTART_UNANSWERED_AFTER: Duration = Duration::from_secs(120);

/// The same for a reconnect. It is much shorter than a drain, which moves agents with this command.
const RECONNECT_UNANSWERED_AFTER: Duration = Duration::from_secs(20);

/// Time without a message after which the wait for the reply starts again, because the network may be down.
const SILENT_AFTER: Duration = Duration::from_secs(90);

/// Shortest time between two requests for the state on one connection. A new session is reported twice, by its outcome and by
/// its event.
const REQUEST_SPACING: Millis = Millis::from_secs(2);

impl SessionManager {
    /// Sends the probe for a delivery, and returns its result when there is one. Each result serves one send permit.
    pub(super) fn probe(&mut self, dispatch: &Dispatch, control: &Control, now: Instant) -> Option<Probe> {
        let local = self.agents.get_mut(&dispatch.agent)?;
        let is_silent = local.last_seen.elapsed(now) >= SILENT_AFTER;
        let connection = local.connection_in(dispatch.epoch)?;
        // A probe for an earlier command proves nothing about this one, and one that was abandoned may be lost.
        let is_current = |probe: &PendingProbe| {
            probe.asked_at.get() >= dispatch.command.get() && now < probe.send_at + REPEAT_AFTER.1
        };
        let limit =
            if dispatch.kind == CommandKind::Restart { RESTART_UNANSWERED_AFTER } else { RECONNECT_UNANSWERED_AFTER };
        let mut probe = match connection.probe.take().filter(is_current) {
            Some(PendingProbe { reply: Some(reply), .. }) => return Some(Probe::Answered(reply)),
            Some(probe) if is_silent => PendingProbe { since: now, ..probe },
            Some(probe) if now >= probe.since + limit => return Some(Probe::Unanswered),
            Some(probe) => probe,
            None => PendingProbe { asked_at: control.index(), since: now, send_at: now, reply: None },
        };
        if now >= probe.send_at {
            let (shortest, longest) = REPEAT_AFTER;
            let may_be_lost = connection.sink.is_lossy() && !is_silent;
            probe.send_at = now + if may_be_lost { (now - probe.since).clamp(shortest, longest) } else { longest };
            send(connection, dispatch.agent, RequestTag::Probe(probe.asked_at));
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
            send(connection, agent, RequestTag::State(control.index()));
        }
    }
}

fn send(connection: &LiveConnection, agent: AgentId, tag: RequestTag) {
    let payload = tag.encode(|number| ToAgent::state_query(number).encode());
    if connection.sink.send(OutgoingMessage { payload, ..OutgoingMessage::default() }).is_err() {
        tracing::debug!(agent_id = %agent, "request for the agent's process state not sent");
    }
}
