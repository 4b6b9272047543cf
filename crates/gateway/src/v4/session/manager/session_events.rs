//! Handles committed events about the sessions of this node.

use muster_control::{AgentId, Control, Dispatch, EndCause, Epoch, Event, StatusCode};

use super::SessionManager;
use crate::v4::session::agent_request::AgentRequestError;
use crate::v4::session::agent_update::AgentUpdate;
use crate::v4::session::local_agent::LocalAgent;
use crate::v4::session::sink::ConnectionId;

impl SessionManager {
    /// Handles applied events. `control` includes them.
    pub(crate) fn applied(&mut self, events: &[Event], control: &Control) {
        self.settle_rejected_permits(control);
        for event in events {
            match event {
                Event::SessionEnded { agent, node, epoch, cause } if *node == self.config.node => {
                    self.ended(*agent, *epoch, *cause, control);
                }
                Event::AgentRemoved { agent } | Event::KeyReplaced { agent } => self.removed(*agent),
                Event::DeliveryQueued(dispatch) => self.queued(dispatch),
                Event::CommandQueued { command } => {
                    control.queued_of(*command, self.config.node).for_each(|dispatch| self.queued(&dispatch));
                }
                Event::DeliverySent(dispatch) => self.may_send(dispatch, control),
                Event::StateRequested(Dispatch { agent, epoch, .. }) => self.request_state(*agent, *epoch, control),
                Event::ResponsePermitted(dispatch) => self.response_permitted(dispatch, control),
                Event::DeliveryEnded { agent, command, .. } => self.responses.ended(*agent, *command),
                Event::FilesChanged { agent } => self.files_changed(*agent),
                Event::SessionEnded { .. }
                | Event::AgentEnrolled { .. }
                | Event::AgentGone { .. }
                | Event::SessionOpened { .. }
                | Event::NodeLost { .. } => {}
            }
        }
    }

    /// Handles a gap in the events: reads from the state everything that depends on them.
    pub(crate) fn jumped(&mut self, control: &Control) {
        let agents: Vec<_> = self.agents.keys().copied().collect();
        for agent in agents {
            self.reconcile(agent, control);
            self.recheck_permit(agent, control);
        }
        let queued: Vec<_> = control.queued_on(self.config.node).collect();
        queued.iter().for_each(|dispatch| self.queued(dispatch));
    }

    /// Aligns one agent with the state, unless the state is older than the agent's session.
    ///
    /// Events up to the index of the state may still follow. All of them may be handled twice.
    pub(super) fn reconcile(&mut self, agent: AgentId, control: &Control) {
        let Some(local) = self.agents.get(&agent) else { return };
        let Some(epoch) = local.epoch.filter(|_| control.index() >= local.opened_at) else { return };
        let Some(record) = control.agents().get(agent) else { return self.removed(agent) };
        if record.holds(epoch) {
            return self.catch_up(agent, epoch, control);
        }
        let cause = match record.status_code {
            _ if record.epoch != epoch => EndCause::Superseded,
            StatusCode::NodeLost => EndCause::NodeLost,
            StatusCode::Shutdown => EndCause::Shutdown,
            StatusCode::ConnectionLost => EndCause::ConnectionLost,
            StatusCode::Silent | StatusCode::None | StatusCode::TooNew | StatusCode::NoVersion => EndCause::Silent,
        };
        self.ended(agent, epoch, cause, control);
    }

    /// Adopts the sessions that the log assigns to this node but that the session manager does not know. An abandoned proposal
    /// opened these sessions, and only this node can end them. They count as sessions without a connection.
    pub(super) fn adopt(&mut self, control: &Control) {
        let Self { agents, queue, config, last_seen_clock, .. } = self;
        for agent in control.agents().with_session_on(config.node).filter(|agent| !queue.holds(*agent)) {
            let Some(session) = control.agents().get(agent).and_then(|agent| agent.session.as_ref()) else { continue };
            let is_known = |local: &LocalAgent| local.epoch.is_some() || control.index() < local.opened_at;
            if agents.get(&agent).is_some_and(is_known) {
                continue;
            }
            let local = agents
                .entry(agent)
                .or_insert_with(|| LocalAgent::new(ConnectionId::GONE, session.peer.clone(), last_seen_clock.start()));
            local.hang_up();
            local.epoch = Some(session.epoch);
        }
    }

    fn ended(&mut self, agent: AgentId, epoch: Epoch, cause: EndCause, control: &Control) {
        if self
            .agents
            .get(&agent)
            .is_some_and(|local| local.requested_permit.is_some_and(|permit| permit.epoch == epoch))
        {
            self.recheck_permit(agent, control);
        }
        self.responses.check(agent);
        let Some(local) = self.agents.get_mut(&agent) else { return };
        let was_current = local.epoch == Some(epoch);
        let is_connected = local.connection_in(epoch).is_some();
        local.forget(epoch);
        match cause {
            // The connection still works: only this node's lease had expired.
            EndCause::NodeLost if is_connected || (was_current && self.queue.has_shutdown(agent)) => {
                self.queue.push_next(agent, AgentUpdate::Open(local.resumption(epoch)));
            }
            EndCause::Superseded
            | EndCause::Shutdown
            | EndCause::Silent
            | EndCause::ConnectionLost
            | EndCause::AgentRemoved
                if is_connected =>
            {
                local.hang_up();
            }
            _ => {}
        }
        self.end_requests(agent, cause, control);
    }

    fn removed(&mut self, agent: AgentId) {
        if let Some(local) = self.agents.get_mut(&agent) {
            local.hang_up();
            local.epoch = None;
            local.requested_permit = None;
        }
        self.requests.end(agent, AgentRequestError::NotActive);
    }
}
