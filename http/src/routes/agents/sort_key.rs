//! Keys to sort and compare agents.

use muster_control::{GroupName, Uname};

use super::field::Field;
use super::labels::Labels;
use super::row::{Row, Value};

/// Sort key of a row. Rows without a value come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key<'a> {
    Missing,
    Number(u64),
    /// A version. Its numbers are compared before its text.
    Version([u32; 3], &'a str),
    Text(&'a str),
    Uname(Uname<'a>),
    Groups(&'a [GroupName]),
    Labels(Labels<'a>),
}

impl<'a> Key<'a> {
    /// Returns the sort key of a field.
    pub(crate) fn of(row: &Row<'a>, field: Field) -> Self {
        Self::of_value(field, row.value(field))
    }

    /// Returns the sort key of a value of this field.
    pub(crate) fn of_value(field: Field, value: Value<'a>) -> Self {
        match (field, value) {
            (Field::Version, Value::Text(text)) => Self::Version(numbers(text), text),
            (Field::OsVersion, Value::Text(text)) => {
                let [major, minor, _] = numbers(text);
                Self::Version([major, minor, 0], text)
            }
            (_, value) => Self::exact(value),
        }
    }

    /// Returns a number that has the same order as the keys of one field. Different keys can have the same rank.
    pub(crate) fn rank(&self) -> u64 {
        match self {
            Self::Missing => 0,
            Self::Number(number) => *number,
            Self::Version([major, minor, patch], _) => {
                let part = |number: u32| u64::from(number.min(0x1f_ffff));
                part(*major) << 42 | part(*minor) << 21 | part(*patch)
            }
            Self::Text(text) => prefix(text),
            Self::Uname(uname) => uname.bytes().chain([0; 8]).take(8).fold(0, |rank, byte| rank << 8 | u64::from(byte)),
            Self::Groups(names) => names.first().map_or(0, |name| prefix(name.as_str())),
            Self::Labels(_) => 1,
        }
    }

    /// Returns a key that is the same for equal values only.
    pub(crate) fn exact(value: Value<'a>) -> Self {
        match value {
            Value::Missing => Self::Missing,
            Value::Id(id) => Self::Number(id.get().into()),
            Value::Number(number) => Self::Number(number.into()),
            Value::At(at) => Self::Number(at.as_secs()),
            Value::Text(text) => Self::Text(text),
            Value::Uname(uname) => Self::Uname(uname),
            Value::Groups(names) => Self::Groups(names),
            Value::Labels(labels) => Self::Labels(labels),
        }
    }
}

/// Returns the first eight bytes of a text as a number, in the order of the texts.
fn prefix(text: &str) -> u64 {
    let bytes = text.as_bytes();
    match bytes.first_chunk() {
        Some(first) => u64::from_be_bytes(*first),
        None => bytes.iter().rev().fold(0, |rank, byte| rank >> 8 | u64::from(*byte) << 56),
    }
}

/// Returns the first three numbers of a version such as `Wazuh v4.14.7` or `18.04.6 LTS`. Missing numbers are zero.
pub(crate) fn numbers(version: &str) -> [u32; 3] {
    // Works on bytes, because this function takes most of the time when agents are sorted by version.
    let bytes = version.as_bytes();
    let start = bytes.iter().position(u8::is_ascii_digit).unwrap_or(bytes.len());
    let mut parts = bytes[start..].split(|byte| *byte == b'.').map(|part| {
        let mut digits = part.iter().take_while(|byte| byte.is_ascii_digit());
        let number = digits.try_fold(0_u32, |sum, digit| sum.checked_mul(10)?.checked_add(u32::from(digit - b'0')));
        number.unwrap_or(0)
    });
    std::array::from_fn(|_| parts.next().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn versions_are_ordered_by_their_numbers() {
        assert_eq!(numbers("Wazuh v4.14.7"), [4, 14, 7]);
        assert_eq!(numbers("18.04.6 LTS"), [18, 4, 6]);
        assert_eq!(numbers("12"), [12, 0, 0]);
        assert_eq!(numbers("rolling"), [0, 0, 0]);
        assert_eq!(numbers("v1..2-rc1.3"), [1, 0, 2]);
        assert_eq!(numbers("99999999999.1"), [0, 1, 0], "larger than 32 bits");
    }

    proptest! {
        #[test]
        fn rank_order_agrees_with_key_order(left in "\\PC{0,12}", right in "\\PC{0,12}", major in 0..9u32, minor in 0..9u32) {
            for (left, right) in [
                (Key::Text(&left), Key::Text(&right)),
                (Key::Missing, Key::Text(&right)),
                (Key::Version([major, 7, 0], &left), Key::Version([minor, 2, u32::MAX], &right)),
                (Key::Number(major.into()), Key::Number(minor.into())),
            ] {
                prop_assert!(left.rank().cmp(&right.rank()).then(left.cmp(&right)) == left.cmp(&right));
            }
        }
    }
}
