//! Generates the reference page for the `/v1` API from the OpenAPI document.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{assert_current, first_sentence, page};

const INTRODUCTION: &str = "\
The operations that muster adds to [the Wazuh API](wazuh-api.md). Each node serves all descriptions, value types, headers and
errors at `/docs` and `/openapi.json`. Paths start with `/v1`. `pretty` and `wait_for_complete` are left out. `?` marks an
optional field, and `[]` a list.";

/// Query parameters that almost all operations have.
const COMMON_PARAMETERS: [&str; 2] = ["pretty", "wait_for_complete"];

fn document() -> Value {
    serde_json::from_str(&muster_http::openapi_document()).unwrap()
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Writes schemas in a short notation, and collects the named types that they use.
struct Notation<'a> {
    schemas: &'a Value,
    /// Notation of each named type. It is empty for a type without fields.
    types: BTreeMap<String, String>,
}

impl Notation<'_> {
    /// Returns the notation of a schema. It is empty for strings, numbers and booleans.
    fn of(&mut self, schema: &Value) -> String {
        if let Some(reference) = schema["$ref"].as_str().filter(|_| schema["properties"].is_null()) {
            return self.named(reference);
        }
        if schema["items"].is_object() {
            return self.of(&schema["items"]) + "[]";
        }
        let mut parts = Vec::from_iter(schema["$ref"].as_str().map(|reference| self.named(reference)));
        parts.extend(items(&schema["allOf"]).map(|part| self.of(part)));
        let fields: Vec<_> = entries(&schema["properties"]).map(|(name, _)| self.field(schema, name)).collect();
        if !fields.is_empty() {
            parts.push(format!("{{{}}}", fields.join(", ")));
        } else if schema["additionalProperties"].is_object() {
            let value = self.of(&schema["additionalProperties"]);
            parts.push(if value.is_empty() { "map".to_owned() } else { format!("map of {value}") });
        }
        let variants = items(&schema["anyOf"]).chain(items(&schema["oneOf"]));
        let variants: Vec<_> = variants.map(|variant| self.of(variant)).filter(|text| !text.is_empty()).collect();
        parts.push(variants.join(" or "));
        parts.retain(|part| !part.is_empty());
        parts.join(" and ")
    }

    fn named(&mut self, reference: &str) -> String {
        let name = reference.rsplit('/').next().unwrap().to_owned();
        if !self.types.contains_key(&name) {
            self.types.insert(name.clone(), name.clone()); // ends the recursion of a type that contains itself
            let notation = self.of(&self.schemas[&name]);
            self.types.insert(name.clone(), notation);
        }
        if self.types[&name].is_empty() { String::new() } else { name }
    }

    fn field(&mut self, object: &Value, name: &str) -> String {
        let schema = &object["properties"][name];
        let mark = if items(&object["required"]).any(|required| required == name) { "" } else { "?" };
        let notation = schema.get("const").map_or_else(|| self.of(schema), ToString::to_string);
        let separator = if notation.is_empty() || notation == "[]" { "" } else { ": " };
        format!("{name}{mark}{separator}{notation}")
    }

    /// Returns the notation of a JSON body, or the media type of another body.
    fn body(&mut self, content: &Value) -> Vec<String> {
        let body = |(media_type, body): (&String, &Value)| match media_type.as_str() {
            "application/json" => self.of(&body["schema"]),
            "application/octet-stream" => "bytes".to_owned(),
            _ => media_type.clone(),
        };
        entries(content).map(body).filter(|text| !text.is_empty()).collect()
    }

    fn row(&mut self, method: &str, path: &str, operation: &Value) -> String {
        let query = items(&operation["parameters"]).filter(|parameter| parameter["in"] == "query");
        let names = query.map(|parameter| parameter["name"].as_str().unwrap());
        let mut input: Vec<_> = names.filter(|name| !COMMON_PARAMETERS.contains(name)).map(str::to_owned).collect();
        input.extend(self.body(&operation["requestBody"]["content"]).iter().map(|body| format!("body: {body}")));
        let successes = entries(&operation["responses"]).filter(|(status, _)| status.starts_with('2'));
        let output: BTreeSet<_> = successes.flat_map(|(_, response)| self.body(&response["content"])).collect();
        let summary = first_sentence(operation["summary"].as_str().unwrap());
        let (input, output) = (input.join(", "), Vec::from_iter(output).join(" or "));
        format!("| `{} {path}` | {summary} | {input} | {output} |", method.to_uppercase())
    }
}

fn reference(document: &Value) -> String {
    let mut notation = Notation { schemas: &document["components"]["schemas"], types: BTreeMap::new() };
    let head = "## Operations\n\n| operation | purpose | parameters | response |\n| --- | --- | --- | --- |";
    let mut lines = vec![page("API: /v1", INTRODUCTION), head.to_owned()];
    for (path, methods) in entries(&document["paths"]) {
        if let Some(path) = path.strip_prefix("/v1") {
            lines.extend(entries(methods).map(|(method, operation)| notation.row(method, path, operation)));
        }
    }
    lines.push(format!("\nEach event of `/watch` is a {}.", notation.named("WatchEvent")));
    lines.push("\n## Types\n\n```text".to_owned());
    let types = notation.types.iter().filter(|(_, fields)| !fields.is_empty());
    lines.extend(types.map(|(name, fields)| format!("{name} {fields}")));
    lines.join("\n") + "\n```\n"
}

#[test]
fn v1_reference_is_current() {
    assert_current("docs/reference/api-v1.md", &reference(&document()));
}
