//! Parameters that all lists support: page, order, selected fields and search.

mod contains;
mod digits;
pub(crate) mod json_objects;
pub(crate) mod page;
pub(crate) mod query_language;
pub(crate) mod search;
pub(crate) mod select;
pub(crate) mod sort;
pub(crate) mod table;

pub(crate) use contains::Contains;
pub(crate) use digits::Digits;
pub(crate) use page::{Overflow, Page};
pub(crate) use search::Search;
pub(crate) use sort::{Sort, first_in_order};

use crate::request::query::Query;
use crate::response::problem::Problem;

/// Parameters of a list. `F` are the fields that it can be sorted by, `S` those that can be selected.
/// [`query_language`] handles the parameter `q`.
#[derive(Clone, Debug)]
pub(crate) struct List<F, S = F> {
    /// Requested page.
    pub(crate) page: Page,
    /// Requested order. Without it, the list has a default order.
    pub(crate) sort: Option<Sort<F>>,
    /// Search text.
    pub(crate) search: Option<Search>,
    /// Selected fields. `None` selects all.
    pub(crate) select: Option<Vec<S>>,
    /// Whether duplicates are removed.
    pub(crate) distinct: bool,
}

impl<F: Copy, S> List<F, S> {
    /// Reads the common parameters.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take(
        query: &mut Query,
        overflow: Overflow,
        sortable: impl Fn(&str) -> Option<F>,
        selectable: impl Fn(&str) -> Option<S>,
    ) -> Result<Self, Problem> {
        let distinct = query.flag("distinct")?;
        Ok(Self { distinct, ..Self::take_indistinct(query, overflow, sortable, selectable)? })
    }

    /// Like [`List::take`], for lists without the parameter `distinct`.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(crate) fn take_indistinct(
        query: &mut Query,
        overflow: Overflow,
        sortable: impl Fn(&str) -> Option<F>,
        selectable: impl Fn(&str) -> Option<S>,
    ) -> Result<Self, Problem> {
        Ok(Self {
            sort: Sort::take(query, sortable)?,
            search: Search::take(query)?,
            select: select::take(query, "select", selectable)?,
            distinct: false,
            page: Page::take(query, overflow)?,
        })
    }
}
