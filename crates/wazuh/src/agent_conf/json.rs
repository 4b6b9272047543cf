//! The JSON form of the Wazuh API, `GET /groups/{id}/configuration`.
//!
//! All values are strings, lists or objects. The rules differ by section, because the form grew with Wazuh.

mod option;
mod text;

use std::collections::HashMap;

use serde_json::{Map, Value};

use crate::agent_conf::element::Element;
use crate::agent_conf::filter::ROOT;
use crate::agent_conf::json_error::JsonError;
use option::Options;
use text::unescape;

/// How several sections of one name are shown.
enum Shown {
    /// As a list, also if there is one.
    List,
    /// As one object: the last value of each option, and joined lists.
    Merged,
    /// Only the last one.
    Last,
}

/// Returns one object for each set of filters, in the order of the file. Roots that agents do not know are left out.
pub(crate) fn blocks(roots: &[Element]) -> Result<Vec<Value>, JsonError> {
    let mut positions = HashMap::new();
    let mut blocks = Vec::<(Map<String, Value>, Map<String, Value>)>::new();
    let mut options = Options::default();
    for root in roots.iter().filter(|root| root.name == ROOT) {
        let mut filters: Vec<_> = root.attributes.iter().collect();
        filters.sort();
        let position = *positions.entry(filters).or_insert_with(|| {
            blocks.push((attributes(root), Map::new()));
            blocks.len() - 1
        });
        for section in &root.children {
            add(&mut blocks[position].1, section, &mut options)?;
        }
    }
    // `json!` would copy the values recursively, which overflows the stack of a development build with the deepest file.
    let block = |(filters, config)| Value::from_iter([("filters", filters), ("config", config)]);
    Ok(blocks.into_iter().map(block).collect())
}

fn add(config: &mut Map<String, Value>, section: &Element, options: &mut Options) -> Result<(), JsonError> {
    let Some((name, shown)) = name(section) else { return Ok(()) };
    let mut object = match config.get_mut(&name) {
        Some(Value::Object(object)) if matches!(shown, Shown::Merged) => std::mem::take(object),
        _ => Map::new(),
    };
    for option in &section.children {
        options.add(&mut object, &name, option)?;
    }
    match shown {
        Shown::List => match config.entry(name).or_insert_with(|| Value::Array(Vec::new())) {
            Value::Array(list) => list.push(Value::Object(object)),
            other => *other = Value::Array(vec![Value::Object(object)]),
        },
        Shown::Merged | Shown::Last => _ = config.insert(name, Value::Object(object)),
    }
    Ok(())
}

/// Returns the key of a section, or `None` for a section that the form leaves out.
fn name(section: &Element) -> Option<(String, Shown)> {
    let name = section.name.to_lowercase();
    let (name, is_module) = match name.as_str() {
        "wodle" => (section.attribute("name")?.to_owned(), true),
        _ => (name, false),
    };
    let shown = match name.as_str() {
        "command" => Shown::List,
        "syscollector" | "osquery" | "open-scap" | "cis-cat" if is_module => Shown::Merged,
        _ if is_module => return None,
        "localfile" | "labels" | "active-response" | "agentless" | "remote" | "syslog_output" | "integration" => {
            Shown::List
        }
        "syscheck" | "rootcheck" | "sca" | "client" | "global" | "alerts" | "email_alerts" | "reports" | "ruleset"
        | "auth" => Shown::Merged,
        "anti_tampering" | "cluster" | "vulnerability-detection" | "indexer" => Shown::Last,
        _ => return None,
    };
    Some((name, shown))
}

fn attributes(element: &Element) -> Map<String, Value> {
    element.attributes.iter().map(|(name, value)| (name.clone(), Value::String(unescape(value)))).collect()
}

/// Returns the text, or `null` if it is empty.
fn text(element: &Element) -> Value {
    if element.text.is_empty() { Value::Null } else { Value::String(unescape(&element.text)) }
}
