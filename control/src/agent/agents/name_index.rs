//! The ids of agents by their names.

use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use imbl::OrdMap;

use crate::base::{AgentId, AgentName};

/// Largest number of names in a block. A change copies its block if it is shared. A full block takes 1,024 bytes.
const BLOCK_NAMES: usize = 32;

type Entry = (AgentName, AgentId);

/// A persistent map of names. Its blocks have no unused room, so a name takes about 40 bytes, and up to 90 in an [`OrdMap`].
#[derive(Clone, Debug, Default)]
pub(super) struct NameIndex {
    /// Sorted blocks, by a lower bound of their names. No block is empty.
    blocks: OrdMap<AgentName, Arc<Vec<Entry>>>,
}

impl NameIndex {
    pub(super) fn get(&self, name: &AgentName) -> Option<&AgentId> {
        let (_, block) = self.blocks.get_prev(name)?;
        search(block, name).ok().map(|position| &block[position].1)
    }

    /// Returns the entries with a name in `names`, in order of their names.
    pub(super) fn range(&self, names: impl RangeBounds<str>) -> impl DoubleEndedIterator<Item = &Entry> {
        let first = match names.start_bound() {
            Bound::Included(start) | Bound::Excluded(start) => self.blocks.get_prev(start),
            Bound::Unbounded => None,
        };
        let start = first.map_or(Bound::Unbounded, |(name, _)| Bound::Included(name.as_str()));
        let blocks = self.blocks.range::<_, str>((start, names.end_bound()));
        blocks.flat_map(|(_, block)| block.iter()).filter(move |(name, _)| names.contains(name.as_str()))
    }

    pub(super) fn insert(&mut self, name: AgentName, id: AgentId) {
        let lowest = self.blocks.get_min().map(|(bound, _)| bound);
        if lowest.is_none_or(|lowest| name < *lowest) {
            let block = lowest.cloned().and_then(|lowest| self.blocks.remove(&lowest)).unwrap_or_default();
            self.blocks.insert(name.clone(), block);
        }
        let (_, block) = self.blocks.get_prev_mut(&name).expect("the lowest bound is not above the name");
        let block = Arc::make_mut(block);
        match search(block, &name) {
            Ok(taken) => block[taken].1 = id,
            Err(free) if block.len() < BLOCK_NAMES => insert_exact(block, free, (name, id)),
            Err(free) => {
                // Both halves get new memory, because the allocator does not shrink an allocation to its half.
                let half = BLOCK_NAMES / 2;
                let mut upper = block.split_off(half);
                *block = block.drain(..half).collect();
                if free <= half {
                    insert_exact(block, free, (name, id));
                } else {
                    insert_exact(&mut upper, free - half, (name, id));
                }
                self.add(upper);
            }
        }
    }

    pub(super) fn remove(&mut self, name: &AgentName) {
        let Some((bound, block)) = self.blocks.get_prev_mut(name) else { return };
        let Ok(position) = search(block, name) else { return };
        if block.len() == 1 {
            let bound = bound.clone();
            self.blocks.remove(&bound);
        } else {
            let block = Arc::make_mut(block);
            block.remove(position);
            block.shrink_to_fit();
        }
    }

    fn add(&mut self, block: Vec<Entry>) {
        self.blocks.insert(block[0].0.clone(), Arc::new(block));
    }
}

/// Builds the index from distinct names. That is faster than inserting them, and the blocks are full.
impl<'a> FromIterator<(&'a AgentName, AgentId)> for NameIndex {
    fn from_iter<I: IntoIterator<Item = (&'a AgentName, AgentId)>>(entries: I) -> Self {
        let mut entries: Vec<_> = entries.into_iter().map(|(name, id)| (prefix(name), name, id)).collect();
        entries.sort_unstable();
        let mut index = Self::default();
        for block in entries.chunks(BLOCK_NAMES) {
            index.add(block.iter().map(|&(_, name, id)| (name.clone(), id)).collect());
        }
        index
    }
}

/// Returns the first bytes of a name as a number with the same order. Most comparisons then follow no pointer.
fn prefix(name: &AgentName) -> u128 {
    let mut bytes = [0; size_of::<u128>()];
    bytes.iter_mut().zip(name.as_str().bytes()).for_each(|(place, byte)| *place = byte);
    u128::from_be_bytes(bytes)
}

fn insert_exact(block: &mut Vec<Entry>, position: usize, entry: Entry) {
    block.reserve_exact(1);
    block.insert(position, entry);
}

fn search(block: &[Entry], name: &AgentName) -> Result<usize, usize> {
    block.binary_search_by(|(other, _)| other.cmp(name))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn name(number: u32) -> AgentName {
        // Half of the names differ only after their prefixes.
        let start = if number.is_multiple_of(2) { "n" } else { "n1-frankfurt-web-" };
        format!("{start}{number}").parse().unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn name_index_behaves_like_a_plain_map(
            restored in prop::collection::btree_set(0..200_u32, 0..100),
            steps in prop::collection::vec((0..200_u32, prop::option::weighted(0.7, 0..3_u32)), 0..200),
        ) {
            let mut plain: BTreeMap<_, _> = restored.iter().map(|number| (name(*number), AgentId::new(*number))).collect();
            let mut index: NameIndex = plain.iter().rev().map(|(name, id)| (name, *id)).collect();
            let (copy, copied) = (index.clone(), plain.clone());
            // The last steps remove all names, and add one to the empty index.
            for (number, id) in steps.into_iter().chain((0..200).map(|number| (number, None))).chain([(7, Some(7))]) {
                let name = name(number);
                if let Some(id) = id.map(AgentId::new) {
                    index.insert(name.clone(), id);
                    plain.insert(name.clone(), id);
                } else {
                    index.remove(&name);
                    plain.remove(&name);
                }
                prop_assert_eq!(index.get(&name), plain.get(&name));
                let (with, without) = (Bound::Included(name.as_str()), Bound::Excluded(name.as_str()));
                let open = Bound::Unbounded;
                for names in [(with, open), (without, open), (open, with), (open, without)] {
                    let expected = plain.range::<str, _>(names);
                    prop_assert!(index.range(names).map(|(name, id)| (name, id)).eq(expected.clone()));
                    prop_assert_eq!(index.range(names).next_back().map(|(name, id)| (name, id)), expected.last());
                }
            }
            prop_assert!(copy.range(..).map(|(name, id)| (name, id)).eq(&copied));
        }
    }
}
