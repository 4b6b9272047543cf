//! One of the queues of a spool. Lanes let the events of quiet agents pass the backlog of noisy ones.
//!
//! The more bytes an agent has waiting, the later is the lane of its next record. The reader prefers earlier lanes. Two
//! rules keep the order of each agent, and they need nothing but the records, so they also hold after a crash:
//!
//! 1. A record never enters a lane before one in which its agent has a record.
//! 2. A record never leaves while its agent has a record in an earlier lane.

use std::collections::VecDeque;

use crate::record::Record;

/// Bytes from which an agent has to use the next lane.
const LIMITS: [u64; 7] = [4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20, 16 << 20];

/// Number of lanes.
pub(crate) const LANES: usize = LIMITS.len() + 1;

/// Number of records for which an empty queue keeps its memory.
pub(crate) const KEPT_CAPACITY: usize = 4096;

/// The records of a lane that are in memory, and its progress. Every record in a file is older than those in memory.
#[derive(Debug, Default)]
pub(crate) struct Lane {
    /// The oldest comes first.
    pub(crate) memory: VecDeque<Record>,
    /// Number up to which the receiver has accepted all records.
    pub(crate) delivered: u64,
    /// Number of the last record of which the reader has a copy. Records up to it are never dropped.
    pub(crate) taken: u64,
    /// Number of the last record that was written to a file.
    pub(crate) written: u64,
    /// Number of the last record that is being written, or 0. Records up to it are not dropped from memory.
    pub(crate) writing: u64,
    /// The records that were put back, and that are in no file. The oldest comes first.
    pub(crate) unwritten: VecDeque<Record>,
    /// Timestamp of the reader's next record.
    pub(crate) oldest: Option<u64>,
}

/// Returns the earliest lane for an agent that has this many bytes waiting.
pub(crate) fn for_backlog(bytes: u64) -> usize {
    LIMITS.iter().take_while(|limit| bytes >= **limit).count()
}

/// Returns the part of a file name that shows the lane. The last lane has none: it continues the single queue of
/// releases without lanes.
pub(crate) fn suffix(lane: usize) -> String {
    if lane == LANES - 1 { String::new() } else { format!(".{lane}") }
}

impl Lane {
    /// Returns whether files may have records that the reader has not taken.
    pub(crate) fn has_unread_files(&self) -> bool {
        self.written > self.taken
    }

    /// Returns copies of the oldest records in memory: those that fit into `bytes`, but at least one.
    pub(crate) fn oldest_in_memory(&self, bytes: u64) -> impl Iterator<Item = Record> {
        let mut sum = 0;
        let fits = move |record: &&Record| {
            let is_first = sum == 0;
            sum += record.size();
            is_first || sum <= bytes
        };
        self.memory.iter().take_while(fits).cloned()
    }

    /// Notes that the reader has copies of these records, and of no others.
    pub(crate) fn note_taken(&mut self, records: &VecDeque<Record>) {
        self.taken = records.back().map_or(self.taken, |record| record.number);
        self.oldest = records.front().map(|record| record.timestamp);
    }
}
