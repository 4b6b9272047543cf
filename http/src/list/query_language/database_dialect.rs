//! The dialect for lists that Wazuh stores in a database: agents and tasks.

use std::cmp::Ordering;

use muster_control::comparison::{Operator, Pattern, TextCheck, TextKind, Tree, Whole};
use muster_control::{Millis, Timestamp};

use super::time::{FORMATS, Time, parse_timestamp};
use super::{Clause, FieldSource, FieldValue, parser};
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Largest number of clauses with `~`. They cost several times as much as others.
pub(super) const MAX_LOOKED_FOR: usize = 100;

/// Type of a field. It determines how values are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldType {
    /// A text. The case of ASCII letters is ignored.
    Text,
    /// A text with a version, which is compared by its numbers.
    Version,
    /// A text with an IP address, which is equal to all its spellings.
    Address,
    /// A number.
    Number,
    /// A timestamp, which is compared with timestamps, and with numbers as seconds since the Unix epoch.
    Seconds,
    /// A timestamp, which is compared with timestamps and ages.
    Date,
    /// A list of texts.
    List,
}

/// Conditions on objects with fields `F`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Database<F> {
    tree: Tree<Test<F>>,
}

/// One condition.
#[derive(Clone, Debug, PartialEq)]
struct Test<F> {
    field: F,
    check: Check,
}

#[derive(Clone, Debug, PartialEq)]
enum Check {
    /// The field has no value.
    IsNull,
    /// Comparison of a text.
    Text(TextCheck),
    /// Comparison of a number.
    Number(Operator, f64),
    /// Comparison of a number with a text that is not a number. All numbers are less.
    NoNumber(Operator),
    /// The digits of the number contain this text.
    Digits(Pattern),
    /// Comparison of a timestamp, in seconds since the Unix epoch.
    At(Operator, i64),
    /// The timestamp is less long ago.
    Younger(Millis),
    /// The timestamp is longer ago.
    Older(Millis),
    /// The list contains this text.
    IsAmong(Whole),
    /// The list is not empty and does not contain this text.
    IsNotAmong(Whole),
    /// The list, joined with commas, contains this text.
    JoinContains(Pattern),
}

impl<F: Copy + PartialEq> Database<F> {
    /// Reads `q`. `field` returns a field by its name. Returns `None` if there is no condition.
    ///
    /// # Errors
    /// If the query is invalid. The error contains the position.
    pub(crate) fn take(
        query: &mut Query,
        field: impl Fn(&str) -> Option<(F, FieldType)>,
    ) -> Result<Option<Self>, Problem> {
        super::take(query, |text| Self::parse(text, &field))
    }

    /// Parses a query. Returns `None` if it has no condition.
    ///
    /// # Errors
    /// If the query is invalid. The error contains the position.
    pub(crate) fn parse(text: &str, field: impl Fn(&str) -> Option<(F, FieldType)>) -> Result<Option<Self>, Problem> {
        let mut looked_for = 0;
        let mut test = |clause: Clause| {
            looked_for += usize::from(clause.operator == "~");
            if looked_for > MAX_LOOKED_FOR {
                return Err(clause.refused(ErrorCode::Query, "too many clauses with ~"));
            }
            Test::of(&clause, &field)
        };
        Ok(parser::database(text)?.map(&mut test)?.map(|tree| Self { tree }))
    }

    /// Returns whether the conditions hold for an object at the time `now`.
    pub(crate) fn hold(&self, object: &impl FieldSource<F>, now: Timestamp) -> bool {
        self.tree.holds(|test| test.holds(object, now))
    }

    /// Splits the conditions into parts that must all hold.
    pub(crate) fn into_required(self) -> Vec<Self> {
        self.tree.into_required().into_iter().map(|tree| Self { tree }).collect()
    }

    /// Returns whether this is one comparison that holds for all numbers from 1. Returns `false` in doubt.
    pub(crate) fn holds_from_one(&self) -> bool {
        use Operator::{Greater, NotEqual};
        matches!(self.tree, Tree::One(Test { check: Check::Number(NotEqual | Greater, number), .. }) if number < 1.0)
    }

    /// Returns whether this is one condition that a list contains a text.
    pub(crate) fn is_membership(&self) -> bool {
        matches!(self.tree, Tree::One(Test { check: Check::IsAmong(_), .. }))
    }

    /// Returns whether a condition compares a timestamp or an age.
    pub(crate) fn has_dates(&self) -> bool {
        let mut has = false;
        self.tree.each(&mut |test| has |= matches!(test.check, Check::At(..) | Check::Younger(_) | Check::Older(_)));
        has
    }

    /// Returns the fields of all conditions, from left to right.
    pub(crate) fn fields(&self) -> Vec<F> {
        let mut fields = Vec::new();
        self.tree.each(&mut |test| fields.push(test.field));
        fields
    }
}

impl<F: Copy> Test<F> {
    /// Converts a clause. Returns `None` if it is no condition.
    fn of(clause: &Clause, field: &impl Fn(&str) -> Option<(F, FieldType)>) -> Result<Option<Self>, Problem> {
        let Some((field, kind)) = field(&clause.field) else {
            return Err(clause.refused(ErrorCode::QueryField, &format!("'{}'", clause.field)));
        };
        let operator = clause.operator(ErrorCode::QueryOperator)?;
        let check = match &clause.value[..] {
            "all" if !clause.is_quoted => return Ok(None),
            "null" if !clause.is_quoted => Check::IsNull,
            _ => Check::of(kind, operator, clause)?,
        };
        Ok(Some(Self { field, check }))
    }

    fn holds(&self, object: &impl FieldSource<F>, now: Timestamp) -> bool {
        let has = |text: &dyn Fn(&str) -> bool| {
            object.any(self.field, |fact| matches!(fact, FieldValue::Text(value) if text(value)))
        };
        match &self.check {
            Check::IsNull => !object.any(self.field, |_| true),
            Check::IsAmong(whole) => has(&|text| whole.is(text)),
            Check::IsNotAmong(whole) => has(&|_| true) && !has(&|text| whole.is(text)),
            Check::JoinContains(pattern) if pattern.has_wildcards() => pattern.is_in(&joined(object, self.field)),
            Check::JoinContains(pattern) => has(&|text| pattern.is_in(text)),
            check => object.any(self.field, |fact| check.accepts(fact, now)),
        }
    }
}

impl Check {
    fn of(kind: FieldType, operator: Operator, clause: &Clause) -> Result<Self, Problem> {
        let value = &clause.value[..];
        let (whole, pattern) = if clause.is_quoted {
            (Whole::literal(value), Pattern::literal(value))
        } else {
            (Whole::new(value), Pattern::new(value))
        };
        let text = |kind| Self::Text(TextCheck::new(kind, operator, value, clause.is_quoted));
        if kind == FieldType::Seconds
            && let Some(secs) = parse_timestamp(value)
        {
            return Ok(Self::At(operator, secs));
        }
        Ok(match (kind, operator) {
            (FieldType::Text, _) => text(TextKind::Plain),
            (FieldType::Version, _) => text(TextKind::Version),
            (FieldType::Address, _) => text(TextKind::Address),
            (FieldType::Number | FieldType::Seconds, Operator::Like) => Self::Digits(pattern),
            (FieldType::Number | FieldType::Seconds, _) => {
                match value.trim_matches(' ').parse::<f64>().ok().filter(|number| number.is_finite()) {
                    Some(number) => Self::Number(operator, number),
                    None => Self::NoNumber(operator),
                }
            }
            (FieldType::Date, _) => match (Time::parse(value), operator) {
                (Some(Time::At(secs)), _) => Self::At(operator, secs),
                (Some(Time::Age(duration)), Operator::Less | Operator::Equal) => Self::Younger(duration),
                (Some(Time::Age(duration)), _) => Self::Older(duration),
                (None, _) => {
                    return Err(clause.refused(ErrorCode::QueryDate, &format!("'{value}': expected {FORMATS}")));
                }
            },
            (FieldType::List, Operator::Equal) => Self::IsAmong(whole),
            (FieldType::List, Operator::NotEqual) => Self::IsNotAmong(whole),
            (FieldType::List, Operator::Like) => Self::JoinContains(pattern),
            (FieldType::List, Operator::Less | Operator::Greater) => {
                return Err(
                    clause.refused(ErrorCode::QueryOperator, &format!("lists do not support '{}'", clause.operator))
                );
            }
        })
    }

    /// Returns whether a value matches.
    fn accepts(&self, fact: FieldValue<'_>, now: Timestamp) -> bool {
        match (self, fact) {
            (Self::Text(check), FieldValue::Text(text)) => check.accepts(text),
            (Self::Number(operator, number), FieldValue::Number(value)) => is_number(*operator, value, *number),
            (Self::Number(operator, number), FieldValue::At(at)) => is_number(*operator, at.as_secs(), *number),
            (Self::NoNumber(operator), FieldValue::Number(_) | FieldValue::At(_)) => operator.accepts(Ordering::Less),
            (Self::Digits(pattern), FieldValue::Number(value)) => pattern.is_in_number(value),
            (Self::Digits(pattern), FieldValue::At(at)) => pattern.is_in_number(at.as_secs()),
            (Self::At(operator, secs), FieldValue::At(at)) => {
                operator.accepts(i64::try_from(at.as_secs()).unwrap_or(i64::MAX).cmp(secs))
            }
            (Self::Younger(duration), FieldValue::At(at)) => now.since(at) < *duration,
            (Self::Older(duration), FieldValue::At(at)) => now.since(at) > *duration,
            _ => false,
        }
    }
}

/// Compares a number of the state. All of them are small enough for an exact conversion to a float.
#[expect(clippy::cast_precision_loss, reason = "ids, codes and seconds have less than 53 bits")]
fn is_number(operator: Operator, value: u64, number: f64) -> bool {
    operator.accepts((value as f64).total_cmp(&number))
}

/// Returns all texts of a field, joined with commas.
fn joined<F>(object: &impl FieldSource<F>, field: F) -> String {
    let mut all = String::new();
    object.any(field, |fact| {
        if let FieldValue::Text(text) = fact {
            if !all.is_empty() {
                all.push(',');
            }
            all.push_str(text);
        }
        false
    });
    all
}

#[cfg(test)]
mod tests;
