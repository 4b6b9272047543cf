//! Sessions of agents. Only the owner of the current session can update an agent.

mod departure;
mod polling;

use crate::agent::apply::refused;
use crate::agent::{Agent, ClosedConnection, KeyConflict, Session, Status, StatusCode};
use crate::base::{AgentId, Epoch, FeatureLevel, Generation, NodeId, Refusal, Shared};
use crate::control::{ApplyContext, Control};
use crate::log::{EndCause, Event, Outcome};
use crate::session::{
    CloseCause, CloseSession, CloseSessions, LivenessUpdate, OpenSession, OpenSessions, RecordLiveness, RefusedStartup,
    SessionOutcome,
};

impl Control {
    pub(crate) fn open_sessions(&mut self, open: &OpenSessions, context: &mut ApplyContext) -> Outcome {
        match self.check_lease(open.node, open.generation) {
            Err(refusal) => Outcome::Refused(refusal),
            Ok(()) => {
                let one = |session| match self.open_session(open, session, context) {
                    Ok(epoch) => SessionOutcome::Opened(epoch),
                    Err(refusal) => SessionOutcome::Refused(refusal),
                };
                Outcome::Sessions(open.sessions.iter().map(one).collect())
            }
        }
    }

    fn check_lease(&self, node: NodeId, generation: Generation) -> Result<(), Refusal> {
        match self.nodes.get(&node) {
            None => Err(Refusal::NoLease),
            Some(node) if node.generation != generation => Err(Refusal::StaleGeneration),
            Some(node) if node.lease_until.is_none() => Err(Refusal::NoLease),
            Some(_) => Ok(()),
        }
    }

    fn open_session(
        &mut self,
        open: &OpenSessions,
        new: &OpenSession,
        context: &mut ApplyContext,
    ) -> Result<Epoch, Refusal> {
        if self.nodes.get(&open.node).is_some_and(|node| node.draining_since.is_some()) {
            return Err(Refusal::NodeDrains);
        }
        let agent = self.agents.get(new.agent).ok_or(Refusal::UnknownAgent)?;
        let lost = agent.session.is_none() && agent.status_code == StatusCode::NodeLost;
        if new.resume.is_some_and(|epoch| epoch != agent.epoch || !lost) {
            return Err(Refusal::StaleEpoch);
        }
        if self.is_outdated(agent, new) || agent.used_previous_key(new.startup_at) {
            return Err(Refusal::StaleEpoch);
        }
        let epoch = agent.epoch.next();
        // Only a new session on the same node counts as a reconnect. An agent that comes from another node may have left
        // because that node failed, and the log learns of a failure only when the lease expires.
        let has_reconnected = agent.session_node() == Some(open.node);
        let departure = self.departure_after(agent, open.node, context.now);
        if let Some(old) = agent.session.clone() {
            self.note_process(new.agent);
            let (node, epoch) = (old.node, old.epoch);
            context.events.push(Event::SessionEnded { agent: new.agent, node, epoch, cause: EndCause::Superseded });
        }
        let session = Session {
            epoch,
            node: open.node,
            opened_at: context.now,
            peer: new.peer.clone(),
            kept_alive: false,
            counter: new.counter.filter(|_| self.level >= FeatureLevel::WAZUH_COMPATIBILITY),
            withholds: None,
            stopped_collector: None,
            closed: None,
        };
        self.agents.update(new.agent, |agent| {
            agent.epoch = epoch;
            agent.session = Some(Shared::new(session));
            agent.polling = None;
            agent.owner = Some(open.node);
            agent.departure = departure.map(Shared::new);
            agent.revision = context.index;
            if new.resume.is_none() {
                agent.last_keepalive = Some(context.now);
                agent.startup_at = new.startup_at.unwrap_or_default();
            }
            agent.counter = agent.counter.max(new.counter);
            agent.settle_new_key();
            if let Some(version) = &new.version {
                agent.info.set_version(version);
            }
            self.group_rules.follow_connected(agent, context.index, &context.work);
            let status = if new.was_heard { Status::Active } else { Status::Pending };
            agent.transition(context.index, context.now, status, StatusCode::None);
        });
        context.events.push(Event::SessionOpened { agent: new.agent, node: open.node, epoch });
        self.advance_queue_on_session(new.agent, new.resume.is_none(), context);
        self.permit_waiting_responses(new.agent, context);
        if lost {
            self.extend_configuration(new.agent, context);
        } else if has_reconnected {
            self.interrupt_soak(new.agent, context);
        }
        self.end_waiting_for(new.agent, context);
        Ok(epoch)
    }

    /// Returns whether the startup in `new` is older than the agent's newest session, and so must not replace that session.
    ///
    /// Example: node 1 is paused while a startup with message number 40 waits in its socket. The agent gives up, and opens
    /// a session on node 2 with number 41. Node 1 then continues, and proposes the old startup. Two facts reveal this:
    /// `new.counter < agent.counter`, and `new.startup_at` is before the entry that opened the newest session. A node that
    /// had applied that entry checks the number itself, and challenges the agent if the number is too low.
    ///
    /// The requests of a polling agent have no message numbers, so `startup_at` alone decides. If this refuses a current
    /// startup, the agent repeats the startup.
    fn is_outdated(&self, agent: &Agent, new: &OpenSession) -> bool {
        let has_lower_number = new.counter.is_some() && new.counter < agent.counter;
        self.level >= FeatureLevel::WAZUH_COMPATIBILITY
            && new.resume.is_none()
            && (has_lower_number || agent.is_polling())
            && new.startup_at.unwrap_or_default() < agent.newest_opening()
    }

    pub(crate) fn close_sessions(&mut self, close: &CloseSessions, context: &mut ApplyContext) -> Outcome {
        refused(close.closes.iter().map(|close| (close.agent, self.close_session(close, context))))
    }

    fn close_session(&mut self, close: &CloseSession, context: &mut ApplyContext) -> Result<(), Refusal> {
        self.check_epoch(close.agent, close.epoch)?;
        if let Some(at) = close.keepalive_at.map(|at| at.min(context.now)) {
            self.agents.update(close.agent, |agent| agent.last_keepalive = agent.last_keepalive.max(Some(at)));
        }
        match close.cause {
            CloseCause::Shutdown => {
                self.note_shutdown(close.agent, context);
                self.end_session(close.agent, StatusCode::Shutdown, EndCause::Shutdown, context);
            }
            CloseCause::Silent => self.end_session(close.agent, StatusCode::Silent, EndCause::Silent, context),
            CloseCause::ConnectionLost => {
                self.end_session(close.agent, StatusCode::ConnectionLost, EndCause::ConnectionLost, context);
            }
            CloseCause::ConnectionClosed => self.note_closed_connection(close.agent, context),
            CloseCause::Drained => self.end_session(close.agent, StatusCode::NodeLost, EndCause::NodeLost, context),
        }
        Ok(())
    }

    /// Records that the connection of an open session has closed, and whether its owner was draining. Later reports
    /// for the same session change nothing.
    fn note_closed_connection(&mut self, id: AgentId, context: &ApplyContext) {
        let owner = self.agents.get(id).and_then(|agent| self.nodes.get(&agent.session_node()?));
        let is_draining = owner.is_some_and(|node| node.draining_since.is_some());
        let closed = if is_draining { ClosedConnection::Leaving } else { ClosedConnection::Lost };
        self.agents.update(id, |agent| {
            if let Some(session) = agent.session.as_mut().filter(|session| session.closed.is_none()) {
                session.make_mut().closed = Some(closed);
                agent.revision = context.index;
            }
        });
    }

    /// Ends the open session of an agent, if it has one.
    ///
    /// With `StatusCode::NodeLost`, the agent becomes pending instead of disconnected, because it is probably on its way to
    /// another node. If it does not arrive in time, [`Control::disconnect_missing`] disconnects it.
    ///
    /// If the agent's connection had closed before the node was lost, the history names `ConnectionLost` as the reason.
    /// This does not apply during an upgrade, because an agent closes its connection to install the package.
    pub(crate) fn end_session(&mut self, id: AgentId, code: StatusCode, cause: EndCause, context: &mut ApplyContext) {
        let Some(agent) = self.agents.get(id).filter(|agent| agent.is_connected()) else { return };
        let session = agent.session.clone();
        let was_lost = agent.has_lost_connection() && !self.is_installing(id);
        self.note_process(id);
        let has_reasons = self.level >= FeatureLevel::FLEET_MAINTENANCE;
        self.agents.update(id, |agent| {
            agent.session = None;
            if agent.info.address.is_none() {
                // Group rules have used the session's peer address for this agent, and that address is gone now.
                self.group_rules.follow(agent, context.index, &context.work);
            }
            if let Some(polling) = &mut agent.polling {
                polling.make_mut().open_since = None;
            }
            agent.revision = context.index;
            match code {
                _ if !has_reasons => agent.transition(context.index, context.now, Status::Disconnected, code),
                StatusCode::NodeLost if was_lost => {
                    agent.transition_because(context.index, context.now, Status::Pending, StatusCode::ConnectionLost);
                    // With `NodeLost`, commands wait for the agent, which may be on its way to another node.
                    agent.status_code = code;
                }
                StatusCode::NodeLost => agent.transition_because(context.index, context.now, Status::Pending, code),
                _ => agent.transition_because(context.index, context.now, Status::Disconnected, code),
            }
        });
        if let Some(session) = session {
            context.events.push(Event::SessionEnded { agent: id, node: session.node, epoch: session.epoch, cause });
        } else if matches!(cause, EndCause::Shutdown | EndCause::Silent) {
            self.report_gone(id, cause == EndCause::Shutdown, context);
        }
        if code != StatusCode::NodeLost {
            self.interrupt_soak(id, context);
        }
        self.take_back_from_absent(id, context);
    }

    /// Selects the node that raises the alert about a disconnected agent that has no owner.
    ///
    /// The alert needs an analysis daemon, so nodes with a manager or with agents come first. Among these nodes, the one
    /// whose lease ends last is the most likely to be running.
    fn report_gone(&self, agent: AgentId, has_stopped: bool, context: &mut ApplyContext) {
        let running = self.nodes.values().filter(|node| node.lease_until.is_some());
        let has_daemon = |node| self.ruleset.host(node).is_some() || self.agents.session_count(node) > 0;
        let reporter = running.max_by_key(|node| (has_daemon(node.id), node.lease_until));
        context.events.extend(reporter.map(|node| Event::AgentGone { agent, reporter: node.id, has_stopped }));
    }

    /// Disconnects an agent that lost its node and connected to no other one.
    pub(crate) fn disconnect_missing(&mut self, id: AgentId, context: &mut ApplyContext) {
        self.agents.update(id, |agent| {
            // The status code is `NodeLost`, unless `refused_startup` has replaced it with the reason of a refusal.
            let code = if agent.was_lost_before_its_node() { StatusCode::ConnectionLost } else { agent.status_code };
            agent.revision = context.index;
            agent.transition_because(context.index, context.now, Status::Disconnected, code);
        });
        self.report_gone(id, false, context);
        if self.review_or_postpone(id, self.commands.rollouts_of_each(self.agents.len()), context) {
            self.end_waiting_for(id, context); // rollouts no longer expect the agent
        }
    }

    pub(crate) fn record_liveness(&mut self, record: &RecordLiveness, context: &mut ApplyContext) -> Outcome {
        for startup in record.refused.iter().flatten() {
            self.refused_startup(startup, context);
        }
        refused(record.updates.iter().map(|liveness| (liveness.agent, self.update_liveness(liveness, context))))
    }

    /// Records the reason of a refused startup, unless the agent has a session. A refused startup has no epoch, so it
    /// must not affect a session. A key conflict is recorded even if the agent has a session.
    fn refused_startup(&mut self, startup: &RefusedStartup, context: &mut ApplyContext) {
        if let Some(conflict_address) = &startup.conflict_address {
            self.agents.update(startup.agent, |agent| {
                let conflict = KeyConflict::after(agent.key_conflict.as_deref(), conflict_address.clone(), context.now);
                agent.key_conflict = Some(Shared::new(conflict));
                agent.revision = context.index;
            });
            return;
        }
        let is_reason = matches!(startup.code, StatusCode::TooNew | StatusCode::NoVersion);
        let is_new = |agent: &Agent| !agent.is_connected() && agent.status_code != startup.code;
        if is_reason && self.agents.get(startup.agent).is_some_and(|agent| is_new(agent)) {
            self.agents.update(startup.agent, |agent| {
                agent.status_code = startup.code;
                agent.revision = context.index;
            });
            self.end_waiting_for(startup.agent, context); // every node would refuse the agent's version
        }
    }

    fn update_liveness(&mut self, liveness: &LivenessUpdate, context: &mut ApplyContext) -> Result<(), Refusal> {
        self.check_epoch(liveness.agent, liveness.epoch)?;
        // The timestamp comes from the owner's clock. Limiting it to the entry's time keeps a fast clock from
        // delaying the disconnection of a silent agent.
        let keepalive_at = liveness.keepalive_at.map(|at| at.min(context.now));
        let level = self.level;
        self.agents.update(liveness.agent, |agent| {
            let status = agent.status_at(level);
            if keepalive_at.is_some() {
                agent.last_keepalive = agent.last_keepalive.max(keepalive_at);
                mark_kept_alive(agent, liveness.withholds.filter(|withholds| *withholds));
            }
            let has_changed = liveness.info.as_ref().is_some_and(|info| agent.info.merge(info));
            if has_changed {
                self.group_rules.follow(agent, context.index, &context.work);
            }
            let is_settled = agent.key_conflict.as_ref().is_some_and(|conflict| !conflict.is_current(context.now));
            if is_settled {
                agent.key_conflict = None;
            }
            if has_changed || is_settled || agent.status_at(level) != status {
                agent.revision = context.index;
            }
        });
        self.heard(liveness.agent, context);
        if liveness.info.is_some() {
            self.version_reported(liveness.agent, context);
        }
        if let Some(at) = keepalive_at {
            self.watch_keepalive(liveness.agent, at, context);
        }
        if keepalive_at.is_some() || liveness.info.is_some() {
            self.judge_configuration(liveness.agent, keepalive_at, context);
        }
        Ok(())
    }
}

fn mark_kept_alive(agent: &mut Agent, withholds: Option<bool>) {
    if let Some(session) =
        agent.session.as_mut().filter(|session| !session.kept_alive || session.withholds != withholds)
    {
        let session = session.make_mut();
        (session.kept_alive, session.withholds) = (true, withholds);
    }
}

#[cfg(test)]
mod tests;
