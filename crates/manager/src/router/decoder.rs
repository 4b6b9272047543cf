//! Reads a message of the router as a subscriber does. Tests and the fuzz target check the encoder with it.

use flatbuffers::{InvalidFlatbuffer, Verifiable, Verifier, VerifierOptions};
use serde_json::{Map, Value};

use super::layout::{Kind, Table, Topic, slots};

/// Verifies a message, and returns the fields that it contains. The type of a union is its number.
///
/// # Errors
/// If the FlatBuffers verifier refuses the message, or if a table is missing that subscribers read without a check.
pub fn decode(topic: Topic, message: &[u8]) -> Result<Value, InvalidFlatbuffer> {
    let options = VerifierOptions::default();
    let mut verifier = Verifier::new(&options, message);
    let root = follow(&mut verifier, 0)?;
    read_table(&mut verifier, message, topic.root(), root)
}

fn read_table(
    verifier: &mut Verifier<'_, '_>,
    message: &[u8],
    table: Table,
    start: usize,
) -> Result<Value, InvalidFlatbuffer> {
    let mut fields = verifier.visit_table(start)?;
    let (mut object, mut selected): (_, Table) = (Map::new(), &[]);
    for (slot, name, kind) in slots(table) {
        let Some(at) = fields.deref(slot)? else {
            if matches!(kind, Kind::Table(_) | Kind::Selector(_) | Kind::Selected) {
                return InvalidFlatbuffer::new_missing_required(name);
            }
            continue;
        };
        let verifier = fields.verifier();
        let value = match kind {
            Kind::Text => {
                let start = follow(verifier, at)?;
                <&str>::run_verifier(verifier, start)?;
                let length = verifier.get_uoffset(start)? as usize;
                String::from_utf8_lossy(&message[start + 4..][..length]).into()
            }
            Kind::OptionalI32 => i32::from_le_bytes(scalar::<i32, 4>(verifier, message, at)?).into(),
            Kind::I64 | Kind::OptionalI64 => i64::from_le_bytes(scalar::<i64, 8>(verifier, message, at)?).into(),
            Kind::F64 | Kind::OptionalF64 => f64::from_le_bytes(scalar::<f64, 8>(verifier, message, at)?).into(),
            Kind::Selector(union) => {
                let number = verifier.get_u8(at)?;
                let Some((_, (_, inner))) = (1..).zip(union).find(|(known, _)| number == *known) else {
                    return InvalidFlatbuffer::new_inconsistent_union(name, number.to_string());
                };
                selected = inner;
                number.into()
            }
            Kind::Table(_) | Kind::Selected => {
                let inner = if let Kind::Table(inner) = kind { inner } else { selected };
                let start = follow(verifier, at)?;
                read_table(verifier, message, inner, start)?
            }
        };
        object.insert(name.to_owned(), value);
    }
    fields.finish();
    Ok(object.into())
}

/// Returns the position to which the offset at this position points.
fn follow(verifier: &mut Verifier<'_, '_>, at: usize) -> Result<usize, InvalidFlatbuffer> {
    Ok(at.saturating_add(verifier.get_uoffset(at)? as usize))
}

/// Checks alignment and range of a number, and returns its bytes.
fn scalar<T, const N: usize>(
    verifier: &mut Verifier<'_, '_>,
    message: &[u8],
    at: usize,
) -> Result<[u8; N], InvalidFlatbuffer> {
    verifier.in_buffer::<T>(at)?;
    Ok(std::array::from_fn(|index| message[at + index]))
}
