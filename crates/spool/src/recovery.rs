//! Reads the files that the previous process has left, one at a time.
//!
//! A spool can have many gigabytes, and agents cannot wait that long for the node. So the spool accepts records while the
//! disk writer is still reading. A new record must not enter a lane before one in which a record of its agent may still be
//! found. The balance of an orderly stop has these lanes. After a crash, all new records go to the last lane. The reader
//! starts when all files have been read.

use std::io;

use crate::balance::Balance;
use crate::lane::LANES;
use crate::losses::LossCause;
use crate::record;
use crate::segments::{Name, Scan, Segments};
use crate::shared::Shared;

/// More than the distance from the name of a file, or from the position before it, to the number of its last record.
const NUMBERS_PER_FILE: u64 = 1 << 32;

/// A recovery in progress.
pub(crate) struct Recovery {
    /// The remaining files. The last one is next.
    names: Vec<Name>,
    scan: Scan,
    /// What the previous process has stored last.
    pub(crate) balance: Balance,
    positions: [u64; LANES],
    /// Records after [`Balance::delivered`], including those that the previous process has delivered since.
    found: u64,
    /// A number that no record of an earlier process exceeds.
    last: u64,
}

impl Recovery {
    /// Lists the files, and prepares the queue for new records.
    ///
    /// # Errors
    /// Only temporary ones.
    pub(crate) fn start(shared: &Shared, positions: [u64; LANES]) -> io::Result<Self> {
        let (mut names, mut balance) = match shared.segments() {
            Some(segments) => (segments.list()?, Balance::load(&segments.config.directory)),
            None => Default::default(),
        };
        names.reverse();
        // The clock keeps the numbers growing across restarts. The files cover a clock that was set back.
        let known = names.iter().map(|name| name.order).chain(positions).max().unwrap_or(0);
        let last = known.saturating_add(NUMBERS_PER_FILE).max(record::now().saturating_mul(1_000_000));
        let mut queue = shared.queue();
        (queue.next, queue.is_recovering, queue.ledger.recent) = (last + 1, true, balance.losses.clone());
        queue.earlier_lanes = balance.last_lanes.take();
        Ok(Self { names, scan: Scan::after(positions), balance, positions, found: 0, last })
    }

    /// Reads the next file, and returns its size. Returns `None` if no file is left: the recovery has ended then.
    ///
    /// # Errors
    /// Only temporary ones. The next call reads the same file.
    pub(crate) fn step(&mut self, shared: &Shared) -> io::Result<Option<u64>> {
        let Some((name, mut segments)) = self.names.last().copied().zip(shared.segments()) else {
            self.finish(shared);
            return Ok(None);
        };
        self.read(shared, &mut segments, name).inspect(|_| _ = self.names.pop()).map(Some)
    }

    fn read(&mut self, shared: &Shared, segments: &mut Segments, name: Name) -> io::Result<u64> {
        let records = segments.adopt(name, &mut self.scan)?;
        let passed = self.balance.delivered[name.lane] + 1..=self.positions[name.lane];
        self.found += records.iter().filter(|record| passed.contains(&record.number)).count() as u64;
        let mut queue = shared.queue();
        for record in records.iter().filter(|record| self.scan.is_waiting(record)) {
            queue.shares.add(record);
            queue.ledger.receive(1);
            self.found += 1;
        }
        Ok(records.iter().map(|record| record.size()).sum())
    }

    /// Counts what the previous process has lost, and lets the reader start.
    fn finish(&self, shared: &Shared) {
        let (cause, missing) = self.balance.missing(self.found, self.scan.damaged, self.positions);
        let mut queue = shared.queue();
        for (index, lane) in queue.lanes.iter_mut().enumerate() {
            // Also in a lane that has never delivered a record, this leaves numbers for those that are put back.
            lane.delivered = self.scan.first[index].map_or(self.last, |first| first - 1);
            (lane.taken, lane.written) = (lane.delivered, lane.written.max(self.scan.last[index]));
        }
        queue.ledger.receive(missing);
        queue.ledger.lose(self.balance.agents_in_memory.iter().copied(), cause, missing);
        // Nobody could read the metrics of the process that was stopping.
        if let Some(lost @ 1..) = self.balance.lost_at_stop {
            queue.ledger.receive(lost);
            queue.ledger.count_lost(LossCause::STOPPED, lost);
        }
        (queue.is_recovering, queue.earlier_lanes) = (false, None);
        let waiting = queue.shares.records;
        drop(queue);
        shared.wake_reader.notify_all();
        if waiting > 0 {
            tracing::info!(receiver = shared.config.receiver, waiting, "events wait in the spool");
        }
    }
}
