//! Writes JSON as a FlatBuffer, with the rules of Wazuh's own encoder. Unlike that one, it accepts `null` for every
//! number, and refuses an event without a table that subscribers read.

use flatbuffers::{FlatBufferBuilder, UnionWIPOffset, WIPOffset};
use serde_json::{Number, Value};

use super::layout::{Kind, Table, slots};

/// Reason why an event cannot be published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEvent {
    /// The text is not a JSON object.
    #[error("the event is not a JSON object")]
    Json,
    /// The manager has no table of this name. A newer agent may have more tables.
    #[error("the manager has no table for the type or component of the event")]
    UnknownTable,
    /// A required field is missing, or a value does not fit the type of its field.
    #[error("the field {0} is missing or has the wrong type")]
    Field(&'static str),
}

impl InvalidEvent {
    /// Returns the drop reason in metrics.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Json | Self::Field(_) => "invalid",
            Self::UnknownTable => "unknown_table",
        }
    }
}

/// The value of a field, ready to be written.
enum Stored {
    Offset(WIPOffset<UnionWIPOffset>),
    U8(u8),
    I32(i32),
    I64(i64),
    F64(f64),
}

/// Returns the FlatBuffer of a JSON object. It skips `null`, and keys that the table does not have.
pub(super) fn encode(root: Table, object: &Value) -> Result<Vec<u8>, InvalidEvent> {
    let mut builder = FlatBufferBuilder::with_capacity(1024);
    let root = write_table(&mut builder, root, object)?;
    builder.finish_minimal(root);
    Ok(builder.finished_data().to_vec())
}

fn write_table(
    builder: &mut FlatBufferBuilder<'_>,
    table: Table,
    object: &Value,
) -> Result<WIPOffset<UnionWIPOffset>, InvalidEvent> {
    // Texts and inner tables must be complete before their table begins.
    let mut fields = Vec::with_capacity(table.len());
    let mut selected: Table = &[];
    for (slot, name, kind) in slots(table) {
        let (value, invalid) = (&object[name], InvalidEvent::Field(name));
        let stored = match kind {
            Kind::Table(_) | Kind::Selected if !value.is_object() => return Err(invalid),
            Kind::Table(inner) => Stored::Offset(write_table(builder, inner, value)?),
            Kind::Selected => Stored::Offset(write_table(builder, selected, value)?),
            Kind::Selector(union) => {
                let found = (1..).zip(union).find(|(_, (name, _))| value == name);
                let (number, (_, inner)) = found.ok_or(InvalidEvent::UnknownTable)?;
                selected = inner;
                Stored::U8(number)
            }
            _ if value.is_null() => continue,
            Kind::Text => Stored::Offset(builder.create_string(value.as_str().ok_or(invalid)?).as_union_value()),
            Kind::I64 | Kind::OptionalI64 => Stored::I64(integer(value).ok_or(invalid)?),
            Kind::OptionalI32 => Stored::I32(integer(value).and_then(|wide| wide.try_into().ok()).ok_or(invalid)?),
            Kind::F64 | Kind::OptionalF64 => Stored::F64(number(value).and_then(|any| any.as_f64()).ok_or(invalid)?),
        };
        if !matches!((kind, &stored), (Kind::I64, Stored::I64(0)) | (Kind::F64, Stored::F64(0.0))) {
            fields.push((slot, stored));
        }
    }
    let start = builder.start_table();
    for (slot, stored) in fields {
        match stored {
            Stored::Offset(value) => builder.push_slot_always(slot, value),
            Stored::U8(value) => builder.push_slot_always(slot, value),
            Stored::I32(value) => builder.push_slot_always(slot, value),
            Stored::I64(value) => builder.push_slot_always(slot, value),
            Stored::F64(value) => builder.push_slot_always(slot, value),
        }
    }
    Ok(builder.end_table(start).as_union_value())
}

/// Returns a number, which may be in quotes.
fn number(value: &Value) -> Option<Number> {
    match value {
        Value::Number(number) => Some(number.clone()),
        Value::String(text) => {
            let text = text.trim();
            text.parse::<i64>().map(Number::from).ok().or_else(|| Number::from_f64(text.parse().ok()?))
        }
        _ => None,
    }
}

/// Returns the value for an integer field. A number with a fraction becomes 0.
fn integer(value: &Value) -> Option<i64> {
    let number = number(value)?;
    // The parser also turns integers into floats, if they are too large.
    let is_fraction = number.is_f64() && number.as_f64().is_some_and(|float| float.abs() < i64::MAX as f64);
    if is_fraction { Some(0) } else { number.as_i64() }
}
