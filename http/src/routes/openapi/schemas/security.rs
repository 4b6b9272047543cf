//! Schemas of users, permissions and tokens.

use serde_json::{Value, json};

/// Returns the schemas by name.
pub(super) fn schemas() -> Value {
    json!({
        "RenewedToken": {"token": "text", "index": "number"},
        "OwnSecurityConfiguration": {"strict_permissions": "flag", "index": "number"},
    })
}
