//! A response together with the JSON that the node sent.

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// Typed value, and the JSON from which it was read.
///
/// It serializes as this JSON. Therefore a client can print the fields that a later version of the node has added.
#[derive(Clone, Debug)]
pub struct Received<T> {
    /// The fields that this version knows.
    pub value: T,
    json: Value,
}

impl<T> Received<T> {
    /// Returns the JSON that the node sent.
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// Converts the typed value, and keeps the JSON.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Received<U> {
        Received { value: convert(self.value), json: self.json }
    }

    /// Implements [`received_field`](crate::received_field).
    #[doc(hidden)]
    pub fn field<U>(mut self, pointer: &str, select: impl FnOnce(T) -> U) -> Received<U> {
        let json = self.json.pointer_mut(pointer).map(Value::take).unwrap_or_default();
        Received { value: select(self.value), json }
    }
}

impl<T> Received<Vec<T>> {
    /// Returns the items of a list, each with its own JSON.
    pub fn into_items(self) -> Vec<Received<T>> {
        let Value::Array(items) = self.json else { return Vec::new() };
        self.value.into_iter().zip(items).map(|(value, json)| Received { value, json }).collect()
    }
}

/// Returns a field of a [`Received`] with its part of the JSON: `received_field!(response, data.affected_items)`.
///
/// The field must have the same name in Rust and in JSON.
#[macro_export]
macro_rules! received_field {
    ($received:expr, $($field:ident).+) => {
        $received.field(concat!($("/", stringify!($field)),+), |value| value$(.$field)+)
    };
}

impl<T> Serialize for Received<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Received<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        Ok(Self { value: T::deserialize(&json).map_err(D::Error::custom)?, json })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Object;
    use crate::probes::ProbeResult;

    #[test]
    fn items_keep_unknown_fields() {
        let item = json!({ "status": "ready", "later": 1 });
        let response = json!({ "data": [item], "error": 0 });
        let response: Received<Object<Vec<ProbeResult>>> = serde_json::from_value(response).unwrap();
        let items = received_field!(response, data).into_items();
        assert_eq!((items[0].value.status.as_str(), json!(items[0])), ("ready", item));
    }
}
