//! Finds the parts of a rule that select other logins than in Wazuh 4.14.7, and a rule with Wazuh's result.
//!
//! `tests/tests/real_wazuh/role_mappings.rs` checks both against the logins of a real manager.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::{Map, Value, json};

use super::field_match::Lists;
use super::is_readable_rule;

/// Reason why a rule can select other logins than in Wazuh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// muster cannot read the rule.
    Invalid,
    /// One object has several operators.
    SeveralKeys,
    /// A pattern depends on how much of the value it must match.
    Pattern,
    /// A list can match a claim that is no list.
    ShortList,
    /// A value that is no text can match an element of a list.
    InsideList,
    /// Wazuh counts matches, and does not check which condition they belong to.
    CountedMatches,
    /// The rule compares a claim with `null`.
    Null,
}

impl Difference {
    /// Returns whether a replacement removes the difference. The others depend on the form of the claim.
    pub fn has_replacement(self) -> bool {
        matches!(self, Self::Invalid | Self::SeveralKeys | Self::Pattern)
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Invalid => {
                "The rule is invalid in muster. It gives no role, and logins are refused if its role denies an action."
            }
            Self::SeveralKeys => "All operators of an object must match. In Wazuh, one is enough.",
            Self::Pattern => {
                "A pattern must match the whole value. Wazuh drops its last character, and then accepts a prefix. \
                 If you meant the whole value, keep the pattern."
            }
            Self::ShortList => {
                "A list with at most one element also matches a single value, and an empty list matches any value. \
                 If the claim is not always a list, check who gets the role."
            }
            Self::InsideList => {
                "A number, boolean or object also matches an element of a list. If the claim can be a list, check who \
                 gets the role."
            }
            Self::CountedMatches => {
                "Each condition needs its own match. Wazuh only counts the matches, so check who gets the role."
            }
            Self::Null => "null matches a claim that is null. In Wazuh it never matches, so check who gets the role.",
        })
    }
}

/// How a rule differs between muster and Wazuh.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WazuhComparison {
    /// Empty if the rule selects the same logins.
    pub differences: BTreeSet<Difference>,
    /// The rule without the differences that [have a replacement](Difference::has_replacement), if it can be written.
    pub replacement: Option<Value>,
}

impl WazuhComparison {
    /// Differences that depend only on the claims of a login, and so apply to every rule.
    pub const ALL_RULES: &str = "In all role mappings, a repeated value in a claim counts once, null and nested lists are \
         ordinary values, true is not 1, .* ends at a line break, and FIND searches below the eighth level. Wazuh \
         differs for such claims.";

    /// Compares a rule.
    pub fn of(rule: &Map<String, Value>) -> Self {
        let mut comparison = Self::default();
        if !is_readable_rule(rule) {
            comparison.differences.insert(Difference::Invalid);
        }
        let translated = comparison.translate_rule(rule);
        comparison.replacement =
            translated.filter(|new| new.as_object().is_some_and(|new| new != rule && is_readable_rule(new)));
        comparison
    }

    /// Returns the rule that has Wazuh's result. Like the other translations, it visits all parts even if one has no
    /// translation, to find all differences.
    fn translate_rule(&mut self, rule: &Map<String, Value>) -> Option<Value> {
        let mut parts = all(rule.iter().map(|(operator, operand)| self.translate_operator(operator, operand)));
        if rule.len() <= 1 {
            return parts.as_mut()?.pop();
        }
        self.differences.insert(Difference::SeveralKeys);
        // Wazuh ignores the operators after `NOT`, and the order of the keys is not stored.
        parts.filter(|_| !rule.contains_key("NOT")).map(|parts| json!({ "OR": parts }))
    }

    fn translate_operator(&mut self, operator: &str, operand: &Value) -> Option<Value> {
        match (operator, operand) {
            ("AND" | "OR" | "NOT", Value::Array(rules)) => {
                let rules = all(rules.iter().map(|rule| self.translate_rule(rule.as_object()?)))?;
                Some(if operator == "NOT" { json!({ "NOT": { "AND": rules } }) } else { json!({ operator: rules }) })
            }
            ("OR", Value::Object(rule)) => self.translate_rule(rule),
            ("AND" | "NOT", Value::Object(rule)) => {
                // With several keys, Wazuh's `AND` never matches, and its `NOT` always does.
                let rule = self.translate_rule(rule).filter(|_| rule.len() == 1)?;
                Some(if operator == "NOT" { json!({ "NOT": rule }) } else { rule })
            }
            ("MATCH" | "FIND" | "MATCH$" | "FIND$", Value::Object(fields)) => {
                let lists = if operator.ends_with('$') { Lists::Equal } else { Lists::Contain };
                Some(json!({ operator: self.translate_fields(fields, lists)? }))
            }
            _ => None,
        }
    }

    fn translate_fields(&mut self, fields: &Map<String, Value>, lists: Lists) -> Option<Value> {
        let translated = all(fields.iter().map(|(key, value)| {
            self.add_if(is_pattern(key), Difference::CountedMatches);
            self.translate_text(key).zip(self.translate_value(value, lists))
        }))?;
        let translated: Map<String, Value> = translated.into_iter().collect();
        (translated.len() == fields.len()).then_some(Value::Object(translated))
    }

    fn translate_value(&mut self, value: &Value, lists: Lists) -> Option<Value> {
        let is_element = !matches!(value, Value::String(_) | Value::Array(_) | Value::Null);
        self.add_if(is_element && lists == Lists::Contain, Difference::InsideList);
        self.add_if(value.is_null(), Difference::Null);
        match value {
            Value::String(text) => self.translate_text(text).map(Value::String),
            Value::Object(fields) => self.translate_fields(fields, lists),
            Value::Array(items) => self.translate_list(items, lists),
            plain => Some(plain.clone()),
        }
    }

    fn translate_list(&mut self, items: &[Value], lists: Lists) -> Option<Value> {
        let distinct: BTreeSet<String> = items.iter().map(Value::to_string).collect();
        let has_pattern = items.iter().filter_map(Value::as_str).any(is_pattern);
        self.add_if(items.len() <= 1 && lists == Lists::Contain, Difference::ShortList);
        self.add_if(items.len() > 1 && (has_pattern || distinct.len() < items.len()), Difference::CountedMatches);
        self.add_if(items.iter().any(|item| item.is_object() || item.is_array()), Difference::InsideList);
        let translated = items.iter().map(|item| match item {
            Value::String(text) => self.translate_text(text).map(Value::String),
            other => Some(other.clone()),
        });
        all(translated).map(Value::Array)
    }

    fn translate_text(&mut self, text: &str) -> Option<String> {
        let Some(pattern) = text.strip_prefix("r'") else { return Some(text.to_owned()) };
        let pattern = pattern.strip_suffix('\'')?;
        let prefix = pattern.char_indices().last().map_or("", |(last, _)| &pattern[..last]);
        // Wazuh takes a pattern that has become invalid as plain text, which no claim equals.
        let is_valid = json!({ "MATCH": { "key": format!("r'{prefix}'") } }).as_object().is_some_and(is_readable_rule);
        let whole = is_valid.then(|| with_any_rest(prefix));
        if whole.as_deref().is_some_and(|whole| whole == pattern || Some(whole) == pattern.strip_suffix('$')) {
            return Some(text.to_owned());
        }
        self.differences.insert(Difference::Pattern);
        // Wazuh drops only the `$`, so the replacement means the same in both.
        whole.map(|whole| format!("r'{whole}$'"))
    }

    fn add_if(&mut self, applies: bool, difference: Difference) {
        self.differences.extend(applies.then_some(difference));
    }
}

/// Collects the values if all are present. Unlike `collect`, it does not stop at the first missing value.
fn all<T>(values: impl Iterator<Item = Option<T>>) -> Option<Vec<T>> {
    let values: Vec<Option<T>> = values.collect();
    values.into_iter().collect()
}

fn is_pattern(text: &str) -> bool {
    text.starts_with("r'")
}

/// Returns a pattern for the whole values that start with a match of `prefix`.
fn with_any_rest(prefix: &str) -> String {
    let ends_with = |end: &str| {
        prefix.strip_suffix(end).is_some_and(|rest| rest.chars().rev().take_while(|c| *c == '\\').count() % 2 == 0)
    };
    if has_alternatives(prefix) {
        format!("(?:{prefix}).*")
    } else if ends_with(".*") || ends_with(".+") {
        prefix.to_owned()
    } else if ends_with(".") {
        format!("{prefix}+")
    } else {
        format!("{prefix}.*")
    }
}

/// Returns whether a valid pattern has a `|` outside all groups and character classes.
fn has_alternatives(pattern: &str) -> bool {
    let (mut groups, mut classes, mut characters) = (0_usize, 0_usize, pattern.chars());
    while let Some(character) = characters.next() {
        match character {
            '\\' => drop(characters.next()),
            '[' => classes += 1,
            ']' => classes = classes.saturating_sub(1),
            '(' if classes == 0 => groups += 1,
            ')' if classes == 0 => groups = groups.saturating_sub(1),
            '|' if classes == 0 && groups == 0 => return true,
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::Difference::{CountedMatches, InsideList, Invalid, Null, Pattern, SeveralKeys, ShortList};
    use super::*;
    use crate::role_rule::tests::meets;

    fn compare(rule: &Value) -> WazuhComparison {
        WazuhComparison::of(rule.as_object().unwrap())
    }

    #[test]
    fn rule_has_the_result_of_wazuh_or_is_named() {
        let cases: Vec<Value> = serde_json::from_str(include_str!("wazuh_results.json")).unwrap();
        let named =
            [None, None, None, None, Some(SeveralKeys), Some(ShortList), Some(Pattern), Some(Pattern), Some(Pattern)];
        assert_eq!(cases.len(), named.len());
        for (case, named) in cases.iter().zip(named) {
            let WazuhComparison { differences, replacement } = compare(&case["rule"]);
            assert_eq!(differences, BTreeSet::from_iter(named), "{case}");
            assert_eq!(replacement.is_some(), named.is_some_and(Difference::has_replacement), "{case}");
            let is_equal = |rule: Value| case["wazuh"] == meets(rule, case["context"].clone());
            assert_eq!(is_equal(case["rule"].clone()), named.is_none(), "{case}");
            assert!(replacement.is_none_or(is_equal), "{case}");
        }
    }

    #[test]
    fn pattern_is_replaced_by_its_prefix_and_any_rest() {
        for (pattern, is_different, replacement) in [
            ("^wazuh-.*$", false, None),
            ("^(a|b).+", false, None),
            ("wazuh-.*", true, Some("wazuh-.+$")),
            ("^admin$", true, Some("^admin.*$")),
            ("a|b.*$", true, Some("(?:a|b.*).*$")),
            (r"a\.*$", true, Some(r"a\.*.*$")),
            ("bü", true, Some("b.*$")),
            ("(a|b)", true, None),
            (r"a\d", true, None),
        ] {
            let rule = |pattern: &str| json!({"FIND": {"groups": format!("r'{pattern}'")}});
            let differences = is_different.then_some(Pattern).into_iter().collect();
            assert_eq!(compare(&rule(pattern)), WazuhComparison { differences, replacement: replacement.map(rule) });
            assert!(replacement.is_none_or(|new| compare(&rule(new)).differences.is_empty()), "{pattern}");
        }
    }

    #[test]
    fn each_difference_is_found_at_any_depth() {
        let (ann, bob) = (json!({"MATCH": {"name": "ann"}}), json!({"MATCH": {"name": "bob"}}));
        for (rule, difference, replacement) in [
            (json!({"NOT": [ann, bob]}), Invalid, Some(json!({"NOT": {"AND": [ann, bob]}}))),
            (json!({"MATCH": {"name": "r'ann"}}), Invalid, None),
            (json!({"NOT": ann, "OR": [bob]}), SeveralKeys, None),
            (json!({"MATCH": {"office": 20}}), InsideList, None),
            (json!({"MATCH$": {"groups": ["r'a.+'", "b"]}}), CountedMatches, None),
            (json!({"MATCH$": {"r'a.+'": "b"}}), CountedMatches, None),
            (json!({"FIND$": {"team": {"lead": null}}}), Null, None),
        ] {
            let within = |rule: Value| json!({"AND": [ann, rule]});
            let expected = WazuhComparison { differences: [difference].into(), replacement: replacement.map(within) };
            assert_eq!(compare(&within(rule)), expected);
        }
    }
}
