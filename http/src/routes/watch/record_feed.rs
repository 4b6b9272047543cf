//! Returns the records for the streams of a node.
//!
//! The feed stores no records. It reads them from the state and from the change feed when the target can accept them.
//! Therefore a slow target uses no memory.

use std::time::Duration;

use futures_util::FutureExt;
use muster_control::{AuditRecord, LogIndex, Permissions};
use muster_raft::{ChangeFeedReader, EntryChanges, FeedItem, ReadError, Replica};
use tokio::time::{Instant, sleep};

use super::EventPosition;
use super::event_data::{EventBuilder, Scopes};
use super::filter::EventFilter;
use super::records::{Record, RecordBatch, RecordKind, RecordPosition};

/// Number of records after which a batch ends. It can exceed this number by the objects of one step.
const BATCH_RECORDS: usize = 500;

/// Maximum number of objects that are read in one step.
const STEP_OBJECTS: usize = 500;

/// Interval after which the wait for a log entry starts again.
const WAIT: Duration = Duration::from_secs(60);

/// Delay before the next attempt to read the newest log index, while the cluster has no leader.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The records of one stream, in the order of the log.
pub struct RecordFeed {
    replica: Replica,
    kind: RecordKind,
    /// Position after the last returned record.
    position: EventPosition,
    changes: ChangeFeedReader,
    /// Entry whose events were returned in part.
    current: Option<EntryChanges>,
    filter: EventFilter,
    scopes: Scopes,
    /// Whether the log is known to contain the position.
    is_checked: bool,
    /// Whether missing records are reported. A new stream starts with the oldest stored record, so it misses none.
    reports_gaps: bool,
    /// End of the last reported gap in the audit log.
    reported: LogIndex,
}

impl RecordFeed {
    /// Creates the feed of the records after a position. `None` starts with the oldest stored record.
    pub fn new(replica: Replica, kind: RecordKind, after: Option<RecordPosition>) -> Self {
        let position = after.map_or(EventPosition::whole(LogIndex::default()), |after| after.0);
        Self {
            changes: replica.follow(position.before()).with_all_stored(),
            replica,
            kind,
            position,
            current: None,
            filter: EventFilter::default(),
            scopes: Scopes::of(&Permissions::default()), // the permissions of the cluster itself
            is_checked: false,
            reports_gaps: after.is_some(),
            reported: LogIndex::default(),
        }
    }

    /// Waits for further log entries and returns their records, or `None` when the replica stops.
    ///
    /// # Cancel safety
    /// Dropping the future loses no record.
    pub async fn next(&mut self) -> Option<RecordBatch> {
        if !self.is_checked {
            self.check_position().await?;
            self.is_checked = true;
        }
        let records = match self.kind {
            RecordKind::Audit => self.next_audit_records().await?,
            RecordKind::Events => self.next_events().await?,
        };
        self.reports_gaps = true;
        Some(RecordBatch { records, position: RecordPosition(self.position) })
    }

    /// Checks that the log contains the position. The log of a restored cluster may end earlier. Then the feed
    /// continues with the changes since the restore.
    async fn check_position(&mut self) -> Option<()> {
        while self.replica.view().index < self.position.before() {
            match self.replica.read().await {
                Ok(view) if view.index < self.position.before() => {
                    let oldest = self.replica.oldest_change();
                    tracing::warn!(
                        position = %self.position,
                        %oldest,
                        "the log ends before the position of a stream, continuing with the oldest stored change"
                    );
                    let after = Some(RecordPosition(EventPosition::whole(oldest)));
                    *self = Self::new(self.replica.clone(), self.kind, after);
                }
                Ok(_) => {}
                Err(ReadError::NoQuorum) => sleep(RETRY_DELAY).await,
                Err(ReadError::Stopped) => return None,
            }
        }
        Some(())
    }

    /// Reads the audit log in the state, which also has the records of entries that the change feed no longer has.
    async fn next_audit_records(&mut self) -> Option<Vec<Record>> {
        let after = self.position.before();
        let view = loop {
            match self.replica.view_at(after.next(), Instant::now() + WAIT).await {
                Ok(view) => break view,
                Err(ReadError::NoQuorum) => {} // there was no new entry
                Err(ReadError::Stopped) => return None,
            }
        };
        let tail = view.control.audit_after(after);
        let mut records = Vec::new();
        if self.reports_gaps && tail.displaced > after.max(self.reported) {
            records.push(Record::gap(after.next(), tail.displaced, self.replica.now()));
        }
        self.reported = tail.displaced;
        let sent = RecordPosition(self.position);
        self.position = EventPosition::whole(view.index);
        let ids = (0..tail.records.len()).map(|offset| id(&tail.records, offset));
        for (id, record) in ids.zip(&tail.records) {
            if RecordPosition(id) <= sent {
                continue; // the last batch ended within this entry
            }
            records.push(Record::new(id, record.at, "audit", &record.to_json()));
            if records.len() >= BATCH_RECORDS {
                self.position = id;
                break;
            }
        }
        Some(records)
    }

    /// Waits for the next item of the change feed, and adds those that are already there.
    async fn next_events(&mut self) -> Option<Vec<Record>> {
        let mut records = Vec::new();
        if self.current.is_none() {
            let item = self.changes.next().await?;
            self.accept(item, &mut records);
        }
        while records.len() < BATCH_RECORDS {
            if let Some(entry) = self.current.take() {
                self.read(entry, &mut records);
            } else if let Some(item) = self.changes.next().now_or_never().flatten() {
                self.accept(item, &mut records);
            } else {
                break;
            }
        }
        Some(records)
    }

    fn accept(&mut self, item: FeedItem, records: &mut Vec<Record>) {
        match item {
            FeedItem::Changed(entry) => self.current = Some(entry),
            FeedItem::Nothing(index) => self.position = EventPosition::whole(index),
            FeedItem::Gap(index) => {
                if self.reports_gaps {
                    records.push(Record::gap(self.position.before().next(), index, self.replica.now()));
                }
                self.position = EventPosition::whole(index);
            }
        }
        self.reports_gaps = true;
    }

    /// Adds the events for the next objects of an entry.
    fn read(&mut self, entry: EntryChanges, records: &mut Vec<Record>) {
        let view = self.replica.view(); // contains the entry, because the change feed comes after the view
        let builder = EventBuilder { control: &view.control, filter: &self.filter, scopes: &self.scopes };
        let from = self.position.objects.filter(|_| self.position.index == entry.index).unwrap_or(0);
        let to = entry.objects.len().min(from + STEP_OBJECTS);
        for (number, object) in entry.objects.iter().enumerate().take(to).skip(from) {
            let position = EventPosition { index: entry.index, objects: Some(number + 1) };
            match builder.build(object) {
                Ok(Some(event)) => records.push(Record::new(position, entry.at, event.kind.as_str(), &event.data)),
                Ok(None) => {}
                Err(error) => tracing::error!(%error, %position, "an event cannot be written as JSON"),
            }
        }
        if to >= entry.objects.len() {
            self.position = EventPosition::whole(entry.index);
        } else {
            self.position = EventPosition { index: entry.index, objects: Some(to) };
            self.current = Some(entry);
        }
    }
}

/// Returns the id of one of these audit records, which are all records of their entries. Usually it is the log index. But
/// retention policies add records to any entry, so an entry can have several ones: `17.1`, `17.2` and, for the last, `17`.
fn id(records: &[&AuditRecord], offset: usize) -> EventPosition {
    let index = records[offset].index;
    let is_last = records.get(offset + 1).is_none_or(|next| next.index != index);
    let number = records[..=offset].iter().rev().take_while(|record| record.index == index).count();
    EventPosition { index, objects: (!is_last).then_some(number) }
}

#[cfg(test)]
mod tests {
    use muster_control::{ShortText, Timestamp, UserName};

    use super::*;

    #[test]
    fn each_audit_record_has_an_id_of_its_own() {
        let record = |index| AuditRecord {
            index: LogIndex::new(index),
            at: Timestamp::default(),
            user: UserName::of_retention(None),
            is_run_as: false,
            change: ShortText::truncated("remove_agents"),
            target: ShortText::truncated("001"),
            refusal: None,
            details: None,
        };
        let records = [16, 17, 17, 17, 18].map(record);
        let records: Vec<&AuditRecord> = records.iter().collect();
        let ids: Vec<_> = (0..records.len()).map(|offset| id(&records, offset).to_string()).collect();
        assert_eq!(ids, ["16", "17.1", "17.2", "17", "18"], "the position 17 means after the whole entry");
    }
}
