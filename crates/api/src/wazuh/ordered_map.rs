//! A JSON object that keeps the order of its keys.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Map whose keys stay in the order in which they were first inserted or read. The order has no effect on equality.
#[derive(Clone, Debug)]
pub struct OrderedMap<V> {
    /// The values, each with the position of its key.
    entries: BTreeMap<String, (usize, V)>,
}

impl<V> OrderedMap<V> {
    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&V> {
        self.entries.get(key).map(|(_, value)| value)
    }

    /// Returns the value of a key, to change it.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut V> {
        self.entries.get_mut(key).map(|(_, value)| value)
    }

    /// Sets the value of a key. A new key is the last one, and a known key keeps its position.
    pub fn insert(&mut self, key: impl Into<String>, value: V) {
        let key = key.into();
        let position = self.entries.get(&key).map_or(self.entries.len(), |(position, _)| *position);
        self.entries.insert(key, (position, value));
    }

    /// Returns whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the entries in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &V)> {
        in_order(self.entries.iter().map(|(key, (position, value))| (*position, key.as_str(), value)))
    }

    /// Returns the entries in order, to change their values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&str, &mut V)> {
        in_order(self.entries.iter_mut().map(|(key, (position, value))| (*position, key.as_str(), value)))
    }

    /// Returns the entries in order, and consumes the map.
    pub fn into_entries(self) -> impl Iterator<Item = (String, V)> {
        in_order(self.entries.into_iter().map(|(key, (position, value))| (position, key, value)))
    }
}

fn in_order<K, V>(entries: impl Iterator<Item = (usize, K, V)>) -> impl Iterator<Item = (K, V)> {
    let mut entries: Vec<_> = entries.collect();
    entries.sort_unstable_by_key(|(position, ..)| *position);
    entries.into_iter().map(|(_, key, value)| (key, value))
}

impl<V> Default for OrderedMap<V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new() }
    }
}

impl<V: PartialEq> PartialEq for OrderedMap<V> {
    fn eq(&self, other: &Self) -> bool {
        self.entries.len() == other.entries.len()
            && self.entries.iter().all(|(key, (_, value))| other.get(key) == Some(value))
    }
}

impl<V: Eq> Eq for OrderedMap<V> {}

impl<K: Into<String>, V> Extend<(K, V)> for OrderedMap<V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        entries.into_iter().for_each(|(key, value)| self.insert(key, value));
    }
}

impl<K: Into<String>, V> FromIterator<(K, V)> for OrderedMap<V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        map.extend(entries);
        map
    }
}

impl<V: Serialize> Serialize for OrderedMap<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for OrderedMap<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MapVisitor(PhantomData))
    }
}

struct MapVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for MapVisitor<V> {
    type Value = OrderedMap<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| access.next_entry::<String, V>().transpose()).collect()
    }
}
