//! Timestamps in parameters.

use muster_control::Timestamp;

use crate::response::problem::Problem;

/// Parses a timestamp in the format of RFC 3339.
///
/// # Errors
/// If the text has another format, or if the timestamp is before 1970.
pub(crate) fn read(text: &str) -> Result<Timestamp, Problem> {
    muster_api::parse_timestamp(text).ok_or_else(|| {
        Problem::schema("a timestamp must have the format 2026-01-31T12:00:00Z or 2026-01-31T14:00:00+02:00")
    })
}
