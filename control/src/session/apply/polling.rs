//! Sessions of agents without a connection: see [`Polling`](crate::Polling).
//!
//! The requests of an agent reach all nodes, and each node reports them late and in batches. Therefore the time of a
//! request decides, and not the order of the entries: a request that is not newer than all known ones changes nothing.

use crate::agent::apply::refused;
use crate::agent::{Agent, AnnouncedStop, RECONNECT_WITHIN, SILENT_AFTER, Status, StatusCode};
use crate::base::{AgentId, FeatureLevel, Refusal, Timestamp};
use crate::control::{ApplyContext, Control};
use crate::log::{EndCause, Event, Outcome};
use crate::session::{Poll, PollKind, RecordPolls};

impl Control {
    pub(crate) fn record_polls(&mut self, record: &RecordPolls, context: &mut ApplyContext) -> Outcome {
        refused(record.polls.iter().map(|poll| (poll.agent, self.record_poll(poll, context))))
    }

    fn record_poll(&mut self, poll: &Poll, context: &mut ApplyContext) -> Result<(), Refusal> {
        let agent = self.agents.get(poll.agent).ok_or(Refusal::UnknownAgent)?;
        // If the clock of the node is fast, the agent must not count as alive for longer.
        let at = poll.at.min(context.now);
        let stop = (poll.kind == PollKind::Shutdown).then_some(AnnouncedStop { at, read_at: poll.read_at });
        if agent.used_previous_key(Some(poll.read_at)) {
            return Err(Refusal::StaleEpoch);
        }
        if poll.kind == PollKind::Started {
            return self.heard_start(poll, context);
        }
        if agent.last_keepalive >= Some(at) || !self.accepts_poll(agent, poll.kind) {
            return match stop {
                // The node of a stop can report it after the next start.
                Some(stop) => self.prove_restart(poll.agent, stop, context),
                None if poll.kind == PollKind::Startup => self.late_startup(poll, at),
                None => Err(Refusal::StaleEpoch),
            };
        }
        let previous_version = agent.info.version.clone();
        if !agent.is_polling() {
            self.open_polling(poll.agent, context);
        }
        self.agents.update(poll.agent, |agent| {
            agent.last_keepalive = Some(at);
            let has_changed = poll.info.as_ref().is_some_and(|info| agent.info.merge(info));
            if has_changed {
                self.group_rules.follow(agent, context.index, &context.work);
            }
            match (poll.kind, &mut agent.polling) {
                (PollKind::Startup, Some(polling)) => polling.make_mut().started_at = Some(at),
                (PollKind::Shutdown, Some(polling)) => polling.make_mut().stop = stop,
                _ => {}
            }
            // An agent with another version has started again, also if its startup is reported late, or never because the
            // node failed.
            if poll.kind == PollKind::Startup || agent.info.version != previous_version {
                agent.startup_at = poll.read_at;
            }
            if poll.kind == PollKind::Startup {
                agent.transition(context.index, context.now, Status::Pending, StatusCode::None);
            }
            if has_changed || poll.kind == PollKind::Startup {
                agent.revision = context.index;
            }
        });
        match poll.kind {
            PollKind::Notify => {
                self.heard(poll.agent, context);
                self.watch_keepalive(poll.agent, at, context);
            }
            PollKind::Shutdown => self.end_session(poll.agent, StatusCode::Shutdown, EndCause::Shutdown, context),
            PollKind::Startup | PollKind::Started => {}
        }
        let stop =
            self.agents.get(poll.agent).and_then(|agent| agent.polling.as_ref()).and_then(|polling| polling.stop);
        if let Some(stop) = stop {
            _ = self.prove_restart(poll.agent, stop, context); // without a proof, the nodes offer it again
        }
        if poll.info.is_some() {
            self.version_reported(poll.agent, context);
            self.changed_version(poll.agent, previous_version.as_ref(), context);
        }
        if poll.kind == PollKind::Notify {
            self.end_offers(poll.agent, at, poll.read_at, context);
            self.judge_configuration(poll.agent, Some(at), context);
        } else if poll.kind == PollKind::Startup {
            self.interrupt_soak(poll.agent, context);
        }
        Ok(())
    }

    /// Returns whether the log accepts a request of this kind from an agent.
    ///
    /// While the agent has a connection, only a startup counts. Otherwise two machines with the same key, one of which was
    /// upgraded, would replace each other again and again. During an upgrade, every request counts: the node that answered
    /// the startup may have failed.
    pub fn accepts_poll(&self, agent: &Agent, kind: PollKind) -> bool {
        agent.session.is_none() || kind == PollKind::Startup || self.is_installing(agent.id)
    }

    /// Records a startup that its node reports after a later request of the agent. It changes neither the status nor the
    /// session.
    fn late_startup(&mut self, poll: &Poll, at: Timestamp) -> Result<(), Refusal> {
        let polling = self.agents.get(poll.agent).and_then(|agent| agent.polling.as_deref());
        if polling.is_none_or(|polling| polling.started_at >= Some(at)) {
            return Err(Refusal::StaleEpoch);
        }
        self.agents.update(poll.agent, |agent| {
            agent.startup_at = agent.startup_at.max(poll.read_at);
            if let Some(polling) = &mut agent.polling {
                polling.make_mut().started_at = Some(at);
            }
        });
        Ok(())
    }

    /// Opens a session without a connection. It replaces the connection of an agent that was upgraded from 4.x.
    fn open_polling(&mut self, id: AgentId, context: &mut ApplyContext) {
        self.note_process(id);
        let previous = self.agents.get(id).and_then(|agent| agent.session.clone());
        self.agents.update(id, |agent| {
            agent.epoch = agent.epoch.next();
            (agent.session, agent.owner) = (None, None);
            agent.polling.get_or_insert_default().make_mut().open_since = Some(context.now);
            agent.revision = context.index;
            agent.settle_new_key();
            self.group_rules.follow_connected(agent, context.index, &context.work);
            agent.transition(context.index, context.now, Status::Pending, StatusCode::None);
        });
        if let Some(session) = previous {
            let (node, epoch) = (session.node, session.epoch);
            context.events.push(Event::SessionEnded { agent: id, node, epoch, cause: EndCause::Superseded });
        }
        self.permit_waiting_responses(id, context);
        self.end_waiting_for(id, context);
    }

    /// Returns the next agent to disconnect because it sends no requests, and when this is due.
    ///
    /// Without a node that has a lease, agents cannot send requests. After such an interruption, an agent needs up to
    /// 60 s for its next attempt, and its node 30 s to report it. The leases do not show whether there was an interruption, so
    /// each restart of all nodes delays the result by this allowance.
    pub(crate) fn next_poll_timeout(&self) -> Option<(Timestamp, AgentId)> {
        let (polled_at, agent) = self.agents.oldest_poll()?;
        let check_lease = self.nodes.values().filter(|node| node.lease_until.is_some());
        let served_since = check_lease.map(|node| node.lease_changed_at.unwrap_or(node.started_at)).min()?;
        let allowance = if self.level >= FeatureLevel::V0_8 { RECONNECT_WITHIN } else { SILENT_AFTER };
        Some((polled_at.plus(SILENT_AFTER).max(served_since.plus(allowance)), agent))
    }
}

#[cfg(test)]
mod tests;
