//! Timestamps in responses: ISO 8601 in UTC, in the formats of `docs/reference/wazuh-api.md`, section 1.4.

use std::fmt;

use muster_control::Timestamp;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::response::problem::Problem;

/// Format of a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Spelling {
    /// `2024-03-09T14:22:03+00:00`
    Offset,
    /// `2024-03-09T14:22:03Z`
    Seconds,
    /// `2024-03-09T14:22:03.000000Z`
    Micros,
    /// `2024-03-09T14:22:03.000Z`
    Millis,
}

/// Timestamp in a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ApiTimestamp {
    at: OffsetDateTime,
    spelling: Spelling,
}

impl ApiTimestamp {
    /// Format of agent objects.
    pub(crate) fn offset(stamp: Timestamp) -> Self {
        Self::new(stamp, Spelling::Offset)
    }

    /// Format of `GET /`.
    pub(crate) fn seconds(stamp: Timestamp) -> Self {
        Self::new(stamp, Spelling::Seconds)
    }

    /// Format of the cluster health check.
    pub(crate) fn micros(stamp: Timestamp) -> Self {
        Self::new(stamp, Spelling::Micros)
    }

    /// Format of responses below `/v1`.
    pub(crate) fn millis(stamp: Timestamp) -> Self {
        Self::new(stamp, Spelling::Millis)
    }

    fn new(stamp: Timestamp, spelling: Spelling) -> Self {
        let nanos = i128::from(stamp.as_millis()) * 1_000_000;
        // Later timestamps come from wrong clocks, and the format has four digits for the year.
        let last = time::macros::datetime!(9999-12-31 23:59:59 UTC);
        let at = OffsetDateTime::from_unix_timestamp_nanos(nanos).map_or(last, |at| at.min(last));
        Self { at, spelling }
    }
}

impl fmt::Display for ApiTimestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = self.at.to_calendar_date();
        let (hour, minute, second) = self.at.to_hms();
        let month = u8::from(month);
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")?;
        match self.spelling {
            Spelling::Offset => f.write_str("+00:00"),
            Spelling::Seconds => f.write_str("Z"),
            Spelling::Micros => write!(f, ".{:06}Z", self.at.microsecond()),
            Spelling::Millis => write!(f, ".{:03}Z", self.at.millisecond()),
        }
    }
}

impl serde::Serialize for ApiTimestamp {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Parses a timestamp in the format of RFC 3339. A blank may replace the plus of the offset, because a plus that is not
/// encoded arrives as a blank.
///
/// # Errors
/// If the text has another format, or if the timestamp is before 1970.
pub(crate) fn read(text: &str) -> Result<Timestamp, Problem> {
    let offset = text.rsplit_once(' ').filter(|(_, offset)| offset.len() == "02:00".len());
    let text = offset.map_or_else(|| text.to_owned(), |(time, offset)| format!("{time}+{offset}"));
    let millis = OffsetDateTime::parse(&text, &Rfc3339).map(|at| at.unix_timestamp_nanos() / 1_000_000).ok();
    let stamp = millis.and_then(|millis| u64::try_from(millis).ok()).map(Timestamp::from_millis);
    stamp.ok_or_else(|| {
        Problem::schema("a timestamp must have the format 2026-01-31T12:00:00Z or 2026-01-31T14:00:00+02:00")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_is_that_of_the_contract() {
        let stamp = Timestamp::from_millis(1_709_994_123_045);
        assert_eq!(ApiTimestamp::offset(stamp).to_string(), "2024-03-09T14:22:03+00:00");
        assert_eq!(ApiTimestamp::seconds(stamp).to_string(), "2024-03-09T14:22:03Z");
        assert_eq!(ApiTimestamp::micros(stamp).to_string(), "2024-03-09T14:22:03.045000Z");
        assert_eq!(ApiTimestamp::millis(stamp).to_string(), "2024-03-09T14:22:03.045Z");
    }

    #[test]
    fn no_moment_is_later_than_the_year_9999() {
        assert_eq!(ApiTimestamp::offset(Timestamp::from_millis(u64::MAX)).to_string(), "9999-12-31T23:59:59+00:00");
    }
}
