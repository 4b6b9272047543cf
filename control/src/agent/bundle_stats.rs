//! Counts by group set and reported bundle checksum. Each `apply` updates them, so a summary needs no scan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use imbl::OrdMap;

use crate::agent::{Agent, Status};
use crate::base::{CommandId, GroupName, Shared, ShortText};
use crate::group::{BundleChecksum, ChecksumCache};

/// Counts for each group set that agents have.
#[derive(Clone, Debug, Default)]
pub(crate) struct BundleStats {
    lists: OrdMap<Shared<Vec<GroupName>>, GroupSetStats>,
}

/// Counts for the agents with one group set.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupSetStats {
    /// Agents that never connected.
    never: u32,
    /// Other agents, by the checksum of the bundle that they use.
    by_checksum: OrdMap<Option<ShortText>, u32>,
    /// Cache for the checksum of the current bundle.
    memo: ChecksumCache,
    /// Caches for the bundles with staged versions, by the commands of these. Readers add them, like the checksums.
    staged_memos: Arc<Mutex<BTreeMap<Vec<CommandId>, ChecksumCache>>>,
}

impl BundleStats {
    pub(crate) fn get(&self, groups: &Shared<Vec<GroupName>>) -> Option<&GroupSetStats> {
        self.lists.get(groups)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Shared<Vec<GroupName>>, &GroupSetStats)> {
        self.lists.iter()
    }

    /// Removes the cached checksums of all bundles with files of these groups.
    pub(crate) fn invalidate_checksums(&mut self, changed: &BTreeSet<GroupName>) {
        let is_concerned = |groups: &&Shared<Vec<GroupName>>| groups.iter().any(|group| changed.contains(group));
        let concerned: Vec<_> = self.lists.keys().filter(is_concerned).cloned().collect();
        for groups in concerned {
            if let Some(stats) = self.lists.get_mut(&groups) {
                (stats.memo, stats.staged_memos) = Default::default();
            }
        }
    }

    pub(crate) fn replace(&mut self, before: Option<&Agent>, after: Option<&Agent>) {
        if before.map(facets) != after.map(facets) {
            // In this order, so that the cached checksum stays if this is the only agent with the group set.
            after.into_iter().for_each(|agent| self.join(agent));
            before.into_iter().for_each(|agent| self.leave(agent));
        }
    }

    fn join(&mut self, agent: &Agent) {
        let (groups, never, checksum) = facets(agent);
        // Unlike `entry`, this searches once and copies no key.
        let stats = match self.lists.get_mut(groups) {
            Some(stats) => stats,
            None => self.lists.entry(groups.clone()).or_default(),
        };
        if never {
            stats.never += 1;
        } else if let Some(count) = stats.by_checksum.get_mut(checksum) {
            *count += 1;
        } else {
            stats.by_checksum.insert(checksum.clone(), 1);
        }
    }

    fn leave(&mut self, agent: &Agent) {
        let (groups, never, checksum) = facets(agent);
        let Some(stats) = self.lists.get_mut(groups) else { return };
        if never {
            stats.never -= 1;
        } else if let Some(count) = stats.by_checksum.get_mut(checksum) {
            *count -= 1;
            if *count == 0 {
                stats.by_checksum.remove(checksum);
            }
        }
        if stats.never == 0 && stats.by_checksum.is_empty() {
            self.lists.remove(groups);
        }
    }
}

impl GroupSetStats {
    /// Returns the cache for the checksum of the bundle with the staged versions of these commands.
    pub(crate) fn checksum_cache(&self, released: &[CommandId]) -> ChecksumCache {
        if released.is_empty() {
            return Arc::clone(&self.memo);
        }
        let mut memos = self.staged_memos.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(memos.entry(released.to_vec()).or_default())
    }

    /// Returns the number of agents that have connected at least once.
    pub(crate) fn connected(&self) -> u32 {
        self.by_checksum.values().sum()
    }

    /// Returns the number of connected agents that reported this checksum.
    pub(crate) fn with(&self, checksum: &BundleChecksum) -> u32 {
        self.by_checksum.get(&Some(ShortText::truncated(checksum.as_str()))).copied().unwrap_or(0)
    }
}

fn facets(agent: &Agent) -> (&Shared<Vec<GroupName>>, bool, &Option<ShortText>) {
    (&agent.groups, agent.status == Status::NeverConnected, agent.info.accepted_checksum())
}
