//! Query parameters of the operations below `/v1`.
//!
//! A struct declares the parameters of an operation. Its JSON schema tells the client what to send, the node how to read
//! the texts, and the OpenAPI document what to show. A field is a text, a keyword, an unsigned number, a boolean, or a
//! list of texts or keywords. The node enforces keywords and ranges. The handler checks a text that has a pattern.

use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Largest number of items in a response.
pub const MAX_LIMIT: u32 = 100_000;

/// Pattern of an agent id.
pub const AGENT_ID: &str = "^[0-9]{3,}$";

/// Pattern of an agent below `/v1`: its id or its name. A name that has only digits needs the prefix `name:`.
pub const AGENT: &str = "^([0-9]{3,}|name:[A-Za-z0-9_.%-]+|[0-9]*[A-Za-z_.%-][A-Za-z0-9_.%-]*)$";

/// Pattern of a group name.
pub const GROUP_NAME: &str = r"^(?!(\.|\.\.|all)$)[A-Za-z0-9._-]+$";

/// Pattern of the names of agents, nodes, imports and actions.
pub const NAME: &str = "^[A-Za-z0-9_.%-]+$";

/// Pattern of a [duration](crate::timeframe).
pub const DURATION: &str = "^[0-9]+[dhms]?$";

/// Pattern of a [`PointInTime`](crate::PointInTime).
pub const POINT_IN_TIME: &str = "^([0-9]+[dhms]|[0-9]{4}-[0-9]{2}-[0-9]{2}(T.+)?)$";

/// Pattern of an IP address.
pub const IP_ADDRESS: &str = "^[0-9A-Fa-f.:]{2,45}$";

/// Pattern of an object that audit records name.
pub const AUDIT_OBJECT: &str = "^(agent|group|user|command|node|role|policy|rule|file|token|api_key) +[^ ]+$";

/// Parameters of a list.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PageQuery {
    /// Number of items to skip.
    #[serde(default)]
    pub offset: usize,
    /// Maximum number of items to return. Default: 500.
    #[schemars(range(min = 1, max = MAX_LIMIT))]
    pub limit: Option<u32>,
}

impl PageQuery {
    /// Selects the first `limit` items.
    pub const fn first(limit: u32) -> Self {
        Self { offset: 0, limit: Some(limit) }
    }
}

/// Parameters of a change that has a dry run.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct DryRunQuery {
    /// Return the expected result and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// Name and format of a parameter.
#[derive(Clone, Debug)]
pub struct ParameterSpec {
    /// The name.
    pub name: String,
    /// JSON schema of the value, or of one item of a list. It may have a description and a default.
    pub schema: Value,
    /// Whether the value is a list, separated by commas.
    pub is_list: bool,
    /// Whether the parameter is required.
    pub is_required: bool,
}

/// Returns a parameter for each field of `Q`.
pub(crate) fn parameters<Q: JsonSchema>() -> Vec<ParameterSpec> {
    let query = Q::json_schema(&mut SchemaGenerator::default()).to_value();
    let parameter = |(name, field): (&String, &Value)| {
        let mut schema = field.get("items").unwrap_or(field).clone();
        schema["description"] = field["description"].clone();
        // An optional field has the type `[TYPE, "null"]`, but a query has no `null`.
        schema["type"] = schema["type"].get(0).unwrap_or(&schema["type"]).clone();
        if let Some(Value::Array(keywords)) = schema.get_mut("enum") {
            keywords.retain(|keyword| !keyword.is_null());
        }
        let is_required = query["required"].as_array().is_some_and(|names| names.iter().any(|other| other == name));
        ParameterSpec { name: name.clone(), schema, is_list: field["type"] == "array", is_required }
    };
    query["properties"].as_object().into_iter().flatten().map(parameter).collect()
}

impl ParameterSpec {
    /// Returns the text for the value of a field. A default has none, so a client works with nodes of the previous
    /// release until it uses a new parameter.
    pub(crate) fn text(&self, value: &Value) -> Option<String> {
        match value {
            _ if value.is_null() || *value == self.schema["default"] => None,
            Value::Array(items) if items.is_empty() => None,
            Value::Array(items) => Some(items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",")),
            Value::String(text) => Some(text.clone()),
            _ => Some(value.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::{CommandQuery, CommandsQuery, GetCommand, ListCommands, Stage};
    use crate::import::{CommitImport, CommitImportQuery};

    #[test]
    fn a_request_has_the_parameters_that_differ_from_their_defaults() {
        assert_eq!(ListCommands::request(&CommandsQuery::default()).target(), "/v1/commands");
        let running = CommandsQuery { finished: Some(false), ..CommandsQuery::default() };
        assert_eq!(ListCommands::request(&running).target(), "/v1/commands?finished=false");
        let query =
            CommandQuery { stage: vec![Stage::Sent, Stage::Held], agents_list: Vec::new(), page: PageQuery::first(5) };
        assert_eq!(GetCommand::request(7, &query).target(), "/v1/commands/7?stage=sent,held&limit=5");
        assert_eq!(CommitImport::request("a", &CommitImportQuery { parts: 0 }).target(), "/v1/imports/a?parts=0");
    }

    #[test]
    fn each_parameter_has_a_description_and_a_supported_type() {
        for declaration in crate::declarations() {
            for ParameterSpec { name, schema, is_list, .. } in (declaration.parameters)() {
                let types: &[&str] = if *is_list { &["string"] } else { &["string", "integer", "boolean"] };
                let is_supported = types.iter().any(|kind| schema["type"] == *kind);
                assert!(is_supported && schema["description"].is_string(), "{} {name}: {schema}", declaration.name());
            }
        }
    }
}
