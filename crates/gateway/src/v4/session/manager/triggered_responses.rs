//! Sends active responses that rules triggered. The log permits them without a request of this node, so that they arrive
//! soon.
//!
//! Each permit is used once or returned. An agent gets the messages of one command at a time, because its connection
//! accepts a limited number of messages. They overtake a download of group files, but wait while the agent applies
//! the files, because it would lose them.

use std::collections::{BTreeMap, BTreeSet};

use muster_control::{AgentId, CommandId, Control, Dispatch, Shared, Stage, Timestamp, TriggeredResponse};
use tokio::time::Instant;

use super::SessionManager;
use super::deliveries::send_permit;
use crate::v4::session::local_agent::LocalAgent;
use crate::v4::session::sink::{OutgoingMessage, SendPermit};

/// Permits for agents of this node, until their deliveries end.
#[derive(Debug, Default)]
pub(super) struct TriggeredResponses {
    permits: BTreeMap<(AgentId, CommandId), Permitted>,
    /// Agents with permits that may now be used or returned.
    due: BTreeSet<AgentId>,
    /// Cluster time at which this node got the newest events.
    noticed_at: Timestamp,
}

/// A permit and its use.
#[derive(Debug)]
struct Permitted {
    permit: SendPermit,
    response: Shared<TriggeredResponse>,
    state: PermitState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PermitState {
    /// Nothing was sent.
    Waiting,
    /// The connection has the messages.
    Sent,
    /// The connection or this module has reported the result, or the connection has ended.
    Used,
}

impl TriggeredResponses {
    /// Checks the permits for this agent again, because its connection or session has changed.
    pub(super) fn check(&mut self, agent: AgentId) {
        if self.of(agent).next().is_some() {
            self.due.insert(agent);
        }
    }

    /// Removes permits that have ended without an event, and checks the waiting ones again.
    pub(super) fn check_all(&mut self, control: &Control) {
        self.permits.retain(|(agent, _), permitted| is_open(control, *agent, permitted.permit));
        let waiting = self.permits.iter().filter(|(_, permitted)| permitted.state == PermitState::Waiting);
        self.due.extend(waiting.map(|((agent, _), _)| *agent));
    }

    /// Records that the connection has written all messages of a command.
    pub(super) fn written(&mut self, agent: AgentId, permit: SendPermit) {
        let permitted = self.permits.get_mut(&(agent, permit.command));
        if let Some(permitted) = permitted.filter(|permitted| permitted.permit == permit) {
            permitted.state = PermitState::Used;
            self.due.insert(agent);
        }
    }

    /// Removes a delivery that has ended.
    pub(super) fn ended(&mut self, agent: AgentId, command: CommandId) {
        if self.permits.remove(&(agent, command)).is_some() {
            self.due.insert(agent);
        }
    }

    fn of(&self, agent: AgentId) -> impl Iterator<Item = CommandId> {
        let all = (agent, CommandId::new(0))..=(agent, CommandId::new(u64::MAX));
        self.permits.range(all).map(|((_, command), _)| *command)
    }
}

impl SessionManager {
    /// Records the cluster time before events are handled. An entry that has waited for a quorum has a much earlier one.
    pub(crate) fn note_time(&mut self, now: Timestamp) {
        self.responses.noticed_at = now;
    }

    /// Handles a committed permit. Events can be handled twice, and `control` may be newer than the event.
    pub(super) fn response_permitted(&mut self, dispatch: &Dispatch, control: &Control) {
        let (agent, permit) = (dispatch.agent, send_permit(dispatch));
        let key = (agent, permit.command);
        let is_known = self.responses.permits.get(&key).is_some_and(|known| known.permit.attempt >= permit.attempt);
        if dispatch.node != self.config.node || is_known || !is_open(control, agent, permit) {
            return;
        }
        let command =
            control.command(permit.command).filter(|command| self.responses.noticed_at < command.head.send_before);
        let Some(response) = command.and_then(|command| command.head.triggered().cloned()) else { return };
        self.responses.permits.insert(key, Permitted { permit, response, state: PermitState::Waiting });
        self.responses.due.insert(agent);
    }

    /// Sends the active responses that are due, and returns the permits that cannot be used.
    pub(crate) fn send_responses(&mut self, now: Instant) {
        self.send_direct_responses(now);
        for agent in std::mem::take(&mut self.responses.due) {
            for command in self.responses.of(agent).collect::<Vec<_>>() {
                if !self.send_response(agent, command, now) {
                    break;
                }
            }
        }
    }

    /// Uses or returns a permit. Returns `false` if the next ones for this agent have to wait.
    fn send_response(&mut self, agent: AgentId, command: CommandId, now: Instant) -> bool {
        let Some(permitted) = self.responses.permits.get_mut(&(agent, command)) else { return true };
        let (permit, local) = (permitted.permit, self.agents.get_mut(&agent));
        // A session may be open in the log before this node has its outcome.
        let is_session_known =
            !self.queue.holds(agent) || local.as_ref().is_none_or(|local| local.epoch >= Some(permit.epoch));
        let is_connected = |local: &&mut LocalAgent| {
            local.connection.as_ref().is_some_and(|connection| connection.epoch == Some(permit.epoch))
        };
        let connected = local.filter(is_connected);
        let may_reload = connected.as_ref().is_some_and(|local| local.group_files.may_reload(now, &self.config.agents));
        match (permitted.state, connected) {
            (PermitState::Used, _) => return true,
            (PermitState::Sent, Some(_)) => return false,
            // The connection returns the permit if it wrote nothing.
            (PermitState::Sent, None) => permitted.state = PermitState::Used,
            (PermitState::Waiting, Some(_)) if may_reload => return false,
            (PermitState::Waiting, Some(local)) => {
                let mut payloads = permitted.response.payloads_for(agent).map(<[u8]>::to_vec);
                let payload = payloads.next().unwrap_or_default();
                let following = payloads.collect();
                let outgoing = OutgoingMessage {
                    payload,
                    following,
                    permit: Some(permit),
                    write_before: None, // the command itself expires
                    expects_no_reply: true,
                };
                let sent = local.connection_in(permit.epoch).map(|connection| connection.sink.send(outgoing));
                if sent == Some(Ok(())) {
                    permitted.state = PermitState::Sent;
                    return false;
                }
                permitted.state = PermitState::Used;
                local.hang_up();
                self.unwritten(agent, permit);
            }
            (PermitState::Waiting, None) if is_session_known => {
                permitted.state = PermitState::Used;
                self.unwritten(agent, permit);
            }
            (PermitState::Waiting, None) => {}
        }
        true
    }
}

/// Returns whether the delivery still counts as sent with this permit.
fn is_open(control: &Control, agent: AgentId, permit: SendPermit) -> bool {
    let delivery = control.command(permit.command).and_then(|command| command.deliveries.get(&agent));
    delivery.is_some_and(|delivery| {
        delivery.stage == Stage::Sent && delivery.epoch == Some(permit.epoch) && delivery.attempts == permit.attempt
    })
}
