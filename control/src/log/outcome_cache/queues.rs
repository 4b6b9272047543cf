//! Order in which stored outcomes are removed.

use imbl::{OrdMap, OrdSet, Vector};

use crate::base::{Shared, Timestamp, UserId};
use crate::log::CachedOutcome;

/// User for whose share an outcome counts. `None` stands for the nodes, and for feature levels without shares.
pub(super) type Owner = Option<UserId>;

/// One outcome in a queue.
#[derive(Clone, Debug)]
struct Item {
    cached: Shared<CachedOutcome>,
    /// Amount that counts for the limits.
    size: usize,
}

/// One queue of outcomes for each holder, in the order in which they were added.
#[derive(Clone, Debug, Default)]
pub(super) struct Queues {
    /// Queues that are not empty, with their sizes.
    by_owner: OrdMap<Owner, (Vector<Item>, usize)>,
    /// Time of the first item of each queue.
    fronts: OrdSet<(Timestamp, Owner)>,
    size: usize,
}

impl Queues {
    /// Returns the size of all queues.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Returns the size of one queue.
    pub(super) fn size_of(&self, owner: Owner) -> usize {
        self.by_owner.get(&owner).map_or(0, |(_, size)| *size)
    }

    /// Returns the holder of the largest queue.
    pub(super) fn largest(&self) -> Option<Owner> {
        self.by_owner.iter().max_by_key(|(_, (_, size))| *size).map(|(owner, _)| *owner)
    }

    /// Returns the time and the holder of the oldest item that is first in its queue.
    pub(super) fn oldest(&self) -> Option<(Timestamp, Owner)> {
        self.fronts.get_min().copied()
    }

    /// Adds an outcome to the queue of its holder.
    pub(super) fn push(&mut self, cached: Shared<CachedOutcome>, size: usize) {
        let (items, total) = self.by_owner.entry(cached.owner).or_default();
        if items.is_empty() {
            self.fronts.insert((cached.at, cached.owner));
        }
        items.push_back(Item { cached, size });
        *total += size;
        self.size += size;
    }

    /// Removes the first outcome of a queue.
    pub(super) fn pop(&mut self, owner: Owner) -> Option<Shared<CachedOutcome>> {
        let (items, total) = self.by_owner.get_mut(&owner)?;
        let Item { cached, size } = items.pop_front()?;
        *total -= size;
        self.size -= size;
        self.fronts.remove(&(cached.at, owner));
        match items.front() {
            Some(next) => _ = self.fronts.insert((next.cached.at, owner)),
            None => _ = self.by_owner.remove(&owner),
        }
        Some(cached)
    }

    /// Returns the outcomes, one queue after the other.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Shared<CachedOutcome>> {
        self.by_owner.values().flat_map(|(items, _)| items).map(|item| &item.cached)
    }
}
