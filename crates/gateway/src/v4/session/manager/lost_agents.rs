//! Decides when an agent without a connection, or without messages, is disconnected.

use std::time::Duration;

use muster_control::{AgentId, CloseCause, Control};
use tokio::time::Instant;

use super::SessionManager;
use crate::v4::session::agent_update::AgentUpdate;
use crate::v4::session::local_agent::LocalAgent;
use crate::v4::session::sink::{ConnectionId, SendPermit};

impl SessionManager {
    /// Removes the connection but leaves the session open: a lost connection does not prove that the agent has stopped.
    /// Most agents are back after a moment, here or on another node. The log only records that the connection has closed.
    pub(super) fn disconnected(
        &mut self,
        agent: AgentId,
        connection: ConnectionId,
        unwritten: Vec<SendPermit>,
        is_lost: bool,
    ) {
        for permit in unwritten {
            if permit.is_direct() {
                self.direct.unwritten(agent, permit);
            } else {
                self.unwritten(agent, permit);
            }
        }
        self.push_ended(agent, connection, false);
        self.responses.check(agent);
        self.direct.check(agent);
        // There is no current connection if this node closed it. The agent has to connect again in this case too.
        let has_no_other = |local: &&mut LocalAgent| local.connection.is_none() || local.is_on(connection);
        if let Some(local) = self.agents.get_mut(&agent).filter(has_no_other) {
            local.connection = None;
            local.lost_since = is_lost.then(Instant::now);
            let has_session = local.epoch.is_some() && local.opened_for.0 == connection;
            self.requests.end_probes(agent);
            self.flush_liveness(agent, false);
            if is_lost && has_session && !self.queue.has_shutdown(agent) {
                self.queue.push(agent, AgentUpdate::Close(CloseCause::ConnectionClosed));
            }
        }
    }

    /// Returns whether the log still has to record that the connection of an agent's session has closed.
    pub(super) fn is_close_unreported(&self, agent: AgentId, control: &Control) -> bool {
        let local = self.agents.get(&agent).filter(|_| self.lost_after().is_some());
        local.is_some_and(|local| is_close_unreported(agent, local, control))
    }

    /// Returns how long a lost agent has to connect again. It is `None` if its session stays open for the whole
    /// disconnection time.
    fn lost_after(&self) -> Option<Duration> {
        Some(self.config.agents.lost_after).filter(|after| !after.is_zero())
    }

    /// Disconnects agents that timed out, removes agents without remaining state, and releases deferred commands. Agents
    /// that install a package stay until they return or the time for the installation ends.
    pub(crate) fn sweep(&mut self, control: &Control, now: Instant) {
        self.settle_rejected_permits(control);
        self.adopt(control);
        self.responses.check_all(control);
        self.direct.check_all();
        let lost_after = self.lost_after();
        let is_draining = control.node(self.config.node).is_some_and(|node| node.draining_since.is_some());
        let Self { agents, queue, config, .. } = self;
        let mut refusing = 0;
        agents.retain(|agent, local| {
            if is_draining && !control.agents().get(*agent).is_some_and(|record| record.has_lost_connection()) {
                local.lost_since = local.lost_since.map(|_| now); // the node has asked it to use another one
            }
            let lost_for = local.lost_since.map(|since| now.saturating_duration_since(since));
            let is_silent = local.last_seen.elapsed(now) >= config.agents.disconnection_time;
            if is_silent {
                local.hang_up();
            }
            let is_lost = lost_after.is_some_and(|after| lost_for >= Some(after));
            let is_gone = (is_silent || is_lost) && !control.is_installing(*agent);
            if is_gone && local.epoch.is_some() && !queue.holds(*agent) {
                let cause = if is_silent { CloseCause::Silent } else { CloseCause::ConnectionLost };
                if let Some(last) = local.withheld.and_then(|_| local.take_liveness(false)) {
                    queue.push(*agent, AgentUpdate::Liveness(last));
                }
                queue.push(*agent, AgentUpdate::Close(cause));
            }
            // The connection may have closed while its session was being opened.
            if lost_after.is_some() && is_close_unreported(*agent, local, control) && !queue.holds(*agent) {
                queue.push(*agent, AgentUpdate::Close(CloseCause::ConnectionClosed));
            }
            refusing += i64::from(local.group_files.is_refused());
            !local.is_vacant() || queue.holds(*agent) || local.group_files.is_worth_keeping(now, &config.agents)
        });
        self.metrics.agents_without_bundle.set(refusing);
        self.release_deferred(control, now);
        self.select_collectors(control, now);
    }
}

/// Returns whether an agent is lost, and its session in the log does not show this yet.
fn is_close_unreported(agent: AgentId, local: &LocalAgent, control: &Control) -> bool {
    let session = || control.agents().get(agent)?.session.as_ref();
    local.lost_since.is_some()
        && session().is_some_and(|session| Some(session.epoch) == local.epoch && session.closed.is_none())
}
