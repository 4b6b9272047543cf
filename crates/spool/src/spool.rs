//! The side of a spool that takes events.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Instant;

use bytes::Bytes;
use muster_control::AgentId;

use crate::config::SpoolConfig;
use crate::disk_writer::DiskWriter;
use crate::losses::LossCause;
use crate::metrics::SpoolMetrics;
use crate::position::Positions;
use crate::queue::{Queue, Refusal};
use crate::reader::Reader;
use crate::record::{self, HEADER};
use crate::recovery::Recovery;
use crate::shared::{NO_PANIC, Shared};

/// Queue of the events for one receiver. Only [`Spool::open`] and [`Spool::close`] wait for the disk.
///
/// A fault of the disk is never an error: events then wait in memory, and [`Spool::fault`] describes it.
pub struct Spool {
    pub(crate) shared: Arc<Shared>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl Spool {
    /// Starts the thread that writes files. It reads as much of an earlier process's files as fits into
    /// [`SpoolConfig::backlog`], and that thread reads the rest. `on_loss` gets the number of records for each loss, and must
    /// not call the spool.
    ///
    /// # Errors
    /// If the process cannot start a thread or open another file.
    pub fn open(
        config: SpoolConfig,
        metrics: SpoolMetrics,
        on_loss: impl Fn(LossCause, u64) + Send + Sync + 'static,
    ) -> io::Result<(Self, Reader)> {
        let positions = config.disk.as_ref().map(|disk| Positions::new(&disk.directory));
        let shared = Arc::new(Shared::new(config, metrics.clone(), Box::new(on_loss)));
        let recovery = Recovery::start(&shared, positions.as_ref().map(Positions::load).unwrap_or_default())?;
        let writer = DiskWriter::new(Arc::clone(&shared), metrics, recovery);
        let writer = std::thread::Builder::new().name("muster-spool".to_owned()).spawn(move || writer.run())?;
        let reader = Reader::new(Arc::clone(&shared), positions);
        Ok((Self { shared, writer: Mutex::new(Some(writer)) }, reader))
    }

    /// Waits until all files of the earlier process have been read, so that [`Spool::waiting`] is complete.
    pub fn wait_for_recovery(&self) {
        let is_recovering = |queue: &mut Queue| queue.is_recovering && !queue.is_closed;
        drop(self.shared.wake_reader.wait_while(self.shared.queue(), is_recovering).expect(NO_PANIC));
    }

    /// Adds an event that its agent cannot keep. If the spool is full and the agent is one of the loudest, it is dropped.
    pub fn push(&self, agent: AgentId, data: Bytes) {
        let timestamp = record::now();
        let mut queue = self.shared.queue();
        if queue.is_closed {
            queue.refuse(agent, LossCause::STOPPED, 1);
        } else if queue.allows_event(agent, (HEADER + data.len()) as u64) {
            queue.push(agent, data, timestamp);
            queue.limit_memory();
        } else {
            queue.refuse(agent, LossCause::FULL, 1);
        }
        self.wake(queue);
    }

    /// Counts an event that has reached the node, and was lost on its way to the spool.
    pub fn lose(&self, agent: AgentId, cause: LossCause) {
        self.shared.queue().refuse(agent, cause, 1);
    }

    /// Checks whether there is space for records that their agent can keep. [`Spool::push_accepted`] adds them.
    ///
    /// # Errors
    /// If the agent has to keep them.
    pub fn check(&self, agent: AgentId, records: &[Bytes]) -> Result<(), Refusal> {
        let bytes: u64 = records.iter().map(|data| (HEADER + data.len()) as u64).sum();
        let mut queue = self.shared.queue();
        if bytes > queue.backlog().min(self.shared.config.disk.as_ref().map_or(u64::MAX, |disk| disk.limit() / 2)) {
            return Err(Refusal::TooLarge);
        }
        if queue.is_closed {
            return Err(Refusal::Full);
        }
        if queue.allows_batch(agent, bytes) {
            return Ok(());
        }
        queue.faults.note_full();
        Err(Refusal::Full)
    }

    /// Adds records directly after [`Spool::check`] has accepted them. Each thread that does this at the same time can
    /// exceed the limit for memory by its records.
    pub fn push_accepted(&self, agent: AgentId, records: Vec<Bytes>) {
        let timestamp = record::now();
        let mut queue = self.shared.queue();
        if queue.is_closed {
            return queue.refuse(agent, LossCause::STOPPED, records.len() as u64);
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

    /// Returns whether records have had to wait for the receiver, and still do.
    pub fn is_behind(&self) -> bool {
        self.shared.queue().is_behind()
    }

    /// Returns a text for the operator if records were lost within the last hour, also by an earlier process. `what` is
    /// their name, such as `event`.
    pub fn losses(&self, what: &str) -> Option<String> {
        self.shared.queue().ledger.recent.describe(what)
    }

    /// Returns whether [`Spool::close`] can write the waiting records to files.
    pub fn is_durable(&self) -> bool {
        self.shared.segments.is_some() && self.shared.queue().faults.disk.is_none()
    }

    /// Returns a text for the operator if the spool is nearly full, was full within the last 5 minutes, or cannot be
    /// written.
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
        self.shared.wake_reader.notify_all();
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
