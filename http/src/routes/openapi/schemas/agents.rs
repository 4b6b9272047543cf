//! Schemas of agents, enrollment tokens, tasks and retention policies.

use serde_json::{Value, json};

use super::commands::delivery;

/// Returns the schemas by name.
pub(super) fn schemas() -> Value {
    json!({
        "RetentionPolicies": {"policies": ["RetentionPolicy"], "next_check": "moment or null", "index": "number"},
        "RetentionPolicy": {
            "group": "text or null",
            "disconnected_for": "text or null",
            "never_connected_for": "text or null",
            "max_percent": "number",
            "paused_since": "moment or null",
            "due": "number",
            "due_within_7_days": "number",
        },
        "RetentionPreview": {
            "policy": "RetentionPolicy",
            "agents": [{"id": "text", "name": "text", "status": "text", "due_at": "moment"}],
            "waits_until": "moment or null",
            "total": "number",
            "index": "number",
        },
        "AgentHistory": {
            "agent": "text",
            "history": [{
                "index": "number",
                "at": "moment",
                "status": "text",
                "node": "text or null",
                "epoch": "number",
                "reason?": "text",
            }],
            "complete": "flag",
            "key_conflict?": {"since": "moment", "last_refused_at": "moment", "refused_peer": "text"},
            "refused_files?": {"part": "text", "sum": "text"},
            "own_name?": "text",
            "may_enroll_until?": "moment",
            "index": "number",
        },
        "AgentDeliveries": {
            "agent": "text",
            "deliveries": [delivery(json!({
                "command": "number",
                "kind": "restart|reconnect|active_response|upgrade",
                "issuer": "text or null",
                "issued_at": "moment",
            }))],
            "total": "number",
            "index": "number",
        },
    })
}
