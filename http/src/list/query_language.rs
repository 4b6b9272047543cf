//! The query language of the parameter `q` (`docs/internals/wazuh-api.md`, section 1.9).
//!
//! `parser.rs` converts a query to a tree of clauses. [`Database`] and [`Memory`] are the two dialects: they convert
//! the clauses to conditions on the fields of a list. The conditions read the fields of an object through
//! [`FieldSource`], so the object does not have to be serialized.

mod database_dialect;
mod group_rule;
mod memory_dialect;
mod parser;
mod rule_value;
mod strict;
mod time;

pub(crate) use database_dialect::{Database, FieldType};
pub(crate) use group_rule::compile_rule;
pub(crate) use memory_dialect::Memory;
pub(crate) use strict::check_strictly;

use muster_control::Timestamp;
use muster_control::comparison::Operator;

use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Object whose fields conditions can read.
pub(crate) trait FieldSource<F> {
    /// Returns whether `holds` returns `true` for one of the values of a field. A field may have no value, one or
    /// several.
    fn any(&self, field: F, holds: impl FnMut(FieldValue<'_>) -> bool) -> bool;
}

/// Value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldValue<'a> {
    /// A number.
    Number(u64),
    /// A timestamp.
    At(Timestamp),
    /// A text.
    Text(&'a str),
}

/// Comparison as it is written in the query.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Clause {
    field: String,
    operator: String,
    value: String,
    /// Whether the value was between backquotes. It then contains no wildcards, and is no keyword.
    is_quoted: bool,
    /// The value with its parentheses, if the dialect has removed some.
    with_parentheses: Option<String>,
    /// Position of its first character in the query, starting with 1.
    place: usize,
}

impl Clause {
    fn refused(&self, code: ErrorCode, what: &str) -> Problem {
        refused(code, self.place, what)
    }

    /// Returns the operator.
    ///
    /// # Errors
    /// If the operator is unknown, with this code.
    fn operator(&self, code: ErrorCode) -> Result<Operator, Problem> {
        let refused = || self.refused(code, &format!("operator '{}': expected = != < > or ~", self.operator));
        Operator::named(&self.operator).ok_or_else(refused)
    }
}

fn refused(code: ErrorCode, place: usize, what: &str) -> Problem {
    Problem::refused_for(code, format!("{}: at character {place} of q: {what}", code.message()))
}

/// Reads `q`, and converts it with `parse`. An empty value is no condition.
fn take<T: PartialEq>(
    query: &mut Query,
    parse: impl Fn(&str) -> Result<Option<T>, Problem>,
) -> Result<Option<T>, Problem> {
    Ok(query.parsed_maybe_empty("q", |text| if text.is_empty() { Ok(None) } else { parse(text) })?.flatten())
}
