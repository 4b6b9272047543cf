//! In-memory cache of the newest log entries.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use crate::encoding::convert::bytes_of;
use crate::types::Entry;

/// Number of ticks after which an entry on the disk is old. Followers that keep up have read it by then.
const RECENT_TICKS: usize = 20;

/// Size up to which the cache keeps old entries.
const OLD_BYTES: usize = 4 << 20;

/// The newest entries of the log. Entries that are not on the disk yet always stay here. Others stay while they fit,
/// until they are old.
pub(crate) struct LogCache {
    /// Entries up to `next`, without gaps.
    entries: VecDeque<Entry>,
    /// Log index after the last entry.
    next: u64,
    /// Entries below this log index are on the disk.
    durable: u64,
    /// Value of `durable` at each of the latest ticks, the oldest first.
    durable_at_ticks: VecDeque<u64>,
    bytes: usize,
    capacity_bytes: usize,
}

impl LogCache {
    /// Creates a cache for a log whose entries below `next` are all on the disk.
    pub(crate) fn new(next: u64, capacity_bytes: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            next,
            durable: next,
            durable_at_ticks: VecDeque::new(),
            bytes: 0,
            capacity_bytes,
        }
    }

    /// Returns the log index after the last entry.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Returns the first log index in memory, or `next` if the cache is empty.
    pub(crate) fn first(&self) -> u64 {
        self.next - self.entries.len() as u64
    }

    /// Sets the start of an empty log.
    pub(crate) fn begin_at(&mut self, index: u64) {
        self.next = index;
        self.durable = index;
    }

    /// Adds the next entry of the log.
    ///
    /// # Errors
    /// If the log index is not the next one.
    pub(crate) fn append(&mut self, entry: Entry) -> io::Result<()> {
        if entry.log_id.index != self.next {
            let message =
                format!("entry {} is not the next entry of the log, expected index {}", entry.log_id, self.next);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        self.bytes += bytes_of(&entry);
        self.next += 1;
        self.entries.push_back(entry);
        Ok(())
    }

    /// Removes the entries from `next` on.
    pub(crate) fn truncate(&mut self, next: u64) {
        while self.first() < self.next && self.next > next {
            let entry = self.entries.pop_back().expect("first < next");
            self.bytes -= bytes_of(&entry);
            self.next -= 1;
        }
        self.next = self.next.min(next);
    }

    /// Removes the entries up to and including `purged`. The log may end earlier.
    pub(crate) fn purge(&mut self, purged: u64) {
        while self.first() <= purged && !self.entries.is_empty() {
            self.pop_front();
        }
        if self.next <= purged {
            self.next = purged + 1;
            self.durable = self.next;
        }
    }

    /// Marks the entries below `durable` as written, and removes the oldest ones above the capacity.
    pub(crate) fn mark_durable(&mut self, durable: u64) {
        self.durable = self.durable.max(durable);
        while self.bytes > self.capacity_bytes && self.first() < self.durable {
            self.pop_front();
        }
    }

    /// Removes old entries, so that a burst of writes does not fill the cache forever.
    pub(crate) fn tick(&mut self) {
        self.durable_at_ticks.push_back(self.durable);
        if self.durable_at_ticks.len() > RECENT_TICKS
            && let Some(recent) = self.durable_at_ticks.pop_front()
        {
            // After a truncation, these log indexes may belong to entries that are not on the disk.
            while self.bytes > OLD_BYTES && self.first() < recent.min(self.durable) {
                self.pop_front();
            }
        }
    }

    /// Marks the entries from `next` on as removed from the disk.
    pub(crate) fn mark_truncated(&mut self, next: u64) {
        self.durable = self.durable.min(next);
    }

    /// Returns the cached entries of a range, up to about `limit_bytes` but at least one.
    pub(crate) fn read(&self, range: Range<u64>, limit_bytes: usize) -> Vec<Entry> {
        let first = self.first();
        let from = usize::try_from(range.start.max(first) - first).unwrap_or(usize::MAX);
        let to = usize::try_from(range.end.min(self.next).saturating_sub(first)).unwrap_or(usize::MAX);
        let mut read = Vec::new();
        let mut bytes = 0;
        for entry in self.entries.iter().take(to).skip(from) {
            bytes += bytes_of(entry);
            if bytes > limit_bytes && !read.is_empty() {
                break;
            }
            read.push(entry.clone());
        }
        read
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes -= bytes_of(&entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Payload, log_id};

    fn blank(index: u64) -> Entry {
        Entry { log_id: log_id(1, index), payload: Payload::Blank }
    }

    fn tail_of(range: Range<u64>, capacity_bytes: usize) -> LogCache {
        let mut tail = LogCache::new(range.start, capacity_bytes);
        for index in range {
            tail.append(blank(index)).expect("the entry is the next one");
        }
        tail
    }

    fn indexes(entries: &[Entry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.log_id.index).collect()
    }

    #[test]
    fn cache_refuses_a_non_consecutive_entry() {
        let mut tail = tail_of(3..5, 1000);
        assert!(tail.append(blank(6)).is_err());
        assert!(tail.append(blank(4)).is_err());
        assert!(tail.append(blank(5)).is_ok());
    }

    #[test]
    fn cache_never_evicts_unsynced_entries() {
        let mut tail = tail_of(0..10, 0);
        assert_eq!(tail.first(), 0);
        tail.mark_durable(4);
        assert_eq!((tail.first(), tail.next()), (4, 10));
    }

    #[test]
    fn cache_shrinks_to_its_newest_entries_after_a_burst() {
        let kept = (OLD_BYTES / bytes_of(&blank(0))) as u64;
        let mut tail = tail_of(0..kept + 10, usize::MAX);
        tail.mark_durable(4);
        (0..RECENT_TICKS).for_each(|_| tail.tick());
        assert_eq!(tail.first(), 0);
        tail.mark_durable(kept + 10);
        (0..RECENT_TICKS).for_each(|_| tail.tick());
        assert_eq!(tail.first(), 4);
        tail.tick();
        assert_eq!(tail.first(), 10);
    }

    #[test]
    fn cache_keeps_unsynced_entries_that_replace_old_ones() {
        let end = (OLD_BYTES / bytes_of(&blank(0))) as u64 + 10;
        let mut tail = tail_of(0..end, usize::MAX);
        tail.mark_durable(end);
        tail.tick();
        tail.truncate(2);
        tail.mark_truncated(2);
        (2..end).for_each(|index| tail.append(blank(index)).expect("the entry is the next one"));
        (0..RECENT_TICKS).for_each(|_| tail.tick());
        assert_eq!(tail.first(), 2);
    }

    #[test]
    fn cache_read_obeys_the_limit_after_the_first_entry() {
        let tail = tail_of(0..10, 1000);
        assert_eq!(indexes(&tail.read(2..9, 1)), [2]);
        assert_eq!(indexes(&tail.read(2..9, 3 * 64)), [2, 3, 4]);
        assert_eq!(indexes(&tail.read(8..20, usize::MAX)), [8, 9]);
        assert_eq!(indexes(&tail.read(20..30, usize::MAX)), [0u64; 0]);
    }

    #[test]
    fn cache_appends_continue_after_a_truncation() {
        let mut tail = tail_of(0..10, 1000);
        tail.mark_durable(10);
        tail.truncate(6);
        tail.mark_truncated(6);
        assert_eq!((tail.first(), tail.next()), (0, 6));
        tail.append(blank(6)).expect("the entry is the next one");
        assert_eq!(indexes(&tail.read(5..9, usize::MAX)), [5, 6]);
    }

    #[test]
    fn purge_beyond_the_last_entry_advances_the_next_index() {
        let mut tail = tail_of(0..3, 1000);
        tail.purge(10);
        assert_eq!((tail.first(), tail.next()), (11, 11));
        tail.append(blank(11)).expect("the entry is the next one");
    }
}
