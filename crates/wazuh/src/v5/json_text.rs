//! Strict reading of JSON objects.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// Value that must be written as an object.
///
/// Derived parsers also accept an array with the values of all fields. Another parser would read such a message
/// differently.
pub(super) struct Object<T>(pub(super) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor(PhantomData))
    }
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = Object<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Self::Value, A::Error> {
        T::deserialize(MapAccessDeserializer::new(members)).map(Object)
    }
}

/// Parses an object. A repeated member of `T` is an error.
pub(super) fn parse<T: DeserializeOwned>(text: &[u8]) -> Result<T, serde_json::Error> {
    let Object(value) = serde_json::from_slice(text)?;
    Ok(value)
}

/// Returns compact JSON.
pub(super) fn write(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("messages have text keys, and writing to memory cannot fail")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Pair {
        a: u8,
        b: u8,
    }

    #[test]
    fn only_an_object_with_distinct_members_is_read() {
        assert_eq!(parse::<Pair>(br#"{"b":2,"c":3,"a":1}"#).ok(), Some(Pair { a: 1, b: 2 }));
        for bad in ["[1,2]", r#"{"a":1,"b":2,"a":1}"#, r#"{"a":1,"b":2,"\u0061":1}"#, r#"{"a":1}"#, "1", ""] {
            assert!(parse::<Pair>(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
