//! JSON schemas of parameters and responses (draft 2020-12, which OpenAPI 3.1 uses).

use std::ops::{Bound, RangeBounds};

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// Text that is not empty.
pub(crate) fn text() -> Value {
    json!({"type": "string", "minLength": 1})
}

/// Bytes. Without the format, generated clients cannot upload a file.
pub(crate) fn bytes() -> Value {
    json!({"type": "string", "format": "binary"})
}

/// Text that matches a regular expression, with an example.
pub(crate) fn like(pattern: &str, example: &str) -> Value {
    json!({"type": "string", "pattern": pattern, "examples": [example]})
}

/// Integer in a range.
pub(crate) fn number(range: impl RangeBounds<u64>) -> Value {
    let mut schema = json!({"type": "integer"});
    for (name, bound) in [("minimum", range.start_bound()), ("maximum", range.end_bound())] {
        if let Bound::Included(number) = bound {
            schema[name] = (*number).into();
        }
    }
    schema
}

/// Boolean.
pub(crate) fn flag() -> Value {
    json!({"type": "boolean"})
}

/// One of these keywords.
pub(crate) fn words<'a>(words: impl IntoIterator<Item = &'a str>) -> Value {
    json!({"type": "string", "enum": words.into_iter().collect::<Vec<_>>()})
}

/// Returns the schema of a Rust type.
pub(crate) fn of<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.inline_subschemas = true;
        settings.meta_schema = None;
    });
    let mut schema =
        settings.with_transform(RecursiveTransform(list_keywords)).into_generator().into_root_schema_for::<T>();
    schema.remove("title"); // The title is the name of the Rust type.
    schema.to_value()
}

/// Returns a generator for the schemas of responses. It collects the named schemas of the document.
pub(crate) fn response_generator() -> SchemaGenerator {
    let settings = SchemaSettings::draft2020_12().for_serialize().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    settings
        .with_transform(RecursiveTransform(list_keywords))
        .with_transform(RecursiveTransform(describe_exactly))
        .into_generator()
}

/// Describes an enum of keywords by their list. If its variants have comments, the derived schema has one alternative for
/// each of them.
fn list_keywords(schema: &mut Schema) {
    let Some(Value::Array(variants)) = schema.get("oneOf") else { return };
    let keywords: Option<Vec<Value>> =
        variants.iter().map(|variant| variant.get("const").filter(|keyword| keyword.is_string()).cloned()).collect();
    let Some(keywords) = keywords else { return };
    schema.remove("oneOf");
    schema.insert("type".to_owned(), "string".into());
    schema.insert("enum".to_owned(), keywords.into());
}

/// Restricts a derived schema to what a node sends: no further fields, and no `null` in place of a missing field. Removes
/// what only Rust or a client needs: the widths of numbers, and defaults.
fn describe_exactly(schema: &mut Schema) {
    let Some(schema) = schema.as_object_mut() else { return };
    schema.remove("default");
    schema.remove("nullable"); // the enclosing object has used it
    // Both forms allow any item, but generators of clients know only the empty object.
    if let Some(items @ Value::Bool(true)) = schema.get_mut("items") {
        *items = json!({});
    }
    if schema.get("format").is_some_and(|format| format != "date-time") {
        schema.remove("format");
        schema.remove("maximum");
    }
    let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
    let optional = properties.iter_mut().filter(|(name, _)| !required.iter().any(|required| required == *name));
    optional.filter_map(|(_, property)| property.as_object_mut()).for_each(remove_null);
    // The variants of a flattened enum add fields.
    if !schema.contains_key("oneOf") && !schema.contains_key("anyOf") {
        schema.entry("additionalProperties").or_insert(false.into());
    }
}

/// Removes `null` from the values that a schema accepts, unless the field has the attribute
/// `schemars(extend("nullable" = true))`.
fn remove_null(schema: &mut Map<String, Value>) {
    if schema.remove("nullable").is_some() {
        return;
    }
    if let Some(Value::Array(keywords)) = schema.get_mut("enum") {
        keywords.retain(|keyword| !keyword.is_null());
    }
    if let Some([kind, null]) = schema.get("type").and_then(Value::as_array).map(Vec::as_slice)
        && null == "null"
    {
        schema.insert("type".to_owned(), kind.clone());
    }
    if let Some(Value::Array(variants)) = schema.get_mut("anyOf") {
        variants.retain(|variant| variant["type"] != "null");
        if let [Value::Object(only)] = variants.as_mut_slice() {
            let only = std::mem::take(only);
            schema.remove("anyOf");
            schema.extend(only);
        }
    }
}

/// Returns a valid value for the schema of a parameter, in the form that it has in a request.
pub(crate) fn example(schema: &Value) -> String {
    let candidates = [&schema["examples"][0], &schema["enum"][0], &schema["minimum"]];
    match candidates.into_iter().find(|value| !value.is_null()) {
        Some(Value::String(text)) => text.clone(),
        Some(value) => value.to_string(),
        None if schema["type"] == "boolean" => "true".to_owned(),
        None => "text".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_schema_has_exactly_the_fields_that_are_sent() {
        #[derive(serde::Serialize, JsonSchema)]
        struct Sample {
            null: Option<u8>,
            #[serde(skip_serializing_if = "Option::is_none")]
            missing: Option<String>,
        }
        let mut generator = response_generator();
        assert_eq!(generator.subschema_for::<Sample>(), json!({"$ref": "#/components/schemas/Sample"}));
        let properties = json!({"null": {"type": ["integer", "null"], "minimum": 0}, "missing": {"type": "string"}});
        let expected =
            json!({"type": "object", "properties": properties, "required": ["null"], "additionalProperties": false});
        assert_eq!(generator.take_definitions(true)["Sample"], expected);
    }

    #[test]
    fn an_enum_with_comments_is_a_list_of_keywords() {
        assert_eq!(of::<muster_api::wazuh::security::RbacMode>()["enum"], json!(["white", "black"]));
    }

    #[test]
    fn every_schema_of_a_parameter_has_an_example() {
        for (schema, expected) in [
            (like("^[0-9]{3,}$", "001"), "001"),
            (words(["a", "b"]), "a"),
            (number(1..=5), "1"),
            (flag(), "true"),
            (text(), "text"),
        ] {
            assert_eq!(example(&schema), expected);
        }
    }
}
