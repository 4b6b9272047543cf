//! Durations and sizes in configuration files: an integer with a unit.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use super::duration;

/// Duration: `150ms`, `10s`, `15m`, `1h`, `7d`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct DurationValue(pub Duration);

/// Size in bytes: `4096B`, `512KiB`, `64MiB`, `2GiB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct Size(pub u64);

impl Size {
    /// One mebibyte.
    pub const MIB: Self = Self(1 << 20);
}

/// Units of size in bytes, in descending order.
const SIZES: [(&str, u64); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

impl TryFrom<String> for DurationValue {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let expected = "a duration such as \"150ms\", \"10s\", \"15m\", \"1h\" or \"7d\"";
        duration::parse_with_unit(&text).map(Self).map_err(|_| format!("{text:?} is not {expected}"))
    }
}

impl TryFrom<String> for Size {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let expected = "a size such as \"4096B\", \"512KiB\", \"64MiB\" or \"2GiB\"";
        let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
        let factor = SIZES.iter().find(|(name, _)| *name == unit).map(|(_, factor)| *factor);
        let bytes = number.parse::<u64>().ok().zip(factor).and_then(|(number, factor)| number.checked_mul(factor));
        bytes.map(Self).ok_or_else(|| format!("{text:?} is not {expected}"))
    }
}

/// Writes the number with the largest unit that divides it without a remainder.
fn show(number: u64, units: &[(&str, u64)], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let whole = units.iter().find(|(_, factor)| number >= *factor && number.is_multiple_of(*factor));
    let (unit, factor) = whole.or(units.last()).expect("there are units");
    write!(f, "{}{unit}", number / factor)
}

impl fmt::Display for DurationValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        show(u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX), &duration::UNITS, f)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        show(self.0, &SIZES, f)
    }
}

impl Serialize for DurationValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_round_trip() {
        for text in ["0ms", "150ms", "1500ms", "10s", "90s", "15m", "1h", "7d"] {
            assert_eq!(DurationValue::try_from(text.to_owned()).unwrap().to_string(), text);
        }
        assert_eq!(DurationValue::try_from("60s".to_owned()).unwrap().to_string(), "1m");
    }

    #[test]
    fn sizes_round_trip() {
        for text in ["0B", "1000B", "512KiB", "64MiB", "2GiB"] {
            assert_eq!(Size::try_from(text.to_owned()).unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_number_without_its_unit_is_refused() {
        for text in ["", "5", "s", "-5s", "5 s", "1.5s", "5sec", "99999999999999999999s", "18446744073709551615d"] {
            assert!(DurationValue::try_from(text.to_owned()).is_err(), "{text:?}");
        }
        for text in ["5", "5MB", "5mib", "99999999999GiB"] {
            assert!(Size::try_from(text.to_owned()).is_err(), "{text:?}");
        }
    }
}
