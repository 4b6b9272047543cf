//! Durations in options and in the configuration file: an integer with a unit.

use std::time::Duration;

/// Units of time with their milliseconds, in descending order.
pub const UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)];

/// Text that is not a duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDuration {
    /// The text does not start with a number.
    #[error("'{0}' is not a duration, expected for example 500ms, 20s, 5m or 2h")]
    Number(String),
    /// The unit is unknown or missing.
    #[error("'{0}' is not a unit of time, expected ms, s, m, h or d")]
    Unit(String),
    /// The milliseconds do not fit into 64 bits.
    #[error("'{0}' is too long")]
    TooLong(String),
}

/// Parses `500ms`, `20s`, `5m`, `2h` or `7d`. A number without a unit means seconds.
///
/// # Errors
/// Fails for any other text.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    parse_or(text, "s")
}

/// Parses like [`parse`], but requires the unit.
///
/// # Errors
/// Fails for any other text.
pub fn parse_with_unit(text: &str) -> Result<Duration, InvalidDuration> {
    parse_or(text, "")
}

fn parse_or(text: &str, default_unit: &str) -> Result<Duration, InvalidDuration> {
    let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let number: u64 = number.parse().map_err(|_| InvalidDuration::Number(text.to_owned()))?;
    let unit = if unit.is_empty() { default_unit } else { unit };
    let found = UNITS.iter().find(|(name, _)| *name == unit);
    let (_, factor) = found.ok_or_else(|| InvalidDuration::Unit(unit.to_owned()))?;
    number.checked_mul(*factor).map(Duration::from_millis).ok_or_else(|| InvalidDuration::TooLong(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_a_unit_or_are_seconds() {
        for (text, millis) in [("500ms", 500), ("20s", 20_000), ("5m", 300_000), ("2h", 7_200_000), ("1d", 86_400_000)]
        {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)));
            assert_eq!(parse_with_unit(text), parse(text));
        }
        assert_eq!(parse("20"), Ok(Duration::from_secs(20)));
        assert!(parse_with_unit("20").is_err());
    }

    #[test]
    fn malformed_and_overflowing_durations_are_refused() {
        for text in ["", "s", "-1s", "5w", "5 s", "1.5s", "99999999999999999999s", "18446744073709551615h"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
