//! Rewrites a rule so that Wazuh 4.14.7 selects the logins that muster selects. The result means the same in muster.

use serde_json::{Map, Value, json};

use super::is_readable_rule;

/// Returns the rule for a Wazuh manager, or `None` for an invalid rule, which never matches in muster.
pub fn for_wazuh(rule: &Map<String, Value>) -> Option<Value> {
    is_readable_rule(rule).then(|| condition(&Value::Object(rule.clone())))
}

/// Joins several operators with `AND`, because Wazuh accepts a login that matches one of them.
fn condition(rule: &Value) -> Value {
    let part = |(operator, operand): (&String, &Value)| {
        let operand = match (operator.as_str(), operand) {
            ("AND" | "OR", Value::Array(rules)) => rules.iter().map(condition).collect(),
            ("NOT", rule) => condition(rule),
            (_, fields) => with_whole_patterns(fields),
        };
        json!({ operator: operand })
    };
    match <[Value; 1]>::try_from(Vec::from_iter(rule.as_object().into_iter().flatten().map(part))) {
        Ok([only]) => only,
        Err(parts) => json!({ "AND": parts }),
    }
}

fn with_whole_patterns(value: &Value) -> Value {
    match value {
        Value::String(text) => Value::String(whole_pattern(text)),
        Value::Array(items) => items.iter().map(with_whole_patterns).collect(),
        Value::Object(fields) => {
            Value::Object(fields.iter().map(|(key, value)| (whole_pattern(key), with_whole_patterns(value))).collect())
        }
        plain => plain.clone(),
    }
}

/// Wazuh drops the last character of a pattern, and then accepts a prefix. So the pattern needs its anchor twice.
fn whole_pattern(text: &str) -> String {
    let pattern = text.strip_prefix("r'").and_then(|rest| rest.strip_suffix('\''));
    pattern.map_or_else(|| text.to_owned(), |pattern| format!("r'(?:{pattern})$$'"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::role_rule::WazuhComparison;
    use crate::role_rule::tests::meets;

    /// Returns whether Wazuh gives the role to a login.
    fn meets_in_wazuh(rule: &Value, context: &Value) -> bool {
        let replacement = WazuhComparison::of(rule.as_object().unwrap()).replacement;
        meets(replacement.unwrap_or_else(|| rule.clone()), context.clone())
    }

    #[test]
    fn wazuh_selects_no_further_login() {
        let rule = json!({ "MATCH": { "user": "r'adm|root'" }, "FIND": { "team": "blue" } });
        let written = for_wazuh(rule.as_object().unwrap()).unwrap();
        for (user, team, expected) in [("adm", "blue", true), ("admirer", "blue", false), ("root", "red", false)] {
            let context = json!({ "user": user, "team": team });
            assert!(meets_in_wazuh(&rule, &context), "{context}");
            assert_eq!(meets_in_wazuh(&written, &context), expected, "{context}");
            assert_eq!(meets(written.clone(), context), expected);
        }
        assert_eq!(for_wazuh(json!({ "OTHER": {} }).as_object().unwrap()), None);
    }
}
