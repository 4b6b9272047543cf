//! Reports about the daemons of agents. Group files can end a daemon while the agent accepts them and stays connected.
//!
//! The owner reports which daemons answer before it pushes a staged version. The delivery stores this baseline, so any
//! later owner can ask again after the soak time. A missing answer fails nothing before the timeout of the delivery,
//! because the daemon may still start. Without a baseline, keepalives alone confirm the version.
//!
//! An agent can also store the files without loading them, and then its old daemons answer. So the strongest verdict also
//! needs another process of the log collector than that of the baseline.

use crate::agent::Agent;
use crate::base::{AgentId, CommandId, FeatureLevel, Millis, Refusal, Shared, Timestamp};
use crate::command::apply::configuration::OpenDelivery;
use crate::command::{
    CollectorBaseline, CollectorProcess, Daemon, DaemonCheck, DaemonReport, Daemons, FURTHER_CANARIES, Reason, Rollout,
    RolloutState, Stage, StagedTest,
};
use crate::control::{ApplyContext, Control};
use crate::group::BundleChecksum;
use crate::group_version::VersionState;
use crate::log::Event;

/// Time after a rollback in which a connected agent gets its old files and starts its daemons.
const RECOVER_WITHIN: Millis = Millis::from_secs(300);

impl Control {
    /// Returns the answers that the owner of an agent has to get for a staged version.
    pub fn daemon_check(&self, agent: AgentId) -> Option<DaemonCheck> {
        let open = self.open_delivery(agent).filter(|_| self.level >= FeatureLevel::V0_4)?;
        let soaked_at = open.configuration.soaked_at(&open.delivery);
        let needs_collector = self.level >= FeatureLevel::V0_5;
        let has_collector = open.delivery.collector.as_ref().is_some_and(|baseline| baseline.epoch.is_some());
        let is_needed = match soaked_at {
            None => open.delivery.daemons_before.is_none() || (needs_collector && !has_collector),
            Some(_) => !open.delivery.silent_daemons().is_empty(),
        };
        let (reported, within) = (open.delivery.daemons_after, open.configuration.report_within);
        let is_canary = open.delivery.is_canary.is_some();
        is_needed.then_some(DaemonCheck {
            command: open.command,
            soaked_at,
            reported,
            within,
            needs_collector,
            is_canary,
        })
    }

    /// Returns what is known so far about the staged version that an agent has to confirm.
    pub fn staged_test(&self, agent: AgentId) -> Option<StagedTest> {
        let OpenDelivery { command, configuration, delivery, agent } = self.open_delivery(agent)?;
        let before = delivery.daemons_before.unwrap_or_default();
        let silent = if delivery.daemons_after.is_some() { delivery.silent_daemons() } else { Daemons::NONE };
        // The periodic check of the collector does not wait for the end of the soak time.
        let has_lost_collector = delivery.stage == Stage::Acknowledged
            && agent.has_stopped_collector()
            && before.contains(Daemon::Logcollector);
        let silent = if has_lost_collector { silent.with(Daemon::Logcollector) } else { silent };
        Some(StagedTest { command, due: configuration.timeout_of(&delivery)?, silent })
    }

    /// Handles a report. The caller has checked its epoch.
    pub(super) fn daemons_reported(
        &mut self,
        agent: AgentId,
        command: Option<CommandId>,
        report: DaemonReport,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        match (report, self.daemon_check(agent).filter(|check| Some(check.command) == command)) {
            (DaemonReport::Collector { is_stopped }, _) => self.set_collector(agent, is_stopped, context),
            (DaemonReport::Before(answered, process), Some(check)) if check.is_baseline() => {
                let epoch = self.agents.get(agent).map(|agent| agent.epoch);
                let process = process.unwrap_or(CollectorProcess::Unknown);
                let collector =
                    check.needs_collector.then_some(CollectorBaseline { epoch, process, is_replaced: false });
                let is_first = self.commands.update(agent, check.command, context.at(), |it| {
                    it.daemons_before.get_or_insert(answered); // an earlier one may have more daemons
                    std::mem::replace(&mut it.collector, collector.map(Shared::new)).is_none()
                });
                if is_first == Some(true) {
                    self.extend_configuration(agent, context); // the push has waited
                }
                context.events.push(Event::FilesChanged { agent });
            }
            (
                DaemonReport::After { answered, asked_at, collector },
                Some(DaemonCheck { command, soaked_at: Some(end), .. }),
            ) if asked_at >= end => {
                self.commands.update(agent, command, context.at(), |it| {
                    it.daemons_after = Some(answered);
                    if let Some(baseline) = it.collector.as_mut().map(Shared::make_mut) {
                        baseline.is_replaced = collector.is_some_and(|process| process.replaces(baseline.process));
                    }
                });
                // Before the first keepalive of a session, the time is that of its startup.
                let record = self.agents.get(agent).filter(|it| it.session.as_ref().is_some_and(|it| it.kept_alive));
                if let Some(at) = record.and_then(|record| record.last_keepalive) {
                    self.judge_configuration(agent, Some(at), context);
                }
            }
            _ => return Err(Refusal::NoOpenDelivery),
        }
        Ok(())
    }

    /// Handles a keepalive from an agent that does not have the staged files yet. If the session has changed since the baseline,
    /// the agent may have restarted, so the owner must ask for the collector's process again.
    pub(super) fn renew_collector_baseline(&mut self, open: &OpenDelivery, context: &mut ApplyContext) {
        let asked_in = open.delivery.collector.as_ref().and_then(|baseline| baseline.epoch);
        if asked_in.is_some_and(|epoch| epoch != open.agent.epoch) {
            let unknown = CollectorBaseline { epoch: None, process: CollectorProcess::Unknown, is_replaced: false };
            let agent = open.agent.id;
            self.commands.update(agent, open.command, context.at(), |it| it.collector = Some(Shared::new(unknown)));
            context.events.push(Event::FilesChanged { agent });
        }
    }

    /// Checks whether one process answers for all of an agent's daemons, as on Windows. That process answers even for a module
    /// that has not started, so such an agent can give only the weaker `Reason::Soaked`.
    pub(super) fn has_one_process(&self, agent: &Agent) -> bool {
        self.level >= FeatureLevel::V0_6 && agent.info.os.is_windows()
    }

    fn set_collector(&mut self, agent: AgentId, is_stopped: bool, context: &ApplyContext) {
        self.agents.update(agent, |agent| {
            if agent.has_stopped_collector() != is_stopped
                && let Some(session) = &mut agent.session
            {
                session.make_mut().stopped_collector = is_stopped.then_some(true);
                agent.revision = context.index;
            }
        });
    }

    /// Lets one more canary follow if all have confirmed with weaker evidence, and one of the next agents may prove more.
    /// This is for commands from before [`FeatureLevel::V0_5`]: later ones have it in their [`Canaries`](crate::Canaries).
    pub(super) fn replace_weak_canary(&mut self, id: CommandId, context: &ApplyContext) {
        let Some(command) =
            self.commands.get(id).filter(|it| self.level >= FeatureLevel::V0_4 && it.head.canaries().is_none())
        else {
            return;
        };
        let was_last_canary = |it: &Rollout| it.released == it.plan.canaries && command.in_flight() == 0;
        let Some(Rollout { plan, .. }) = command.head.rollout.filter(was_last_canary) else { return };
        self.count_search(command.deliveries.len(), context);
        let left = plan.canaries.saturating_add(FURTHER_CANARIES).saturating_sub(command.count(Stage::Confirmed));
        let is_proven = command.deliveries.values().any(|it| it.reason == Some(Reason::DaemonsAnswered));
        let may_prove_more = command
            .deliveries
            .iter()
            .filter(|(_, delivery)| delivery.stage == Stage::Held)
            .filter_map(|(agent, _)| self.agents.get(*agent).filter(|agent| agent.is_connected()))
            .take(left as usize)
            .any(|agent| agent.session.is_some() && !agent.has_stopped_collector());
        if may_prove_more && !is_proven {
            self.commands.progress(id, Rollout::take_back);
        }
    }

    /// Returns the baseline of a rolled-back version from which the agent may not have recovered yet. A new baseline
    /// would lack the daemons that this version has ended, so the same mistake would pass at the second try.
    ///
    /// `expected` is the checksum of the files that the agent should have.
    pub(super) fn inherited_baseline(
        &self,
        agent: &Agent,
        expected: Option<BundleChecksum>,
        now: Timestamp,
    ) -> Option<Daemons> {
        agent.session.as_ref()?; // an agent that has moved to 5.x cannot be asked
        let reported = agent.info.merged_sum.as_ref();
        let has_files = reported.zip(expected).is_some_and(|(one, other)| one.as_str() == other.as_str());
        let rolled_back = agent.groups.iter().filter_map(|group| {
            let version =
                self.versions.last_ended(group).filter(|it| matches!(it.state, VersionState::RolledBack(_)))?;
            let is_recent = now.since(version.rollout.as_ref()?.ended_at?) < RECOVER_WITHIN;
            self.commands.get(version.command()?)?.deliveries.get(&agent.id).filter(|_| is_recent || !has_files)
        });
        // One entry can fail a version, release another group's version, and only then roll the failed version back.
        let stopping = self.released_deliveries(agent).filter(|(id, _)| {
            let command = self.commands.get(*id);
            command.is_some_and(|it| matches!(it.head.state, RolloutState::Stopped(_)) || it.stop_cause(now).is_some())
        });
        let earlier = stopping.map(|(_, delivery)| delivery).chain(rolled_back);
        let mut unconfirmed = earlier.filter(|delivery| delivery.stage != Stage::Confirmed);
        unconfirmed.find_map(|delivery| delivery.daemons_before.filter(|baseline| !baseline.is_empty()))
    }
}
