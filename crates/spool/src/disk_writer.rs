//! The thread that writes waiting records to files, and keeps a spool within its limits.

use std::array;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::balance::Balance;
use crate::capacity::Capacity;
use crate::checkpoint::Checkpoint;
use crate::fault::DiskFault;
use crate::lane::LANES;
use crate::losses::LossCause;
use crate::metrics::SpoolMetrics;
use crate::queue::Queue;
use crate::record::Record;
use crate::recovery::Recovery;
use crate::segments::{Name, Segments};
use crate::shared::{NO_PANIC, Shared};
use crate::spare_files::SpareFiles;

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
    metrics: SpoolMetrics,
    recovery: Option<Recovery>,
    checkpoint: Option<Checkpoint>,
    capacity: Capacity,
    spares: Option<SpareFiles>,
    eviction: Option<Eviction>,
    /// Error of the last write.
    error: Option<String>,
}

impl DiskWriter {
    /// Creates the writer, recovers a small spool completely, and checks the disk.
    pub(crate) fn new(shared: Arc<Shared>, metrics: SpoolMetrics, recovery: Recovery) -> Self {
        let error = shared.segments().and_then(|segments| segments.prepare().err()).map(|error| error.to_string());
        let directory = shared.config.disk.as_ref().map(|disk| disk.directory.clone());
        let checkpoint = directory.map(Checkpoint::new);
        let spares = shared.config.disk.as_ref().map(|disk| SpareFiles::new(disk, shared.config.backlog as u64));
        let mut writer = Self {
            shared,
            metrics,
            recovery: Some(recovery),
            checkpoint,
            capacity: Capacity::default(),
            spares,
            eviction: None,
            error,
        };
        let mut read = 0;
        while let Some(bytes) = writer.recover().filter(|bytes| read + bytes <= writer.shared.config.backlog as u64) {
            read += bytes;
        }
        writer.provide_spares();
        if let Some(segments) = Arc::clone(&writer.shared).segments() {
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
            self.recover();
            self.clean_up();
            self.provide_spares();
            self.evict();
            if must_write {
                let is_written = self.write();
                self.shared.queue().is_blocked = !is_written;
            }
            self.store_balance(None);
            if self.checkpoint.as_ref().is_some_and(Checkpoint::is_sync_due) {
                self.sync();
            }
            self.update_gauges();
        }
        self.finish();
    }

    /// Reads the next file of the previous process, and returns its size. Returns `None` if it has read none.
    fn recover(&mut self) -> Option<u64> {
        match self.recovery.as_mut()?.step(&self.shared) {
            Ok(None) => self.recovery = None,
            Ok(bytes) => return bytes,
            Err(error) => {
                tracing::debug!(%error, "cannot read the spool now");
                std::thread::sleep(INTERVAL);
            }
        }
        None
    }

    /// Stores the current balance, and returns how far it counts the lanes as delivered.
    fn store_balance(&mut self, lost_at_stop: Option<u64>) -> [u64; LANES] {
        let queue = self.shared.queue();
        let (current, delivered) = (queue.balance(), queue.delivered());
        let last_lanes = lost_at_stop.map(|_| queue.shares.last_lanes());
        drop(queue);
        let balance = match &self.recovery {
            // Nobody has compared the previous balance with the files yet.
            Some(recovery) => Balance { losses: current.losses, last_lanes: None, ..recovery.balance.clone() },
            None if lost_at_stop.is_some() => Balance { lost_at_stop, last_lanes, delivered, ..current },
            None => current,
        };
        if let Some(checkpoint) = &mut self.checkpoint {
            checkpoint.store(balance);
        }
        delivered
    }

    fn sync(&mut self) {
        if let Some(Err(error)) = self.checkpoint.as_mut().map(|checkpoint| checkpoint.sync(&self.shared)) {
            tracing::warn!(%error, "cannot sync the spool");
            self.error = Some(error.to_string());
        }
    }

    /// Waits until there is work. Returns `false` if the spool is closed.
    fn wait(&self, due: Instant) -> bool {
        let timeout = due.saturating_duration_since(Instant::now());
        let has_work = self.eviction.is_some() || self.recovery.is_some();
        let is_idle = |queue: &mut Queue| !has_work && !queue.is_urgent && !queue.is_closed;
        let waited = self.shared.wake_writer.wait_timeout_while(self.shared.queue(), timeout, is_idle);
        let (mut queue, _) = waited.expect(NO_PANIC);
        queue.is_urgent = false;
        !queue.is_closed
    }

    /// Removes delivered files, and checks the disk.
    fn clean_up(&mut self) {
        let shared = Arc::clone(&self.shared);
        let delivered = shared.queue().delivered();
        let has_delivered = shared.segments().is_some_and(|segments| !segments.delivered(delivered).is_empty());
        // The balance has to be durable first. Otherwise the next process would miss the records of these files.
        let stored = has_delivered.then(|| {
            let stored = self.store_balance(None);
            self.sync();
            stored
        });
        let Some(mut segments) = shared.segments() else { return };
        if let Some(stored) = stored {
            // The reader may have put records back meanwhile.
            let now = shared.queue().delivered();
            segments.remove_delivered(array::from_fn(|lane| stored[lane].min(now[lane])));
        }
        // With records in memory, the next write shows whether the error is gone.
        if self.error.is_some() && shared.queue().records_in_memory() == 0 {
            self.error = segments.prepare().err().map(|error| error.to_string());
        }
        self.check_disk(&segments);
    }

    fn provide_spares(&mut self) {
        if let Some(spares) = &mut self.spares {
            spares.provide(|| self.shared.segments()?.free_bytes().ok());
        }
    }

    /// Sets the capacity and the fault for the present state of the disk. Returns whether there is space for a file.
    fn check_disk(&mut self, segments: &Segments) -> bool {
        let (config, used) = (&segments.config, segments.bytes());
        let free = segments.free_bytes();
        let mut queue = self.shared.queue();
        let spare = free.as_ref().map(|free| config.spare(*free, queue.is_closed));
        let fault = match (&spare, &self.error) {
            (Ok(Some(_)), None) => None,
            (Ok(None), _) => Some(DiskFault::NoSpace),
            (_, Some(error)) => Some(DiskFault::Failed(error.clone())),
            (Err(error), None) => Some(DiskFault::Failed(error.to_string())),
        };
        if queue.is_recovering {
            self.capacity.inherit(used);
        }
        let writable = free.as_ref().ok().copied().filter(|_| fault.is_none());
        queue.capacity = self.capacity.calculate(config, queue.backlog(), used, writable);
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
            let space = segments.config.limit().saturating_sub(segments.bytes());
            let mut queue = shared.queue();
            let Some(first) = queue.lanes[lane].memory.front().filter(|record| record.number < end) else {
                return true;
            };
            let spares = self.spares.as_mut().filter(|spares| queue.is_closed && !spares.is_empty());
            if (!has_space && spares.is_none()) || first.size() > space {
                return false;
            }
            let most = space.min(segments.config.part_size(queue.backlog()));
            let records: Vec<Record> =
                queue.lanes[lane].oldest_in_memory(most).take_while(|record| record.number < end).collect();
            let last = records.last().map_or(0, |record| record.number);
            queue.lanes[lane].writing = last;
            drop(queue);
            let appended = if has_space { segments.append(&records) } else { Err(io::ErrorKind::StorageFull.into()) };
            let written = match (appended, spares) {
                (Err(_), Some(spares)) => segments.append_to_spare(&records, spares),
                (appended, _) => appended,
            };
            self.error = written.err().map(|error| error.to_string());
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
        if !queue.is_overfull() || queue.is_recovering {
            return None;
        }
        let fair_share = queue.calculate_fair_share();
        let excess = queue.shares.excess(fair_share);
        queue.drop_from_memory(excess);
        // If the disk takes nothing, space in the files helps nobody.
        let (is_writable, taken) = (queue.faults.disk.is_none(), queue.lanes.each_ref().map(|lane| lane.taken));
        drop(queue);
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
            dropped.iter().for_each(|record| queue.settle(record, Err(LossCause::FULL)));
        }
        Ok(true)
    }

    fn update_gauges(&self) {
        let queue = self.shared.queue();
        let age = queue.age().as_secs();
        let SpoolMetrics { records, bytes, oldest_seconds, capacity, .. } = &self.metrics;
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
        self.spares = None;
        let lost = self.shared.queue().abandon_memory();
        self.store_balance(Some(lost));
        self.sync();
        self.update_gauges();
        let (receiver, waiting) = (self.shared.config.receiver, self.shared.queue().shares.records);
        if lost > 0 {
            tracing::warn!(receiver, lost, "events that wait only in memory are lost");
        }
        if waiting > 0 {
            tracing::info!(receiver, waiting, "events stay in the spool until the next start");
        }
    }
}
