//! Points in time in parameters: a date, a time, or a duration before now.

use muster_api::PointInTime;

use crate::openapi::schema::like;
use crate::request::format::Format;
use crate::request::query::Query;
use crate::response::problem::Problem;

const FORMAT: Format = Format {
    name: PointInTime::FORMATS,
    accepts: |text| text.parse::<PointInTime>().is_ok(),
    schema: || like(r"^([0-9]+[dhms]|[0-9]{4}-[0-9]{2}-[0-9]{2}(T.+)?)$", "7d"),
};

/// Reads a parameter. Returns `None` if it is missing.
///
/// # Errors
/// If the value is no point in time.
pub(crate) fn take(query: &mut Query, name: &str) -> Result<Option<PointInTime>, Problem> {
    Ok(query.parsed(name, FORMAT, |text| Ok(text.parse().ok()))?.flatten())
}
