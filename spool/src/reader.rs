//! Returns the records of a spool in order.

use std::collections::VecDeque;
use std::collections::vec_deque::Drain;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::metrics::DropCause;
use crate::position::Position;
use crate::queue::Queue;
use crate::record::Record;
use crate::segments::{Segments, is_temporary};
use crate::shared::{NO_PANIC, Shared};

/// Largest number of bytes that the reader takes from memory at once.
const MAX_TAKEN: u64 = 64 << 10;

/// Time for which records collect while more than one arrives in it. Waking the reader for each costs more CPU time than
/// sending it.
const COLLECT_FOR: Duration = Duration::from_millis(4);

/// The only reader of a spool. Its functions can block on the disk.
///
/// A record stays in the spool until [`Reader::advance`]. So after a crash, at most the one that was being delivered is
/// delivered again.
pub struct Reader {
    shared: Arc<Shared>,
    /// Copies of the oldest records.
    taken: VecDeque<Record>,
    position: Option<Position>,
    /// Whether several records arrive within [`COLLECT_FOR`].
    is_busy: bool,
}

impl Reader {
    pub(crate) fn new(shared: Arc<Shared>, position: Option<Position>) -> Self {
        Self { shared, taken: VecDeque::new(), position, is_busy: false }
    }

    /// Returns the oldest record. If there is none, it waits for at most `timeout`.
    pub fn peek(&mut self, timeout: Duration) -> Option<&Record> {
        while self.taken.is_empty() && self.take(timeout) {}
        self.taken.front()
    }

    /// Removes the record that [`Reader::peek`] returned, and returns it.
    pub fn advance(&mut self) -> Option<Record> {
        let record = self.taken.pop_front()?;
        let mut queue = self.shared.queue();
        queue.deliver(&record, self.taken.front());
        let is_in_file = record.number <= queue.written.max(queue.writing);
        drop(queue);
        if let Some(position) = self.position.as_mut().filter(|_| is_in_file) {
            position.store(record.number);
        }
        Some(record)
    }

    /// Offers the oldest records to `send`, at most `most`, and removes and returns as many as it reports. `send` must not
    /// block, because no file is written in this time.
    ///
    /// It offers nothing if there is only one record, or if a record is in a file: a crash would then repeat all of them.
    /// Use [`Reader::peek`] and [`Reader::advance`] in these cases.
    pub fn advance_many(&mut self, most: usize, send: impl FnOnce(&[Record]) -> usize) -> Drain<'_, Record> {
        let offered = self.taken.len().min(most);
        if offered < 2 {
            return self.taken.drain(..0);
        }
        let segments = self.shared.segments.as_ref().map(Mutex::try_lock);
        if matches!(segments, Some(Err(_))) || self.taken[0].number <= self.shared.queue().written {
            return self.taken.drain(..0);
        }
        let records = &*self.taken.make_contiguous();
        let sent = send(&records[..offered]);
        let mut queue = self.shared.queue();
        (0..sent).for_each(|at| queue.deliver(&records[at], records.get(at + 1)));
        self.taken.drain(..sent)
    }

    /// Undoes the last calls of [`Reader::advance`], because the receiver has lost these records. The oldest comes first.
    pub fn put_back(&mut self, records: Vec<Record>) {
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return };
        let mut segments = self.shared.segments();
        let mut queue = self.shared.queue();
        records.iter().for_each(|record| queue.shares.add(record));
        queue.delivered = first.number - 1;
        queue.oldest = Some(first.timestamp);
        queue.written = queue.written.max(last.number);
        let is_writable = queue.faults.disk.is_none();
        drop(queue);
        let written = segments.as_mut().filter(|_| is_writable).map(|segments| segments.prepend(&records));
        if let Some(Err(error)) = &written {
            tracing::warn!(%error, "cannot write unread events to the spool, they wait in memory");
        }
        if !matches!(written, Some(Ok(_))) {
            let unwritten = &mut self.shared.queue().unwritten;
            unwritten.retain(|number| *number > last.number);
            unwritten.extend(records.iter().map(|record| record.number));
        }
        if let Some(position) = &mut self.position {
            position.store(first.number - 1);
        }
        records.into_iter().rev().for_each(|record| self.taken.push_front(record));
    }

    /// Takes the next records. Returns `false` if another attempt makes no sense now.
    fn take(&mut self, timeout: Duration) -> bool {
        let mut queue = self.shared.queue();
        let is_empty = |queue: &Queue| queue.written <= queue.taken && queue.memory().is_empty() && !queue.is_closed;
        if self.is_busy && !timeout.is_zero() && is_empty(&queue) {
            drop(queue);
            std::thread::sleep(COLLECT_FOR);
            queue = self.shared.queue();
            self.is_busy = queue.memory().len() > 1;
        }
        if !timeout.is_zero() && is_empty(&queue) {
            let began = Instant::now();
            queue.reader_waits = true;
            queue = self.shared.wake_reader.wait_timeout(queue, timeout).expect(NO_PANIC).0;
            queue.reader_waits = false;
            self.is_busy = began.elapsed() < COLLECT_FOR / 2;
        }
        if queue.is_closed {
            return false;
        }
        if queue.written <= queue.taken {
            // Taken records cannot be dropped in favour of quiet agents, so they are only a small part of the memory.
            self.taken.extend(queue.oldest_in_memory(MAX_TAKEN.min(queue.backlog() / 64)));
            queue.taken = self.taken.back().map_or(queue.taken, |record| record.number);
            queue.oldest = self.taken.front().map(|record| record.timestamp);
            return false;
        }
        drop(queue);
        let shared = Arc::clone(&self.shared);
        let Some(mut segments) = shared.segments() else { return false };
        let Err(error) = self.take_segment(&mut segments) else { return true };
        drop(segments);
        tracing::debug!(%error, "cannot read the spool now");
        std::thread::sleep(timeout);
        false
    }

    /// Takes the records of the oldest file.
    ///
    /// # Errors
    /// Only temporary ones. Nothing is taken then.
    fn take_segment(&mut self, segments: &mut Segments) -> io::Result<()> {
        let taken = self.shared.queue().taken;
        let Some(&name) = segments.names_after(taken).first() else {
            let mut queue = self.shared.queue();
            queue.taken = queue.written; // the remaining records were dropped
            return Ok(());
        };
        let records = match segments.read(name) {
            Ok(records) => records,
            Err(error) if is_temporary(&error) => return Err(error),
            Err(_) => return self.count_again(segments, taken),
        };
        self.taken.extend(records.into_iter().filter(|record| record.number > taken));
        let mut queue = self.shared.queue();
        queue.taken = self.taken.back().map_or(taken, |record| record.number);
        queue.oldest = self.taken.front().map(|record| record.timestamp);
        Ok(())
    }

    /// Reads all files again, because one has changed. Only this shows whose records are lost.
    fn count_again(&self, segments: &mut Segments, taken: u64) -> io::Result<()> {
        let mut scan = segments.scan(taken)?;
        let mut queue = self.shared.queue();
        queue.release(scan.last);
        queue.written = queue.written.max(scan.last);
        queue.memory().iter().for_each(|record| scan.shares.add(record));
        let lost = queue.shares.records.saturating_sub(scan.shares.records);
        queue.shares = scan.shares;
        drop(queue);
        tracing::error!(directory = %segments.config.directory.display(), lost, "spool files are damaged or missing");
        self.shared.count_dropped(DropCause::Damaged, lost);
        Ok(())
    }
}
