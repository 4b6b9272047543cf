//! Deliveries of staged versions. Nothing is sent for them: a release changes the agent's bundle, and the nodes then
//! push or serve it like any other. So they need no queue and no send permit.
//!
//! | stage | next stage | when |
//! | --- | --- | --- |
//! | held | sent | It is the agent's turn, and the agent has no other staged version to confirm. |
//! | held | cancelled | The agent is offline, and all other deliveries have ended. |
//! | held | cancelled | At the start or at the deadline, the windows of the agent are never open together. |
//! | sent | acknowledged | The agent reports the checksum of its new bundle. The soak time begins. |
//! | acknowledged | confirmed | The agent sends a keepalive with this checksum after the soak time, and its daemons answer. |
//! | acknowledged | failed | A daemon that answered before the change does not answer in time: see `daemons`. |
//! | acknowledged | sent | The agent disconnects, restarts or reports another checksum. |
//! | sent, acknowledged | failed | The agent rejects the files, stays away, or interrupts the soak time too often. |
//! | sent | unproven | The agent is connected, but does not report the checksum in time. |
//! | acknowledged | unproven | The owner does not finish asking the daemons in time. |
//!
//! Agents also report the checksum of files that they reject, so the checksum alone proves nothing. The end of the soak
//! time is no timer: a crash may take longer to show in the log, and only a keepalive proves that there was none.

use std::sync::Arc;

use crate::agent::{Agent, AgentInfo};
use crate::base::{AgentId, CommandId, FeatureLevel, Shared, ShortText, Timestamp, WaitingReport};
use crate::command::apply::rollout::waits_for;
use crate::command::{Configuration, Daemons, Delivery, Offline, Reason, Rollout, Stage};
use crate::control::{ApplyContext, Control};
use crate::group::BundleChecksum;
use crate::log::Event;

/// Largest number of times that an agent may begin the soak time. The restart for the new files may interrupt it once.
const SOAK_ATTEMPTS: u32 = 4;

/// The delivery of a staged version that an agent has to confirm.
pub(super) struct OpenDelivery {
    pub(super) command: CommandId,
    pub(super) configuration: Shared<Configuration>,
    pub(super) delivery: Delivery,
    pub(super) agent: Arc<Agent>,
}

impl Control {
    /// Gives a connected agent the staged version. If the agent's bundle stays the same, the agent cannot test the version, and
    /// does not count as a canary.
    pub(super) fn release_configuration(&mut self, agent: AgentId, id: CommandId, context: &mut ApplyContext) {
        let configuration = self.commands.get(id).and_then(|command| command.head.configuration());
        let is_member = |record: &&Arc<Agent>| configuration.is_some_and(|it| record.groups.contains(&it.group));
        let Some(record) = self.agents.get(agent).filter(is_member).cloned() else {
            return self.end(agent, id, Stage::Cancelled, &Reason::LeftGroup, context);
        };
        let (before, now) = (self.checksum_for(&record), context.now);
        let baseline = self.inherited_baseline(&record, before, now);
        self.commands.update(agent, id, context.at(), |delivery| {
            (delivery.stage, delivery.sent_at, delivery.attempts) = (Stage::Sent, Some(now), 1);
            delivery.daemons_before = baseline;
        });
        self.agents.update(agent, |agent| {
            // Clear a rejection of files that the agent no longer has. An earlier rollout of the same files may have left that
            // rejection.
            if agent.info.refused_files.is_some() && agent.info.refused().is_none() {
                agent.info = AgentInfo { refused_files: None, ..agent.info.to_info() }.into();
            }
            agent.revision = context.index;
        });
        if self.checksum_for(&record) == before {
            // Otherwise the agent would get the staged files out of turn, as soon as no later group overrides those files.
            self.commands.update(agent, id, context.at(), |delivery| (delivery.sent_at, delivery.attempts) = (None, 0));
            return self.end(agent, id, Stage::Cancelled, &Reason::Unaffected, context);
        }
        self.commands.progress(id, |rollout| rollout.released += 1);
        context.events.push(Event::FilesChanged { agent });
        self.compare_report(agent, None, context); // the agent may have these files already
    }

    /// Checks whether the log needs the keepalive or notify message that an agent has sent at this time, as evidence
    /// for a staged version.
    pub fn needs_keepalive(&self, agent: AgentId, at: Timestamp) -> bool {
        let open = self.open_delivery(agent);
        open.is_some_and(|open| open.configuration.soaked_at(&open.delivery).is_none_or(|soaked_at| soaked_at <= at))
    }

    /// Handles a report of an agent. `keepalive_at` is its time, if it is a keepalive.
    pub(crate) fn judge_configuration(
        &mut self,
        agent: AgentId,
        keepalive_at: Option<Timestamp>,
        context: &mut ApplyContext,
    ) {
        let Some(open) = self.open_delivery_of_member(agent, context) else { return };
        if !self.backlog.reports.contains(agent) && self.count_step(agent, Some(open.command), context) {
            return self.compare_report(agent, keepalive_at, context);
        }
        let checksum = &open.agent.info.merged_sum;
        let earlier = self.backlog.reports.insert(agent, WaitingReport { checksum: checksum.clone(), keepalive_at });
        if earlier.is_some_and(|earlier| earlier.checksum != *checksum) {
            self.interrupt_soak(agent, context); // at most one of them is the expected checksum
        }
    }

    /// Handles reports of the backlog, until the entry reaches a limit of work.
    pub(crate) fn judge_waiting_reports(&mut self, context: &mut ApplyContext) {
        while let Some(agent) = self.backlog.reports.peek()
            && self.count_step(agent, self.commands.open_configuration(agent), context)
            && let Some((_, report)) = self.backlog.reports.pop()
        {
            self.compare_report(agent, report.keepalive_at, context);
        }
    }

    /// Compares what an agent has reported with the checksum of its bundle. The caller has counted this work.
    fn compare_report(&mut self, agent: AgentId, keepalive_at: Option<Timestamp>, context: &mut ApplyContext) {
        let Some(open) = self.open_delivery_of_member(agent, context) else { return };
        let checksum = self.checksum_for(&open.agent);
        let is_expected = |reported: &ShortText| checksum.is_some_and(|it| it.as_str() == reported.as_str());
        let info = &open.agent.info;
        // The rejection may arrive before or after the checksum.
        if let Some(refused) = info.refused_files.as_ref().filter(|refused| is_expected(&refused.checksum)) {
            let reason = Reason::FilesRejected(refused.part.clone());
            return self.end_configuration(agent, open.command, Stage::Failed, &reason, context);
        }
        let has_files = open.agent.is_connected() && info.merged_sum.as_ref().is_some_and(is_expected);
        match open.configuration.soaked_at(&open.delivery) {
            None if has_files => {
                let has_reported = (self.level >= FeatureLevel::V0_4).then_some(true);
                self.commands.update(agent, open.command, context.at(), |delivery| {
                    (delivery.stage, delivery.has_reported) = (Stage::Acknowledged, has_reported);
                });
            }
            None if keepalive_at.is_some() => self.renew_collector_baseline(&open, context),
            Some(_) if !has_files => self.interrupt_soak(agent, context),
            Some(soaked_at) if keepalive_at >= Some(soaked_at) && open.delivery.silent_daemons().is_empty() => {
                let has_loaded = self.level < FeatureLevel::V0_5
                    || open.delivery.collector.as_ref().is_some_and(|collector| collector.is_replaced);
                let is_complete = has_loaded
                    && open.delivery.daemons_after == Some(Daemons::ALL)
                    && !self.has_one_process(&open.agent);
                let reason = if is_complete { Reason::DaemonsAnswered } else { Reason::Soaked };
                self.end_configuration(agent, open.command, Stage::Confirmed, &reason, context);
                if !is_complete && (open.delivery.daemons_before.is_some() || open.agent.is_polling()) {
                    self.replace_weak_canary(open.command, context);
                }
            }
            _ => {}
        }
    }

    /// Handles a disconnect, a restart or another checksum during the soak time. The interruption does not count against the agent
    /// if the agent's bundle has changed again.
    pub(crate) fn interrupt_soak(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let open = self.open_delivery_of_member(agent, context);
        let Some(open) = open.filter(|open| open.delivery.stage == Stage::Acknowledged) else { return };
        let has_other_files = self.bundle_changed_at(&open.agent) > Some(open.delivery.since);
        let attempts = open.delivery.attempts + u32::from(!has_other_files);
        if attempts > SOAK_ATTEMPTS {
            return self.end_configuration(agent, open.command, Stage::Failed, &Reason::Disappeared, context);
        }
        self.commands.update(agent, open.command, context.at(), |delivery| {
            (delivery.stage, delivery.attempts, delivery.daemons_after) = (Stage::Sent, attempts, None);
        });
    }

    /// Restarts the timeout of the delivery's stage, because the cluster and not the agent has caused a delay.
    pub(crate) fn extend_configuration(&mut self, agent: AgentId, context: &ApplyContext) {
        if let Some(command) = self.commands.open_configuration(agent) {
            self.commands.update(agent, command, context.at(), |delivery| {
                (delivery.since, delivery.daemons_after) = (context.now, None);
            });
        }
    }

    /// Handles the timer of a delivery in flight.
    pub(crate) fn time_out_configuration(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let Some(open) = self.open_delivery_of_member(agent, context) else { return };
        if self.was_hindered(&open.agent, open.delivery.since) {
            self.extend_configuration(agent, context);
        } else if open.agent.is_connected() && open.delivery.stage == Stage::Sent {
            self.end_configuration(agent, open.command, Stage::Unproven, &Reason::NoEvidence, context);
        } else {
            let silent = open.delivery.silent_daemons();
            let soaked_at = open.configuration.soaked_at(&open.delivery);
            let has_stayed = open.agent.is_connected() && open.agent.last_keepalive >= soaked_at;
            let (stage, reason) = match open.delivery.daemons_after {
                _ if !has_stayed || silent.is_empty() => (Stage::Failed, Reason::Disappeared),
                Some(_) => (Stage::Failed, Reason::DaemonsSilent(silent)),
                None => (Stage::Unproven, Reason::NoEvidence),
            };
            self.end_configuration(agent, open.command, stage, &reason, context);
        }
    }

    /// Checks whether the cluster has kept an agent from reporting since this time: the agent's node or all nodes were
    /// lost, its bundle has changed again, its files wait for another command, or its report is in the backlog.
    fn was_hindered(&self, agent: &Agent, since: Timestamp) -> bool {
        let running = self.nodes.values().filter(|node| node.lease_until.is_some());
        let served_since = running.map(|node| node.lease_changed_at.unwrap_or(node.started_at)).min();
        let is_busy = agent.is_connected() && self.commands.head(agent.id).is_some();
        let is_expected = !agent.is_connected() && waits_for(agent, Offline::Fail);
        is_busy
            || is_expected
            || self.backlog.reports.contains(agent.id)
            || served_since.is_none_or(|served_since| served_since > since)
            || self.bundle_changed_at(agent) > Some(since)
    }

    /// Cancels the delivery in flight of an agent that can no longer test the version. Another agent becomes the canary instead.
    pub(super) fn withdraw_configuration(&mut self, agent: AgentId, reason: &Reason, context: &mut ApplyContext) {
        if let Some(command) = self.commands.open_configuration(agent) {
            self.end_configuration(agent, command, Stage::Cancelled, reason, context);
            self.commands.progress(command, Rollout::take_back);
        }
    }

    pub(super) fn end_configuration(
        &mut self,
        agent: AgentId,
        command: CommandId,
        stage: Stage,
        reason: &Reason,
        context: &mut ApplyContext,
    ) {
        let was_in_flight = self.commands.open_configuration(agent) == Some(command);
        self.end(agent, command, stage, reason, context);
        if was_in_flight {
            self.end_waiting_for(agent, context); // the staged version of another group may follow
        }
    }

    /// Returns the open delivery of an agent. Ends it instead if the agent has left the group.
    fn open_delivery_of_member(&mut self, agent: AgentId, context: &mut ApplyContext) -> Option<OpenDelivery> {
        let open = self.open_delivery(agent)?;
        if open.agent.groups.contains(&open.configuration.group) {
            return Some(open);
        }
        self.withdraw_configuration(agent, &Reason::LeftGroup, context);
        None
    }

    pub(super) fn open_delivery(&self, agent: AgentId) -> Option<OpenDelivery> {
        let command = self.commands.get(self.commands.open_configuration(agent)?)?;
        Some(OpenDelivery {
            command: command.head.id,
            configuration: command.head.configuration().cloned()?,
            delivery: command.deliveries.get(&agent)?.clone(),
            agent: Arc::clone(self.agents.get(agent)?),
        })
    }

    fn checksum_for(&self, agent: &Agent) -> Option<BundleChecksum> {
        self.bundle_for(agent).map(|bundle| bundle.checksum())
    }
}
