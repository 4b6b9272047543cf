//! Old and new versions of the values of a map.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

/// Old and new version of a record. A new record has no old version, and a removed one has no new version.
#[derive(Clone, Debug)]
pub struct BeforeAfter<T> {
    /// Old version.
    pub before: Option<T>,
    /// New version.
    pub after: Option<T>,
}

impl<T> BeforeAfter<T> {
    /// Returns the new version, or the old one of a removed record.
    pub fn last(&self) -> Option<&T> {
        self.after.as_ref().or(self.before.as_ref())
    }
}

/// Returns the values that differ.
pub(crate) fn versions<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    after: &'a OrdMap<K, V>,
) -> impl Iterator<Item = BeforeAfter<&'a V>> {
    before.diff(after).map(|item| match item {
        DiffItem::Add(_, after) => BeforeAfter { before: None, after: Some(after) },
        DiffItem::Remove(_, before) => BeforeAfter { before: Some(before), after: None },
        DiffItem::Update { old: (_, before), new: (_, after) } => {
            BeforeAfter { before: Some(before), after: Some(after) }
        }
    })
}
