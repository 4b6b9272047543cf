//! Kinds of values, as agents accept them. Agents remove no spaces, and case counts.

use std::fmt;

use crate::agent_conf::pattern;
use crate::agent_conf::quoted::quoted;
use crate::agent_conf::suggestion::Suggestion;
use crate::agent_conf::time;

/// Kind of values.
pub(crate) struct Kind {
    accepts: Accepts,
    /// Valid values in words, for messages.
    expected: &'static str,
}

enum Accepts {
    OneOf(&'static [&'static str]),
    Range(i64, i64),
    Check(fn(&str) -> bool),
    Pattern,
}

impl Kind {
    pub(crate) const fn one_of(names: &'static [&'static str], expected: &'static str) -> Self {
        Self { accepts: Accepts::OneOf(names), expected }
    }

    pub(crate) const fn range(least: i64, most: i64, expected: &'static str) -> Self {
        Self { accepts: Accepts::Range(least, most), expected }
    }

    pub(crate) const fn check(accepts: fn(&str) -> bool, expected: &'static str) -> Self {
        Self { accepts: Accepts::Check(accepts), expected }
    }

    /// Returns whether agents accept this value.
    pub(crate) fn accepts(&self, value: &str) -> bool {
        match &self.accepts {
            Accepts::OneOf(names) => names.contains(&value),
            Accepts::Range(least, most) => number(value).is_some_and(|number| (*least..=*most).contains(&number)),
            Accepts::Check(accepts) => accepts(value),
            Accepts::Pattern => pattern::check(value).is_ok(),
        }
    }

    /// Returns a message for a value that agents do not accept.
    pub(crate) fn explain<'a>(&'a self, value: &'a str) -> Explanation<'a> {
        Explanation { kind: self, value }
    }
}

/// Message for a wrong value: the value, and the expected one.
pub(crate) struct Explanation<'a> {
    kind: &'a Kind,
    value: &'a str,
}

impl fmt::Display for Explanation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, value } = self;
        let trimmed = value.trim();
        if let (Accepts::Pattern, Err(error)) = (&kind.accepts, pattern::check(value)) {
            return write!(f, "{} is no regular expression: {error}", quoted(value));
        }
        if trimmed != *value && kind.accepts(trimmed) {
            return write!(f, "{} has blanks around the value: write {}", quoted(value), quoted(trimmed));
        }
        write!(f, "{} is not valid: ", quoted(value))?;
        match &kind.accepts {
            Accepts::OneOf(names) => {
                let otherwise = format!("use {}", kind.expected);
                Suggestion { wrong: value, names: names.iter().copied(), otherwise: &otherwise }.fmt(f)
            }
            _ => write!(f, "use {}", kind.expected),
        }
    }
}

/// Returns a whole number, which may be negative.
fn number(value: &str) -> Option<i64> {
    let digits = value.strip_prefix('-').unwrap_or(value);
    if digits.is_empty() || !is_digits(digits) {
        return None;
    }
    value.parse().ok()
}

/// Returns whether the value has only digits. Agents read an empty value as 0.
pub(crate) fn is_digits(value: &str) -> bool {
    value.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether the value is a size: a number in KB, or with a unit.
fn is_size(value: &str) -> bool {
    let digits = value.trim_start_matches(|character: char| character.is_ascii_digit());
    digits.len() < value.len() && ["", "kb", "mb", "gb", "tb"].iter().any(|unit| digits.eq_ignore_ascii_case(unit))
}

pub(crate) const BOOL: Kind = Kind::one_of(&["yes", "no"], "'yes' or 'no'");
pub(crate) const DIGITS: Kind = Kind::check(is_digits, "a number without unit");
pub(crate) const POSITIVE: Kind = Kind::range(1, i64::MAX, "a number of at least 1, without unit");
pub(crate) const SIZE: Kind = Kind::check(is_size, "a number with KB, MB, GB or TB");
pub(crate) const RATE: Kind = Kind::range(0, 1_000_000, "a number from 0 to 1000000");
pub(crate) const REGEX: Kind = Kind { accepts: Accepts::Pattern, expected: "a regular expression" };
pub(crate) const DURATION: Kind = Kind::check(time::is_duration, "a number with 's', 'm', 'h', 'd' or 'w'");
pub(crate) const INTERVAL: Kind =
    Kind::check(|value| time::is_interval(value, "smhdw"), "a number above 0 with 's', 'm', 'h', 'd' or 'w'");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_case_sensitive_and_not_trimmed() {
        for wrong in ["Yes", "true", "1", " yes", ""] {
            assert!(!BOOL.accepts(wrong), "{wrong}");
        }
        assert_eq!(BOOL.explain("yes ").to_string(), "'yes ' has blanks around the value: write 'yes'");
        assert_eq!(BOOL.explain("true").to_string(), "'true' is not valid: use 'yes' or 'no'");
        assert_eq!(REGEX.explain("debug(").to_string(), "'debug(' is no regular expression: add the missing ')'");
    }

    #[test]
    fn numbers_and_sizes_have_a_strict_syntax() {
        for (kind, right, wrong) in [
            (&DIGITS, &["", "0", "043200"][..], &["-1", "1h", " 1", "1.5"][..]),
            (&POSITIVE, &["1", "99999999999"], &["0", "-1", "", "1s", "+1", "99999999999999999999"]),
            (&SIZE, &["10", "1GB", "50mb"], &["10B", "GB", "", "1 GB"]),
            (&RATE, &["0", "1000000"], &["1000001", "-1", ""]),
        ] {
            right.iter().for_each(|value| assert!(kind.accepts(value), "{value}"));
            wrong.iter().for_each(|value| assert!(!kind.accepts(value), "{value}"));
        }
    }
}
