//! A change as a tree of CBOR values, which can be altered without knowing its type.

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use muster_control::Change;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Number(u64),
    Negative(i64),
    Text(String),
    Bytes(Vec<u8>),
    /// A list, the fields of a record, or the number and the fields of a variant.
    Array(Vec<Value>),
    /// Any other value, encoded.
    Other(Vec<u8>),
}

impl Value {
    /// Returns the change, if a node would decode it.
    pub(super) fn to_change(&self) -> Option<Change> {
        Change::from_bytes(&minicbor::to_vec(self).ok()?).ok()
    }

    /// Returns the paths of all values below this one.
    pub(super) fn paths(&self) -> Vec<Vec<usize>> {
        let Self::Array(items) = self else { return Vec::new() };
        let mut paths = Vec::new();
        for (position, item) in items.iter().enumerate() {
            paths.push(vec![position]);
            paths.extend(item.paths().iter().map(|rest| [&[position], &rest[..]].concat()));
        }
        paths
    }

    pub(super) fn at(&mut self, path: &[usize]) -> Option<&mut Self> {
        path.iter().try_fold(self, |value, position| match value {
            Self::Array(items) => items.get_mut(*position),
            _ => None,
        })
    }
}

impl<C> Decode<'_, C> for Value {
    fn decode(decoder: &mut Decoder<'_>, _: &mut C) -> Result<Self, decode::Error> {
        Ok(match decoder.datatype()? {
            Type::Null => decoder.null().map(|()| Self::Null)?,
            Type::Bool => Self::Bool(decoder.bool()?),
            Type::U8 | Type::U16 | Type::U32 | Type::U64 => Self::Number(decoder.u64()?),
            Type::I8 | Type::I16 | Type::I32 | Type::I64 => Self::Negative(decoder.i64()?),
            Type::String => Self::Text(decoder.decode()?),
            Type::Bytes => Self::Bytes(decoder.bytes()?.to_vec()),
            Type::Array | Type::ArrayIndef => Self::Array(decoder.decode()?),
            _ => {
                let start = decoder.position();
                decoder.skip()?;
                Self::Other(decoder.input()[start..decoder.position()].to_vec())
            }
        })
    }
}

impl<C> Encode<C> for Value {
    fn encode<W: encode::Write>(&self, encoder: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        match self {
            Self::Null => encoder.null()?.ok(),
            Self::Bool(value) => encoder.bool(*value)?.ok(),
            Self::Number(number) => encoder.u64(*number)?.ok(),
            Self::Negative(number) => encoder.i64(*number)?.ok(),
            Self::Text(text) => encoder.str(text)?.ok(),
            Self::Bytes(bytes) => encoder.bytes(bytes)?.ok(),
            Self::Array(items) => encoder.encode(items)?.ok(),
            Self::Other(encoded) => encoder.writer_mut().write_all(encoded).map_err(encode::Error::write),
        }
    }
}
