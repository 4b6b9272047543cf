//! Requests to agents. They are sent on the connection of the agent's session, after its ack and after deliveries.

use muster_control::{AgentId, Control, EndCause};
use tokio::time::Instant;

use super::SessionManager;
use crate::v4::session::agent_request::{AgentRequest, AgentRequestBody, AgentRequestError};
use crate::v4::session::agent_request_queue::reply;
use crate::v4::session::pending_replies::PendingReplies;
use crate::v4::session::sink::OutgoingMessage;

impl SessionManager {
    /// Returns the pending replies.
    pub(crate) fn expected(&self) -> PendingReplies {
        self.requests.expected()
    }

    /// Returns whether requests are pending, so that [`SessionManager::tick_requests`] must be called.
    pub(crate) fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Accepts a request to an agent. Unless it is a probe, it waits while the agent is between two connections.
    pub(super) fn requested(&mut self, request: AgentRequest) {
        let (agent, may_wait) = (request.agent, !matches!(request.body, AgentRequestBody::Probe));
        if self
            .agents
            .get(&agent)
            .is_some_and(|local| local.connection.is_some() || (may_wait && local.epoch.is_some()))
        {
            self.requests.add(request);
            self.send_next_request(agent);
        } else {
            reply(request, Err(AgentRequestError::NotHere));
        }
    }

    /// Sends the next request to an agent, unless one is in flight or a delivery is about to be written.
    pub(super) fn send_next_request(&mut self, agent: AgentId) {
        let Some(local) = self.agents.get_mut(&agent).filter(|_| !self.deferred.is_new(agent)) else { return };
        let (Some(epoch), None) = (local.epoch, local.requested_permit) else { return };
        let Some(connection) = local.connection_in(epoch) else { return };
        let Some(payload) = self.requests.next(agent, connection.id, connection.sink.is_lossy()) else { return };
        if connection.sink.send(OutgoingMessage { payload, ..OutgoingMessage::default() }).is_err() {
            self.requests.not_written(agent, connection.id); // the connection closes, or its buffer is full
        }
    }

    /// Checks the pending requests for timeouts and repetitions.
    pub(crate) fn tick_requests(&mut self, now: Instant) {
        for agent in self.requests.tick(now) {
            self.send_next_request(agent);
        }
    }

    /// Ends the pending requests after a session has ended, unless the agent has another session here or is about to
    /// resume one.
    pub(super) fn end_requests(&mut self, agent: AgentId, cause: EndCause, control: &Control) {
        let owner = control.agents().get(agent).and_then(|record| record.session_node());
        let resumes = self.agents.get(&agent).is_some_and(|local| local.connection.is_some());
        match owner {
            Some(node) if node == self.config.node => {}
            Some(_) => self.requests.end(agent, AgentRequestError::Moved),
            None if cause == EndCause::NodeLost && resumes => {}
            None => self.requests.end(agent, AgentRequestError::NotActive),
        }
    }
}
