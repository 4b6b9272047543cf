//! Decides which keepalives enter the log.
//!
//! Most are withheld, and reach the other nodes without the log. The session says so, and the log takes the agent for
//! alive. In return, this node commits the last keepalive when the agent is overdue, and before its connection or session
//! ends.

use muster_control::{AgentId, Control, OVERDUE_AFTER, Timestamp};

use super::SessionManager;
use crate::v4::session::agent_update::{AgentUpdate, PendingLiveness};
use crate::v4::session::local_agent::LocalAgent;

/// Number of changes of an agent's info that are committed at once, after each startup and in each interval. Further ones
/// are merged, and wait for the end of the interval.
const PROMPT_REPORTS: usize = 3;

/// Interval at which a keepalive of each agent is committed anyway, in milliseconds: 30 minutes. No decision depends on
/// it. It limits the error of the shown times if no node has its file of keepalives after all were down.
const REFRESH_INTERVAL: u64 = 1_800_000;

/// Offset between the refreshes of consecutive ids. It is the golden ratio of the interval, which spreads any range of
/// ids evenly.
const REFRESH_STEP: u64 = 1_112_461;

impl SessionManager {
    /// Records a keepalive. The first one of a connection is committed at once: it contains the version, and shows that
    /// the agent's process sends keepalives.
    pub(super) fn keepalive(&mut self, agent: AgentId, liveness: PendingLiveness) {
        let Some(local) = self.agents.get_mut(&agent) else { return };
        let announced = local.connection.as_ref().is_some_and(|connection| connection.announced);
        local.group_files.record_keepalive(liveness.info.as_ref().map(|info| info.merged_sum.clone()));
        self.file_checks_due.insert(agent);
        if let Some(info) = &liveness.info {
            self.note_uncommitted_info(agent, info);
        }
        if self.add_liveness(agent, liveness) || !announced {
            self.spoke(agent);
            self.flush_liveness(agent, true);
        }
    }

    /// Stores liveness for the end of the interval. Returns whether it has agent info that has to be committed at once.
    pub(super) fn add_liveness(&mut self, agent: AgentId, liveness: PendingLiveness) -> bool {
        let Some(local) = self.agents.get_mut(&agent) else { return false };
        let is_change = liveness.info.is_some();
        local.reports += usize::from(is_change);
        match &mut local.liveness {
            Some(waiting) => waiting.absorb(liveness),
            None => {
                local.liveness = Some(liveness);
                self.pending_liveness.push(agent);
            }
        }
        is_change && local.reports <= PROMPT_REPORTS
    }

    /// Queues the liveness of an agent: see [`LocalAgent::take_liveness`].
    pub(super) fn flush_liveness(&mut self, agent: AgentId, withholds: bool) {
        if let Some(liveness) = self.agents.get_mut(&agent).and_then(|local| local.take_liveness(withholds)) {
            self.queue.push(agent, AgentUpdate::Liveness(liveness));
        }
    }

    /// Queues the keepalives that the log needs at the end of an interval. Returns the others, in order of the ids.
    pub(crate) fn end_interval(&mut self, control: &Control, now: Timestamp) -> Vec<(AgentId, Timestamp)> {
        let mut withheld = Vec::new();
        for agent in std::mem::take(&mut self.pending_liveness) {
            let Some(local) = self.agents.get_mut(&agent) else { continue };
            local.reports = 0;
            if let Some(at) = dispensable_keepalive(agent, local, control) {
                (local.liveness, local.withheld) = (None, local.withheld.max(Some(at)));
                withheld.push((agent, at));
            } else if local.liveness.is_some() {
                // If two machines use one key, the exact time decides which machine keeps the key, and only a keepalive ends the
                // conflict.
                let is_contested = control.agents().get(agent).is_some_and(|agent| agent.key_conflict.is_some());
                self.flush_liveness(agent, !is_contested);
            }
        }
        self.flush_where(|local| local.withheld.is_some_and(|at| now.since(at) >= OVERDUE_AFTER));
        withheld.sort_unstable();
        withheld
    }

    /// Queues the last keepalive of every agent, because this node stops.
    pub(crate) fn flush_keepalives(&mut self) {
        self.flush_where(|_| true);
    }

    fn flush_where(&mut self, is_due: impl Fn(&LocalAgent) -> bool) {
        for (agent, local) in self.agents.iter_mut().filter(|(_, local)| is_due(local)) {
            if let Some(liveness) = local.take_liveness(false) {
                self.queue.push(*agent, AgentUpdate::Liveness(liveness));
            }
        }
    }
}

/// Returns the time of the pending keepalive, if the log does not need it: it has no news, the session announces that
/// keepalives are withheld, no delivery or key conflict waits for it, and no refresh is due.
fn dispensable_keepalive(agent: AgentId, local: &LocalAgent, control: &Control) -> Option<Timestamp> {
    let at = local.liveness.as_ref().filter(|liveness| liveness.info.is_none())?.keepalive_at?;
    let record = control.agents().get(agent)?;
    let session = record.session.as_ref().filter(|session| Some(session.epoch) == local.epoch)?;
    // The state alone is not enough: an update that ends the withholding may be on its way.
    let is_announced = local.withheld.is_some() && session.withholds.is_some();
    let is_awaited =
        control.delivery_queue(agent).is_some() || record.key_conflict.is_some() || control.needs_keepalive(agent, at);
    let period = |at: Timestamp| (at.as_millis() + u64::from(agent.get()) * REFRESH_STEP) / REFRESH_INTERVAL;
    let is_refreshed = period(at) <= period(record.last_keepalive?);
    (is_announced && !is_awaited && is_refreshed).then_some(at)
}
