//! Returns the records of a spool: those of quiet agents first, and those of each agent in order.

use std::collections::VecDeque;
use std::collections::vec_deque::Drain;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::lane::{KEPT_CAPACITY, LANES};
use crate::losses::LossCause;
use crate::position::Positions;
use crate::queue::Queue;
use crate::record::Record;
use crate::segments::{Scan, Segments, is_temporary};
use crate::shared::{NO_PANIC, Shared};

/// Largest number of bytes that the reader takes from the memory of a lane at once.
const MAX_TAKEN: u64 = 64 << 10;

/// Time for which records collect while more than one arrives in it. Waking the reader for each costs more CPU time than
/// sending it.
const COLLECT_FOR: Duration = Duration::from_millis(4);

/// Number of records of which one is the oldest of the spool, whatever its lane. So no agent waits without end.
const OLDEST_EVERY: usize = 8;

/// The only reader of a spool. Its functions can block on the disk.
///
/// A record stays in the spool until [`Reader::advance`]. So after a crash, at most the one that was being delivered is
/// delivered again.
pub struct Reader {
    shared: Arc<Shared>,
    /// Copies of the oldest records of each lane.
    taken: [VecDeque<Record>; LANES],
    /// The lane of the record that [`Reader::peek`] has returned.
    selected: Option<usize>,
    /// Records that were delivered since the last turn of the oldest one.
    passed: usize,
    positions: Option<Positions>,
    /// Whether several records arrive within [`COLLECT_FOR`].
    is_busy: bool,
}

impl Reader {
    pub(crate) fn new(shared: Arc<Shared>, positions: Option<Positions>) -> Self {
        Self { shared, taken: Default::default(), selected: None, passed: 0, positions, is_busy: false }
    }

    /// Returns the next record, and the same one until it is removed. If there is none, it waits for at most `timeout`.
    pub fn peek(&mut self, timeout: Duration) -> Option<&Record> {
        if self.selected.is_none() {
            self.selected = self.select(timeout);
        }
        self.taken[self.selected?].front()
    }

    /// Removes the record that [`Reader::peek`] returned, and returns it.
    pub fn advance(&mut self) -> Option<Record> {
        self.pop(Ok(()))
    }

    /// Removes the record that [`Reader::peek`] returned, and counts it as lost, because the receiver can never accept it.
    pub fn reject(&mut self, cause: LossCause) {
        self.pop(Err(cause));
    }

    fn pop(&mut self, outcome: Result<(), LossCause>) -> Option<Record> {
        let lane = self.selected.take()?;
        let record = self.taken[lane].pop_front()?;
        let is_in_file = self.shared.queue().pop(&record, self.taken[lane].front(), outcome);
        if let Some(positions) = self.positions.as_mut().filter(|_| is_in_file) {
            positions.store(lane, record.number);
        }
        self.passed += 1;
        Some(record)
    }

    /// Offers the record that [`Reader::peek`] returned and the following ones to `send`, at most `most`. It removes and
    /// returns as many as `send` reports. `send` must not block, because no file is written in this time.
    ///
    /// It offers nothing if there is only one record, if a record is in a file (a crash would then repeat all of them),
    /// or if an earlier lane has records. Use [`Reader::advance`] in these cases.
    pub fn advance_many(&mut self, most: usize, send: impl FnOnce(&[Record]) -> usize) -> Drain<'_, Record> {
        let Some(lane) = self.selected.filter(|lane| self.first_lane() == Some(*lane)) else {
            return self.taken[0].drain(..0);
        };
        let taken = &mut self.taken[lane];
        let offered = taken.len().min(most);
        if offered < 2 {
            return taken.drain(..0);
        }
        let segments = self.shared.segments.as_ref().map(Mutex::try_lock);
        if matches!(segments, Some(Err(_))) || taken[0].number <= self.shared.queue().lanes[lane].written {
            return taken.drain(..0);
        }
        let records = &*taken.make_contiguous();
        let sent = send(&records[..offered]);
        let mut queue = self.shared.queue();
        (0..sent).for_each(|at| _ = queue.pop(&records[at], records.get(at + 1), Ok(())));
        self.selected.take_if(|_| sent > 0);
        self.passed += sent;
        taken.drain(..sent)
    }

    /// Undoes the last calls of [`Reader::advance`], because the receiver has lost these records. They are in the order
    /// of their delivery.
    ///
    /// Their agents may have newer records in any lane by now. So they go to the front of the first lane, with the numbers
    /// before its waiting records.
    pub fn put_back(&mut self, mut records: Vec<Record>) {
        let Some(oldest) = records.first().map(|record| record.timestamp) else { return };
        let mut segments = self.shared.segments();
        let mut queue = self.shared.queue();
        let last = queue.lanes[0].delivered;
        let delivered = last - records.len() as u64;
        for (record, number) in records.iter_mut().zip(delivered + 1..) {
            (record.lane, record.number) = (0, number);
            queue.shares.add(record);
        }
        queue.ledger.receive(records.len() as u64);
        let lane = &mut queue.lanes[0];
        (lane.delivered, lane.written, lane.oldest) = (delivered, lane.written.max(last), Some(oldest));
        let is_writable = queue.faults.disk.is_none();
        drop(queue);
        let written = segments.as_mut().filter(|_| is_writable).map(|segments| segments.prepend(&records));
        if let Some(Err(error)) = &written {
            tracing::warn!(%error, "cannot write unread events to the spool, they wait in memory");
        }
        // Only the new file hides the delivered records that have the same numbers, so the position follows it.
        if let (Some(Ok(())), Some(positions)) = (written, &mut self.positions) {
            positions.store(0, delivered);
        } else {
            let unwritten = &mut self.shared.queue().lanes[0].unwritten;
            records.iter().rev().for_each(|record| unwritten.push_front(record.clone()));
        }
        records.into_iter().rev().for_each(|record| self.taken[0].push_front(record));
        self.selected = None;
    }

    /// Returns the earliest lane of which the reader has a record.
    fn first_lane(&self) -> Option<usize> {
        self.taken.iter().position(|taken| !taken.is_empty())
    }

    /// Takes the oldest records of all lanes, and returns the lane that is next.
    fn select(&mut self, timeout: Duration) -> Option<usize> {
        let shared = Arc::clone(&self.shared);
        let mut queue = self.wait(&shared, timeout);
        loop {
            if queue.is_closed || queue.is_recovering {
                return None;
            }
            let needs_file = |lane: &usize| self.taken[*lane].is_empty() && queue.lanes[*lane].has_unread_files();
            let Some(lane) = (0..LANES).find(needs_file) else { break };
            drop(queue);
            let result = self.take_segment(&mut *shared.segments()?, lane);
            if let Err(error) = result {
                tracing::debug!(%error, "cannot read the spool now");
                std::thread::sleep(timeout);
                return None;
            }
            queue = shared.queue();
        }
        // Taken records cannot be dropped in favour of quiet agents, so they are only a small part of the memory.
        let most = MAX_TAKEN.min(queue.backlog() / 256);
        for (taken, lane) in self.taken.iter_mut().zip(&mut queue.lanes) {
            if taken.is_empty() && !lane.memory.is_empty() {
                taken.extend(lane.oldest_in_memory(most));
                lane.note_taken(taken);
            }
        }
        if self.first_lane().is_none() && queue.shares.records > 0 {
            queue.write_off();
        }
        if self.passed < OLDEST_EVERY {
            return self.first_lane();
        }
        self.passed = 0;
        let fronts = self.taken.iter().filter_map(VecDeque::front);
        let oldest = fronts.filter(|record| !queue.shares.has_earlier(record)).min_by_key(|record| record.number);
        oldest.map(Record::lane)
    }

    /// Waits for at most `timeout` if the spool is empty, and locks the queue.
    fn wait<'a>(&mut self, shared: &'a Shared, timeout: Duration) -> MutexGuard<'a, Queue> {
        let mut queue = shared.queue();
        if timeout.is_zero() || self.first_lane().is_some() {
            return queue;
        }
        let is_empty = |queue: &Queue| {
            let has_none = || queue.lanes.iter().all(|lane| !lane.has_unread_files() && lane.memory.is_empty());
            !queue.is_closed && (queue.is_recovering || has_none())
        };
        if self.is_busy && is_empty(&queue) {
            drop(queue);
            std::thread::sleep(COLLECT_FOR);
            queue = shared.queue();
            self.is_busy = queue.records_in_memory() > 1;
        }
        if is_empty(&queue) {
            let began = Instant::now();
            queue.reader_waits = true;
            queue = shared.wake_reader.wait_timeout(queue, timeout).expect(NO_PANIC).0;
            queue.reader_waits = false;
            self.is_busy = began.elapsed() < COLLECT_FOR / 2;
        }
        queue
    }

    /// Takes the records of the oldest file of a lane.
    ///
    /// # Errors
    /// Only temporary ones. Nothing is taken then.
    fn take_segment(&mut self, segments: &mut Segments, lane: usize) -> io::Result<()> {
        let taken = self.shared.queue().lanes[lane].taken;
        let Some(name) = segments.names_after(lane, taken).next() else {
            let lane = &mut self.shared.queue().lanes[lane];
            (lane.taken, lane.oldest) = (lane.written, None); // the remaining records were dropped
            return Ok(());
        };
        let records = match segments.read(name) {
            Ok(records) => records,
            Err(error) if is_temporary(&error) => return Err(error),
            // When the spool is empty, its accounts show whose records the file has lost.
            Err(_) => segments.adopt(name, &mut Scan::default())?,
        };
        self.taken[lane].shrink_to(KEPT_CAPACITY);
        self.taken[lane].extend(records.into_iter().filter(|record| record.number > taken));
        self.shared.queue().lanes[lane].note_taken(&self.taken[lane]);
        Ok(())
    }
}
