//! Timestamps in responses: ISO 8601 in UTC, in the formats of `docs/internals/wazuh-api.md`, section 1.4.

pub(crate) mod point_in_time;

use std::borrow::Cow;
use std::fmt;

use muster_control::Timestamp;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcOffset};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiTimestamp {
    /// Its year is between 0 and 9999.
    at: OffsetDateTime,
    spelling: Spelling,
}

impl ApiTimestamp {
    /// Format of agent objects.
    pub fn offset(timestamp: Timestamp) -> Self {
        Self::new(timestamp, Spelling::Offset)
    }

    /// Format of `GET /`.
    pub fn seconds(timestamp: Timestamp) -> Self {
        Self::new(timestamp, Spelling::Seconds)
    }

    /// Format of the cluster health check.
    pub fn micros(timestamp: Timestamp) -> Self {
        Self::new(timestamp, Spelling::Micros)
    }

    /// Format of responses below `/v1`.
    pub fn millis(timestamp: Timestamp) -> Self {
        Self::new(timestamp, Spelling::Millis)
    }

    /// Returns the point in time.
    pub fn timestamp(self) -> Timestamp {
        Timestamp::from_millis(u64::try_from(self.at.unix_timestamp_nanos() / 1_000_000).unwrap_or_default())
    }

    /// Returns the form for a sentence, such as `2026-12-23 20:14:05 UTC`.
    pub fn to_short_text(self) -> String {
        Self { spelling: Spelling::Seconds, ..self }.to_string().replace('T', " ").replace('Z', " UTC")
    }

    fn new(timestamp: Timestamp, spelling: Spelling) -> Self {
        let nanos = i128::from(timestamp.as_millis()) * 1_000_000;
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
        let [century, year] = [year / 100, year % 100].map(|part| part as u8);
        // Lists have several timestamps for each agent, and `write!` is slow for numbers with leading zeros.
        let mut text = *b"0000-00-00T00:00:00";
        let numbers = [(0, century), (2, year), (5, month.into()), (8, day), (11, hour), (14, minute), (17, second)];
        for (position, number) in numbers {
            text[position] += number / 10;
            text[position + 1] += number % 10;
        }
        f.write_str(str::from_utf8(&text).map_err(|_| fmt::Error)?)?;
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

/// Keeps the format of the text, so a client prints a timestamp as the node sent it.
impl<'de> serde::Deserialize<'de> for ApiTimestamp {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let at = OffsetDateTime::parse(&text, &Rfc3339).map_err(serde::de::Error::custom)?;
        let at = at.checked_to_offset(UtcOffset::UTC).filter(|at| at.year() >= 0);
        let at = at.ok_or_else(|| serde::de::Error::custom("year out of range"))?;
        let spelling = match text.split_once('.') {
            Some((_, fraction)) if fraction.len() > "000Z".len() => Spelling::Micros,
            Some(_) => Spelling::Millis,
            None if text.ends_with('Z') => Spelling::Seconds,
            None => Spelling::Offset,
        };
        Ok(Self { at, spelling })
    }
}

impl JsonSchema for ApiTimestamp {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Timestamp".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "date-time"})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parsed_timestamp_keeps_its_format() {
        for end in ["+00:00", "Z", ".045000Z", ".045Z"] {
            let text = format!("2024-03-09T14:22:03{end}");
            assert_eq!(serde_json::from_value::<ApiTimestamp>(text.clone().into()).unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_year_has_four_digits_in_utc() {
        let parse = |text: &str| serde_json::from_value::<ApiTimestamp>(text.into());
        for text in ["0000-01-01T00:00:00Z", "0987-10-20T09:10:59Z", "9999-12-31T23:59:59Z"] {
            assert_eq!(parse(text).unwrap().to_string(), text);
        }
        for text in ["0000-01-01T00:00:00+01:00", "9999-12-31T23:59:59-01:00"] {
            assert_eq!(parse(text).unwrap_err().to_string(), "year out of range");
        }
    }

    #[test]
    fn each_format_matches_the_wazuh_api() {
        let timestamp = Timestamp::from_millis(1_709_994_123_045);
        assert_eq!(ApiTimestamp::offset(timestamp).to_string(), "2024-03-09T14:22:03+00:00");
        assert_eq!(ApiTimestamp::seconds(timestamp).to_string(), "2024-03-09T14:22:03Z");
        assert_eq!(ApiTimestamp::micros(timestamp).to_string(), "2024-03-09T14:22:03.045000Z");
        assert_eq!(ApiTimestamp::millis(timestamp).to_string(), "2024-03-09T14:22:03.045Z");
    }

    #[test]
    fn timestamps_end_with_the_year_9999() {
        assert_eq!(ApiTimestamp::offset(Timestamp::from_millis(u64::MAX)).to_string(), "9999-12-31T23:59:59+00:00");
    }
}
