//! A persistent map by agent id that needs little memory if most ids are in use.

use std::sync::Arc;

use imbl::OrdMap;

use crate::base::{AgentId, BeforeAfter, versions};

/// Number of consecutive ids in one block. A change copies its block.
const BLOCK_IDS: u32 = u16::BITS;

/// Values by agent id. A pointer takes 16 bytes here, and 45 in an [`OrdMap`], whose nodes stay half empty if keys ascend.
#[derive(Clone, Debug)]
pub(crate) struct IdMap<V> {
    /// No block is empty.
    blocks: OrdMap<u32, Block<V>>,
    len: usize,
}

#[derive(Clone, Debug)]
struct Block<V> {
    /// One bit for each id that has a value.
    present: u16,
    /// The values, in order of their ids.
    values: Arc<[V]>,
}

impl<V> Default for IdMap<V> {
    fn default() -> Self {
        Self { blocks: OrdMap::new(), len: 0 }
    }
}

impl<V: Clone + PartialEq> IdMap<V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn get(&self, id: &AgentId) -> Option<&V> {
        let (number, slot) = place(*id);
        self.blocks.get(&number)?.get(slot)
    }

    pub(crate) fn get_mut(&mut self, id: &AgentId) -> Option<&mut V> {
        let (number, slot) = place(*id);
        let block = self.blocks.get_mut(&number).filter(|block| block.has(slot))?;
        let position = block.position(slot);
        Some(&mut Arc::make_mut(&mut block.values)[position])
    }

    /// Returns all ids with their values, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (AgentId, &V)> {
        self.blocks.iter().flat_map(|(number, block)| {
            slots(block.present).map(move |slot| AgentId::new(number * BLOCK_IDS + slot)).zip(block.values.iter())
        })
    }

    /// Returns all values, in order of their ids.
    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.blocks.values().flat_map(|block| block.values.iter())
    }

    /// Returns the values with an id above `id`, in order of their ids.
    pub(crate) fn after(&self, id: AgentId) -> impl Iterator<Item = &V> {
        let (first, slot) = place(id);
        self.blocks.range(first..).flat_map(move |(number, block)| {
            let skipped = if *number == first { block.position(slot + 1) } else { 0 };
            &block.values[skipped..]
        })
    }

    /// Returns the values that differ from those in `before`, in order of their ids.
    pub(crate) fn versions_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = BeforeAfter<&'a V>> {
        versions(&before.blocks, &self.blocks).flat_map(|blocks| {
            let of_slot = move |slot| BeforeAfter {
                before: blocks.before.and_then(|block| block.get(slot)),
                after: blocks.after.and_then(|block| block.get(slot)),
            };
            (0..BLOCK_IDS).map(of_slot).filter(|value| value.before != value.after)
        })
    }

    /// Sets the value of an id, and returns the former one.
    pub(crate) fn insert(&mut self, id: AgentId, value: V) -> Option<V> {
        let (number, slot) = place(id);
        let Some(block) = self.blocks.get_mut(&number) else {
            self.blocks.insert(number, Block { present: 1 << slot, values: Arc::new([value]) });
            self.len += 1;
            return None;
        };
        let position = block.position(slot);
        if block.has(slot) {
            return Some(std::mem::replace(&mut Arc::make_mut(&mut block.values)[position], value));
        }
        let (lower, higher) = block.values.split_at(position);
        block.values = lower.iter().cloned().chain([value]).chain(higher.iter().cloned()).collect();
        block.present |= 1 << slot;
        self.len += 1;
        None
    }

    /// Sets the values of many ids. While the ids ascend, each new block is built in one step.
    pub(crate) fn insert_all(&mut self, entries: Vec<(AgentId, V)>) {
        let mut entries = entries.into_iter();
        let is_run = |one: AgentId, next: AgentId| one < next && place(one).0 == place(next).0;
        while let Some(run) = entries.as_slice().chunk_by(|one, next| is_run(one.0, next.0)).next() {
            let (number, len) = (place(run[0].0).0, run.len());
            let present = run.iter().fold(0, |present, (id, _)| present | (1 << place(*id).1));
            let run = entries.by_ref().take(len);
            if self.blocks.contains_key(&number) {
                run.for_each(|(id, value)| _ = self.insert(id, value));
            } else {
                self.blocks.insert(number, Block { present, values: run.map(|(_, value)| value).collect() });
                self.len += len;
            }
        }
    }

    /// Gives this value to those ids that have none, one block at a time. Returns the other ids.
    pub(crate) fn fill(&mut self, ids: &[AgentId], value: &V) -> Vec<AgentId> {
        let mut occupied = Vec::new();
        for (number, ids) in by_block(ids) {
            let old = self.blocks.get(&number);
            let before = old.map_or(0, |block| block.present);
            occupied.extend(ids.iter().filter(|id| before & (1 << place(**id).1) != 0));
            let present = ids.iter().fold(before, |present, id| present | (1 << place(*id).1));
            if present != before {
                let values = slots(present).map(|slot| old.and_then(|block| block.get(slot)).unwrap_or(value).clone());
                let block = Block { present, values: values.collect() };
                self.blocks.insert(number, block);
                self.len += (present ^ before).count_ones() as usize;
            }
        }
        occupied
    }

    pub(crate) fn remove(&mut self, id: &AgentId) -> Option<V> {
        let removed = self.get(id)?.clone();
        let (number, slot) = place(*id);
        let block = self.blocks.get_mut(&number)?;
        let (lower, rest) = block.values.split_at(block.position(slot));
        block.values = lower.iter().chain(&rest[1..]).cloned().collect();
        block.present &= !(1 << slot);
        if block.present == 0 {
            self.blocks.remove(&number);
        }
        self.len -= 1;
        Some(removed)
    }
}

/// Returns the number of an id's block, and its slot there.
fn place(id: AgentId) -> (u32, u32) {
    (id.get() / BLOCK_IDS, id.get() % BLOCK_IDS)
}

/// Splits ids into runs of the same block, and returns each with the number of its block.
fn by_block(ids: &[AgentId]) -> impl Iterator<Item = (u32, &[AgentId])> {
    ids.chunk_by(|one, next| place(*one).0 == place(*next).0).map(|ids| (place(ids[0]).0, ids))
}

/// Returns the slots whose bits are set. The length is known, so `collect` allocates once.
fn slots(mut present: u16) -> impl Iterator<Item = u32> {
    (0..present.count_ones()).map(move |_| {
        let slot = present.trailing_zeros();
        present &= present - 1;
        slot
    })
}

impl<V> Block<V> {
    fn has(&self, slot: u32) -> bool {
        self.present & (1 << slot) != 0
    }

    /// Returns the number of values in lower slots.
    fn position(&self, slot: u32) -> usize {
        (u32::from(self.present) & ((1 << slot) - 1)).count_ones() as usize
    }

    fn get(&self, slot: u32) -> Option<&V> {
        self.has(slot).then(|| &self.values[self.position(slot)])
    }
}

impl<V: PartialEq> PartialEq for Block<V> {
    fn eq(&self, other: &Self) -> bool {
        self.present == other.present && (Arc::ptr_eq(&self.values, &other.values) || self.values == other.values)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn id() -> impl Strategy<Value = AgentId> {
        prop_oneof![4 => 0..40_u32, 1 => 0..1_000_u32, 1 => u32::MAX - 2..=u32::MAX].prop_map(AgentId::new)
    }

    proptest! {
        #[test]
        fn insert_all_accepts_any_order(mut ids in prop::collection::vec(id(), 0..60)) {
            let half = ids.len() / 2;
            ids[..half].sort_unstable();
            let entries: Vec<_> = ids.into_iter().zip(0_usize..).collect();
            let (mut map, plain) = (IdMap::default(), entries.iter().copied().collect::<OrdMap<AgentId, usize>>());
            map.insert_all(entries);
            prop_assert_eq!(map.len(), plain.len());
            prop_assert!(map.iter().eq(plain.iter().map(|(id, value)| (*id, value))));
        }

        #[test]
        fn fill_sets_only_ids_without_a_value(lists in prop::collection::vec(prop::collection::btree_set(id(), 0..30), 0..5)) {
            let (mut map, mut plain) = (IdMap::default(), OrdMap::<AgentId, usize>::new());
            for (value, ids) in lists.into_iter().map(Vec::from_iter).enumerate() {
                let occupied: Vec<_> = ids.iter().copied().filter(|id| plain.contains_key(id)).collect();
                prop_assert_eq!(map.fill(&ids, &value), occupied);
                ids.iter().for_each(|id| _ = plain.entry(*id).or_insert(value));
                if let Some(first) = ids.first() {
                    [map.get_mut(first), plain.get_mut(first)].into_iter().flatten().for_each(|value| *value += 10);
                }
                prop_assert_eq!(map.len(), plain.len());
                prop_assert!(map.iter().eq(plain.iter().map(|(id, value)| (*id, value))));
            }
        }

        #[test]
        fn id_map_behaves_like_a_plain_map(steps in prop::collection::vec((id(), prop::option::of(0..3_u8)), 0..100)) {
            let (mut map, mut plain) = (IdMap::default(), OrdMap::new());
            let (mut old, mut old_plain) = (map.clone(), plain.clone());
            for (step, (id, value)) in steps.into_iter().enumerate() {
                match value {
                    Some(value) => prop_assert_eq!(map.insert(id, (id, value)), plain.insert(id, (id, value))),
                    None => prop_assert_eq!(map.remove(&id), plain.remove(&id)),
                }
                prop_assert_eq!((map.len(), map.get(&id)), (plain.len(), plain.get(&id)));
                prop_assert!(map.values().eq(plain.values()));
                prop_assert!(map.after(id).eq(plain.values().filter(|(other, _)| *other > id)));
                let expected = versions(&old_plain, &plain).map(|value| (value.before, value.after));
                prop_assert!(map.versions_since(&old).map(|value| (value.before, value.after)).eq(expected));
                if step % 7 == 0 {
                    (old, old_plain) = (map.clone(), plain.clone());
                }
            }
        }
    }
}
