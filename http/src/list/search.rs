//! Search in lists (`docs/internals/wazuh-api.md`, section 1.7).

use muster_control::comparison::Pattern;

use crate::request::format;
use crate::request::query::Query;
use crate::response::problem::Problem;

/// Text to search for in all fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Search {
    pattern: Pattern,
    /// Whether to return the items that do not contain the text.
    complement: bool,
}

impl Search {
    /// Reads `search`. A leading `-` selects the items that do not contain the text.
    ///
    /// # Errors
    /// If the text is empty or has another format.
    pub(crate) fn take(query: &mut Query) -> Result<Option<Self>, Problem> {
        let Some(text) = query.lower_case("search", format::SEARCH)? else { return Ok(None) };
        let (complement, text) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, &text[..]),
        };
        Ok(Some(Self { pattern: Pattern::new(text), complement }))
    }

    /// Returns whether an item is part of the list. `found`: whether one of its fields contains the text.
    pub(crate) fn keeps(&self, found: bool) -> bool {
        found != self.complement
    }

    /// Returns whether a text contains the search text. No text contains the empty search text.
    pub(crate) fn is_in(&self, text: &str) -> bool {
        if self.pattern.is_empty() {
            // With `search=-`, the list must be empty, so every text counts as a match.
            self.complement
        } else {
            self.pattern.is_in(text)
        }
    }

    /// Returns whether the search text contains a wildcard.
    pub(crate) fn has_wildcards(&self) -> bool {
        self.pattern.has_wildcards()
    }

    /// Returns a search for each text between the wildcards, the longest first.
    pub(crate) fn literals(&self) -> Vec<Self> {
        let mut texts: Vec<&str> = self.pattern.literals().collect();
        texts.sort_by_key(|text| std::cmp::Reverse(text.len()));
        texts.into_iter().map(|text| Self { pattern: Pattern::literal(text), complement: self.complement }).collect()
    }

    /// Returns the search text, unless it is empty or contains a wildcard.
    pub(crate) fn as_literal(&self) -> Option<&str> {
        self.pattern.literals().next().filter(|_| !self.has_wildcards())
    }

    /// Returns whether the digits of a number contain the search text.
    pub(crate) fn is_in_number(&self, number: u64) -> bool {
        if self.pattern.is_empty() { self.complement } else { self.pattern.is_in_number(number) }
    }

    /// Returns whether the search text can be part of a text that consists of digits.
    pub(crate) fn is_numeric(&self) -> bool {
        self.pattern.is_numeric()
    }

    /// Returns the search text as a number, if it is one. It then also matches the agent with this id.
    pub(crate) fn number(&self) -> Option<u64> {
        self.pattern.number()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(text: &str) -> Search {
        Search::take(&mut Query::parse(Some(&format!("search={text}"))).unwrap()).unwrap().unwrap()
    }

    #[test]
    fn search_ignores_case() {
        assert!(search("WEB").is_in("my-web-1"));
        assert!(!search("web").is_in("we-b"));
    }

    #[test]
    fn leading_minus_negates_the_search() {
        let without = search("-web");
        assert!(without.keeps(without.is_in("db")) && !without.keeps(without.is_in("web")));
        let nothing = search("-");
        assert!(!nothing.keeps(nothing.is_in("anything")));
    }
}
