//! Schemas of the objects in responses, in the notation of [`noted`]. In lists, optional fields are those that `select`
//! can leave out.

mod agents;
mod audit;
mod cluster;
mod commands;
mod groups;
mod imports;
mod ruleset;
mod security;

use serde_json::{Map, Value, json};

use crate::openapi::schema::noted;

/// Returns all schemas by name.
pub(crate) fn schemas() -> Map<String, Value> {
    let tables = [
        common(),
        agents::schemas(),
        groups::schemas(),
        cluster::schemas(),
        security::schemas(),
        audit::schemas(),
        commands::schemas(),
        imports::schemas(),
        ruleset::schemas(),
    ];
    let objects =
        tables.into_iter().filter_map(|table| if let Value::Object(table) = table { Some(table) } else { None });
    objects.flatten().map(|(name, notation)| (name, noted(&notation))).collect()
}

fn common() -> Value {
    json!({
        "Problem": {
            "type?": "text",
            "title": "text",
            "status?": "number",
            "detail": "text",
            "retry?": "no|later|unknown",
            "request_id?": "text",
            "remediation?": "text",
            "dapi_errors?": {"*": {"error": "text"}},
            "error?": "number",
        },
        "Verdict": {"status": "text"},
    })
}
