//! Agent ids below the highest assigned one that no agent ever had. Imports and registrations with a requested id leave
//! them.

use imbl::OrdMap;

use crate::base::AgentId;

/// Ranges of ids: the first id of each range, with its last one. Ranges never overlap.
///
/// There is one range per gap, so enrollment does not add ranges.
#[derive(Clone, Debug, Default)]
pub(crate) struct FreeIds(OrdMap<AgentId, AgentId>);

impl FreeIds {
    pub(crate) fn contains(&self, id: AgentId) -> bool {
        self.range_of(id).is_some()
    }

    /// Adds a range that overlaps no other one.
    pub(crate) fn add(&mut self, first: AgentId, last: AgentId) {
        self.0.insert(first, last);
    }

    /// Removes one id.
    pub(crate) fn take(&mut self, id: AgentId) {
        self.take_range(id, id);
    }

    /// Removes the ids from `from` through `to` if one range has all of them. Returns whether it did.
    pub(crate) fn take_range(&mut self, from: AgentId, to: AgentId) -> bool {
        let Some((first, last)) = self.range_of(from).filter(|(_, last)| to <= *last) else { return false };
        self.0.remove(&first);
        if first < from {
            self.0.insert(first, AgentId::new(from.get() - 1));
        }
        if let Some(next) = to.next().filter(|next| *next <= last) {
            self.0.insert(next, last);
        }
        true
    }

    /// Returns the first id of the last range that starts at `limit` or below.
    pub(crate) fn last_up_to(&self, limit: AgentId) -> Option<AgentId> {
        self.0.get_prev(&limit).map(|(first, _)| *first)
    }

    /// Returns the first and last id of each range, in order.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (AgentId, AgentId)> {
        self.0.iter().map(|(first, last)| (*first, *last))
    }

    fn range_of(&self, id: AgentId) -> Option<(AgentId, AgentId)> {
        self.0.get_prev(&id).map(|(first, last)| (*first, *last)).filter(|(_, last)| id <= *last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(free: &FreeIds) -> Vec<(u32, u32)> {
        free.ranges().map(|(first, last)| (first.get(), last.get())).collect()
    }

    #[test]
    fn allocated_ids_split_their_range() {
        let mut free = FreeIds::default();
        free.add(AgentId::new(3), AgentId::new(9));
        for (id, left) in [
            (2, vec![(3, 9)]),
            (3, vec![(4, 9)]),
            (6, vec![(4, 5), (7, 9)]),
            (9, vec![(4, 5), (7, 8)]),
            (6, vec![(4, 5), (7, 8)]),
            (4, vec![(5, 5), (7, 8)]),
            (5, vec![(7, 8)]),
        ] {
            free.take(AgentId::new(id));
            assert_eq!(ranges(&free), left, "after {id}");
        }
        let contained: Vec<u32> = (0..12).filter(|id| free.contains(AgentId::new(*id))).collect();
        assert_eq!(contained, [7, 8]);
    }

    #[test]
    fn last_range_has_the_highest_start_within_the_limit() {
        let mut free = FreeIds::default();
        assert_eq!(free.last_up_to(AgentId::LAST), None);
        for (first, last) in [(3, 9), (20, 29), (50, 59)] {
            free.add(AgentId::new(first), AgentId::new(last));
        }
        for (limit, first) in [(2, None), (3, Some(3)), (12, Some(3)), (49, Some(20)), (50, Some(50)), (99, Some(50))] {
            assert_eq!(free.last_up_to(AgentId::new(limit)), first.map(AgentId::new), "up to {limit}");
        }
    }

    #[test]
    fn highest_id_can_be_allocated() {
        let mut free = FreeIds::default();
        free.add(AgentId::new(u32::MAX), AgentId::new(u32::MAX));
        free.take(AgentId::new(u32::MAX));
        assert_eq!(ranges(&free), []);
    }
}
