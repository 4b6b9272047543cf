//! Compares what scripts see that read JSON as text: the order of keys, and whether numbers have a decimal point.
//!
//! The comparison with a real manager in `tests/` uses this file too.

use std::collections::BTreeSet;

use serde_json::Value;

/// Layout of a response. The items of a list share the path of the list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layout {
    /// Path of an object, one of its keys, and a later key.
    pairs: BTreeSet<(String, String, String)>,
    /// Path of a number, and whether it is a decimal one.
    numbers: BTreeSet<(String, bool)>,
}

impl Layout {
    pub(crate) fn of(json: &Value) -> Self {
        let mut layout = Self::default();
        layout.add(json, "");
        layout
    }

    fn add(&mut self, json: &Value, path: &str) {
        match json {
            Value::Array(items) => items.iter().for_each(|item| self.add(item, path)),
            Value::Object(fields) => {
                for (position, (key, value)) in fields.iter().enumerate() {
                    self.add(value, &format!("{path}.{key}"));
                    let later = fields.iter().skip(position + 1);
                    self.pairs.extend(later.map(|(later, _)| (path.to_owned(), key.to_owned(), later.to_owned())));
                }
            }
            Value::Number(number) => _ = self.numbers.insert((path.to_owned(), number.is_f64())),
            _ => {}
        }
    }

    /// Returns where this layout contradicts that of Wazuh. Fields that one of them lacks do not count.
    pub(crate) fn differences(&self, wazuh: &Self) -> Vec<String> {
        let swapped = self.pairs.difference(&wazuh.pairs).filter_map(|(path, first, later)| {
            let reversed = (path.clone(), later.clone(), first.clone());
            wazuh.pairs.contains(&reversed).then(|| format!("{path}: {first} is before {later}"))
        });
        let numbers = self.numbers.difference(&wazuh.numbers).filter_map(|(path, is_decimal)| {
            let kind = if *is_decimal { "decimal" } else { "whole" };
            wazuh.numbers.contains(&(path.clone(), !is_decimal)).then(|| format!("{path}: the number is {kind}"))
        });
        swapped.chain(numbers).collect()
    }
}

#[test]
fn swapped_keys_and_decimal_points_are_differences() {
    let layout = |text: &str| Layout::of(&serde_json::from_str(text).unwrap());
    let wazuh = layout(r#"{"items": [{"id": 1, "name": "a", "share": 0.0}]}"#);
    assert!(layout(r#"{"items": [{"id": 2, "own": 1.5, "share": 1.5}]}"#).differences(&wazuh).is_empty());
    let found = layout(r#"{"items": [{"name": "a", "id": 1, "share": 0}]}"#).differences(&wazuh);
    assert_eq!(found, [".items: name is before id", ".items.share: the number is whole"]);
}
