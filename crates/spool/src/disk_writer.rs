//! The thread that writes waiting records to files, and keeps a spool within its limits.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::fault::DiskFault;
use crate::lane::LANES;
use crate::metrics::{DropCause, SpoolGauges};
use crate::queue::Queue;
use crate::record::Record;
use crate::segments::{Name, Segments};
use crate::shared::{NO_PANIC, Shared};

/// Interval of the thread. If a record stays in memory for one whole interval, all records go to a file. So a record waits
/// for at most two of them, and a receiver that keeps up causes no write.
const INTERVAL: Duration = Duration::from_millis(250);

/// Removal of what agents have above the fair share. It takes one file at a time, so that new records are written in
/// between.
struct Eviction {
    fair_share: u64,
    /// The remaining files. The last one is next.
    names: Vec<Name>,
}

/// State of the thread.
pub(crate) struct DiskWriter {
    shared: Arc<Shared>,
    gauges: SpoolGauges,
    eviction: Option<Eviction>,
    /// Error of the last write.
    error: Option<String>,
}

impl DiskWriter {
    /// Creates the writer, and checks the disk.
    pub(crate) fn new(shared: Arc<Shared>, gauges: SpoolGauges) -> Self {
        let error = shared.segments().and_then(|segments| segments.prepare().err()).map(|error| error.to_string());
        let writer = Self { shared, gauges, eviction: None, error };
        if let Some(segments) = writer.shared.segments() {
            writer.check_disk(&segments);
        }
        writer.update_gauges();
        writer
    }

    /// Runs until the spool is closed, and then writes all records.
    pub(crate) fn run(mut self) {
        let (mut due, mut first_young) = (Instant::now() + INTERVAL, 0);
        while self.wait(due) {
            let is_due = Instant::now() >= due;
            let mut queue = self.shared.queue();
            let has_waited = is_due && queue.has_in_memory_before(first_young);
            let must_write = has_waited || queue.is_memory_short();
            if is_due {
                (due, first_young, queue.is_blocked) = (Instant::now() + INTERVAL, queue.next, false);
            }
            drop(queue);
            self.clean_up();
            self.evict();
            if must_write {
                let is_written = self.write();
                self.shared.queue().is_blocked = !is_written;
            }
            self.update_gauges();
        }
        self.finish();
    }

    /// Waits until there is work. Returns `false` if the spool is closed.
    fn wait(&self, due: Instant) -> bool {
        let timeout = due.saturating_duration_since(Instant::now());
        let is_idle = |queue: &mut Queue| self.eviction.is_none() && !queue.is_urgent && !queue.is_closed;
        let waited = self.shared.wake_writer.wait_timeout_while(self.shared.queue(), timeout, is_idle);
        let (mut queue, _) = waited.expect(NO_PANIC);
        queue.is_urgent = false;
        !queue.is_closed
    }

    /// Removes delivered files, and checks the disk.
    fn clean_up(&mut self) {
        let Some(mut segments) = self.shared.segments() else { return };
        let queue = self.shared.queue();
        let (delivered, is_memory_empty) =
            (queue.lanes.each_ref().map(|lane| lane.delivered), queue.records_in_memory() == 0);
        drop(queue);
        segments.remove_delivered(delivered);
        // With records in memory, the next write shows whether the error is gone.
        if self.error.is_some() && is_memory_empty {
            self.error = segments.prepare().err().map(|error| error.to_string());
        }
        self.check_disk(&segments);
    }

    /// Sets the capacity and the fault for the present state of the disk. Returns whether there is space for a file.
    fn check_disk(&self, segments: &Segments) -> bool {
        let (config, used) = (&segments.config, segments.bytes());
        let needed = config.keep_free().saturating_add(config.segment_size());
        let spare = segments.free_bytes().map(|free| free.checked_sub(needed));
        let mut queue = self.shared.queue();
        let (fault, capacity) = match (&spare, &self.error) {
            (Ok(Some(spare)), None) => (None, used.saturating_add(*spare).max(queue.backlog())),
            (Ok(None), _) => (Some(DiskFault::NoSpace), used + queue.backlog()),
            (_, Some(error)) => (Some(DiskFault::Failed(error.clone())), used + queue.backlog()),
            (Err(error), None) => (Some(DiskFault::Failed(error.to_string())), used + queue.backlog()),
        };
        queue.capacity = capacity.min(config.size);
        let before = std::mem::replace(&mut queue.faults.disk, fault.clone());
        drop(queue);
        let directory = config.directory.display();
        match (before, fault) {
            (None, Some(fault)) => {
                let fault = match &fault {
                    DiskFault::NoSpace => "the disk is nearly full",
                    DiskFault::Failed(error) => error,
                };
                tracing::warn!(%directory, fault, "cannot write the spool, events wait in memory");
            }
            (Some(_), None) => tracing::info!(%directory, "the spool can be written again"),
            _ => {}
        }
        matches!(spare, Ok(Some(_)))
    }

    /// Moves the records that are in memory now to files. Returns `false` if some have to stay.
    fn write(&mut self) -> bool {
        let end = self.shared.queue().next;
        // Earlier lanes have the older records of an agent. In this order, a crash loses only its newest ones.
        self.shared.segments.is_some() && (0..LANES).all(|lane| self.write_lane(lane, end))
    }

    /// Moves the records of a lane before the number `end` to files. Returns `false` if some have to stay.
    fn write_lane(&mut self, lane: usize, end: u64) -> bool {
        let shared = Arc::clone(&self.shared);
        loop {
            // The reader gets the files between two parts.
            let Some(mut segments) = shared.segments() else { return false };
            let has_space = self.check_disk(&segments);
            let space = segments.config.size.saturating_sub(segments.bytes());
            let mut queue = shared.queue();
            let Some(first) = queue.lanes[lane].memory.front().filter(|record| record.number < end) else {
                return true;
            };
            if !has_space || first.size() > space {
                return false;
            }
            let most = space.min(segments.config.segment_size()).min(queue.backlog() / 4);
            let records: Vec<Record> =
                queue.lanes[lane].oldest_in_memory(most).take_while(|record| record.number < end).collect();
            let last = records.last().map_or(0, |record| record.number);
            queue.lanes[lane].writing = last;
            drop(queue);
            self.error = segments.append(&records).err().map(|error| error.to_string());
            let mut queue = shared.queue();
            queue.lanes[lane].writing = 0;
            if self.error.is_some() {
                return false;
            }
            // Only now the records leave the memory, so the reader always finds them in one of the two places.
            queue.note_written(lane, last);
        }
    }

    /// Does one step of an eviction, if the spool needs one.
    fn evict(&mut self) {
        let Some(mut eviction) = self.eviction.take().or_else(|| self.start_eviction()) else { return };
        let (Some(name), Some(mut segments)) = (eviction.names.pop(), self.shared.segments()) else { return };
        match self.evict_from(&mut segments, name, eviction.fair_share) {
            Ok(true) => self.eviction = Some(eviction),
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(%error, "cannot drop events from a file of the spool");
                self.eviction = Some(eviction);
            }
        }
    }

    /// Drops what is in memory of the excess, and returns the files that remain to be done.
    fn start_eviction(&self) -> Option<Eviction> {
        let mut queue = self.shared.queue();
        if !queue.is_overfull() {
            return None;
        }
        let fair_share = queue.calculate_fair_share();
        let excess = queue.shares.excess(fair_share);
        let dropped = queue.drop_from_memory(excess);
        // If the disk takes nothing, space in the files helps nobody.
        let (is_writable, taken) = (queue.faults.disk.is_none(), queue.lanes.each_ref().map(|lane| lane.taken));
        drop(queue);
        self.shared.count_dropped(DropCause::Full, dropped);
        let segments = self.shared.segments().filter(|_| is_writable)?;
        let names = (0..LANES).flat_map(|lane| segments.names_after(lane, taken[lane])).collect();
        Some(Eviction { fair_share, names })
    }

    /// Drops what one file has of the excess. Returns whether the eviction has to continue.
    fn evict_from(&self, segments: &mut Segments, name: Name, fair_share: u64) -> io::Result<bool> {
        let queue = self.shared.queue();
        let (mut excess, taken) = (queue.shares.excess(fair_share), queue.lanes[name.lane].taken);
        if excess.is_empty() || !queue.is_above_open_part() {
            return Ok(false);
        }
        drop(queue);
        let (kept, dropped) = excess.split(segments.read(name)?, taken);
        if !dropped.is_empty() {
            segments.replace(name, &kept)?;
            let mut queue = self.shared.queue();
            dropped.iter().for_each(|record| queue.forget(record));
        }
        self.shared.count_dropped(DropCause::Full, dropped.len() as u64);
        Ok(true)
    }

    fn update_gauges(&self) {
        let queue = self.shared.queue();
        let age = queue.age().as_secs();
        let SpoolGauges { records, bytes, oldest_seconds, capacity } = &self.gauges;
        let shares = &queue.shares;
        for (gauge, value) in
            [(records, shares.records), (bytes, shares.bytes), (oldest_seconds, age), (capacity, queue.capacity)]
        {
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
        }
    }

    /// Writes what is left in memory, and counts what cannot be written.
    fn finish(&mut self) {
        self.clean_up();
        self.eviction = None; // its fair share does not include the newest records
        while !self.write() {
            self.evict();
            if self.eviction.is_none() {
                self.write();
                break;
            }
        }
        if let Some(Err(error)) = self.shared.segments().map(|mut segments| segments.sync()) {
            tracing::warn!(%error, "cannot sync the spool");
        }
        let queue = self.shared.queue();
        let put_back = queue.lanes[0].unwritten.len();
        let (waiting, lost) = (queue.shares.records, (queue.records_in_memory() + put_back) as u64);
        drop(queue);
        let receiver = self.shared.config.receiver;
        if lost > 0 {
            tracing::warn!(receiver, lost, "events that wait only in memory are lost");
        }
        if waiting > lost {
            tracing::info!(receiver, waiting = waiting - lost, "events stay in the spool until the next start");
        }
        self.shared.count_dropped(DropCause::Stopped, lost);
    }
}
