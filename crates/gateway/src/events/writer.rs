//! The thread that writes events to the socket of the analysis daemon.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use muster_spool::{LossCause, Reader, Record};
use rustix::io::Errno;

use super::alerts_disk::AlertsDisk;
use super::config::{EventObserver, EventsConfig};
use super::connection::{Connection, Width, connect};
use super::drill_count::DrillCount;
use super::pacer::Pacer;

/// Delay before the next attempt to connect or to send, and longest wait for an event.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Interval at which the socket is checked while no event is sent.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which the thread checks the disk for alerts, and reports its progress.
const STATUS_INTERVAL: Duration = Duration::from_millis(100);

/// Time without progress after which the daemon counts as stalled.
const STALLED_AFTER: Duration = Duration::from_secs(60);

/// Largest number of events in one system call.
const MAX_AT_ONCE: u64 = 64;

const TOO_LARGE: LossCause = LossCause { label: "failed", reason: "the event was too large for the manager's socket" };

/// State that the thread and its owner share.
#[derive(Debug, Default)]
pub(super) struct WriterState {
    /// Reason why the socket cannot be reached.
    socket_error: Mutex<Option<String>>,
    is_disk_full: AtomicBool,
    /// When the thread last sent an event, or had none to send.
    progress_at: Mutex<Option<Instant>>,
    /// Set if the node stops and its spool cannot store the events. They may then use the last free space for alerts.
    pub(super) is_last_chance: AtomicBool,
    /// Set when the node stops. The thread ends at this time, or when it has nothing to send or no receiver.
    pub(super) end_by: OnceLock<Instant>,
}

impl WriterState {
    pub(super) fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Ordering::Relaxed)
    }

    pub(super) fn is_stalled(&self) -> bool {
        let progress_at = *self.progress_at.lock().expect("nothing panics while it holds this lock");
        progress_at.is_some_and(|at| at.elapsed() >= STALLED_AFTER)
    }

    /// Returns the reason why the socket cannot be reached.
    pub(super) fn socket_error(&self) -> Option<String> {
        self.socket_error.lock().expect("nothing panics while it holds this lock").clone()
    }

    /// Returns whether the socket could not be reached before.
    fn set_socket_error(&self, error: Option<String>) -> bool {
        let mut stored = self.socket_error.lock().expect("nothing panics while it holds this lock");
        std::mem::replace(&mut *stored, error).is_some()
    }
}

/// Writes events, one datagram for each.
pub(super) struct Writer {
    path: PathBuf,
    reader: Reader,
    state: Arc<WriterState>,
    observer: Option<Arc<dyn EventObserver>>,
    drill: DrillCount,
    connection: Option<Connection>,
    pacer: Pacer,
    disk: Option<AlertsDisk>,
    progress_at: Instant,
    /// When the socket was last known to exist.
    checked_at: Instant,
}

impl Writer {
    /// Creates a writer for the socket at `path`.
    pub(super) fn new(
        path: PathBuf,
        reader: Reader,
        state: Arc<WriterState>,
        config: &EventsConfig,
        drill: DrillCount,
    ) -> Self {
        let (pacer, checked_at) = (Pacer::new(&path), Instant::now());
        let disk = config.alert_logs.clone().map(|directory| AlertsDisk::new(directory, &path));
        Self {
            path,
            reader,
            state,
            observer: config.observer.clone(),
            drill,
            connection: None,
            pacer,
            disk,
            progress_at: checked_at,
            checked_at,
        }
    }

    /// Writes events until the node stops.
    pub(super) fn run(mut self) {
        let mut status_due = Instant::now();
        loop {
            let end_by = self.state.end_by.get().copied();
            let is_connected = self.connection.is_some() || self.connect();
            let timeout = if is_connected && end_by.is_none() { RETRY_DELAY } else { Duration::ZERO };
            let has_event = self.reader.peek(timeout).is_some();
            let now = Instant::now();
            if now >= status_due {
                status_due = now + STATUS_INTERVAL;
                self.update_status();
            }
            let is_held = self.state.is_disk_full() && !self.state.is_last_chance.load(Ordering::Relaxed);
            let can_send = is_connected && !is_held;
            if !can_send || !has_event {
                self.progress_at = now;
            }
            if end_by.is_some_and(|end_by| !can_send || !has_event || now >= end_by) {
                return;
            }
            if !can_send {
                std::thread::sleep(RETRY_DELAY);
            } else if has_event && self.pacer.allows(now) {
                if !self.write_many(now) {
                    self.write(now);
                }
            } else if now >= self.checked_at + CHECK_INTERVAL {
                self.check(now);
            }
        }
    }

    fn update_status(&mut self) {
        *self.state.progress_at.lock().expect("nothing panics while it holds this lock") = Some(self.progress_at);
        self.state.is_disk_full.store(self.disk.as_mut().is_some_and(AlertsDisk::check), Ordering::Relaxed);
    }

    /// Sends the next events with one system call, without waiting. Returns `false` if it has sent none. It leaves all
    /// errors to [`Writer::write`].
    fn write_many(&mut self, now: Instant) -> bool {
        let Some(connection) = self.connection.as_mut().filter(|connection| connection.takes_many(now)) else {
            return false;
        };
        let send = |records: &[Record]| connection.send_many(records.iter().map(|record| &record.data[..]));
        let sent = self.reader.advance_many(self.pacer.allowed().min(MAX_AT_ONCE) as usize, send);
        let events = sent.len() as u64;
        for record in sent {
            self.drill.add(&record.data);
            if let Some(observer) = &self.observer {
                observer.forwarded(&record.data);
            }
            connection.keep(Width::Wide, record);
        }
        if events > 0 {
            self.count_sent(events, now);
        }
        events > 0
    }

    fn count_sent(&mut self, events: u64, now: Instant) {
        (self.checked_at, self.progress_at) = (now, now);
        self.pacer.count(events);
    }

    /// Makes one attempt to send the next event. If it can succeed later, the event stays in the spool.
    fn write(&mut self, now: Instant) {
        let (Some(connection), Some(record)) = (&mut self.connection, self.reader.peek(Duration::ZERO)) else { return };
        let error = match connection.send(&record.data, now) {
            Err(error) => error,
            Ok(width) => {
                let Some(record) = self.reader.advance() else { return };
                self.drill.add(&record.data);
                if let Some(observer) = &self.observer {
                    observer.forwarded(&record.data);
                }
                connection.keep(width, record);
                return self.count_sent(1, now);
            }
        };
        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted => {}
            ErrorKind::ConnectionRefused
            | ErrorKind::ConnectionReset
            | ErrorKind::NotConnected
            | ErrorKind::BrokenPipe => self.disconnect(),
            _ if Errno::from_io_error(&error) == Some(Errno::MSGSIZE) => {
                tracing::debug!(%error, bytes = record.data.len(), "cannot write an event to the analysis daemon");
                self.reader.reject(TOO_LARGE);
            }
            _ => {
                tracing::debug!(%error, "cannot write an event to the analysis daemon now");
                std::thread::sleep(RETRY_DELAY);
            }
        }
    }

    /// Finds out whether the daemon has ended, or has finished its start.
    fn check(&mut self, now: Instant) {
        self.checked_at = now;
        if connect(&self.path).is_err() {
            self.disconnect();
        } else if self.pacer.is_starting() {
            self.pacer.measure();
        }
    }

    /// Closes the connection to a daemon that has ended. The kernel has discarded the buffer of its socket. If it is known
    /// that the daemon had not read these events, they wait again.
    fn disconnect(&mut self) {
        let Some(connection) = self.connection.take() else { return };
        self.reader.put_back(connection.into_unread(self.pacer.is_starting()));
    }

    /// Returns whether the socket can be reached.
    fn connect(&mut self) -> bool {
        match Connection::open(&self.path) {
            Ok(connection) => {
                self.connection = Some(connection);
                self.pacer.reset();
                if self.state.set_socket_error(None) {
                    tracing::info!(socket = %self.path.display(), "connected to the analysis daemon, forwarding events");
                }
            }
            Err(error) => {
                if !self.state.set_socket_error(Some(error.to_string())) {
                    tracing::warn!(socket = %self.path.display(), %error, "cannot connect to the analysis daemon, queueing events");
                }
            }
        }
        self.connection.is_some()
    }
}
