//! Selects the bundle of an agent: the current files of its groups, or staged ones that a rollout has released to it.

use std::collections::BTreeSet;

use crate::agent::Agent;
use crate::base::{CommandId, GroupName, Shared, Timestamp, Work};
use crate::command::Delivery;
use crate::control::Control;
use crate::group::{Bundle, Directory};
use crate::group_version::UntestedGroups;

impl Control {
    /// Returns the bundle with the current files of these groups. It is `None` if the groups have no files: agents then
    /// keep the files that they have. From [`WAZUH_COMPATIBILITY`](crate::FeatureLevel::WAZUH_COMPATIBILITY) on, each
    /// group has files.
    pub fn bundle(&self, groups: &Shared<Vec<GroupName>>) -> Option<Bundle> {
        self.bundle_with(groups, &[])
    }

    /// Returns the bundle that this agent gets. It has the staged versions of [`Control::released_commands`].
    pub fn bundle_for(&self, agent: &Agent) -> Option<Bundle> {
        self.bundle_with(&agent.groups, &self.released_commands(agent))
    }

    /// Returns the commands whose staged versions this agent gets, in the order of its groups.
    ///
    /// A release stays in force until the rollout ends, also if the delivery fails. Agents may restart for each bundle,
    /// so none goes back to the current files while others still get the staged ones.
    pub fn released_commands(&self, agent: &Agent) -> Vec<CommandId> {
        self.released_deliveries(agent).map(|(command, _)| command).collect()
    }

    pub(crate) fn released_deliveries<'a>(
        &'a self,
        agent: &'a Agent,
    ) -> impl Iterator<Item = (CommandId, &'a Delivery)> {
        agent.groups.iter().filter_map(move |group| {
            let id = self.versions.staged(group)?.version.command()?;
            let delivery = self.commands.get(id)?.deliveries.get(&agent.id)?;
            delivery.sent_at.map(|_| (id, delivery))
        })
    }

    /// Returns the bundle of these groups with the staged versions of these commands.
    pub(crate) fn bundle_with(&self, groups: &Shared<Vec<GroupName>>, released: &[CommandId]) -> Option<Bundle> {
        if self.files.is_empty() || groups.iter().all(|group| self.directory_with(group, released).is_none()) {
            return None;
        }
        let directories = groups.iter().map(|group| self.directory_with(group, released).cloned().unwrap_or_default());
        let checksum = self.agents.bundle_stats().checksum_cache(groups, released);
        Some(Bundle::new(groups.clone(), directories.collect(), self.ar_conf.clone(), checksum.unwrap_or_default()))
    }

    /// Counts the work for the checksums of an agent's bundle, as it is and with the staged version of this command.
    /// Returns `false` if they have to wait for a later entry.
    ///
    /// A bundle counts once in each entry, even if its checksum is cached: another replica may have to compute it.
    pub(crate) fn count_checksums(&self, agent: &Agent, command: CommandId, work: &mut Work) -> bool {
        let is_allowed = work.allows_checksums();
        let mut released = self.released_commands(agent);
        let before = released.len();
        released.push(command);
        for released in [&released[..before], &released[..]] {
            let bundle = (agent.groups.clone(), released.iter().copied().collect::<BTreeSet<_>>());
            if !work.bundles.contains(&bundle) {
                if !is_allowed {
                    return false;
                }
                let directories = agent.groups.iter().filter_map(|group| self.directory_with(group, released));
                work.checksums.add(Bundle::checksum_cost(directories, &self.ar_conf));
                work.bundles.insert(bundle);
            }
        }
        true
    }

    /// Returns the files that a group contributes to a bundle. No file reaches an agent in another way.
    fn directory_with(&self, group: &GroupName, released: &[CommandId]) -> Option<&Directory> {
        match self.versions.staged(group) {
            Some(staged) if staged.version.command().is_some_and(|id| released.contains(&id)) => {
                Some(staged.directory())
            }
            _ if self.versions.untested.contains(group) => Some(UntestedGroups::substitute()),
            _ => self.files.directory(group),
        }
    }

    /// Returns the time of the last known change of the agent's bundle, other than by a release.
    pub(crate) fn bundle_changed_at(&self, agent: &Agent) -> Option<Timestamp> {
        let files = agent.groups.iter().filter_map(|group| self.group(group)?.files_changed_at);
        let groups = agent.previous_groups.as_ref().map(|previous| previous.changed_at);
        files.chain(groups).chain(self.bundles_changed_at).max()
    }
}
