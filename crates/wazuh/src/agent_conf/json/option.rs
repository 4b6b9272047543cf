//! The JSON form of the options of a section.

use serde_json::{Map, Value};

use super::text::{query, unescape};
use super::{attributes, text};
use crate::agent_conf::element::Element;
use crate::agent_conf::json_error::JsonError;

/// Largest memory in bytes for lists that the form makes from one text.
const MAX_LISTS: usize = 64 << 20;

/// Estimated memory in bytes for an object, and for a string in a list.
const OBJECT: usize = 700;
const STRING: usize = 64;

/// Converts options. It counts the memory for lists, because a few bytes of a file can become a large list.
#[derive(Default)]
pub(super) struct Options {
    lists: usize,
}

impl Options {
    /// Adds an option to the object of its section.
    pub(super) fn add(
        &mut self,
        object: &mut Map<String, Value>,
        section: &str,
        option: &Element,
    ) -> Result<(), JsonError> {
        if option.text.is_empty() && option.attributes.is_empty() && option.children.is_empty() {
            return Ok(());
        }
        let name = option.name.to_lowercase();
        let values = match (section, name.as_str()) {
            ("syscheck", "directories") => self.directories(option)?,
            ("sca", "policies") => option.children.iter().map(text).filter(|text| !text.is_null()).collect(),
            ("syscheck", "synchronization" | "whodata") if !option.children.is_empty() => vec![self.settings(option)?],
            ("localfile", "query") => vec![with_text(option, "value", Value::String(query(&option.text)))],
            ("labels", "label") => {
                let mut label = attributes(option);
                label.insert("value".to_owned(), text(option));
                vec![Value::Object(label)]
            }
            ("open-scap", "content") => vec![content(option)],
            _ => value(option).into_iter().collect(),
        };
        if is_list(section, &name) {
            match object.entry(name).or_insert_with(|| Value::Array(Vec::new())) {
                Value::Array(list) => list.extend(values),
                other => *other = Value::Array(values),
            }
        } else if let Some(value) = values.into_iter().next() {
            object.insert(name, value);
        }
        Ok(())
    }

    fn count(&mut self, bytes: usize) -> Result<(), JsonError> {
        self.lists += bytes;
        if self.lists > MAX_LISTS { Err(JsonError::TooLarge) } else { Ok(()) }
    }

    /// Returns one object for each path, with the attributes of all.
    fn directories(&mut self, option: &Element) -> Result<Vec<Value>, JsonError> {
        let attributes = attributes(option);
        let size: usize = option.attributes.iter().map(|(name, value)| STRING + name.len() + value.len()).sum();
        let path = |path: &str| {
            self.count(OBJECT + size)?;
            let mut directory = attributes.clone();
            directory.insert("path".to_owned(), Value::String(unescape(path.trim())));
            Ok(Value::Object(directory))
        };
        option.text.split(',').map(path).collect()
    }

    /// Returns the children as strings, or as lists if they contain a comma.
    fn settings(&mut self, option: &Element) -> Result<Value, JsonError> {
        let mut settings = Map::new();
        for child in option.children.iter().filter(|child| !child.text.is_empty()) {
            let value = match child.text.find(',') {
                None | Some(0) => text(child),
                Some(_) => {
                    self.count(STRING * child.text.split(',').count())?;
                    child.text.split(',').map(unescape).collect()
                }
            };
            settings.insert(child.name.to_lowercase(), value);
        }
        Ok(Value::Object(settings))
    }
}

/// Returns whether the form has a list for this option, also if there is one value.
fn is_list(section: &str, option: &str) -> bool {
    let lists: &[&str] = match section {
        "localfile" => &["filter", "ignore"],
        "labels" => &["label"],
        "syscheck" => &["directories", "ignore", "nodiff"],
        "rootcheck" => {
            &["rootkit_files", "rootkit_trojans", "windows_audit", "system_audit", "windows_apps", "windows_malware"]
        }
        "sca" => &["policies"],
        "osquery" => &["pack"],
        "open-scap" | "cis-cat" => &["content"],
        "global" => &["white_list"],
        _ => &[],
    };
    lists.contains(&option)
}

/// Returns the value of an option without a rule of its own, or `None` if it is empty.
fn value(option: &Element) -> Option<Value> {
    if option.children.is_empty() {
        let text = text(option);
        return if text.is_null() && option.attributes.is_empty() {
            None
        } else {
            Some(with_text(option, "item", text))
        };
    }
    let mut object = attributes(option);
    for child in &option.children {
        let Some(value) = value(child) else { continue };
        match object.entry(child.name.to_lowercase()).or_insert_with(|| Value::Array(Vec::new())) {
            Value::Array(list) => list.push(value),
            other => *other = Value::Array(vec![value]),
        }
    }
    Some(Value::Object(object))
}

/// Returns the text, or an object with the attributes and the text if there are attributes.
fn with_text(option: &Element, key: &str, text: Value) -> Value {
    if option.attributes.is_empty() {
        return text;
    }
    let mut object = attributes(option);
    object.insert(key.to_owned(), text);
    Value::Object(object)
}

/// Returns the attributes, and the texts of the element and its children as `profiles`.
fn content(option: &Element) -> Value {
    let own = if option.text.trim().is_empty() { Value::Null } else { text(option) };
    let profiles = std::iter::once(own).chain(option.children.iter().map(text)).collect();
    let mut object = attributes(option);
    object.insert("profiles".to_owned(), profiles);
    Value::Object(object)
}
