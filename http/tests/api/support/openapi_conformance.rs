//! Compares every request and response of the tests with the OpenAPI document.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex};

use jsonschema::Validator;
use reqwest::{Method, Request};
use serde_json::{Map, Value, json};

use crate::support::server::ApiResponse;

/// The OpenAPI document. Deriving it in each test process would be slow, so the first one stores it beside the program.
pub(crate) static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let program = std::env::current_exe().unwrap();
    let cache = program.with_extension("openapi");
    let modified = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    let stored = (modified(&cache) > modified(&program)).then(|| fs::read(&cache).unwrap_or_default());
    // A file that another process is still writing does not parse.
    stored.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_else(|| {
        let document = muster_http::openapi_document();
        let _ = fs::write(&cache, &document); // without the file, tests are only slower
        serde_json::from_str(&document).unwrap()
    })
});

/// Returns the documented paths that match a path, with their operations by method. Paths with the fewest variables
/// come first.
pub(crate) fn paths_of(path: &str) -> Vec<(&'static str, &'static Value)> {
    let paths = DOCUMENT["paths"].as_object().unwrap().iter();
    let mut found: Vec<_> = paths.filter(|(known, _)| is_of(path, known)).map(|(known, on)| (&known[..], on)).collect();
    found.sort_by_key(|(known, _)| known.matches('{').count());
    found
}

fn is_of(path: &str, known: &str) -> bool {
    let takes_rest = known.ends_with("/{path}") || known.ends_with("/{rest}");
    let known: Vec<&str> = known.split('/').collect();
    let segments: Vec<&str> =
        if takes_rest { path.splitn(known.len(), '/').collect() } else { path.split('/').collect() };
    known.len() == segments.len()
        && known
            .iter()
            .zip(segments)
            .all(|(known, segment)| *known == segment || known.starts_with('{') && !segment.is_empty())
}

/// Checks that the document describes the response, and the body of a successful request.
#[track_caller]
pub(crate) fn check(request: &Request, response: &ApiResponse) {
    let (method, path) = (request.method(), request.url().path());
    // One slash at the end of the path has no effect.
    let path = path.strip_suffix('/').filter(|path| !path.is_empty()).unwrap_or(path);
    if *method == Method::HEAD {
        return;
    }
    let operations = paths_of(path);
    let method = method.as_str().to_lowercase();
    let Some(operation) = operations.iter().map(|(_, on)| &on[&method]).find(|operation| operation.is_object()) else {
        let expected = if operations.is_empty() { 404 } else { 405 };
        assert!([401, 404, 417, 429, expected].contains(&response.status.as_u16()), "{method} {path}: {response:?}");
        return;
    };
    let responses = &operation["responses"];
    if responses["default"].is_object() {
        return; // the upstream manager may have sent the response
    }
    let documented = resolved(&responses[response.status.as_str()]);
    assert!(documented.is_object(), "{method} {path}: this status is not documented: {response:?}");
    let media_type = response.header("content-type").and_then(|value| value.split(';').next()).unwrap_or_default();
    let content = &documented["content"][media_type];
    assert!(content.is_object(), "{method} {path}: this media type is not documented: {response:?}");
    if media_type.ends_with("json") {
        conforms(&content["schema"], &response.json(), &format!("response to {method} {path}"));
    }
    let known = |name: &str| operation["parameters"].as_array().unwrap().iter().any(|known| known["name"] == name);
    let unknown = request.url().query_pairs().map(|(name, _)| name).find(|name| !known(name));
    assert!(
        !response.status.is_success() || unknown.is_none(),
        "{method} {path} accepts the undocumented parameter {unknown:?}"
    );
    let sent = request.body().and_then(|body| body.as_bytes()).and_then(|body| serde_json::from_slice(body).ok());
    let body_schema = &operation["requestBody"]["content"]["application/json"]["schema"];
    if let (true, Some(sent), true) = (response.status.is_success(), sent, body_schema.is_object()) {
        conforms(body_schema, &sent, &format!("body of {method} {path}"));
    }
}

fn resolved(value: &'static Value) -> &'static Value {
    let pointer = value["$ref"].as_str().and_then(|reference| reference.strip_prefix('#'));
    pointer.map_or(value, |pointer| DOCUMENT.pointer(pointer).unwrap())
}

/// Adds the schemas of the document that a schema refers to, directly or through other schemas.
fn add_referenced_schemas(schema: &Value, found: &mut Map<String, Value>) {
    match schema {
        Value::Array(items) => items.iter().for_each(|item| add_referenced_schemas(item, found)),
        Value::Object(fields) => fields.values().for_each(|field| add_referenced_schemas(field, found)),
        Value::String(text) => {
            if let Some(name) = text.strip_prefix("#/components/schemas/")
                && !found.contains_key(name)
            {
                let referenced = DOCUMENT["components"]["schemas"].get(name).expect("the document has the schema");
                found.insert(name.to_owned(), referenced.clone());
                add_referenced_schemas(referenced, found);
            }
        }
        _ => {}
    }
}

#[track_caller]
fn conforms(schema: &Value, value: &Value, what: &str) {
    static KNOWN: Mutex<BTreeMap<String, Arc<Validator>>> = Mutex::new(BTreeMap::new());
    let validator = {
        let mut known = KNOWN.lock().unwrap();
        let validator = known.entry(schema.to_string()).or_insert_with(|| {
            // A validator with all schemas of the document takes much longer to build than most tests take to run.
            let mut referenced = Map::new();
            add_referenced_schemas(schema, &mut referenced);
            let schema = json!({"allOf": [schema], "components": {"schemas": referenced}});
            Arc::new(jsonschema::validator_for(&schema).unwrap())
        });
        Arc::clone(validator)
    };
    let errors: Vec<String> =
        validator.iter_errors(value).map(|error| format!("{}: {error}", error.instance_path())).collect();
    assert!(errors.is_empty(), "{what} does not match the document: {errors:#?}: {value}");
}
