//! The side of a spool that takes events.

use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Instant;

use bytes::Bytes;
use muster_control::AgentId;

use crate::config::SpoolConfig;
use crate::disk_writer::DiskWriter;
use crate::metrics::{DropCause, SpoolGauges};
use crate::position::Positions;
use crate::queue::{Queue, Refusal};
use crate::reader::Reader;
use crate::record::{self, HEADER};
use crate::segments::Segments;
use crate::shared::{NO_PANIC, Shared};

/// Queue of the events for one receiver. Only [`Spool::open`] and [`Spool::close`] wait for the disk.
///
/// A fault of the disk is never an error: events then wait in memory, and [`Spool::fault`] describes it.
pub struct Spool {
    pub(crate) shared: Arc<Shared>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl Spool {
    /// Reads the files that an earlier process has left, and starts the thread that writes new ones. `on_drop` gets the
    /// number of records for each loss.
    ///
    /// # Errors
    /// If the process cannot start a thread or open another file.
    pub fn open(
        config: SpoolConfig,
        gauges: SpoolGauges,
        on_drop: impl Fn(DropCause, u64) + Send + Sync + 'static,
    ) -> io::Result<(Self, Reader)> {
        let positions = config.disk.as_ref().map(|disk| Positions::new(&disk.directory));
        let delivered = positions.as_ref().map(Positions::load).unwrap_or_default();
        let mut segments = config.disk.clone().map(Segments::new);
        let scan = segments.as_mut().map(|segments| segments.scan(delivered)).transpose()?.unwrap_or_default();
        if scan.shares.records > 0 {
            tracing::info!(receiver = config.receiver, waiting = scan.shares.records, "events wait in the spool");
        }
        let mut queue = Queue::new(config.backlog as u64);
        // With the clock, the numbers are also higher than those in files that cannot be read now.
        let last = scan.last.into_iter().fold(record::now().saturating_mul(1_000_000), u64::max);
        (queue.next, queue.shares) = (last + 1, scan.shares);
        for (index, lane) in queue.lanes.iter_mut().enumerate() {
            // Also in a lane that has never delivered a record, this leaves numbers for those that are put back.
            lane.delivered = scan.first[index].map_or(last, |first| first - 1);
            (lane.taken, lane.written) = (lane.delivered, scan.last[index]);
        }
        let shared = Arc::new(Shared {
            config,
            queue: Mutex::new(queue),
            segments: segments.map(Mutex::new),
            wake_reader: Condvar::new(),
            wake_writer: Condvar::new(),
            on_drop: Box::new(on_drop),
        });
        shared.count_dropped(DropCause::Damaged, scan.damaged);
        let writer = DiskWriter::new(Arc::clone(&shared), gauges);
        let writer = std::thread::Builder::new().name("muster-spool".to_owned()).spawn(move || writer.run())?;
        let reader = Reader::new(Arc::clone(&shared), positions);
        Ok((Self { shared, writer: Mutex::new(Some(writer)) }, reader))
    }

    /// Adds an event that its agent cannot keep. If the spool is full and the agent is one of the loudest, it is dropped.
    pub fn push(&self, agent: AgentId, data: Bytes) {
        let timestamp = record::now();
        let mut queue = self.shared.queue();
        let (cause, dropped) = if queue.is_closed {
            (DropCause::Stopped, 1)
        } else if queue.allows_event(agent, (HEADER + data.len()) as u64) {
            queue.push(agent, data, timestamp);
            (DropCause::Full, queue.limit_memory())
        } else {
            (DropCause::Full, 1)
        };
        self.wake(queue);
        self.shared.count_dropped(cause, dropped);
    }

    /// Checks whether there is space for records that their agent can keep. [`Spool::push_accepted`] adds them.
    ///
    /// # Errors
    /// If the agent has to keep them.
    pub fn check(&self, agent: AgentId, records: &[Bytes]) -> Result<(), Refusal> {
        let bytes: u64 = records.iter().map(|data| (HEADER + data.len()) as u64).sum();
        let mut queue = self.shared.queue();
        if bytes > queue.backlog().min(self.shared.config.disk.as_ref().map_or(u64::MAX, |disk| disk.size / 2)) {
            return Err(Refusal::TooLarge);
        }
        if queue.is_closed {
            return Err(Refusal::Full);
        }
        if queue.allows_batch(agent, bytes) {
            return Ok(());
        }
        drop(queue);
        self.shared.note_full();
        Err(Refusal::Full)
    }

    /// Adds records directly after [`Spool::check`] has accepted them. Each thread that does this at the same time can
    /// exceed the limit for memory by its records.
    pub fn push_accepted(&self, agent: AgentId, records: Vec<Bytes>) {
        let timestamp = record::now();
        let mut queue = self.shared.queue();
        if queue.is_closed {
            drop(queue);
            return self.shared.count_dropped(DropCause::Stopped, records.len() as u64);
        }
        records.into_iter().for_each(|data| queue.push(agent, data, timestamp));
        self.wake(queue);
    }

    /// Unlocks the queue, and wakes the threads that have work.
    fn wake(&self, mut queue: MutexGuard<'_, Queue>) {
        let wakes_reader = std::mem::take(&mut queue.reader_waits);
        let wakes_writer = !queue.is_urgent && !queue.is_blocked && queue.is_memory_short();
        queue.is_urgent |= wakes_writer;
        drop(queue);
        if wakes_reader {
            self.shared.wake_reader.notify_one();
        }
        if wakes_writer {
            self.shared.wake_writer.notify_one();
        }
    }

    /// Returns the number of records that wait.
    pub fn waiting(&self) -> u64 {
        self.shared.queue().shares.records
    }

    /// Returns whether [`Spool::close`] can write the waiting records to files.
    pub fn is_durable(&self) -> bool {
        self.shared.segments.is_some() && self.shared.queue().faults.disk.is_none()
    }

    /// Returns a text for the operator if the spool is nearly full, has lost or refused records within the last 5
    /// minutes, or cannot be written.
    pub fn fault(&self) -> Option<String> {
        let queue = self.shared.queue();
        queue.faults.describe(&self.shared.config, &queue.shares, queue.capacity)
    }

    /// Returns a text for the operator if records are late. It names the noisiest agents, and changes at most once a minute.
    pub fn delay(&self) -> Option<String> {
        let queue = &mut *self.shared.queue();
        let age = queue.age();
        queue.delay.describe(self.shared.config.receiver, age, &queue.shares, Instant::now())
    }

    /// Writes all waiting records to files, and accepts no more.
    pub fn close(&self) {
        self.shared.queue().is_closed = true;
        self.shared.wake_reader.notify_one();
        self.shared.wake_writer.notify_one();
        let mut writer = self.writer.lock().expect(NO_PANIC);
        if writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the thread that writes the spool failed");
        }
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        self.close();
    }
}
