//! Formats of parameter values (`docs/internals/wazuh-api.md`, section 1.4). A format applies to the whole value.

use muster_api::query;
pub(crate) use muster_api::{timeframe, timeframe_with_unit};
use serde_json::{Value, json};

use crate::openapi::schema::{flag, like, number, text};

/// Format of a parameter value.
#[derive(Clone, Copy)]
pub(crate) struct Format {
    /// Name in error messages.
    pub(crate) name: &'static str,
    /// Returns whether a value has this format.
    pub(crate) accepts: fn(&str) -> bool,
    /// Returns the JSON schema.
    pub(crate) schema: fn() -> Value,
}

/// Any text.
pub(crate) const ANY: Format = Format { name: "text", accepts: |_| true, schema: text };

/// At least three digits.
pub(crate) const AGENT_ID: Format = Format {
    name: "agent id (at least 3 digits, such as 001)",
    accepts: is_agent_id,
    schema: || like(query::AGENT_ID, "001"),
};

/// An agent id, or `all`.
pub(crate) const AGENT_ID_OR_ALL: Format = Format {
    name: "agent id (at least 3 digits, such as 001) or 'all'",
    accepts: |text| text == "all" || is_agent_id(text),
    schema: || like("^(all|[0-9]{3,})$", "001"),
};

/// Names of agents and nodes.
pub(crate) const NAMES: Format = Format {
    name: "name (letters, digits and _ . % -)",
    accepts: |text| text.bytes().all(is_name_byte),
    schema: || like(query::NAME, "node01"),
};

/// Group name.
pub(crate) const GROUP_NAME: Format = Format {
    name: "group name (letters, digits and . _ -, but not 'all')",
    accepts: |text| text != "all" && is_group(text),
    schema: || like(query::GROUP_NAME, "default"),
};

/// Group name, or `all`.
pub(crate) const GROUP_NAME_OR_ALL: Format = Format {
    name: "group name (letters, digits and . _ -) or 'all'",
    accepts: is_group,
    schema: || like(r"^(?!\.{1,2}$)[A-Za-z0-9._-]+$", "default"),
};

/// Letters, digits, `_`, white space and `, - . + :`.
pub(crate) const ALPHANUMERIC: Format = Format {
    name: "text of letters, digits, spaces and , - . + : _",
    accepts: |text| text.chars().all(|c| is_word(c) || ",-.+:".contains(c)),
    schema: || json!({"type": "string", "pattern": r"^[\w\s,.+:-]+$"}),
};

/// Letters, digits, `_`, white space and most punctuation.
pub(crate) const SYMBOLS: Format = Format {
    name: "text of letters, digits and punctuation",
    accepts: |text| text.chars().all(|c| is_word(c) || ",*<>!-.+:/()[]'\"\\|=~#".contains(c)),
    schema: text,
};

/// Search text.
pub(crate) const SEARCH: Format = Format {
    name: "search text, without ; | & ^ * >",
    accepts: |text| !text.contains([';', '|', '&', '^', '*', '>']),
    schema: || like("^[^;|&^*>]+$", "web"),
};

/// Fields to sort by.
pub(crate) const SORT: Format = Format {
    name: "list of fields to sort by, such as -name or id,name",
    accepts: |text| text.chars().all(|c| is_word(c) || "-,+.".contains(c)),
    schema: || like(r"^[\w\s,.+-]+$", "-name"),
};

/// Field names.
pub(crate) const FIELD: Format = Format {
    name: "field name, such as id or os.name",
    accepts: |text| text.bytes().all(is_name_byte),
    schema: || like(query::NAME, "name"),
};

/// Duration: digits and an optional unit, `d`, `h`, `m` or `s`. Default unit: seconds.
pub(crate) const TIMEFRAME: Format = Format {
    name: "duration (digits and one of the units d, h, m and s, such as 7d)",
    accepts: |text| timeframe(text).is_some(),
    schema: || like(query::DURATION, "7d"),
};

/// Digits only.
pub(crate) const NUMBER: Format = Format {
    name: "number",
    accepts: |text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()),
    schema: || number(0..),
};

/// Digits only, or `all`.
pub(crate) const NUMBER_OR_ALL: Format = Format {
    name: "number or 'all'",
    accepts: |text| text == "all" || (NUMBER.accepts)(text),
    schema: || like("^(all|[0-9]{1,18})$", "100"),
};

/// Version of three numbers, as agents and managers write it.
pub(crate) const VERSION: Format = Format {
    name: "version such as v4.14.9",
    accepts: is_version,
    schema: || like(r"^([Ww][Aa][Zz][Uu][Hh] )?[Vv]?[0-9]+\.[0-9]+\.[0-9]+$", "4.14.9"),
};

/// Path of an upgrade package.
pub(crate) const PACKAGE: Format = Format {
    name: "path of a .wpk file",
    accepts: is_package,
    schema: || like(r"^/?((?!\.\.?/)[^/]+/)*[^/]+\.wpk$", "/var/ossec/var/upgrade/agent.wpk"),
};

/// `true` or `false`. `True` and `False` are accepted too.
pub(crate) const BOOLEAN: Format =
    Format { name: "boolean (true or false)", accepts: |text| boolean(text).is_some(), schema: flag };

/// Parses a [`BOOLEAN`].
pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text {
        "true" | "True" => Some(true),
        "false" | "False" => Some(false),
        _ => None,
    }
}

fn is_version(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let text = text.strip_prefix("wazuh ").unwrap_or(&text);
    let numbers: Vec<&str> = text.strip_prefix('v').unwrap_or(text).split('.').collect();
    numbers.len() == 3 && numbers.iter().all(|number| (NUMBER.accepts)(number))
}

fn is_package(text: &str) -> bool {
    let stem = text.strip_suffix(".wpk").unwrap_or_default();
    !stem.is_empty() && !stem.ends_with('/') && !text.split('/').any(|part| part == "..")
}

fn is_agent_id(text: &str) -> bool {
    text.len() >= 3 && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_.%-".contains(&byte)
}

fn is_group(text: &str) -> bool {
    ![".", ".."].contains(&text) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c.is_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openapi::schema::example;

    /// The JSON schema must accept the same values as the parser.
    fn check(format: Format, good: &[&str], bad: &[&str]) {
        let schema = (format.schema)();
        let is_documented = |text: &str| jsonschema::is_valid(&schema, &text.into());
        let is_text = schema["type"] == "string";
        // In regular expressions of JSON Schema, letters are ASCII letters.
        let has_words = |text: &str| is_text && text.is_ascii();
        for text in good {
            assert!((format.accepts)(text), "{} refuses {text:?}", format.name);
            assert!(!has_words(text) || is_documented(text), "{}: {schema} refuses {text:?}", format.name);
        }
        for text in bad {
            assert!(!(format.accepts)(text), "{} takes {text:?}", format.name);
            assert!(!is_text || schema["pattern"].is_null() || !is_documented(text), "{schema} takes {text:?}");
        }
        assert!((format.accepts)(&example(&schema)), "{}: {schema}", format.name);
    }

    #[test]
    fn formats_match_as_documented() {
        check(AGENT_ID, &["000", "001", "1234", "99999999999"], &["1", "01", "all", "00a", "-01", "0 1"]);
        check(AGENT_ID_OR_ALL, &["all", "001"], &["ALL", "1"]);
        check(NAMES, &["web-1.x_%"], &["a b", "é", "a/b"]);
        check(GROUP_NAME, &["g1", "-g", "a.b_c"], &["all", ".", "..", "a b", "a/b", "ä"]);
        check(GROUP_NAME_OR_ALL, &["all", "g"], &["..", "a,b"]);
        check(ALPHANUMERIC, &["Wazuh v4.9.0", "é", "a,b-c.d+e:f"], &["10.0.0.0/8", "a*"]);
        check(SYMBOLS, &["10.0.0.0/8", "any", "2001:db8::1"], &["a;b", "a&b"]);
        check(SEARCH, &["web", "-web", "a b", "é"], &["a;b", "a|b", "a&b", "a^b", "a*b", "a>b"]);
        check(SORT, &["+name", "-os.version,id", " name"], &["a/b", "a;b"]);
        check(TIMEFRAME, &["0s", "7d", "10", "99999999999999999999h"], &["d", "1w", "1d12h", "-1", "1.5h", "é"]);
        check(NUMBER_OR_ALL, &["0", "100", "all"], &["ALL", "-1", "1.0", ""]);
        check(VERSION, &["4.14.9", "v4.14.9", "WAZUH v4.14.9"], &["4.14", "v4.14.9-rc1", "4..9", "wazuh-4.1.2", "é"]);
        check(PACKAGE, &["/var/ossec/var/upgrade/a.wpk", "a.wpk"], &["/a.deb", "/x/../a.wpk", "/x/.wpk", ".wpk"]);
        check(BOOLEAN, &["true", "false", "True"], &["1", "TRUE", "yes"]);
    }

    #[test]
    fn durations_are_seconds_and_saturate() {
        assert_eq!(timeframe("7d"), Some(604_800));
        assert_eq!(timeframe("10"), Some(10));
        assert_eq!(timeframe("99999999999999999999d"), Some(u64::MAX));
        assert_eq!((timeframe_with_unit("10s"), timeframe_with_unit("10")), (Some(10), None));
    }
}
