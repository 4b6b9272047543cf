//! Upgrades of agents.
//!
//! An upgrade is a normal delivery. While it is queued, the owner of the agent sends the package. This can be repeated:
//! if the owner fails, the next owner starts the transfer again. The send permit is for the order to install the
//! package, and it is committed once. Therefore no agent installs a package twice, whichever node fails.

use std::collections::BTreeSet;

use crate::agent::apply::selection::SelectedAgents;
use crate::agent::{Agent, RefusedAgent};
use crate::base::{AgentId, AgentVersion, FeatureLevel, Millis, Refusal, Selector, ShortText};
use crate::command::{
    CommandKind, DeliveryQueueItem, Evidence, IssueCommand, MessageFormat, Offline, Proof, Reason, Receipt, Release,
    Stage, Upgrade,
};
use crate::control::{ApplyContext, Control};

/// Timeout for the installation: 15 minutes. It includes the restart and the agent's report.
pub(super) const INSTALL_WITHIN: Millis = Millis::from_secs(900);

/// First version that agents report in their startup. Earlier ones report it only in keepalives.
const IN_STARTUP_SINCE: AgentVersion = AgentVersion::new(4, 6, 0);

impl Control {
    /// Returns the agents that can be upgraded. For an explicit list, also returns refusals for the others.
    pub(super) fn upgradable(
        &self,
        issue: &IssueCommand,
        offline: Offline,
        upgrade: &Upgrade,
        context: &ApplyContext,
    ) -> Result<SelectedAgents, Refusal> {
        let (mut targets, mut refused) = self.targets(issue, offline, context)?;
        let mut unfit = BTreeSet::new();
        for agent in &targets {
            if let Some(refusal) = self.refuses_upgrade(*agent, upgrade) {
                unfit.insert(*agent);
                refused.push(RefusedAgent { agent: *agent, refusal });
            }
        }
        targets.retain(|agent| !unfit.contains(agent));
        refused.sort_unstable_by_key(|refused| refused.agent);
        if !matches!(issue.selector, Selector::Agents(_)) {
            refused.clear(); // the request did not name them
        }
        Ok((targets, refused))
    }

    fn refuses_upgrade(&self, agent: AgentId, upgrade: &Upgrade) -> Option<Refusal> {
        let is_upgrade = |item: &DeliveryQueueItem| item.kind == CommandKind::Upgrade;
        if self.commands.queue(agent).is_some_and(|queue| queue.items().any(is_upgrade)) {
            return Some(Refusal::UnderUpgrade);
        }
        self.agents.get(agent).and_then(|agent| self.upgrade_refusal(agent, upgrade))
    }

    /// Returns the reason why an agent cannot be upgraded, or does not need it. No option permits an upgrade to Wazuh
    /// 5.x after which the agent could not use the cluster.
    pub fn upgrade_refusal(&self, agent: &Agent, upgrade: &Upgrade) -> Option<Refusal> {
        let is_checked = self.feature_level() >= FeatureLevel::FLEET_MAINTENANCE && upgrade.installs_wazuh_5();
        let migration = || agent.migration_refusals().next().filter(|_| is_checked).map(Refusal::Migration);
        upgrade.refusal(&agent.info, self.feature_level()).or_else(migration)
    }

    /// Returns whether the agent was ordered to install a package and has not reported the result. It stops for some
    /// minutes, so its silence does not mean that it is lost.
    pub fn is_installing(&self, agent: AgentId) -> bool {
        self.commands.head(agent).is_some_and(|head| head.kind == CommandKind::Upgrade && head.sent().is_some())
    }

    /// Handles a report of the owner about the package transfer.
    pub(super) fn prepared(&mut self, receipt: &Receipt, context: &mut ApplyContext) -> Result<(), Refusal> {
        let agent = receipt.agent;
        let head = self.commands.head(agent);
        let is_reported = |head: &DeliveryQueueItem| {
            head.kind == CommandKind::Upgrade && head.sent().is_none() && receipt.command == Some(head.command)
        };
        head.filter(|head| is_reported(head)).ok_or(Refusal::NoOpenDelivery)?;
        match &receipt.evidence {
            Evidence::Unprepared(text) => {
                self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(text.clone()), context);
            }
            _ => self
                .commands
                .update_head(agent, context.at(), |delivery| delivery.reason = Some(Reason::TransferringPackage)),
        }
        Ok(())
    }

    /// Returns the release that the head of an agent's queue installs, and the version that the agent reports.
    fn target_and_version(&self, agent: AgentId) -> Option<(&Release, &ShortText)> {
        let command = self.commands.get(self.commands.head(agent)?.command)?;
        let Upgrade::Release(release) = command.head.upgrade()? else { return None };
        Some((release, self.agents.get(agent)?.info.version.as_ref()?))
    }

    /// Checks whether the agent reports the version that the head of its queue installs.
    pub(super) fn reports_target_version(&self, agent: AgentId) -> bool {
        self.target_and_version(agent).is_some_and(|(release, version)| release.is(version))
    }

    /// Handles the result that the agent reports. Without a later startup, it may be about an earlier upgrade.
    pub(super) fn installer_reported(
        &mut self,
        agent: AgentId,
        result: Result<(), &ShortText>,
        has_later_startup: bool,
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        match result {
            Ok(()) if has_later_startup => self.installer_succeeded(agent, context),
            Err(error) if has_later_startup || self.may_have_stopped_migration(agent) => {
                self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(error.clone()), context);
            }
            _ => return Err(Refusal::NoOpenDelivery),
        }
        Ok(())
    }

    /// Handles the agent's report of a successful upgrade. The upgrade script also reports success if the installer did nothing.
    fn installer_succeeded(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let known = self.target_and_version(agent).filter(|_| self.level >= FeatureLevel::V0_6);
        let Some((Release { version: target, .. }, version)) = known.filter(|(release, version)| !release.is(version))
        else {
            return self.settle(agent, Stage::Confirmed, &Reason::Upgraded, context);
        };
        let session = self.agents.get(agent).and_then(|agent| agent.session.as_deref());
        // Otherwise the stored version may be that of the old process, and the first keepalive can still confirm the upgrade.
        if session.is_some_and(|session| session.kept_alive) || target.as_str().parse().ok() >= Some(IN_STARTUP_SINCE) {
            let text = format!("the installer reported success, but the agent runs {version} instead of {target}");
            self.settle(agent, Stage::Failed, &Reason::UpgradeFailed(ShortText::truncated(&text)), context);
        }
    }

    /// Handles a version that the agent reported. It proves an upgrade if the agent restarted since.
    pub(crate) fn version_reported(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let sent = self.commands.head(agent).and_then(DeliveryQueueItem::sent);
        let Some(sent) = sent.filter(|sent| !sent.had_version) else { return };
        let has_restarted = |record: &Agent| match sent.proof {
            Proof::Startup { has_later_startup, .. } if !record.is_polling() => has_later_startup,
            _ => record.startup_at >= sent.index, // requests without a connection have no numbers
        };
        let Some(record) = self.agents.get(agent).filter(|record| has_restarted(record)) else { return };
        // Agents get this message over a connection. Without one, they have Wazuh 5.x, also if the version of the package
        // is unknown.
        let has_moved = sent.format == Some(MessageFormat::Install) && record.is_polling();
        if has_moved || self.reports_target_version(agent) {
            self.settle(agent, Stage::Confirmed, &Reason::Upgraded, context);
        }
    }

    /// Returns whether the agent accepted an upgrade to Wazuh 5.x. Its installer checks the cluster first. If it stops
    /// there, the agent reports the failure without a restart.
    fn may_have_stopped_migration(&self, agent: AgentId) -> bool {
        let command = self.commands.head(agent).and_then(|head| self.commands.get(head.command));
        self.feature_level() >= FeatureLevel::FLEET_MAINTENANCE
            && command.is_some_and(|command| {
                let is_accepted = command.deliveries.get(&agent).is_some_and(|one| one.stage == Stage::Acknowledged);
                is_accepted && command.head.upgrade().is_some_and(|upgrade| upgrade.installs_wazuh_5())
            })
    }
}

#[cfg(test)]
mod tests;
