//! Builds the OpenAPI document from the descriptions of the operations.

use std::collections::{BTreeMap, BTreeSet};

use muster_api::watch::WatchEvent;
use muster_api::{Declaration, ProblemDetails};
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::parameters;
use super::registry::DocumentedRoute;
use crate::openapi::operation::{AuthRequirement, Operation, Parameter, ParameterLocation};
use crate::openapi::schema;
use crate::response::problem::ProblemKind;
use crate::routes::security::permission_catalog;
use crate::server::middleware::PROBES;

/// Tags of operations: name, path prefixes and description.
const TAGS: [(&str, &[&str], &str); 9] = [
    ("agents", &["/agents", "/overview", "/active-response", "/tasks"], "Agents, and commands for them."),
    ("groups", &["/groups"], "Groups of agents and their files."),
    ("cluster", &["/cluster"], "Nodes of the cluster, in the format of the Wazuh API."),
    ("manager", &["/manager"], "The node that handles the request."),
    ("security", &["/security"], "Tokens, users, roles, policies and rules."),
    (
        "ruleset",
        &["/rules", "/decoders", "/lists"],
        "Rules, decoders and lists. If no node runs beside a manager, the upstream manager answers.",
    ),
    ("v1", &["/v1"], "muster's own operations."),
    ("api", &["/"], "Information about the API, probes and metrics."),
    (
        ABSENT,
        &[],
        "Wazuh operations that muster does not implement. A node with an upstream manager forwards most of them. \
         Without one, the results are empty, and changes return the status 501.",
    ),
];

const ABSENT: &str = "absent";

const ABOUT: &str = "The Wazuh 4.x REST API, served by every node of a muster cluster, and muster's own API under \
    `/v1`. Reads include all acknowledged changes, unless the client requests `stale` reads. `Muster-Index` is the log \
    index of the state that was read, or of the change. All operations except logins accept `pretty=true`. Unknown \
    parameters are rejected.";

/// Returns the document for these operations.
pub(crate) fn of(registered: &[DocumentedRoute]) -> Value {
    let (mut paths, mut problems) = (BTreeMap::<String, Map<String, Value>>::new(), BTreeMap::new());
    let mut generator = schema::response_generator();
    for one in registered {
        let mut operation = one.operation();
        if !PROBES.contains(&operation.path()) {
            operation.may_fail(&[ProblemKind::TooMany]);
        }
        if one.part.is_some() {
            operation.may_fail(&[ProblemKind::Absent]);
        }
        for kind in &operation.problems {
            problems.entry(kind.status().as_u16()).or_insert_with(BTreeSet::new).insert(kind.title());
        }
        let methods = paths.entry(operation.path.clone()).or_default();
        methods.insert(operation.method.to_lowercase(), described(&operation, one, &mut generator));
    }
    let problems: Map<String, Value> =
        problems.iter().map(|(status, titles)| (name_of(*status), problem(*status, titles))).collect();
    // No successful JSON response refers to these schemas.
    generator.subschema_for::<ProblemDetails>();
    generator.subschema_for::<WatchEvent>();
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "muster",
            "version": env!("CARGO_PKG_VERSION"),
            "description": ABOUT,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "tags": TAGS.map(|(name, _, about)| json!({"name": name, "description": about})),
        "paths": paths,
        "components": {
            "schemas": generator.take_definitions(true),
            "responses": problems,
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"},
                "password": {"type": "http", "scheme": "basic"},
            },
        },
    });
    // Generated clients and pages then do not change if a declaration only moves.
    document.sort_all_objects();
    document
}

fn described(operation: &Operation, registered: &DocumentedRoute, generator: &mut SchemaGenerator) -> Value {
    let name = format!("{} {}", operation.method, operation.path);
    let statuses: BTreeSet<u16> = operation.problems.iter().map(|kind| kind.status().as_u16()).collect();
    let refer =
        |status: &u16| (status.to_string(), json!({"$ref": format!("#/components/responses/{}", name_of(*status))}));
    let mut responses: Map<String, Value> = statuses.iter().map(refer).collect();
    let mut object = json!({
        "operationId": registered.declaration.as_ref().map_or_else(|| id(&name), Declaration::id),
        "tags": [tag(&operation.path)],
        "parameters": operation.parameters.iter().map(parameter).collect::<Vec<_>>(),
        "security": match operation.access {
            AuthRequirement::Open => json!([]),
            AuthRequirement::Token => json!([{"token": []}]),
            AuthRequirement::Password => json!([{"password": []}]),
        },
    });
    if registered.part.is_some() || registered.is_of_upstream {
        let about = "Response of the upstream manager, if the node has one.";
        responses.insert("default".to_owned(), json!({"description": about}));
    }
    if let Some(part) = registered.part {
        object["summary"] = format!("Belongs to {part}, which muster does not have.").into();
        object["tags"] = json!([ABSENT]);
    }
    if let Some(declaration) = &registered.declaration {
        object["summary"] = declaration.summary().into();
        if declaration.is_deprecated {
            object["deprecated"] = true.into();
        }
        responses.insert(declaration.status.to_string(), success(operation, content(declaration, generator)));
    }
    if let needs @ [_, ..] = permission_catalog::needs(&name) {
        // In a cluster, permissions for a manager apply to the node.
        let needs = needs.join(" and ").replace("manager:", "cluster:");
        object["description"] = format!("Required permissions: {needs}.").into();
    }
    if let Some(body) = &operation.body {
        let content = Map::from_iter([(body.media_type.to_owned(), json!({"schema": body.schema}))]);
        object["requestBody"] = json!({"required": true, "content": content});
    }
    object["responses"] = responses.into();
    object
}

/// Returns the schema of a successful response for each media type.
fn content(declaration: &Declaration, generator: &mut SchemaGenerator) -> Value {
    let json = declaration.response_schema(generator).map(|mut schema| {
        generator.transforms_mut().for_each(|transform| transform.transform(&mut schema));
        ("application/json", schema.to_value())
    });
    let others = declaration.media_types.iter().map(|media_type| match *media_type {
        "application/octet-stream" | "application/x-tar" => (*media_type, schema::bytes()),
        _ => (*media_type, json!({"type": "string"})),
    });
    json.into_iter().chain(others).map(|(media_type, schema)| (media_type, json!({"schema": schema}))).collect()
}

fn success(operation: &Operation, content: Value) -> Value {
    let mut object = json!({"description": "Success.", "content": content});
    if operation.access != AuthRequirement::Open {
        let about = "Log index of the state that was read, or of the change.";
        object["headers"] = json!({"Muster-Index": {"description": about, "schema": {"type": "integer"}}});
    }
    object
}

fn parameter(parameter: &Parameter) -> Value {
    let Parameter { place, spec } = parameter;
    let place = match place {
        ParameterLocation::Path => "path",
        ParameterLocation::Query => "query",
        ParameterLocation::Header => "header",
    };
    let mut schema = spec.schema.clone();
    let declared = schema.as_object_mut().and_then(|schema| schema.shift_remove("description"));
    let mut object = json!({"name": spec.name, "in": place, "required": spec.is_required, "schema": schema});
    if spec.is_list {
        object["schema"] = json!({"type": "array", "items": schema, "minItems": 1});
        object["style"] = "form".into();
        object["explode"] = false.into();
    }
    if let Some(about) = declared.or_else(|| parameters::about(&spec.name).map(Value::from)) {
        object["description"] = about;
    }
    object
}

fn problem(status: u16, titles: &BTreeSet<&str>) -> Value {
    let titles: Vec<&str> = titles.iter().map(|title| title.trim_end_matches('.')).collect();
    let mut object = json!({
        "description": titles.join(", or "),
        "content": {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}},
    });
    if [429, 503].contains(&status) {
        let about = "Seconds to wait before the client repeats the request.";
        object["headers"] = json!({"Retry-After": {"description": about, "schema": {"type": "integer"}}});
    }
    if status == 401 {
        let about = "Credentials that the operation requires.";
        object["headers"] = json!({"WWW-Authenticate": {"description": about, "schema": {"type": "string"}}});
    }
    object
}

fn name_of(status: u16) -> String {
    format!("Problem{status}")
}

/// Returns the id of an operation without a declaration, such as `get_mitre_groups`.
fn id(name: &str) -> String {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_").to_lowercase()
}

fn tag(path: &str) -> &'static str {
    let is_of = |(_, begins, _): &&(&str, &[&str], &str)| begins.iter().any(|begin| path.starts_with(begin));
    TAGS.iter().find(is_of).map_or(ABSENT, |(tag, ..)| tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document() -> Value {
        serde_json::from_str(&crate::openapi_document()).unwrap()
    }

    #[test]
    fn each_declared_operation_has_exactly_one_route() {
        let mut served = Vec::new();
        for (path, methods) in document()["paths"].as_object().unwrap() {
            let own = methods.as_object().unwrap().iter().filter(|(_, operation)| operation["tags"][0] != ABSENT);
            served.extend(own.map(|(method, _)| format!("{} {path}", method.to_uppercase())));
        }
        let mut declared: Vec<_> = muster_api::declarations().map(Declaration::name).collect();
        declared.sort();
        served.sort();
        assert_eq!(declared, served);
    }

    #[test]
    fn handlers_below_v1_read_the_declared_parameters() {
        let document = document();
        for declaration in muster_api::declarations().filter(|declaration| declaration.path.starts_with("/v1/")) {
            let operation = &document["paths"][declaration.path.replace("{*", "{")][declaration.method.to_lowercase()];
            let query = operation["parameters"].as_array().unwrap().iter().filter(|it| it["in"] == "query");
            let mut read: Vec<&str> = query.map(|parameter| parameter["name"].as_str().unwrap()).collect();
            read.retain(|name| !["pretty", "wait_for_complete"].contains(name));
            let declared: Vec<&str> = (declaration.parameters)().iter().map(|spec| spec.name.as_str()).collect();
            assert_eq!(read, declared, "{}", declaration.name());
        }
    }

    #[test]
    fn no_two_types_share_a_schema_name() {
        // The generator appends a number to the name of the second type.
        for name in document()["components"]["schemas"].as_object().unwrap().keys() {
            assert!(!name.ends_with(|c: char| c.is_ascii_digit()), "{name}");
        }
    }

    #[test]
    fn operations_have_readable_and_unique_ids() {
        let document = document();
        assert_eq!(document["paths"]["/agents/{agent_id}/restart"]["put"]["operationId"], "restart_agent");
        let mut ids = BTreeSet::new();
        for operation in document["paths"].as_object().unwrap().values().flat_map(|it| it.as_object().unwrap().values())
        {
            assert!(ids.insert(operation["operationId"].as_str().unwrap()), "{}", operation["operationId"]);
        }
    }
}
