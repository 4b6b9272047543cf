//! Counts by group set and reported bundle checksum. Each `apply` updates them, so a summary needs no scan.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use foldhash::fast::FixedState;
use imbl::OrdMap;

use crate::agent::{Agent, Status};
use crate::base::{CommandId, GroupName, Shared, ShortText};
use crate::group::{BundleChecksum, ChecksumCache};

/// Counts for each group set that agents have.
#[derive(Clone, Debug, Default)]
pub(crate) struct BundleStats {
    /// The hash of the groups comes first in the key, because long lists may differ only at their ends.
    lists: OrdMap<(u64, Shared<Vec<GroupName>>), GroupSetStats>,
    /// Number of the last change of the files of each group with members. Copies of the state may use one number for
    /// different changes, so the allocation identifies the change.
    file_changes: OrdMap<GroupName, Arc<u64>>,
    last_change: u64,
}

/// Caches for the checksums of one group set.
#[derive(Debug)]
struct Checksums {
    /// Last change of the files of these groups. It points to nothing if they have not changed.
    change: Weak<u64>,
    /// One cache for each combination of staged versions, by their commands.
    by_released: BTreeMap<Vec<CommandId>, ChecksumCache>,
}

/// Counts for the agents with one group set.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupSetStats {
    /// Agents that never connected.
    never: u32,
    /// Other agents, by the checksum of the bundle that they use.
    by_checksum: OrdMap<Option<ShortText>, u32>,
    /// Readers add the caches, and copies of the state share them.
    checksums: Arc<Mutex<Vec<Checksums>>>,
}

impl BundleStats {
    pub(crate) fn group_sets(&self) -> usize {
        self.lists.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Shared<Vec<GroupName>>, &GroupSetStats)> {
        self.lists.iter().map(|((_, groups), stats)| (groups, stats))
    }

    /// Returns the cache for the checksum of the bundle with the staged versions of these commands, if an agent has these
    /// groups.
    pub(crate) fn checksum_cache(
        &self,
        groups: &Shared<Vec<GroupName>>,
        released: &[CommandId],
    ) -> Option<ChecksumCache> {
        let change = groups.iter().filter_map(|group| self.file_changes.get(group)).max();
        let change = change.map(Arc::downgrade).unwrap_or_default();
        let mut known = self.lists.get(&key(groups))?.checksums.lock().unwrap_or_else(PoisonError::into_inner);
        let position = known.iter().position(|it| it.change.ptr_eq(&change)).unwrap_or_else(|| {
            known.retain(|it| it.change.strong_count() > 0);
            known.push(Checksums { change, by_released: BTreeMap::new() });
            known.len() - 1
        });
        Some(Arc::clone(known[position].by_released.entry(released.to_vec()).or_default()))
    }

    /// Gives all bundles with files of this group new caches. The cost does not depend on the number of group sets.
    pub(crate) fn invalidate_checksums(&mut self, group: &GroupName) {
        self.last_change += 1;
        self.file_changes.insert(group.clone(), Arc::new(self.last_change));
    }

    /// Forgets a group that is in no group set any more.
    pub(crate) fn forget_group(&mut self, group: &GroupName) {
        self.file_changes.remove(group);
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
        let key = key(groups);
        // Unlike `entry`, this searches once.
        let stats = match self.lists.get_mut(&key) {
            Some(stats) => stats,
            None => self.lists.entry(key).or_default(),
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
        let key = key(groups);
        let Some(stats) = self.lists.get_mut(&key) else { return };
        if never {
            stats.never -= 1;
        } else if let Some(count) = stats.by_checksum.get_mut(checksum) {
            *count -= 1;
            if *count == 0 {
                stats.by_checksum.remove(checksum);
            }
        }
        if stats.never == 0 && stats.by_checksum.is_empty() {
            self.lists.remove(&key);
        }
    }
}

impl GroupSetStats {
    /// Returns the number of agents that have connected at least once.
    pub(crate) fn connected(&self) -> u32 {
        self.by_checksum.values().sum()
    }

    /// Returns the number of connected agents that reported this checksum.
    pub(crate) fn with(&self, checksum: &BundleChecksum) -> u32 {
        self.by_checksum.get(&Some(ShortText::truncated(checksum.as_str()))).copied().unwrap_or(0)
    }
}

fn key(groups: &Shared<Vec<GroupName>>) -> (u64, Shared<Vec<GroupName>>) {
    (FixedState::default().hash_one(groups), groups.clone())
}

fn facets(agent: &Agent) -> (&Shared<Vec<GroupName>>, bool, &Option<ShortText>) {
    (&agent.groups, agent.status == Status::NeverConnected, agent.info.accepted_checksum())
}
