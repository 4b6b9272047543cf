//! Timestamps in texts.

use muster_control::Timestamp;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Returns a timestamp as `2027-01-15T08:00:00Z`.
pub fn iso(at: Timestamp) -> String {
    date(at).format(&Rfc3339).unwrap_or_default() // supports all years from 0 to 9999
}

/// Returns the date of a timestamp, at most the end of the year 9999.
fn date(at: Timestamp) -> OffsetDateTime {
    let last = time::macros::datetime!(9999-12-31 23:59:59 UTC);
    let secs = i64::try_from(at.as_secs()).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(secs).unwrap_or(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_timestamp_has_a_text() {
        assert_eq!(iso(Timestamp::from_millis(1_709_994_123_045)), "2024-03-09T14:22:03Z");
        assert_eq!(iso(Timestamp::from_millis(u64::MAX)), "9999-12-31T23:59:59Z");
    }
}
