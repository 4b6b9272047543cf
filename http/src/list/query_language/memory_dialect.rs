//! The dialect for lists that Wazuh holds in memory: groups, files, nodes, users, roles, policies and rules.

use std::cmp::Ordering;

use muster_control::comparison::{Operator, Tree, Version};

use super::time::parse_timestamp;
use super::{Clause, FieldSource, FieldValue, parser};
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Conditions on objects with fields `F`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Memory<F> {
    tree: Tree<Test<F>>,
}

/// One condition. It holds if one of the values of the field matches.
#[derive(Clone, Debug, PartialEq)]
struct Test<F> {
    /// `None` if the field does not exist. Then the condition never holds.
    field: Option<F>,
    operator: Operator,
    text: String,
    /// The text with its parentheses. The dialect ignores them, but a value that has them must match too.
    with_parentheses: Option<String>,
    /// The text as a number, for comparisons with numbers.
    number: Option<i128>,
    /// The text as a timestamp in seconds since the Unix epoch, for comparisons with timestamps.
    timestamp: Option<i64>,
    /// The text as a version, to compare which one is greater.
    version: Option<Version>,
}

impl<F: Copy + PartialEq> Memory<F> {
    /// Reads `q`. `field` returns a field by its name. Returns `None` if there is no condition.
    ///
    /// # Errors
    /// If the query is invalid. The error contains the position.
    pub(crate) fn take(query: &mut Query, field: impl Fn(&str) -> Option<F>) -> Result<Option<Self>, Problem> {
        super::take(query, |text| Self::parse(text, &field).map(Some))
    }

    fn parse(text: &str, field: impl Fn(&str) -> Option<F>) -> Result<Self, Problem> {
        let mut test = |clause: Clause| Test::of(clause, &field).map(Some);
        let tree = parser::memory(text)?.map(&mut test)?;
        let tree = tree.ok_or_else(|| Problem::refused(ErrorCode::Query))?;
        Ok(Self { tree })
    }

    /// Returns whether the conditions hold for an object.
    pub(crate) fn hold(&self, object: &impl FieldSource<F>) -> bool {
        self.tree.holds(|test| test.field.is_some_and(|field| object.any(field, |fact| test.accepts(fact))))
    }
}

impl<F> Test<F> {
    fn of(clause: Clause, field: &impl Fn(&str) -> Option<F>) -> Result<Self, Problem> {
        let operator = clause.operator(ErrorCode::Query)?;
        let text = clause.value;
        let is_ordered = [Operator::Less, Operator::Greater].contains(&operator);
        Ok(Self {
            field: field(&clause.field),
            operator,
            number: text.parse().ok(),
            timestamp: parse_timestamp(&text),
            version: if is_ordered { Version::parse(&text) } else { None },
            text,
            with_parentheses: clause.with_parentheses,
        })
    }

    /// Returns whether a value matches.
    fn accepts(&self, fact: FieldValue<'_>) -> bool {
        if let (FieldValue::Text(text), Some(written)) = (fact, &self.with_parentheses)
            && (text == written || (self.operator == Operator::Like && text.contains(written)))
        {
            return self.operator.accepts(Ordering::Equal);
        }
        let order = match fact {
            FieldValue::Number(number) if self.operator == Operator::Like => {
                return number.to_string().contains(&self.text);
            }
            FieldValue::Text(text) if self.operator == Operator::Like => return text.contains(&self.text),
            FieldValue::Number(number) => self.number.map(|value| i128::from(number).cmp(&value)),
            FieldValue::At(at) => self.timestamp.map(|value| i128::from(at.as_secs()).cmp(&i128::from(value))),
            FieldValue::Text(text) => match (self.timestamp, parse_timestamp(text)) {
                (Some(value), Some(parsed)) => Some(parsed.cmp(&value)),
                (Some(_), None) | (None, _) => match (self.version, Version::parse(text)) {
                    (Some(value), Some(version)) => Some(version.cmp(&value)),
                    (Some(_), None) | (None, _) => Some(text.cmp(&self.text)),
                },
            },
        };
        match order {
            Some(order) => self.operator.accepts(order),
            // A value of another type is only unequal.
            None => self.operator == Operator::NotEqual,
        }
    }
}

#[cfg(test)]
mod tests;
