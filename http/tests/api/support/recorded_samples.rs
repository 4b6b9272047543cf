//! Compares responses with recorded responses of Wazuh: status, headers and structure of the body.

use std::path::Path;

use serde_json::Value;

use crate::support::layout::Layout;
use crate::support::server::ApiResponse;

/// Fields that can always be missing. The checksums of a group require files, which most groups in the tests do not
/// have.
const MAY_BE_MISSING: [&str; 2] = ["mergedSum", "configSum"];

/// Samples with objects whose order of keys is not fixed in Wazuh, and the paths of these objects.
const WITHOUT_ORDER: [(&str, &str); 2] =
    [("stats_distinct", ".data.affected_items:"), ("overview", ".data.agent_version:")];

/// Fails unless a response matches the recorded one.
///
/// Objects must have the same fields, except those in `missing`. Each element of an array must match one of the
/// recorded elements. Error codes and titles must be equal. All other values must have the same type. Keys must
/// have the same order, and numbers the same form.
#[track_caller]
pub(crate) fn assert_like(name: &str, response: &ApiResponse, missing: &[&str]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples").join(format!("{name}.json"));
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let sample: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(sample["status"], response.status.as_u16(), "{name}: {response:?}");
    for (header, expected) in sample["headers"].as_object().unwrap() {
        let value = response.header(header).unwrap_or_else(|| panic!("{name}: no header {header}: {response:?}"));
        if header != "link" {
            assert_eq!(expected, value, "{name}: {header}");
        }
    }
    if sample["body"] == "<jwt>" {
        assert_eq!(response.text.split('.').count(), 3, "{name}: {response:?}");
        return;
    }
    if let Err(difference) = like(&sample["body"], &response.json(), "", missing) {
        panic!("{name}: {difference}\n{}", response.text);
    }
    let [sample, found]: [Value; 2] = [&text, &response.text].map(|text| serde_json::from_str(text).unwrap());
    let mut differences = Layout::of(&found).differences(&Layout::of(&sample["body"]));
    differences.retain(|found| !WITHOUT_ORDER.iter().any(|(sample, path)| *sample == name && found.starts_with(path)));
    assert!(differences.is_empty(), "{name}: {differences:?}");
}

fn like(expected: &Value, found: &Value, at: &str, missing: &[&str]) -> Result<(), String> {
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            for key in found.keys() {
                if !expected.contains_key(key) {
                    return Err(format!("{at}.{key} is not in the sample"));
                }
            }
            for (key, value) in expected {
                match found.get(key) {
                    Some(other) => like(value, other, &format!("{at}.{key}"), missing)?,
                    None if missing.contains(&&**key) || MAY_BE_MISSING.contains(&&**key) => {}
                    None => return Err(format!("{at}.{key} is missing")),
                }
            }
            Ok(())
        }
        (Value::Array(expected), Value::Array(found)) => {
            if expected.is_empty() != found.is_empty() {
                return Err(format!("{at} has {} elements", found.len()));
            }
            found.iter().try_for_each(|element| {
                let results = expected.iter().map(|sample| like(sample, element, &format!("{at}[]"), missing));
                results.reduce(Result::or).unwrap_or(Ok(()))
            })
        }
        (Value::Number(expected), Value::Number(found)) if at == ".error" || at.ends_with(".error.code") => {
            if expected == found { Ok(()) } else { Err(format!("{at} is {found}, not {expected}")) }
        }
        (Value::String(expected), Value::String(found)) if at == ".title" => {
            if expected == found {
                Ok(())
            } else {
                Err(format!("{at} is {found:?}, not {expected:?}"))
            }
        }
        (Value::Number(_), Value::Number(_))
        | (Value::String(_), Value::String(_))
        | (Value::Bool(_), Value::Bool(_))
        | (Value::Null, Value::Null) => Ok(()),
        _ => Err(format!("{at} is {found}, not like {expected}")),
    }
}
