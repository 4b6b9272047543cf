//! The ids of agents by their names.

use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use imbl::OrdMap;

use crate::base::{AgentId, AgentName};

/// Largest number of names in a block. A change copies its block. Both halves of a larger one fill 512 bytes.
const BLOCK_NAMES: usize = 29;

type Entry = (AgentName, AgentId);

/// A persistent map of names. Its blocks have no unused room, so a name takes about 40 bytes, and up to 90 in an [`OrdMap`].
#[derive(Clone, Debug, Default)]
pub(super) struct NameIndex {
    /// Sorted blocks, by their first names. No block is empty.
    blocks: OrdMap<AgentName, Arc<[Entry]>>,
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
        let found = self.blocks.get_prev(&name).or_else(|| self.blocks.iter().next());
        let old = found.map(|(_, block)| Arc::clone(block)).unwrap_or_default();
        let (end, start) = search(&old, &name).map_or_else(|free| (free, free), |taken| (taken, taken + 1));
        let entries = old[..end].iter().cloned().chain([(name, id)]).chain(old[start..].iter().cloned());
        self.replace(&old, entries.collect());
    }

    pub(super) fn remove(&mut self, name: &AgentName) {
        let Some(old) = self.blocks.get_prev(name).map(|(_, block)| Arc::clone(block)) else { return };
        if let Ok(position) = search(&old, name) {
            self.replace(&old, old[..position].iter().chain(&old[position + 1..]).cloned().collect());
        }
    }

    /// Replaces a block. Both may be empty, and the new one may be too large.
    fn replace(&mut self, old: &[Entry], new: Arc<[Entry]>) {
        if let Some((first, _)) = old.first().filter(|first| new.first() != Some(*first)) {
            self.blocks.remove(first);
        }
        if new.len() > BLOCK_NAMES {
            new.chunks(new.len().div_ceil(2)).for_each(|half| self.add(half.into()));
        } else {
            self.add(new);
        }
    }

    fn add(&mut self, block: Arc<[Entry]>) {
        if let Some(first) = block.first().map(|(name, _)| name.clone()) {
            self.blocks.insert(first, block);
        }
    }
}

/// Builds the index from distinct names. That is faster than inserting them, and the blocks are full.
impl FromIterator<Entry> for NameIndex {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let (mut entries, mut index) = (Vec::from_iter(entries), Self::default());
        entries.sort_unstable();
        entries.chunks(BLOCK_NAMES).for_each(|block| index.add(block.into()));
        index
    }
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
        format!("n{number}").parse().unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn name_index_behaves_like_a_plain_map(
            restored in prop::collection::btree_set(0..200_u32, 0..100),
            steps in prop::collection::vec((0..200_u32, prop::option::weighted(0.7, 0..3_u32)), 0..200),
        ) {
            let entries = restored.iter().map(|number| (name(*number), AgentId::new(*number)));
            let (mut index, mut plain) = (NameIndex::from_iter(entries.clone()), BTreeMap::from_iter(entries));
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
        }
    }
}
