//! A map that can list its own changes.

use std::ops::Deref;

use crate::base::{AgentId, BeforeAfter, IdMap};

/// An [`IdMap`] with a journal of its writes.
///
/// A comparison with an older version would find the same changes. But while that version exists, each write must copy
/// its path in the tree. The map has no mutable access except its methods, so the journal misses no write.
#[derive(Clone, Debug)]
pub(crate) struct JournaledMap<V> {
    map: IdMap<V>,
    /// Writes since [`JournaledMap::open_journal`], the oldest first. They are not part of the state.
    journal: Option<Vec<(AgentId, BeforeAfter<V>)>>,
}

impl<V: Clone + PartialEq> JournaledMap<V> {
    /// Adds or replaces a value.
    pub(crate) fn insert(&mut self, key: AgentId, value: V) {
        match &mut self.journal {
            Some(journal) => {
                let before = self.map.insert(key, value.clone());
                journal.push((key, BeforeAfter { before, after: Some(value) }));
            }
            None => _ = self.map.insert(key, value),
        }
    }

    /// Adds or replaces many values.
    pub(crate) fn insert_all(&mut self, entries: Vec<(AgentId, V)>) {
        match self.journal {
            Some(_) => entries.into_iter().for_each(|(key, value)| self.insert(key, value)),
            None => self.map.insert_all(entries),
        }
    }

    /// Removes a value and returns it.
    pub(crate) fn remove(&mut self, key: &AgentId) -> Option<V> {
        let removed = self.map.remove(key)?;
        if let Some(journal) = &mut self.journal {
            journal.push((*key, BeforeAfter { before: Some(removed.clone()), after: None }));
        }
        Some(removed)
    }

    /// Returns a copy that has no journal.
    pub(crate) fn without_journal(&self) -> Self {
        Self { map: self.map.clone(), journal: None }
    }

    /// Takes the content of another map. The journal gets each difference as a write. `key` returns the key of a value.
    pub(crate) fn replace(&mut self, other: Self, key: impl Fn(&V) -> AgentId) {
        if let Some(journal) = &mut self.journal {
            journal.extend(other.map.versions_since(&self.map).filter_map(|BeforeAfter { before, after }| {
                Some((key(after.or(before)?), BeforeAfter { before: before.cloned(), after: after.cloned() }))
            }));
        }
        self.map = other.map;
    }

    /// Starts an empty journal.
    pub(crate) fn open_journal(&mut self) {
        self.journal = Some(Vec::new());
    }

    /// Ends the journal. Returns the first and the last version of each value that was written, in order of the keys.
    /// Both may be equal, or missing.
    pub(crate) fn close_journal(&mut self) -> Vec<BeforeAfter<V>> {
        let mut writes = self.journal.take().unwrap_or_default();
        writes.sort_by_key(|(key, _)| *key); // stable, so the writes of one key stay in order
        writes.dedup_by(|(key, later), (first_key, first)| {
            if key == first_key {
                first.after = later.after.take();
            }
            key == first_key
        });
        writes.into_iter().map(|(_, versions)| versions).collect()
    }
}

impl<V> Default for JournaledMap<V> {
    fn default() -> Self {
        Self { map: IdMap::default(), journal: None }
    }
}

impl<V> Deref for JournaledMap<V> {
    type Target = IdMap<V>;

    fn deref(&self) -> &IdMap<V> {
        &self.map
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_has_the_first_and_last_version_of_each_key() {
        let mut map = JournaledMap::default();
        map.insert(AgentId::new(1), 'a');
        map.insert(AgentId::new(3), 'c');
        map.open_journal();
        map.insert(AgentId::new(3), 'd');
        map.insert(AgentId::new(2), 'b');
        map.remove(&AgentId::new(1));
        map.insert(AgentId::new(3), 'e');
        map.remove(&AgentId::new(2));
        map.remove(&AgentId::new(4));
        let found: Vec<_> = map.close_journal().into_iter().map(|found| (found.before, found.after)).collect();
        assert_eq!(found, [(Some('a'), None), (None, None), (Some('c'), Some('e'))]);
        map.insert(AgentId::new(5), 'f');
        assert!(map.close_journal().is_empty(), "a closed journal records nothing");
    }

    #[test]
    fn replacement_is_recorded_as_its_differences() {
        let mut map = JournaledMap::default();
        map.open_journal();
        map.insert(AgentId::new(1), 1);
        let mut other = map.without_journal();
        other.insert(AgentId::new(2), 2);
        map.replace(other, |value| AgentId::new(*value));
        let found: Vec<_> = map.close_journal().into_iter().map(|found| (found.before, found.after)).collect();
        assert_eq!((found, map.len()), (vec![(None, Some(1)), (None, Some(2))], 2));
    }
}
