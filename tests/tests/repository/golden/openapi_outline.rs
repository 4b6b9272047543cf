//! The golden outline of the OpenAPI document. It has all names, types, limits and permissions, but no prose. Parts that
//! repeat stand once under `shared`, with a checksum in their name. `tools/console-schema.py` reads it.

use serde_json::{Map, Value, json};

use super::assert_current;

/// Place of the item type in the response envelope of the Wazuh API.
const ITEMS: &str = "/properties/data/properties/affected_items/items";

/// Longest object that stays on one line.
const WIDTH: usize = 240;

/// Removes descriptions and examples. A field with such a name has a schema as its value, and stays.
fn remove_prose(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_prose),
        Value::Object(fields) => fields.retain(|name, value| {
            remove_prose(value);
            !(["description", "summary", "examples"].contains(&name.as_str())
                && (value.is_string() || value.is_array()))
        }),
        _ => {}
    }
}

/// Moves a part to `shared`, and returns its name there.
fn share(shared: &mut Map<String, Value>, name: &str, mut part: Value) -> Value {
    remove_prose(&mut part);
    let checksum = part.to_string().bytes().fold(0, |sum, byte| (sum * 257 + u32::from(byte)) % 65_521);
    let name = format!("{name}#{checksum:04x}");
    assert_eq!(*shared.entry(&name).or_insert_with(|| part.clone()), part, "two parts have the name {name}");
    name.into()
}

fn shorten(operation: &mut Map<String, Value>, shared: &mut Map<String, Value>) {
    let description = operation.get("description").and_then(Value::as_str).unwrap_or_default();
    let permissions =
        json!(description.split_once("Required permissions: ").and_then(|(_, rest)| rest.split('.').next()));
    for parameter in operation.get_mut("parameters").and_then(Value::as_array_mut).into_iter().flatten() {
        *parameter = share(shared, parameter["name"].as_str().unwrap(), parameter.clone());
    }
    let responses = std::mem::take(operation["responses"].as_object_mut().unwrap());
    let (errors, mut others): (Map<_, _>, _) = responses.into_iter().partition(|(_, it)| it["$ref"].is_string());
    for response in others.values_mut() {
        if let Some(headers) = response.get_mut("headers") {
            *headers = share(shared, "headers", headers.take());
        }
        if let Some(schema) = response.pointer_mut("/content/application~1json/schema")
            && let Some(items) = schema.pointer_mut(ITEMS).map(Value::take)
        {
            let envelope = share(shared, "envelope", schema.take());
            *schema = json!({"envelope": envelope, "items": items});
        }
    }
    operation["responses"] = others.into();
    let [id, tags, security] = ["operationId", "tags", "security"].map(|name| operation.remove(name));
    let errors = share(shared, "errors", errors.into());
    operation.insert("about".to_owned(), json!([id, tags, security, permissions, errors]));
}

/// Returns JSON in which only long objects have a line for each field.
fn text(value: &Value, indent: &str) -> String {
    let (line, inner) = (value.to_string(), format!("{indent} "));
    let Some(fields) = value.as_object().filter(|_| line.len() > WIDTH) else { return line };
    if let [(name, only)] = Vec::from_iter(fields)[..] {
        return format!("{{{}: {}}}", json!(name), text(only, indent));
    }
    let lines: Vec<_> =
        fields.iter().map(|(name, it)| format!("\n{inner}{}: {}", json!(name), text(it, &inner))).collect();
    format!("{{{}}}", lines.join(","))
}

#[test]
fn openapi_document_matches_the_golden_file() {
    let mut document: Value = serde_json::from_str(&muster_http::openapi_document()).unwrap();
    let mut shared = Map::new();
    for methods in document["paths"].as_object_mut().unwrap().values_mut() {
        for operation in methods.as_object_mut().unwrap().values_mut() {
            shorten(operation.as_object_mut().unwrap(), &mut shared);
        }
    }
    remove_prose(&mut document);
    document["shared"] = shared.into();
    assert_current("tests/golden/openapi.json", &(text(&document, "") + "\n"));
}
