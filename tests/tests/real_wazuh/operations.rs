//! Sends each operation of the Wazuh API to a manager, and to muster beside one, and compares the responses.

pub(crate) mod variants;

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::client::{Client, Response};
use crate::layout::Layout;
use crate::report::note;
use crate::site::{Server, Site};
use crate::wait::until;

/// One request for each operation that is no read, in an order in which they work. A tab precedes the body.
///
/// The active response comes before any change of agents. After remoted reloads its keys, it uses the wrong cipher until
/// the agent's next message. A request in that time is lost, and blocks Wazuh's API for a minute.
const CHANGES: &str = include_str!("files/changes.tsv");

/// Requests with open objects, long or multi-line text and optional fields, in the format of [`CHANGES`].
const UNUSUAL_BODIES: &str = include_str!("files/bodies.tsv");

/// The page that has to list each operation whose response differs.
const DOCUMENTED: &str = include_str!("../../../docs/internals/wazuh-api-comparison.md");

/// Heading of the part of that page with the operations whose layout is not compared.
const WITHOUT_LAYOUT: &str = "## Order of keys and form of numbers";

/// Prints the operations in the specification that the manager has installed.
const LIST_OPERATIONS: &str = "
import api, yaml
for path, methods in yaml.safe_load(open(api.__path__[0] + '/spec/spec.yaml'))['paths'].items():
    for method in methods:
        print(method.upper(), path)
";

/// Parts of the paths of reads, and what replaces them.
const VARIABLES: [(&str, &str); 12] = [
    ("{agent_id}", "001"),
    ("{node_id}", "manager-1"),
    ("{group_id}", "web"),
    ("{file_name}", "agent.conf"),
    ("{requirement}", "pci_dss"),
    ("{policy_id}", "probe"),
    ("config/{component}/{configuration}", "config/agent/client"),
    ("configuration/{component}/{configuration}", "configuration/analysis/global"),
    ("{component}", "logcollector"),
    ("lists/files/{filename}", "lists/files/audit-keys"),
    ("rules/files/{filename}", "rules/files/probe.xml"),
    ("decoders/files/{filename}", "decoders/files/probe.xml"),
];

/// Reads that depend on reports of the agent, each with a field that must be present before the comparison.
const REPORTED: [(&str, &str); 5] = [
    // The agent reports this sum with the first keepalive after it has received `agent.conf`.
    ("/agents?agents_list=001", "configSum"),
    ("/syscheck/001", "file"),
    // analysisd requests the first results twice, and stores an empty reason only the second time.
    ("/sca/001/checks/probe", "reason"),
    ("/syscollector/001/os", "hostname"),
    ("/syscollector/001/netaddr", "address"),
];

/// What a program can rely on in a response.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    /// The status, the field `error`, and the codes of the failed items.
    result: String,
    /// Paths of all fields, with their types. A field that is `null` has none.
    fields: BTreeMap<String, Option<&'static str>>,
    layout: Layout,
}

/// Shapes by operation.
pub(crate) type Shapes = BTreeMap<String, Shape>;

/// Sends all reads, and then all changes.
pub(crate) fn send_all(site: &mut Site) -> Result<Shapes> {
    let (manager, agent) = (&site.managers[0], &site.agents[0]);
    let python = manager.host.path("framework/python/bin/python3");
    let operations = manager.host.machine()?.run(python, &["-c", LIST_OPERATIONS])?;
    let mut client = Client::new(site)?;
    until_reported(&mut client)?;
    let mut shapes = Shapes::new();
    for operation in operations.lines().filter(|operation| operation.starts_with("GET ")) {
        let query = past_date(operation).map(|date| format!("?{date}")).unwrap_or_default();
        let line = with_values(operation) + &query;
        shapes.insert(operation.to_owned(), Shape::of(&client.send(&line, "")?));
    }
    for change in CHANGES.lines() {
        let (line, body) = change.split_once('\t').unwrap_or((change, ""));
        let candidates = operations.lines().filter(|operation| is_instance(line, operation));
        let operation =
            candidates.min_by_key(|it| it.matches('{').count()).with_context(|| format!("unknown: {line}"))?;
        let connections = || agent.host.read("logs/ossec.log").matches("(4102)").count();
        let before = (connections(), manager.host.pid("wazuh-analysisd")?);
        let response = client.send(line, &body.replace("{ossec.conf}", &manager.host.read("etc/ossec.conf")))?;
        shapes.insert(operation.to_owned(), Shape::of(&response));
        if response.1["error"] != 0 || !(line.ends_with("/restart") || line.ends_with("/reconnect")) {
            continue;
        }
        until(&format!("the effect of {line}"), || {
            if line.starts_with("PUT /agents") {
                ensure!(connections() > before.0, "the agent has not connected again");
                return client.until_next_keepalive();
            }
            ensure!(manager.host.pid("wazuh-analysisd")? != before.1, "analysisd has not restarted");
            if site.server == Server::Muster {
                site.node().command(&["cluster", "wait"])?;
            }
            let (status, body, _) = client.send("GET /manager/stats/analysisd", "")?;
            ensure!(status == 200, "{body}");
            Ok(())
        })?;
    }
    let missing: Vec<_> = operations.lines().filter(|operation| !shapes.contains_key(*operation)).collect();
    ensure!(missing.is_empty(), "files/changes.tsv has no request for {missing:?}");
    Ok(shapes)
}

/// Waits until the API has the reports of the agent.
fn until_reported(client: &mut Client<'_>) -> Result<()> {
    for (path, field) in REPORTED {
        until(&format!("{field} in {path}"), || {
            let (_, body, _) = client.send(&format!("GET {path}"), "")?;
            let mut items = body["data"]["affected_items"].as_array().into_iter().flatten();
            ensure!(items.any(|item| item.get(field).is_some()), "{body}");
            Ok(())
        })?;
    }
    Ok(())
}

/// Replaces the variables in the path of an operation.
fn with_values(operation: &str) -> String {
    VARIABLES.iter().fold(operation.to_owned(), |line, (from, to)| line.replace(from, to))
}

/// Returns a date for the operations that read the statistics of one day. Today's file appears at the next full hour, which may
/// fall between the requests to Wazuh and to muster.
fn past_date(operation: &str) -> Option<&'static str> {
    ["GET /manager/stats", "GET /cluster/{node_id}/stats"].contains(&operation).then_some("date=2020-01-01")
}

/// Fails for each unusual body that the API refuses.
pub(crate) fn send_unusual_bodies(site: &mut Site) -> Result<()> {
    let (mut client, mut refused) = (Client::new(site)?, Vec::new());
    client.until_next_keepalive()?;
    for request in UNUSUAL_BODIES.lines() {
        let (line, body) = request.split_once('\t').unwrap_or((request, ""));
        let (status, response, _) = client.send(line, &body.replace("{long}", &"x".repeat(15_000)))?;
        if status != 200 || response["error"] != 0 {
            refused.push(format!("{request}: {status} {response}"));
        }
    }
    ensure!(refused.is_empty(), "{}", refused.join("\n"));
    Ok(())
}

/// Fails for each undocumented difference: another result, a missing field, another type, or another layout.
pub(crate) fn compare(of_wazuh: &Shapes, of_muster: &Shapes) -> Result<()> {
    let (different, without_layout) = DOCUMENTED.split_once(WITHOUT_LAYOUT).context("the page lacks a heading")?;
    let (mut listed, mut unlisted) = (0, Vec::new());
    for ((operation, wazuh), muster) in of_wazuh.iter().zip(of_muster.values()) {
        let layout = muster.layout.differences(&wazuh.layout);
        if !layout.is_empty() && !without_layout.contains(&format!("`{operation}`")) {
            unlisted.push(format!("{operation}: {layout:?}"));
        }
        let Some(difference) = muster.difference(wazuh) else { continue };
        if different.contains(&format!("`{operation}`")) {
            listed += 1;
        } else {
            unlisted.push(format!("{operation}: {difference}"));
        }
    }
    note(&format!("{} operations compared: {listed} have documented differences", of_wazuh.len()));
    ensure!(unlisted.is_empty(), "these differences are missing in wazuh-api-comparison.md:\n{}", unlisted.join("\n"));
    Ok(())
}

/// Returns whether a request belongs to an operation, whose path may have variables.
fn is_instance(line: &str, operation: &str) -> bool {
    let segments: Vec<_> = line.split('?').next().unwrap_or_default().split('/').collect();
    let patterns: Vec<_> = operation.split('/').collect();
    segments.len() == patterns.len()
        && segments.iter().zip(patterns).all(|(segment, pattern)| *segment == pattern || pattern.starts_with('{'))
}

impl Shape {
    fn of((status, body, layout): &Response) -> Self {
        let failures = body["data"]["failed_items"].as_array().into_iter().flatten();
        let codes: Vec<_> = failures.filter_map(|failure| failure["error"]["code"].as_u64()).collect();
        let mut fields = BTreeMap::new();
        add_fields(body, "", &mut fields);
        Self { result: format!("{status} with error {} {codes:?}", body["error"]), fields, layout: layout.clone() }
    }

    /// Describes how this response differs from that of Wazuh. Further fields are no difference.
    fn difference(&self, wazuh: &Self) -> Option<String> {
        if self.result != wazuh.result {
            return Some(format!("{} became {}", wazuh.result, self.result));
        }
        let describe = |(path, expected): (&String, &Option<&str>)| match (self.fields.get(path), expected) {
            (None, _) => Some(format!("{path} is missing")),
            (Some(Some(actual)), Some(expected)) if actual != expected => Some(format!("{path} is no {expected}")),
            _ => None,
        };
        Some(wazuh.fields.iter().filter_map(describe).collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
    }
}

fn add_fields(value: &Value, path: &str, fields: &mut BTreeMap<String, Option<&'static str>>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| add_fields(item, path, fields)),
        Value::Object(object) => {
            for (name, value) in object {
                // The key below `dapi_errors` is the name of the node that answers.
                let path = format!("{path}.{}", if path == ".dapi_errors" { "NODE" } else { name });
                add_fields(value, &path, fields);
                let known = fields.entry(path).or_default();
                *known = known.or(match value {
                    Value::Null => None,
                    Value::Bool(_) => Some("boolean"),
                    Value::Number(_) => Some("number"),
                    Value::String(_) => Some("string"),
                    Value::Array(_) => Some("array"),
                    Value::Object(_) => Some("object"),
                });
            }
        }
        _ => {}
    }
}
