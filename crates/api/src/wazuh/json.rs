//! JSON without a type, for responses of the Wazuh API.
//!
//! Some scripts read these responses as text, and depend on Wazuh's order of keys. [`serde_json::Value`] sorts keys, so
//! an object with a fixed order must not pass through one: it is a struct with its fields in that order, or a [`Json`].

use std::fmt;
use std::ops::Index;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{DeserializeOwned, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Number;

use crate::OrderedMap;

/// Creates a [`Json`] object with the keys in the given order. A value is anything that can be serialized.
#[macro_export]
macro_rules! object {
    ($($key:tt: $value:expr),* $(,)?) => {
        $crate::Json::Object($crate::OrderedMap::from_iter::<Vec<(&str, $crate::Json)>>(vec![
            $(($key, $crate::Json::of(&$value).expect("the value is plain data"))),*
        ]))
    };
}

/// Any JSON value. Its objects keep the order of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Json {
    /// `null`.
    #[default]
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number. `1.0` stays different from `1`.
    Number(Number),
    /// A text.
    String(String),
    /// A list.
    Array(Vec<Json>),
    /// An object.
    Object(OrderedMap<Json>),
}

impl Json {
    /// Converts a value. The fields of a struct keep their order.
    ///
    /// # Errors
    /// If the value has no JSON form.
    pub fn of<T: Serialize + ?Sized>(value: &T) -> serde_json::Result<Self> {
        serde_json::from_slice(&serde_json::to_vec(value)?)
    }

    /// Converts the value to a type.
    ///
    /// # Errors
    /// If it does not have the form of that type.
    pub fn parse<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_slice(&serde_json::to_vec(self)?)
    }

    /// Returns a field, if this is an object that has it.
    pub fn get(&self, key: &str) -> Option<&Self> {
        if let Self::Object(fields) = self { fields.get(key) } else { None }
    }

    /// Works like [`Json::get`], to change the field.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        if let Self::Object(fields) = self { fields.get_mut(key) } else { None }
    }

    /// Sets a field, if this is an object.
    pub fn insert(&mut self, key: &str, value: Self) {
        if let Self::Object(fields) = self {
            fields.insert(key, value);
        }
    }

    /// Returns the text, if this is one.
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// Returns the number, if this is a whole one that is not negative.
    pub fn as_u64(&self) -> Option<u64> {
        if let Self::Number(number) = self { number.as_u64() } else { None }
    }
}

/// Returns a field, or `null` if it is missing.
impl Index<&str> for Json {
    type Output = Self;

    fn index(&self, key: &str) -> &Self {
        static NULL: Json = Json::Null;
        self.get(key).unwrap_or(&NULL)
    }
}

/// Writes compact JSON.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Json, E> {
        Ok(Json::Bool(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Json, E> {
        Ok(Json::Number(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Json, E> {
        Ok(Json::Number(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Json, E> {
        Ok(Number::from_f64(number).map_or(Json::Null, Json::Number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(Json::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Json, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items)).map(Json::Array)
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Json, A::Error> {
        OrderedMap::deserialize(MapAccessDeserializer::new(fields)).map(Json::Object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_of_keys_and_form_of_numbers_stay() {
        let text = r#"{"z":[{"b":1.0,"a":-1},null,true],"a":"x\n","m":{}}"#;
        assert_eq!(serde_json::from_str::<Json>(text).unwrap().to_string(), text);
    }

    #[test]
    fn changed_field_keeps_its_position() {
        let mut json = object! {"z": 1, "a": object! {"y": [2], "b": "x"}};
        json.insert("m", Json::Null);
        json.insert("z", Json::Bool(true));
        assert_eq!(json.to_string(), r#"{"z":true,"a":{"y":[2],"b":"x"},"m":null}"#);
    }

    #[test]
    fn equality_ignores_the_order() {
        assert_eq!(object! {"a": 1, "b": 2}, object! {"b": 2, "a": 1});
        assert_ne!(object! {"a": 1}, object! {"a": 1, "b": 2});
    }
}
