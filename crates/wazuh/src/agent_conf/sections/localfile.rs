//! The section `localfile`: one source of logs.

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Crash, Ignored, Rejected};
use crate::agent_conf::quoted::quoted;
use crate::agent_conf::rule::{Rule, check_options};
use crate::agent_conf::scope::Scope;
use crate::agent_conf::time::is_duration;
use crate::agent_conf::value::{BOOL, INTERVAL, Kind, REGEX, is_digits};

const FORMATS: &[&str] = &[
    "syslog",
    "generic",
    "json",
    "snort-full",
    "snort-fast",
    "apache",
    "iis",
    "squid",
    "nmapg",
    "mysql_log",
    "ossecalert",
    "mssql_log",
    "postgresql_log",
    "djb-multilog",
    "syslog-pipe",
    "command",
    "full_command",
    "audit",
    "eventlog",
    "eventchannel",
    "macos",
    "journald",
    "multi-line-regex",
];

/// Options that agents know in any case.
const ANY_CASE: &[&str] =
    &["log_format", "exclude", "alias", "ignore_binaries", "ignore", "restrict", "multiline_regex", "filter"];

const FORMAT: Kind =
    Kind::one_of(FORMATS, "'syslog', 'json', 'command', 'eventchannel', 'journald' or 'multi-line: N'");
const FREQUENCY: Kind = Kind::check(
    |value| is_digits(value) || value == "hourly" || value == "daily",
    "seconds without unit, 'hourly' or 'daily'",
);
const MAX_SIZE: Kind = Kind::check(is_max_size, "a number with K, M or G, at most 2G");
const RECONNECT_TIME: Kind =
    Kind::check(|value| is_duration(value) && !is_digits(value), "a number with a unit, for example '5s'");
const PATTERN_TYPE: Kind = Kind::one_of(&["pcre2", "osregex", "osmatch"], "'pcre2', 'osregex' or 'osmatch'");
const QUERY_TYPE: Kind = Kind::check(
    |value| value.split(',').all(|part| ["log", "trace", "activity"].contains(&part.trim())),
    "'log,trace,activity'",
);
const QUERY_LEVEL: Kind = Kind::one_of(&["default", "info", "debug"], "'default', 'info' or 'debug'");
const MATCH: Kind = Kind::one_of(&["start", "all", "end"], "'start', 'all' or 'end'");
const REPLACE: Kind = Kind::one_of(&["no-replace", "none", "wspace", "tab"], "'no-replace', 'none', 'wspace' or 'tab'");
const TIMEOUT: Kind = Kind::range(1, 120, "seconds from 1 to 120");

const OPTIONS: &[Rule] = &[
    Rule::element("log_format", |scope, option| {
        if !is_multi_line(&option.text) {
            scope.check_text(option, &FORMAT, Rejected);
        }
    }),
    Rule::text("location"),
    Rule::text("command"),
    Rule::strict("frequency", &FREQUENCY),
    Rule::text("alias"),
    Rule::text("exclude"),
    Rule::element("only-future-events", |scope, option| {
        scope.check_text(option, &BOOL, Ignored);
        scope.check_attribute(option, "max-size", &MAX_SIZE, Ignored);
    }),
    Rule::element("reconnect_time", |scope, option| {
        // Agents ignore what is no number above 0, and reject a number without a unit.
        let digits = option.text.trim_start_matches(|character: char| character.is_ascii_digit());
        let is_zero = option.text[..option.text.len() - digits.len()].bytes().all(|digit| digit == b'0');
        scope.check_text(option, &RECONNECT_TIME, if is_zero { Ignored } else { Rejected });
    }),
    Rule::strict("age", &INTERVAL),
    Rule::strict("ignore_binaries", &BOOL),
    Rule::element("ignore", check_pattern),
    Rule::element("restrict", check_pattern),
    Rule::element("label", check_label),
    Rule::text("target"),
    Rule::element("out_format", |scope, option| scope.check_attribute_names(option, &["target"], Ignored)),
    Rule::element("query", check_query),
    Rule::element("multiline_regex", |scope, option| {
        scope.check_text(option, &REGEX, Rejected);
        scope.check_attribute_names(option, &["match", "replace", "timeout"], Ignored);
        scope.check_attribute(option, "match", &MATCH, Ignored);
        scope.check_attribute(option, "replace", &REPLACE, Ignored);
        scope.check_attribute(option, "timeout", &TIMEOUT, Ignored);
    }),
    Rule::element("filter", |scope, option| {
        if option.attribute("field").is_none_or(str::is_empty) {
            scope.report_option(option, Ignored, format_args!("agents drop the whole 'localfile': add field=\"...\""));
        }
        if !REGEX.accepts(&option.text) {
            let reason = REGEX.explain(&option.text);
            scope.report_option(option, Ignored, format_args!("agents drop the whole 'localfile': {reason}"));
        }
        scope.check_attribute(option, "ignore_if_missing", &BOOL, Ignored);
    }),
];

pub(super) fn check(scope: &mut Scope<'_>, section: &Element) {
    let mut section = section.clone();
    for option in &mut section.children {
        if let Some(name) = ANY_CASE.iter().find(|name| option.name.eq_ignore_ascii_case(name)) {
            (*name).clone_into(&mut option.name);
        }
    }
    check_options(scope, &section, OPTIONS, Some(Rejected));
    let Some(format) = section.last("log_format").map(|option| option.text.as_str()) else {
        return scope.require(&section, "log_format");
    };
    match format {
        "command" | "full_command" => scope.require(&section, "command"),
        "journald" | "macos" => {
            if let Some(location) = section.last("location").filter(|location| location.text != format) {
                scope.report_option(location, Ignored, format_args!("write '{format}', which the log_format needs"));
            }
        }
        _ => scope.require(&section, "location"),
    }
    let multiline = section.last("multiline_regex");
    if format == "multi-line-regex" && multiline.is_none_or(|option| option.text.is_empty()) {
        scope.report(
            &section,
            Rejected,
            format_args!("the log_format 'multi-line-regex' needs the option 'multiline_regex'"),
        );
    }
    for (option, needed) in [("multiline_regex", "multi-line-regex"), ("filter", "journald")] {
        if let Some(option) = section.last(option).filter(|_| format != needed) {
            scope.report_option(option, Ignored, format_args!("agents use this only with the log_format '{needed}'"));
        }
    }
}

fn check_pattern(scope: &mut Scope<'_>, option: &Element) {
    match option.attributes.first() {
        Some((name, _)) if name != "type" => {
            let name = quoted(name);
            scope.report_option(
                option,
                Rejected,
                format_args!("the first attribute is {name}: only 'type' is allowed"),
            );
        }
        _ => scope.check_attribute(option, "type", &PATTERN_TYPE, Ignored),
    }
    if !matches!(option.attribute("type"), Some("osregex" | "osmatch")) {
        scope.check_text(option, &REGEX, Rejected);
    }
}

fn check_label(scope: &mut Scope<'_>, option: &Element) {
    match option.attribute("key") {
        None | Some("") => scope.report_option(option, Rejected, format_args!("the label has no key: add key=\"...\"")),
        Some(key) if key.starts_with('_') => {
            let key = quoted(key);
            scope.report_option(option, Crash, format_args!("the key {key} begins with '_': use another first letter"));
        }
        Some(_) => {}
    }
}

fn check_query(scope: &mut Scope<'_>, option: &Element) {
    scope.check_attribute(option, "type", &QUERY_TYPE, Ignored);
    scope.check_attribute(option, "level", &QUERY_LEVEL, Ignored);
    if !option.children.is_empty() {
        scope.report_option(
            option,
            Ignored,
            format_args!("agents ignore elements in a query: write '\\<' for each '<'"),
        );
    }
}

/// Returns whether the value is `multi-line: N` with a number above 0. Agents ignore text after the number.
fn is_multi_line(value: &str) -> bool {
    let number = value.strip_prefix("multi-line").and_then(|rest| rest.trim_start().strip_prefix(':'));
    let digits = number.map(|rest| rest.trim_start().bytes().take_while(u8::is_ascii_digit));
    digits.is_some_and(|mut digits| digits.any(|digit| digit != b'0'))
}

/// Returns whether the value is a number with a unit, up to 2 GB.
fn is_max_size(value: &str) -> bool {
    let Some(unit) = value.chars().last() else { return false };
    let number = value[..value.len() - unit.len_utf8()].parse::<u64>().unwrap_or_default();
    let bits = match unit.to_ascii_uppercase() {
        'K' => 10,
        'M' => 20,
        'G' => 30,
        _ => return false,
    };
    (1..=2 << (30 - bits)).contains(&number)
}
