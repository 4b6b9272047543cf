//! Timestamps and ages in queries.

use muster_control::Millis;

/// Examples of all forms of a [`Time`], for error messages.
pub(super) const FORMATS: &str = "a time such as 2024-03-09, 2024-03-09 14:22:03, 2024-03-09T14:22:03Z or \
    2024-03-09T14:22:03+02:00, or an age such as 90, 2h or 1d12h";

/// Timestamp or age in a clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Time {
    /// Seconds since the Unix epoch.
    At(i64),
    /// Age.
    Age(Millis),
}

impl Time {
    /// Parses a timestamp, or an age such as `90`, `1d` or `1d12h`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        age(text).map(Self::Age).or_else(|| parse_timestamp(text).map(Self::At))
    }
}

/// Parses a timestamp in the format `YYYY-MM-DD`, `YYYY-MM-DD HH:MM:SS` or `YYYY-MM-DDTHH:MM:SS`. `Z` or an offset may follow
/// the time. Default: UTC. Returns seconds since the Unix epoch. Fractions of seconds are ignored.
pub(super) fn parse_timestamp(text: &str) -> Option<i64> {
    let (date, rest) = text.split_at_checked(10)?;
    let [year, month, day] = numbers(date, '-', [4, 2, 2])?;
    let month = time::Month::try_from(u8::try_from(month).ok()?).ok()?;
    let date = time::Date::from_calendar_date(i32::try_from(year).ok()?, month, u8::try_from(day).ok()?).ok()?;
    let rest = if rest.is_empty() { "00:00:00" } else { rest.strip_prefix(['T', ' '])? };
    let (time, zone) = rest.split_at(rest.find(['Z', '+', '-', ' ']).unwrap_or(rest.len()));
    Some(date.with_time(time_of_day(time)?).assume_utc().unix_timestamp() - offset(zone)?)
}

/// Parses `Z`, `+02:00`, `+0200` or `+02`, and returns the seconds ahead of UTC. A blank may precede the sign. It may also
/// replace a plus, because a plus that is not encoded arrives as a blank.
fn offset(zone: &str) -> Option<i64> {
    if ["", "Z"].contains(&zone) {
        return Some(0);
    }
    let zone = zone.strip_prefix(' ').filter(|signed| signed.starts_with(['+', '-', ' '])).unwrap_or(zone);
    let (hours, rest) = zone.strip_prefix(['+', '-', ' '])?.split_at_checked(2)?;
    let minutes = if rest.is_empty() { "00" } else { rest.strip_prefix(':').unwrap_or(rest) };
    let (hours, minutes) = (number(hours, 2).filter(|n| *n < 24)?, number(minutes, 2).filter(|n| *n < 60)?);
    let secs = i64::from(hours * 3_600 + minutes * 60);
    Some(if zone.starts_with('-') { -secs } else { secs })
}

fn time_of_day(text: &str) -> Option<time::Time> {
    let (text, fraction) = text.split_once('.').unwrap_or((text, "0"));
    if fraction.is_empty() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let [hour, minute, second] = numbers(text, ':', [2, 2, 2])?.map(|number| u8::try_from(number).ok());
    time::Time::from_hms(hour?, minute?, second?).ok()
}

/// Parses three numbers with these numbers of digits.
fn numbers(text: &str, separator: char, digits: [usize; 3]) -> Option<[u32; 3]> {
    let mut parts = text.split(separator);
    let mut numbers = [0; 3];
    for (place, digits) in numbers.iter_mut().zip(digits) {
        *place = number(parts.next()?, digits)?;
    }
    parts.next().is_none().then_some(numbers)
}

/// Parses a number with this number of digits.
fn number(text: &str, digits: usize) -> Option<u32> {
    text.parse().ok().filter(|_| text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Parses an age: a number of seconds, or numbers with units. Returns at most the largest value.
fn age(text: &str) -> Option<Millis> {
    if text.is_empty() {
        return None;
    }
    let (mut secs, mut rest) = (0_u64, text);
    while !rest.is_empty() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let number = match &rest[..digits] {
            "" => return None,
            number => number.parse().unwrap_or(u64::MAX),
        };
        let factor = match (rest.as_bytes().get(digits), secs) {
            (Some(b'd'), _) => 86_400,
            (Some(b'h'), _) => 3_600,
            (Some(b'm'), _) => 60,
            (Some(b's'), _) => 1,
            (None, _) if digits == text.len() => 1,
            _ => return None,
        };
        secs = secs.saturating_add(number.saturating_mul(factor));
        rest = rest.get(digits + 1..).unwrap_or_default();
    }
    Some(Millis::from_secs(secs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_parse_in_the_documented_formats() {
        let noon = 1_709_985_600;
        for (text, expected) in [
            ("2024-03-09", noon - 12 * 3600),
            ("2024-03-09 12:00:00", noon),
            ("2024-03-09T12:00:00Z", noon),
            ("2024-03-09T12:00:00.999Z", noon),
            ("2024-03-09T12:00:00+00:00", noon),
            ("2024-03-09T14:00:00+02:00", noon),
            ("2024-03-09T14:00:00 02:00", noon), // a plus that was not encoded
            ("2024-03-09 17:30:00.5 +0530", noon),
            ("2024-03-09T07:00:00-05", noon),
            ("2024-03-10T01:00:00+13:00", noon),
            ("1969-12-31", -86_400),
        ] {
            assert_eq!(Time::parse(text), Some(Time::At(expected)), "{text}");
        }
    }

    #[test]
    fn ages_are_numbers_with_units() {
        for (text, secs) in [("90", 90), ("1d", 86_400), ("1d12h", 129_600), ("1h1h", 7_200), ("0s", 0), ("2024", 2024)]
        {
            assert_eq!(Time::parse(text), Some(Time::Age(Millis::from_secs(secs))), "{text}");
        }
        assert_eq!(Time::parse("99999999999999999999d"), Some(Time::Age(Millis::from_secs(u64::MAX))));
    }

    #[test]
    fn invalid_times_are_refused() {
        for text in [
            "",
            "zz",
            "1w",
            "d",
            "1d12",
            "-1",
            "1.5h",
            "é",
            "2024-3-9",
            "2024-13-01",
            "2024-02-30",
            "2024-03-09T",
            "2024-03-09T12:00",
            "2024-03-09T24:00:00Z",
            "2024-03-09T12:00:00.Z",
            "2024-03-09T12:00:00+",
            "2024-03-09T12:00:00+1",
            "2024-03-09T12:00:00+01:",
            "2024-03-09T12:00:00+24:00",
            "2024-03-09T12:00:00+01:60",
            "2024-03-09T12:00:00Z+01:00",
            "2024-03-09T12:00:00+-01:00",
            "2024-03-09T12:00:00é",
            "2024-03-0é",
        ] {
            assert_eq!(Time::parse(text), None, "{text}");
        }
    }
}
