//! Pages of lists (`docs/internals/wazuh-api.md`, section 1.5).

use muster_api::query::PageQuery;

use crate::openapi::schema::number;
use crate::request::format;
use crate::request::format::Format;
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Largest number of items in a response.
const MAX_LIMIT: usize = muster_api::query::MAX_LIMIT as usize;

/// Default number of items in a response.
const DEFAULT_LIMIT: usize = 500;

const LIMIT: Format = Format { schema: || number(1..=MAX_LIMIT as u64), ..format::NUMBER };

/// Page of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Page {
    /// Number of items before the page.
    pub(crate) offset: usize,
    /// Largest number of items on the page.
    pub(crate) limit: usize,
}

/// Response to an offset of more than 64 bits.
#[derive(Clone, Copy)]
pub(crate) enum Overflow {
    /// An error with a code, for lists of agents.
    Refused,
    /// An empty page, for all other lists.
    Empty,
}

impl From<PageQuery> for Page {
    fn from(PageQuery { offset, limit }: PageQuery) -> Self {
        Self { offset, limit: limit.map_or(DEFAULT_LIMIT, |limit| limit as usize) }
    }
}

impl Page {
    /// Reads `offset` and `limit`.
    ///
    /// # Errors
    /// If a value is not a number in its range.
    pub(crate) fn take(query: &mut Query, overflow: Overflow) -> Result<Self, Problem> {
        Self::take_with_default(query, overflow, DEFAULT_LIMIT)
    }

    /// Like [`Page::take`], for a list with its own default of `limit`.
    ///
    /// # Errors
    /// Those of [`Page::take`].
    pub(crate) fn take_with_default(query: &mut Query, overflow: Overflow, default: usize) -> Result<Self, Problem> {
        let offset = query.parsed("offset", format::NUMBER, |text| match (text.parse::<i64>(), overflow) {
            (Ok(offset), _) => Ok(usize::try_from(offset).unwrap_or(usize::MAX)),
            (Err(_), Overflow::Empty) => Ok(usize::MAX),
            (Err(_), Overflow::Refused) => {
                Err(Problem::refused_for(ErrorCode::Store, "query parameter 'offset' is out of range"))
            }
        })?;
        let limit = query.parsed("limit", LIMIT, |text| match text.parse() {
            Ok(limit @ 1..=MAX_LIMIT) => Ok(limit),
            _ => Err(Problem::schema(format!("query parameter 'limit' must be 1 to {MAX_LIMIT}"))),
        })?;
        Ok(Self { offset: offset.unwrap_or(0), limit: limit.unwrap_or(default) })
    }

    /// Returns the items of the page.
    pub(crate) fn of<I: Iterator>(self, items: I) -> std::iter::Take<std::iter::Skip<I>> {
        items.skip(self.offset).take(self.limit)
    }

    /// Returns the number of items up to the end of the page.
    pub(crate) fn end(self) -> usize {
        self.offset.saturating_add(self.limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(raw: &str, overflow: Overflow) -> Result<Page, Problem> {
        Page::take(&mut Query::parse(Some(raw)).unwrap(), overflow)
    }

    #[test]
    fn default_page_has_the_first_500_items() {
        assert_eq!(page("", Overflow::Refused).unwrap(), Page { offset: 0, limit: 500 });
    }

    #[test]
    fn limits_outside_their_range_are_refused() {
        for raw in ["limit=0", "limit=-1", "limit=100001", "limit=x", "limit=", "offset=-1", "offset=1.5"] {
            assert!(page(raw, Overflow::Empty).is_err(), "{raw}");
        }
        assert_eq!(page("limit=100000", Overflow::Empty).unwrap().limit, 100_000);
    }

    #[test]
    fn offset_overflow_is_refused_or_gives_an_empty_page() {
        let raw = "offset=99999999999999999999";
        assert!(page(raw, Overflow::Refused).is_err());
        assert_eq!(page(raw, Overflow::Empty).unwrap().of(0..9).count(), 0);
    }
}
