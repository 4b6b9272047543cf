//! Timestamps in parameters.

use muster_control::Timestamp;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::response::problem::Problem;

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
