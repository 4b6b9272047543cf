//! Schemas of groups and their files.

use serde_json::{Value, json};

/// Returns the schemas by name.
pub(super) fn schemas() -> Value {
    json!({
        "ConfigurationFindings": {
            "accepted": "flag",
            "findings": [{
                "line": "number",
                "option?": "text",
                "message": "text",
                "effect": "text",
                "is_fatal": "flag",
            }],
            "index": "number",
        },
        "GroupChanges": {
            "changes": [{
                "index": "number",
                "at": "moment",
                "user?": "text",
                "files": ["text"],
                "agents": "number",
                "joined": ["text"],
                "left": ["text"],
                "undoable": "flag",
            }],
            "total": "number",
            "index": "number",
        },
    })
}
