//! Schemas of rules, decoders and lists.

use serde_json::{Value, json};

/// Returns the schemas by name.
pub(super) fn schemas() -> Value {
    json!({
        "Ruleset": {
            "revision": "number",
            "on_trial": "number or null",
            "taken_over": ["decoders|lists|rules"],
            "files": [{"path": "text", "size": "number", "sha256": "text", "revision": "number"}],
            "hosts": [{
                "node": "text",
                "state": "loaded|loading|down|stopped|refused|failed",
                "revision": "number",
                "messages": ["text"],
            }],
        },
        "RulesetChange": {
            "change": "number",
            "state": "trying|accepted|refused",
            "host": "text or null",
            "reason": "text or null",
            "messages": ["text"],
        },
    })
}
