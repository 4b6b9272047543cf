//! Tests with the vectors in `tests/vectors/agent-protocol-5.json` (`docs/internals/agent-protocol-5.md`, section 8).

mod authentication;
mod bodies;
mod exchanges;

use serde_json::Value;

/// The clock of the node in all vectors, in Unix seconds.
const NOW: u64 = 1_800_000_000;

fn vectors() -> Value {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/agent-protocol-5.json");
    serde_json::from_slice(&std::fs::read(file).expect("the vectors are part of the crate")).unwrap()
}

/// Returns the items of a list. It must not be empty.
fn items(list: &Value) -> &[Value] {
    let items = list.as_array().unwrap_or_else(|| panic!("no list: {list}"));
    assert!(!items.is_empty());
    items
}

fn text<'a>(vector: &'a Value, key: &str) -> &'a str {
    vector[key].as_str().unwrap_or_else(|| panic!("{key} of {vector}"))
}

fn unhex(digits: &str) -> Vec<u8> {
    hex::decode(digits).unwrap()
}

#[test]
fn every_section_of_the_vector_file_is_tested() {
    let vectors = vectors();
    let parts: Vec<_> = vectors.as_object().unwrap().keys().map(String::as_str).collect();
    let descriptions = ["title", "spec", "notes"];
    let tested = [
        "constants",
        "agent",
        "agent_bearer",
        "enroll_bearer",
        "enrollment_token_text",
        "registered_address",
        "settings_hash",
        "group_config",
        "exchanges",
        "auth_errors",
        "tasks",
        "event_batch",
        "event_batch_refused",
        "zstd_bodies",
        "agent_reaction",
        "upgrade_from_4",
    ];
    let unknown: Vec<_> = parts.iter().filter(|part| !descriptions.contains(part) && !tested.contains(part)).collect();
    assert!(unknown.is_empty() && parts.len() == descriptions.len() + tested.len(), "{parts:?}");
}
