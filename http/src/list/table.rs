//! Lists of simple objects, such as groups and nodes. The order of texts ignores case.

use std::cell::OnceCell;
use std::cmp::Ordering;
use std::collections::BTreeSet;

use serde::ser::{Serialize, Serializer};

use super::query_language::{FieldSource, FieldValue, Memory};
use super::{List, Overflow};
use crate::request::query::Query;
use crate::response::problem::Problem;

/// Value of a field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cell {
    /// The field has no value.
    Missing,
    /// A number.
    Number(usize),
    /// A text.
    Text(String),
}

/// Object: one cell per field.
pub(crate) type Record<const N: usize> = [Cell; N];

/// Field names of a type of object. The first field is part of every response, also if it is not selected.
pub(crate) struct Table<const N: usize>(pub(crate) [&'static str; N]);

/// List parameters for such objects.
#[derive(Clone, Debug)]
pub(crate) struct TableList {
    conditions: Option<Memory<usize>>,
    list: List<usize>,
    /// Whether the response has only the selected fields.
    is_exact: bool,
}

impl TableList {
    /// Leaves out the first field unless it is selected. Wazuh does so for nodes.
    pub(crate) fn exactly(self) -> Self {
        Self { is_exact: true, ..self }
    }
}

/// Page of a list.
pub(crate) struct Listed<'a, const N: usize> {
    /// Objects in the format of the response.
    pub(crate) items: Vec<Object<'a, N>>,
    /// Number of objects on all pages.
    pub(crate) total: usize,
}

/// Object in the format of the response. Fields without a value are left out.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Object<'a, const N: usize> {
    cells: Vec<(&'a str, Cell)>,
}

impl<const N: usize> Table<N> {
    /// Reads the parameters of a list.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take(&self, query: &mut Query) -> Result<TableList, Problem> {
        let field = |name: &str| self.0.iter().position(|field| *field == name);
        Ok(TableList {
            conditions: Memory::take(query, field)?,
            list: List::take(query, Overflow::Empty, field, field)?,
            is_exact: false,
        })
    }

    /// Filters, sorts and cuts the list. Without the parameter `sort`, the order of the objects stays.
    pub(crate) fn list(&self, records: impl Iterator<Item = Record<N>>, params: &TableList) -> Listed<'_, N> {
        self.list_lazily(records, &|record: &Record<N>, field: usize| record[field].clone(), params)
    }

    /// Like [`Table::list`]. `cell` computes a field of an item, and is called only if the response depends on the field.
    pub(crate) fn list_lazily<T>(
        &self,
        items: impl Iterator<Item = T>,
        cell: &dyn Fn(&T, usize) -> Cell,
        params: &TableList,
    ) -> Listed<'_, N> {
        let TableList { conditions, list, is_exact } = params;
        let found =
            |row: &Row<'_, T, N>| (0..N).any(|field| row.get(field).text().is_some_and(|text| contains(list, &text)));
        let is_selected = |row: &Row<'_, T, N>| {
            conditions.as_ref().is_none_or(|conditions| conditions.hold(row))
                && list.search.as_ref().is_none_or(|search| search.keeps(found(row)))
        };
        let rows = items.map(|item| Row { item, cell, known: std::array::from_fn(|_| OnceCell::new()) });
        let mut rows: Vec<Row<'_, T, N>> = rows.filter(is_selected).collect();
        if let Some(sort) = &list.sort {
            rows.sort_by(|left, right| {
                let orders = sort.fields.iter().map(|field| left.get(*field).compare(right.get(*field)));
                let order = orders.fold(Ordering::Equal, Ordering::then);
                if sort.descending { order.reverse() } else { order }
            });
        }
        if list.distinct {
            let mut known = BTreeSet::new();
            rows.retain(|row| known.insert(self.object(row, list, *is_exact)));
        }
        let items = list.page.of(rows.iter()).map(|row| self.object(row, list, *is_exact)).collect();
        Listed { items, total: rows.len() }
    }

    fn object<T>(&self, row: &Row<'_, T, N>, list: &List<usize>, is_exact: bool) -> Object<'_, N> {
        let is_added = |index: usize| index == 0 && !list.distinct && !is_exact;
        let is_selected =
            |index: usize| list.select.as_ref().is_none_or(|fields| fields.contains(&index) || is_added(index));
        let fields = (0..N).filter(|index| is_selected(*index));
        Object { cells: fields.map(|index| (self.0[index], row.get(index).clone())).collect() }
    }
}

/// An item whose cells are computed at their first use.
struct Row<'a, T, const N: usize> {
    item: T,
    cell: &'a dyn Fn(&T, usize) -> Cell,
    known: [OnceCell<Cell>; N],
}

impl<T, const N: usize> Row<'_, T, N> {
    fn get(&self, field: usize) -> &Cell {
        self.known[field].get_or_init(|| (self.cell)(&self.item, field))
    }
}

impl Cell {
    fn text(&self) -> Option<String> {
        match self {
            Self::Missing => None,
            Self::Number(number) => Some(number.to_string()),
            Self::Text(text) => Some(text.clone()),
        }
    }

    fn compare(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Text(left), Self::Text(right)) => {
                left.to_lowercase().cmp(&right.to_lowercase()).then_with(|| left.cmp(right))
            }
            (left, right) => left.cmp(right),
        }
    }
}

fn contains(list: &List<usize>, text: &str) -> bool {
    list.search.as_ref().is_some_and(|search| search.is_in(text))
}

impl<T, const N: usize> FieldSource<usize> for Row<'_, T, N> {
    fn any(&self, field: usize, mut holds: impl FnMut(FieldValue<'_>) -> bool) -> bool {
        match self.get(field) {
            Cell::Missing => false,
            Cell::Number(number) => holds(FieldValue::Number(*number as u64)),
            Cell::Text(text) => holds(FieldValue::Text(text)),
        }
    }
}

impl<const N: usize> Serialize for Object<'_, N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer
            .collect_map(self.cells.iter().filter(|(_, cell)| *cell != Cell::Missing).map(|(name, cell)| (name, cell)))
    }
}

impl Serialize for Cell {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Missing => serializer.serialize_none(),
            Self::Number(number) => serializer.serialize_u64(*number as u64),
            Self::Text(text) => serializer.serialize_str(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: Table<3> = Table(["name", "count", "sum"]);

    fn listed(raw: &str) -> serde_json::Value {
        let list = TABLE.take(&mut Query::parse(Some(raw)).unwrap()).unwrap();
        let record = |(name, count): (&str, usize)| [Cell::Text(name.to_owned()), Cell::Number(count), Cell::Missing];
        let listed = TABLE.list([("b", 2), ("A", 2), ("c", 1)].into_iter().map(record), &list);
        serde_json::json!([listed.total, listed.items])
    }

    #[test]
    fn sort_ignores_case_and_pages_keep_the_total() {
        let expected = serde_json::json!([3, [{"name": "A", "count": 2}, {"name": "b", "count": 2}]]);
        assert_eq!(listed("sort=name&limit=2"), expected);
        assert_eq!(listed("sort=-count,name&limit=1"), serde_json::json!([3, [{"name": "b", "count": 2}]]));
    }

    #[test]
    fn first_field_is_added_unless_distinct_is_set() {
        assert_eq!(listed("select=count&limit=1"), serde_json::json!([3, [{"name": "b", "count": 2}]]));
        assert_eq!(listed("select=count&distinct=true"), serde_json::json!([2, [{"count": 2}, {"count": 1}]]));
    }

    #[test]
    fn an_exact_list_has_the_selected_fields_only() {
        let list = TABLE.take(&mut Query::parse(Some("select=count")).unwrap()).unwrap().exactly();
        let listed = TABLE.list([[Cell::Text("a".to_owned()), Cell::Number(2), Cell::Missing]].into_iter(), &list);
        assert_eq!(serde_json::json!(listed.items), serde_json::json!([{"count": 2}]));
    }

    #[test]
    fn cells_are_computed_only_if_they_are_needed() {
        for (raw, expected) in
            [("limit=2", 2), ("limit=2&sort=-name&q=count>5", 2), ("select=name", 0), ("sort=sum", 50)]
        {
            let list = TABLE.take(&mut Query::parse(Some(raw)).unwrap()).unwrap();
            let sums = std::cell::Cell::new(0_usize);
            let cell = |item: &usize, field: usize| {
                sums.set(sums.get() + usize::from(field == 2));
                Cell::Number(*item)
            };
            TABLE.list_lazily(0..50_usize, &cell, &list);
            assert_eq!(sums.get(), expected, "{raw}");
        }
    }

    #[test]
    fn search_covers_all_fields() {
        assert_eq!(listed("search=1&select=name"), serde_json::json!([1, [{"name": "c"}]]));
        assert_eq!(listed("search=-a&select=name"), serde_json::json!([2, [{"name": "b"}, {"name": "c"}]]));
    }

    #[test]
    fn conditions_filter_the_listed_items() {
        assert_eq!(listed("q=count=2;name!=A&select=name"), serde_json::json!([1, [{"name": "b"}]]));
        assert_eq!(listed("q=sum!=x"), serde_json::json!([0, []]));
    }
}
