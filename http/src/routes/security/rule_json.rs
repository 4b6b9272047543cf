//! Stored text of the conditions of a rule. The conditions are evaluated at each login.

use muster_control::{InvalidText, RuleText};
use serde_json::{Map, Value};

/// Returns the rule as text with sorted keys, so that equal rules are equal texts.
///
/// # Errors
/// If the text is too long.
pub(crate) fn rule_text(rule: Map<String, Value>) -> Result<RuleText, InvalidText> {
    let mut rule = Value::Object(rule);
    rule.sort_all_objects();
    rule.to_string().parse()
}
