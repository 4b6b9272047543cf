//! Options that modules share: when they run.

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::Rejected;
use crate::agent_conf::rule::Rule;
use crate::agent_conf::scope::Scope;
use crate::agent_conf::time::{is_day, is_interval, is_time};
use crate::agent_conf::value::Kind;

const INTERVAL: Kind =
    Kind::check(|value| is_interval(value, "smhdwM"), "a number above 0 with 's', 'm', 'h', 'd', 'w' or 'M'");
const DAY: Kind = Kind::range(1, 31, "a day of the month from 1 to 31");
const WEEKDAY: Kind = Kind::check(is_day, "an English day, for example 'monday'");
const TIME: Kind = Kind::check(is_time, "a time with 24 hours, for example '21:00'");

pub(super) const RULES: [Rule; 4] = [
    Rule::strict("interval", &INTERVAL),
    Rule::strict("day", &DAY),
    Rule::strict("wday", &WEEKDAY),
    Rule::strict("time", &TIME),
];

/// Checks the combination of the options. Their values have rules of their own.
pub(super) fn check(scope: &mut Scope<'_>, module: &Element) {
    if let Some(option) = module.last("wday").filter(|_| module.has("day")) {
        scope.report_option(option, Rejected, format_args!("'day' and 'wday' exclude each other: remove one of them"));
    }
}
