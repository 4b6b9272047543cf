//! Order of lists (`docs/internals/wazuh-api.md`, section 1.6).

use std::cmp::Ordering;

use crate::request::format;
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Fields that the list is sorted by, most significant first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sort<F> {
    /// Fields to compare.
    pub(crate) fields: Vec<F>,
    /// Whether the order is descending. It applies to all fields.
    pub(crate) descending: bool,
}

impl<F: Copy> Sort<F> {
    /// Reads `sort`: an optional sign, followed by field names with commas between them. Blanks are ignored, because a
    /// plus that is not encoded arrives as a blank.
    ///
    /// # Errors
    /// If the text has another format, or if a field is unknown.
    pub(crate) fn take(query: &mut Query, field: impl Fn(&str) -> Option<F>) -> Result<Option<Self>, Problem> {
        let split = |text: &str| {
            let text = text.trim();
            let names = text.strip_prefix(['-', '+']).unwrap_or(text);
            Ok((text.starts_with('-'), names.split(',').map(|name| name.trim().to_owned()).collect::<Vec<_>>()))
        };
        let Some((descending, names)) = query.parsed("sort", format::SORT, split)? else { return Ok(None) };
        let known = |name: &String| {
            field(name).ok_or_else(|| {
                Problem::refused_for(ErrorCode::SortField, format!("{}: '{name}'", ErrorCode::SortField.message()))
            })
        };
        let fields = names.iter().map(known).collect::<Result<Vec<F>, Problem>>()?;
        Ok(Some(Self { fields, descending }))
    }
}

/// Returns the first `count` items in order, and the number of all items. It does not sort the other items.
///
/// `order` must be total, without equal items. Otherwise pages could overlap or miss items. The memory is limited to `2
/// * count` items, and the time is linear in the number of items.
pub(crate) fn first_in_order<T>(
    items: impl Iterator<Item = T>,
    count: usize,
    order: impl Fn(&T, &T) -> Ordering,
) -> (Vec<T>, usize) {
    let mut smallest: Vec<T> = Vec::new();
    let mut full = false;
    let mut total = 0;
    if count == 0 {
        return (smallest, items.count());
    }
    for item in items {
        total += 1;
        // If `count` smaller items are known, a greater item is not on the page.
        if full && order(&item, &smallest[count - 1]) != Ordering::Less {
            continue;
        }
        smallest.push(item);
        if smallest.len() >= count.saturating_mul(2) {
            smallest.select_nth_unstable_by(count - 1, &order);
            smallest.truncate(count);
            full = true;
        }
    }
    if smallest.len() > count {
        smallest.select_nth_unstable_by(count - 1, &order);
        smallest.truncate(count);
    }
    smallest.sort_unstable_by(&order);
    (smallest, total)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sort(raw: &str) -> Result<Option<Sort<u8>>, Problem> {
        let field = |name: &str| ["id", "name", "os.version"].iter().position(|known| *known == name).map(|n| n as u8);
        Sort::take(&mut Query::parse(Some(raw)).unwrap(), field)
    }

    #[test]
    fn one_leading_sign_counts_for_all_fields() {
        assert_eq!(sort("sort=-name,id").unwrap(), Some(Sort { fields: vec![1, 0], descending: true }));
        assert_eq!(sort("sort=%2Bos.version").unwrap(), Some(Sort { fields: vec![2], descending: false }));
        assert_eq!(sort("").unwrap(), None);
    }

    #[test]
    fn leading_space_sorts_ascending() {
        assert_eq!(sort("sort=+name").unwrap(), Some(Sort { fields: vec![1], descending: false }));
        assert_eq!(sort("sort=+name,+id").unwrap(), Some(Sort { fields: vec![1, 0], descending: false }));
    }

    #[test]
    fn unknown_fields_and_later_signs_are_refused() {
        for raw in ["sort=nope", "sort=name,-id", "sort=name,", "sort=-", "sort=+", "sort="] {
            assert!(sort(raw).is_err(), "{raw}");
        }
    }

    proptest! {
        #[test]
        fn partial_selection_agrees_with_a_full_sort(items in prop::collection::vec(0..50u8, 0..200), count in 0..80usize) {
            let items: Vec<(u8, usize)> = items.into_iter().enumerate().map(|(n, item)| (item, n)).collect();
            let (first, total) = first_in_order(items.iter().copied(), count, Ord::cmp);
            let mut sorted = items.clone();
            sorted.sort();
            sorted.truncate(count);
            prop_assert_eq!(first, sorted);
            prop_assert_eq!(total, items.len());
        }
    }
}
