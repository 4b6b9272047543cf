//! Audit records and events as lines of JSON, for the streams of a node: see `docs/operations/audit.md`.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use muster_api::ApiTimestamp;
use muster_control::{LogIndex, Timestamp};
use serde_json::json;

use super::EventPosition;

/// Content of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// The audit log: changes that users requested.
    Audit,
    /// Changes of all objects.
    Events,
}

/// Position in a stream. Its text is the id of the last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordPosition(pub(super) EventPosition);

impl RecordPosition {
    fn key(self) -> (LogIndex, usize) {
        (self.0.index, self.0.objects.unwrap_or(usize::MAX))
    }
}

impl Ord for RecordPosition {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for RecordPosition {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for RecordPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Text that is not the id of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected the id of a record")]
pub struct NotAPosition;

impl FromStr for RecordPosition {
    type Err = NotAPosition;

    /// Parses the id of a record. The id of a gap means the position before it, because records can follow that belong
    /// to the same log indexes.
    fn from_str(text: &str) -> Result<Self, NotAPosition> {
        let parse = |text: &str| text.parse::<EventPosition>().map_err(|_| NotAPosition);
        match text.split_once('-') {
            Some((from, _)) => Ok(Self(EventPosition { objects: Some(0), ..parse(from)? })),
            None => parse(text).map(Self),
        }
    }
}

/// One record of a stream.
#[derive(Clone, Debug)]
pub struct Record {
    /// Position after this record.
    pub position: RecordPosition,
    /// Time of the log entry, in the format of RFC 3339.
    pub at: String,
    /// `audit`, the kind of the changed object, or `gap`.
    pub event: &'static str,
    /// The whole record as one line of JSON, without a line end.
    pub json: String,
}

impl Record {
    /// Creates a record with its position as the id. `data` is one line of JSON.
    pub(super) fn new(position: EventPosition, at: Timestamp, event: &'static str, data: &str) -> Self {
        Self::with_id(&position.to_string(), position, at, event, data)
    }

    /// Creates a record that says that records of these log indexes are missing.
    pub(super) fn gap(from: LogIndex, to: LogIndex, now: Timestamp) -> Self {
        let before = EventPosition { index: from, objects: Some(0) };
        let data = json!({"from": from.get(), "to": to.get()}).to_string();
        Self::with_id(&format!("{from}-{to}"), before, now, "gap", &data)
    }

    fn with_id(id: &str, position: EventPosition, at: Timestamp, event: &'static str, data: &str) -> Self {
        let at = ApiTimestamp::millis(at).to_string();
        let json = format!(r#"{{"id":"{id}","at":"{at}","event":"{event}","data":{data}}}"#);
        Self { position: RecordPosition(position), at, event, json }
    }
}

/// Records, and the position after them.
#[derive(Clone, Debug)]
pub struct RecordBatch {
    /// The records in the order of their positions. Empty if the last log entries have none.
    pub records: Vec<Record>,
    /// Position from which the next batch continues. It can be later than that of the last record.
    pub position: RecordPosition,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_have_the_order_of_their_records() {
        let positions = ["17-20", "17.1", "17.2", "17", "18.1"].map(|id| id.parse::<RecordPosition>().unwrap());
        assert!(positions.is_sorted(), "{positions:?}");
        for id in ["", "x", "-", "-5", "x-5", "17.", "17,5"] {
            assert_eq!(id.parse::<RecordPosition>(), Err(NotAPosition), "{id}");
        }
    }

    #[test]
    fn a_record_is_one_line_that_starts_with_its_id() {
        let (index, at) = (LogIndex::new(17), Timestamp::from_millis(1_709_994_123_045));
        let record = Record::new(EventPosition::whole(index), at, "group", r#"{"name":"web"}"#);
        let expected = r#"{"id":"17","at":"2024-03-09T14:22:03.045Z","event":"group","data":{"name":"web"}}"#;
        assert_eq!(record.json, expected);
        let gap = Record::gap(index, LogIndex::new(20), at);
        assert!(gap.json.starts_with(r#"{"id":"17-20","#) && gap.json.ends_with(r#""data":{"from":17,"to":20}}"#));
        assert_eq!("17-20".parse(), Ok(gap.position));
    }
}
