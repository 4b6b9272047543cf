//! A persistent set of agent ids, as a sparse bitmap.

use imbl::OrdMap;

use crate::base::AgentId;

/// A set of agent ids. A member of a large group takes about one byte.
#[derive(Clone, Debug, Default)]
pub(super) struct IdSet {
    /// One bit for each id, by the lowest id of the word. No word is zero.
    words: OrdMap<u32, u64>,
    len: usize,
}

impl IdSet {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn contains(&self, id: AgentId) -> bool {
        let (lowest, bit) = place(id);
        self.words.get(&lowest).is_some_and(|word| word & bit != 0)
    }

    /// Returns the ids, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = AgentId> {
        self.words.iter().flat_map(|(&lowest, &word)| {
            let without_lowest = |rest: &u64| Some(rest & (rest - 1)).filter(|rest| *rest != 0);
            std::iter::successors(Some(word), without_lowest)
                .map(move |rest| AgentId::new(lowest + rest.trailing_zeros()))
        })
    }

    pub(super) fn insert(&mut self, id: AgentId) {
        let (lowest, bit) = place(id);
        match self.words.get_mut(&lowest) {
            Some(word) if *word & bit != 0 => return,
            Some(word) => *word |= bit,
            None => _ = self.words.insert(lowest, bit),
        }
        self.len += 1;
    }

    pub(super) fn remove(&mut self, id: AgentId) {
        let (lowest, bit) = place(id);
        match self.words.get_mut(&lowest) {
            Some(word) if *word == bit => _ = self.words.remove(&lowest),
            Some(word) if *word & bit != 0 => *word &= !bit,
            Some(_) | None => return,
        }
        self.len -= 1;
    }
}

/// Returns the key of an id's word, and its bit there.
fn place(id: AgentId) -> (u32, u64) {
    let offset = id.get() % u64::BITS;
    (id.get() - offset, 1 << offset)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn id() -> impl Strategy<Value = AgentId> {
        prop_oneof![60..70_u32, 0..1_000_u32, u32::MAX - 2..=u32::MAX].prop_map(AgentId::new)
    }

    proptest! {
        #[test]
        fn id_set_behaves_like_a_plain_set(steps in prop::collection::vec((id(), any::<bool>()), 0..100)) {
            let (mut set, mut plain) = (IdSet::default(), BTreeSet::new());
            for (id, joins) in steps {
                if joins {
                    set.insert(id);
                    plain.insert(id);
                } else {
                    set.remove(id);
                    plain.remove(&id);
                }
                prop_assert_eq!((set.len(), set.contains(id)), (plain.len(), joins));
                prop_assert!(set.iter().eq(plain.iter().copied()));
            }
        }
    }
}
