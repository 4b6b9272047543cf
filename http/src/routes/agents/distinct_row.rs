//! Comparison of agents by some of their fields.

use std::cmp::Ordering;

use super::field::Field;
use super::row::{Row, Value};
use super::sort_key::Key;

/// An agent that is compared by the given fields only.
///
/// It borrows the record and copies no values, because there can be as many of these as agents.
pub(super) struct DistinctRow<'a> {
    row: Row<'a>,
    fields: &'a [Field],
}

impl<'a> DistinctRow<'a> {
    /// Creates a row. The fields must be in the order of [`DistinctRow::order`].
    pub(super) fn new(row: Row<'a>, fields: &'a [Field]) -> Self {
        Self { row, fields }
    }

    /// Returns the fields without duplicates, in an order that finds differences early: the id comes first, because it
    /// is unique.
    pub(super) fn order(fields: &[Field]) -> Vec<Field> {
        let mut ordered = fields.to_vec();
        ordered.sort_unstable_by_key(|field| (*field != Field::Id, *field));
        ordered.dedup();
        ordered
    }

    /// Checks whether a field has no value.
    pub(super) fn has_gap(&self) -> bool {
        self.fields.iter().any(|field| self.row.value(*field) == Value::Missing)
    }
}

impl Ord for DistinctRow<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let by = |field: &Field| Key::exact(self.row.value(*field)).cmp(&Key::exact(other.row.value(*field)));
        self.fields.iter().map(by).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}

impl PartialOrd for DistinctRow<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for DistinctRow<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for DistinctRow<'_> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_size_does_not_depend_on_the_fields() {
        assert!(size_of::<DistinctRow<'_>>() <= 5 * size_of::<usize>(), "{}", size_of::<DistinctRow<'_>>());
    }

    #[test]
    fn fields_are_compared_once_and_ids_first() {
        let fields = [Field::Name, Field::OsArch, Field::Id, Field::Name, Field::Id];
        assert_eq!(DistinctRow::order(&fields), [Field::Id, Field::OsArch, Field::Name]);
    }
}
