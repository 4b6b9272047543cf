//! A map that can list its own changes.

use std::ops::Deref;

use imbl::OrdMap;

use crate::base::BeforeAfter;

/// An ordered map with a journal of its writes.
///
/// A comparison with an older version would find the same changes. But while that version exists, each write must copy
/// its path in the tree. The map has no mutable access except its methods, so the journal misses no write.
#[derive(Clone, Debug)]
pub(crate) struct JournaledMap<K: Ord, V> {
    map: OrdMap<K, V>,
    /// Writes since [`JournaledMap::open_journal`], the oldest first. They are not part of the state.
    journal: Option<Vec<(K, BeforeAfter<V>)>>,
}

impl<K: Ord + Copy, V: Clone> JournaledMap<K, V> {
    /// Adds or replaces a value.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        match &mut self.journal {
            Some(journal) => {
                let before = self.map.insert(key, value.clone());
                journal.push((key, BeforeAfter { before, after: Some(value) }));
            }
            None => _ = self.map.insert(key, value),
        }
    }

    /// Removes a value and returns it.
    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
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

impl<K: Ord, V> Default for JournaledMap<K, V> {
    fn default() -> Self {
        Self { map: OrdMap::new(), journal: None }
    }
}

impl<K: Ord, V> Deref for JournaledMap<K, V> {
    type Target = OrdMap<K, V>;

    fn deref(&self) -> &OrdMap<K, V> {
        &self.map
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_has_the_first_and_last_version_of_each_key() {
        let mut map = JournaledMap::default();
        map.insert(1, 'a');
        map.insert(3, 'c');
        map.open_journal();
        map.insert(3, 'd');
        map.insert(2, 'b');
        map.remove(&1);
        map.insert(3, 'e');
        map.remove(&2);
        map.remove(&4);
        let found: Vec<_> = map.close_journal().into_iter().map(|found| (found.before, found.after)).collect();
        assert_eq!(found, [(Some('a'), None), (None, None), (Some('c'), Some('e'))]);
        map.insert(5, 'f');
        assert!(map.close_journal().is_empty(), "a closed journal records nothing");
    }
}
