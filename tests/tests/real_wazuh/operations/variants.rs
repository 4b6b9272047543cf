//! Compares the responses that depend on a parameter's value, on the caller's permissions, or on the node that answers.
//!
//! The requests come from the specification that the manager has installed: every value of every enumeration, and special
//! agent ids. Three users send them.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{CHANGES, DOCUMENTED, Shape, Shapes, is_instance, past_date, until_reported, with_values};
use crate::client::Client;
use crate::report::note;
use crate::site::Site;

/// Further requests of the administrator, in the format of [`CHANGES`]. `{token}` is the last token in a response.
const CASES: &str = include_str!("../files/cases.tsv");

/// Heading of the part of the documentation with the requests that differ.
const HEADING: &str = "## Other values and callers";

const PRINT_SPECIFICATION: &str = "
import api, json, yaml
print(json.dumps(yaml.safe_load(open(api.__path__[0] + '/spec/spec.yaml')), default=str))
";

/// The manager, a removed agent and an unknown one.
const IDS: [&str; 3] = ["000", "250", "251"];

const PASSWORD: &str = "Compared.Password.1";

/// Actions and resources of the user `partial`. The user `nobody` has no permissions.
const PARTIAL: [(&str, &str); 6] = [
    ("agent:read syscheck:read syscheck:run rootcheck:read sca:read syscollector:read ciscat:read", "agent:id:001"),
    ("group:read", "group:id:web"),
    ("cluster:read", "node:id:*"),
    ("rules:read", "rule:file:probe.xml"),
    ("decoders:read", "decoder:file:probe.xml"),
    ("lists:read", "list:file:audit-keys"),
];

/// Lets the manager's API accept all requests of the comparison without a pause.
pub(crate) fn raise_rate_limit(site: &Site) -> Result<()> {
    let settings = "access:\n  max_request_per_minute: 100000\n";
    site.managers.iter().try_for_each(|it| it.host.write("api/configuration/api.yaml", "root", "660", settings))
}

/// Returns the shapes by user and request.
pub(crate) fn send_all(site: &mut Site) -> Result<Shapes> {
    let host = &site.managers[0].host;
    let specification = host.machine()?.run(host.path("framework/python/bin/python3"), &["-c", PRINT_SPECIFICATION])?;
    let requests = requests(&serde_json::from_str(&specification)?)?;
    let (mut administrator, mut shapes) = (Client::new(site)?, Shapes::new());
    until_reported(&mut administrator)?;
    prepare(&mut administrator)?;
    for user in ["nobody", "partial", "wazuh"] {
        let mut client = if user == "wazuh" { Client::new(site)? } else { Client::of_user(site, user, PASSWORD) };
        // The ordinary changes of the administrator depend on each other, and have their own comparison.
        let denied = CHANGES.lines().filter(|line| user != "wazuh" && !line.contains("/authenticate"));
        for request in requests.iter().map(String::as_str).chain(denied) {
            let (line, body) = request.split_once('\t').unwrap_or((request, ""));
            shapes.insert(
                format!("{user}: {line}"),
                Shape::of(&client.send(line, &body.replace("{ossec.conf}", "<ossec_config/>"))?),
            );
        }
    }
    let mut token = String::new();
    for case in CASES.lines() {
        let request = case.replace("{token}", &token).replace("\\n", "\n");
        let (line, body) = request.split_once('\t').unwrap_or((&request, ""));
        let response = administrator.send(line, body)?;
        token = response.1["data"]["token"].as_str().map_or(token, str::to_owned);
        let mut shape = Shape::of(&response);
        // These two results are values.
        let items = response.1["data"]["affected_items"].as_array().filter(|_| line.contains("daemons_list"));
        shape.result.extend(items.into_iter().flatten().map(|item| format!(" {}", item["name"])));
        shape.result.extend(response.1["data"].get("codemsg").map(|code| format!(" codemsg {code}")));
        shapes.insert(format!("wazuh: {}", case.replace('\t', " ")), shape);
    }
    Ok(shapes)
}

/// Creates the users, and removes an agent.
fn prepare(client: &mut Client<'_>) -> Result<()> {
    let mut create = |line: &str, body: Value| {
        let (_, response, _) = client.send(line, &if body.is_null() { String::new() } else { body.to_string() })?;
        ensure!(response["error"] == 0, "{line}: {response}");
        Ok(response["data"]["affected_items"][0]["id"].clone())
    };
    create("POST /agents/insert", json!({"name": "removed", "id": IDS[1]}))?;
    create(&format!("DELETE /agents?agents_list={}&status=all&older_than=0s", IDS[1]), Value::Null)?;
    // The overview shows the newest agent, which has to be the same on both sites.
    create("POST /agents/insert", json!({"name": "newest", "id": "260"}))?;
    create("POST /security/users", json!({"username": "nobody", "password": PASSWORD}))?;
    let user = create("POST /security/users", json!({"username": "partial", "password": PASSWORD}))?;
    let role = create("POST /security/roles", json!({"name": "partial"}))?;
    for (number, (actions, resource)) in PARTIAL.into_iter().enumerate() {
        let policy = json!({"actions": Vec::from_iter(actions.split(' ')), "resources": [resource], "effect": "allow"});
        let policy = create("POST /security/policies", json!({"name": format!("partial-{number}"), "policy": policy}))?;
        create(&format!("POST /security/roles/{role}/policies?policy_ids={policy}"), Value::Null)?;
    }
    create(&format!("POST /security/users/{user}/roles?role_ids={role}"), Value::Null).map(drop)
}

/// Returns the requests, with a tab before a body. No change among them affects an existing agent.
fn requests(specification: &Value) -> Result<BTreeSet<String>> {
    let mut requests = BTreeSet::new();
    for (path, methods) in specification["paths"].as_object().context("the specification has no paths")? {
        for (method, operation) in methods.as_object().into_iter().flatten() {
            let name = format!("{} {path}", method.to_uppercase());
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let parameters: Vec<&Value> = parameters.map(|parameter| resolve(specification, parameter)).collect();
            let ordinary =
                CHANGES.lines().find(|change| is_instance(change.split('\t').next().unwrap_or_default(), &name));
            let (query, body) = ordinary.map_or((Vec::new(), String::new()), query_and_body);
            let has = |wanted: &str| parameters.iter().any(|parameter| parameter["name"] == wanted);
            let mut add = |operation: &str, parameter: Option<String>| {
                let query =
                    Vec::from_iter(query.iter().copied().chain(parameter.as_deref()).chain(past_date(operation)));
                let mark = if query.is_empty() { "" } else { "?" };
                requests.insert(format!("{}{mark}{}{body}", with_values(operation), query.join("&")));
            };
            for id in IDS {
                if has("agent_id") {
                    add(&name.replace("{agent_id}", id), None);
                } else if has("agents_list") {
                    add(&name, Some(format!("agents_list={id}")));
                }
            }
            if method != "get" {
                continue;
            }
            let mut operations = vec![name.clone()];
            for parameter in &parameters {
                let key = parameter["name"].as_str().unwrap_or_default();
                let values = values(specification, parameter);
                if parameter["in"] == "query" {
                    values.iter().for_each(|value| add(&name, Some(format!("{key}={}", value.replace(' ', "%20")))));
                } else if !values.is_empty() {
                    // A section belongs to a component, so the variables of a path need all combinations.
                    let with = |operation: &String, value: &String| operation.replace(&format!("{{{key}}}"), value);
                    operations = operations.iter().flat_map(|it| values.iter().map(|value| with(it, value))).collect();
                }
            }
            operations.iter().chain([&name]).for_each(|operation| add(operation, None));
        }
    }
    Ok(requests)
}

/// Returns the parameters of a change except for its agents, and its body with the tab before it.
fn query_and_body(change: &str) -> (Vec<&str>, String) {
    let (line, body) = change.split_at(change.find('\t').unwrap_or(change.len()));
    let pairs = line.split_once('?').into_iter().flat_map(|(_, query)| query.split('&'));
    (pairs.filter(|pair| !pair.starts_with("agents_list=")).collect(), body.to_owned())
}

/// Returns the values of a parameter that is an enumeration, or a list of one.
fn values(specification: &Value, parameter: &Value) -> Vec<String> {
    let schema = resolve(specification, &parameter["schema"]);
    let values = schema["enum"].as_array().or(resolve(specification, &schema["items"])["enum"].as_array());
    values.into_iter().flatten().map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned)).collect()
}

fn resolve<'a>(specification: &'a Value, value: &'a Value) -> &'a Value {
    value["$ref"].as_str().and_then(|target| specification.pointer(&target[1..])).unwrap_or(value)
}

/// Fails for each difference that no pattern of the documentation covers.
pub(crate) fn compare(of_wazuh: &Shapes, of_muster: &Shapes) -> Result<()> {
    let (_, section) = DOCUMENTED.split_once(HEADING).context("the page lacks a heading")?;
    let rows = section.lines().take_while(|line| !line.starts_with("## ")).filter_map(|row| row.split('|').nth(1));
    let patterns: Vec<&str> = rows.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    let (mut listed, mut unlisted) = (0, Vec::new());
    for (request, wazuh) in of_wazuh {
        let Some(difference) = of_muster[request].difference(wazuh) else { continue };
        let line = request.split_once(": ").map_or("", |(_user, line)| line);
        if patterns.iter().any(|pattern| is_match(pattern, line) || is_match(pattern, request)) {
            listed += 1;
        } else {
            unlisted.push(format!("{request}: {difference}"));
        }
    }
    note(&format!("{} requests compared: {listed} have documented differences", of_wazuh.len()));
    ensure!(unlisted.is_empty(), "these differences are missing in wazuh-api-comparison.md:\n{}", unlisted.join("\n"));
    Ok(())
}

/// Returns whether a text matches a pattern in which `*` stands for any text.
fn is_match(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    text.strip_prefix(start)
        .is_some_and(|text| (0..=text.len()).filter_map(|at| text.get(at..)).any(|it| is_match(rest, it)))
}
