//! The parameter `contains`: a search without wildcards and without negation (`docs/internals/wazuh-api.md`, section 1.7).

use crate::request::format;
use crate::request::query::Query;
use crate::response::problem::Problem;

/// Text that a field must contain. It is not empty. ASCII letters match in upper and lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contains(String);

/// Longest text in bytes. It limits the cost for each item.
const MAX_BYTES: usize = 256;

impl Contains {
    /// Reads `contains`.
    ///
    /// # Errors
    /// If the text is empty or too long.
    pub(crate) fn take(query: &mut Query) -> Result<Option<Self>, Problem> {
        query.lower_case("contains", format::ANY)?.map(Self::new).transpose()
    }

    /// Takes the value of `contains`.
    ///
    /// # Errors
    /// If the text is empty or too long.
    pub(crate) fn new(text: String) -> Result<Self, Problem> {
        let invalid = || Problem::schema(format!("query parameter 'contains' may have at most {MAX_BYTES} bytes"));
        (1..=MAX_BYTES).contains(&text.len()).then_some(Self(text)).ok_or_else(invalid)
    }

    /// Returns the text.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether a field contains the text.
    pub(crate) fn is_in(&self, field: &str) -> bool {
        field.as_bytes().windows(self.0.len()).any(|part| part.eq_ignore_ascii_case(self.0.as_bytes()))
    }
}
