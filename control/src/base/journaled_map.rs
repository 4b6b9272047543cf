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

    /// Removes a value and returns it.
    pub(crate) fn remove(&mut self, key: &AgentId) -> Option<V> {
        let removed = self.map.remove(key)?;
        if let Some(journal) = &mut self.journal {
            journal.push((*key, BeforeAfter { before: Some(removed.clone()), after: None }));
        }
        Some(removed)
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
}
