//! Timestamps and durations in requests.

use std::str::FromStr;

use muster_control::{Millis, Timestamp};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Point in time that a client names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PointInTime {
    /// This timestamp.
    At(Timestamp),
    /// This long ago.
    Ago(Millis),
}

/// The text is no point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a {}", PointInTime::FORMATS)]
pub struct NotAPointInTime;

impl FromStr for PointInTime {
    type Err = NotAPointInTime;

    /// Parses a date (its start in UTC), a time in the format of RFC 3339, or a duration with a unit.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // Without a unit, a year would be a number of seconds.
        if let Some(secs) = timeframe_with_unit(text) {
            return Ok(Self::Ago(Millis::from_secs(secs)));
        }
        let is_date = text.len() == "2026-01-31".len();
        let time = if is_date { format!("{text}T00:00:00Z") } else { text.to_owned() };
        parse_timestamp(&time).map(Self::At).ok_or(NotAPointInTime)
    }
}

impl PointInTime {
    /// Description of the accepted formats.
    pub const FORMATS: &str = "date, time or duration, such as 2026-01-31, 2026-01-31T12:00:00Z or 7d";

    /// Returns the timestamp if the time is `now`.
    pub fn seen_at(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(at) => at,
            Self::Ago(age) => Timestamp::from_millis(now.as_millis().saturating_sub(age.get())),
        }
    }
}

/// Parses a timestamp in the format of RFC 3339, from 1970 on. A blank may replace the plus of the offset, because a plus
/// that is not encoded arrives as a blank.
pub fn parse_timestamp(text: &str) -> Option<Timestamp> {
    let offset = text.rsplit_once(' ').filter(|(_, offset)| offset.len() == "02:00".len());
    let text = offset.map_or_else(|| text.to_owned(), |(time, offset)| format!("{time}+{offset}"));
    let millis = OffsetDateTime::parse(&text, &Rfc3339).ok()?.unix_timestamp_nanos() / 1_000_000;
    u64::try_from(millis).ok().map(Timestamp::from_millis)
}

/// Returns the seconds of a duration such as `90`, `15m` or `7d`. Larger durations than `u64` can store become its maximum.
pub fn timeframe(text: &str) -> Option<u64> {
    let (digits, factor) = match text.as_bytes().last()? {
        b'd' => (&text[..text.len() - 1], 86_400),
        b'h' => (&text[..text.len() - 1], 3_600),
        b'm' => (&text[..text.len() - 1], 60),
        b's' => (&text[..text.len() - 1], 1),
        _ => (text, 1),
    };
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(digits.parse::<u64>().unwrap_or(u64::MAX).saturating_mul(factor))
}

/// Returns the seconds of a [`timeframe`] that has a unit.
pub fn timeframe_with_unit(text: &str) -> Option<u64> {
    timeframe(text).filter(|_| text.ends_with(['d', 'h', 'm', 's']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_in_time_is_a_date_a_time_or_a_duration() {
        let noon = Timestamp::from_secs(1_709_985_600);
        for (text, secs) in [
            ("2024-03-09", 12 * 3600),
            ("2024-03-09T11:59:59Z", 1),
            ("2024-03-09T13:59:59+02:00", 1),
            ("2024-03-09T13:59:59 02:00", 1), // a plus that was not encoded
            ("2h", 7_200),
            ("1d", 86_400),
            ("99999999999999999999d", noon.as_secs()),
        ] {
            let at = text.parse::<PointInTime>().expect(text).seen_at(noon);
            assert_eq!(noon.since(at), Millis::from_secs(secs), "{text}");
        }
    }

    #[test]
    fn a_number_needs_a_unit_and_a_time_needs_a_zone() {
        for text in ["", "2024", "1w", "h", "2024-3-9", "2024-02-30", "2024-03-09T12:00:00", "1969-12-31"] {
            assert_eq!(text.parse::<PointInTime>(), Err(NotAPointInTime), "{text}");
        }
    }
}
