//! Feeds the fleet history from the entries of other subjects.

use crate::agent::Status;
use crate::base::{CommandId, FeatureLevel, NodeId, Timestamp};
use crate::cluster::RenewLease;
use crate::command::{CommandKind, Stage};
use crate::control::{ApplyContext, Control};
use crate::fleet_history::{EventReport, FleetHistory, HistoryRange, Mark, MarkKind, Sample};
use crate::log::Event;

impl Control {
    /// Returns the history of the fleet.
    pub fn fleet_history(&self) -> &FleetHistory {
        &self.fleet_history
    }

    /// Adds the sample and the events of an accepted renewal.
    pub(crate) fn record_renewal(&mut self, renew: &RenewLease, started_at: Timestamp, now: Timestamp) {
        if self.level < FeatureLevel::V0_3 {
            return;
        }
        let sample = self.sample();
        let history = self.fleet_history.make_mut();
        history.add_sample(sample, renew.lease, now, &self.clock_jumps);
        if let Some(total) = renew.events {
            history.add_events(renew.node, EventReport { generation: renew.generation, total, at: now }, started_at);
        }
    }

    /// Marks the failure of a node that still has its lease. It failed soon after its last report.
    ///
    /// An outage ends all leases, also those of the nodes that kept running. Its own mark stands for them.
    pub(crate) fn mark_failover(&mut self, node: NodeId, now: Timestamp) {
        if let Some(known) = self.nodes.get(&node).filter(|known| known.lease_until.is_some())
            && !self.fleet_history.is_in_outage(now)
        {
            let at = self.fleet_history.reports.get(&node).map_or(now, |report| report.at);
            self.add_mark(at, MarkKind::Failover(known.name.clone()), now);
        }
    }

    /// Marks the stop of a node that still has its lease.
    pub(crate) fn mark_node_stop(&mut self, node: NodeId, now: Timestamp) {
        if let Some(known) = self.nodes.get(&node).filter(|known| known.lease_until.is_some()) {
            self.add_mark(now, MarkKind::NodeStop(known.name.clone()), now);
        }
    }

    /// Records the command that an entry issued, and the restarts that it ended.
    pub(crate) fn record_commands(&mut self, context: &ApplyContext) {
        if self.level >= FeatureLevel::V0_3 {
            self.mark_rollout(CommandId::new(context.index.get()), context.now);
            self.count_restarts(context);
        }
    }

    fn mark_rollout(&mut self, id: CommandId, now: Timestamp) {
        let Some(command) = self.commands.get(id) else { return };
        let (head, agents) = (&command.head, u32::try_from(command.deliveries.len()).unwrap_or(u32::MAX));
        // Rules and scripts issue active responses all the time.
        if agents > 1 && (head.rollout.is_some() || head.kind() != CommandKind::ActiveResponse) {
            let planned = head.rollout.as_ref().and_then(|rollout| rollout.plan.not_before);
            let kind = MarkKind::Rollout { command: id, kind: head.kind(), agents };
            self.add_mark(planned.map_or(now, |planned| planned.max(now)), kind, now);
        }
    }

    fn count_restarts(&mut self, context: &ApplyContext) {
        let (mut proven, mut failed, mut previous) = (0, 0, None);
        for event in &context.events {
            let Event::DeliveryEnded { agent, command, stage } = *event else { continue };
            // Coalesced commands end one after the other, with one restart.
            if previous == Some(agent) {
                continue;
            }
            let Some(restart) = self.commands.get(command).filter(|it| it.head.kind() == CommandKind::Restart) else {
                continue;
            };
            if stage == Stage::Confirmed {
                (proven, previous) = (proven + 1, Some(agent));
            } else if stage.is_failure() && restart.deliveries.get(&agent).is_some_and(|it| it.sent_at.is_some()) {
                (failed, previous) = (failed + 1, Some(agent));
            }
        }
        if previous.is_some() {
            let sample = self.sample();
            for (range, series) in HistoryRange::ALL.into_iter().zip(&mut self.fleet_history.make_mut().series) {
                // The bucket may have no renewal yet.
                series.add_sample(range, sample, context.now, context.now, &self.clock_jumps);
                series.add_restarts(range, proven, failed, context.now);
            }
        }
    }

    fn add_mark(&mut self, at: Timestamp, kind: MarkKind, now: Timestamp) {
        if self.level >= FeatureLevel::V0_3 {
            self.fleet_history.make_mut().marks.add(Mark { at, kind }, now, &self.clock_jumps);
        }
    }

    fn sample(&self) -> Sample {
        let registered = u32::try_from(self.agents.len()).unwrap_or(u32::MAX);
        Sample { active: self.agents.counters().status(Status::Active), registered }
    }
}

#[cfg(test)]
mod tests;
