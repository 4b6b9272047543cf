//! Forwards the events of agents to a Unix datagram socket of the analysis daemon. `v4::analysis_replies` handles
//! the opposite direction.
//!
//! Connections never wait for this socket: events wait in a spool (`docs/operations/events.md`). Therefore a slow or missing analysis
//! daemon does not delay control messages.

mod alerts_disk;
mod config;
mod connection;
mod leftovers;
mod metrics;
mod pacer;
mod window;
mod writer;

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use muster_control::Agent;
use muster_spool::{DropCause, Refusal, Spool, SpoolConfig};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

pub use self::config::{EventObserver, EventsConfig};
pub use self::leftovers::Leftovers;
pub(crate) use self::metrics::{EventDropReason, sample_metrics};
use muster_wazuh::v4::{AddressPattern, Event, EventSource};

use self::metrics::Metrics;
use self::writer::{Writer, WriterState};

/// Time for which a stopping node still sends events that could also stay in the spool.
const SEND_AT_STOP: Duration = Duration::from_secs(1);

/// Forwards the events of this node's agents.
pub struct EventForwarder {
    sink: Option<Queue>,
    metrics: Metrics,
    received: Counter,
    has_dropped_data: Arc<AtomicBool>,
}

/// The waiting events, and the thread that writes them.
struct Queue {
    spool: Arc<Spool>,
    state: Arc<WriterState>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// Faults on the way of events to the analysis daemon.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventsStatus {
    /// Error of the operating system, if the socket cannot be reached. It is known within a second, also without events.
    pub socket_error: Option<String>,
    /// Whether events are held back, because the analysis daemon has no disk space for their alerts.
    pub is_disk_full: bool,
    /// Whether events wait, and the analysis daemon has taken none for a minute although its socket can be reached.
    pub is_stalled: bool,
    /// Cause, effect and remedy, if the spool is nearly full, has lost events within 5 minutes, or cannot be written.
    pub spool_fault: Option<String>,
    /// Description with the noisiest agents, if events are late although the socket can be reached.
    pub delay: Option<String>,
}

impl EventForwarder {
    /// Reads the spool, and starts the writer thread. The analysis daemon may start later.
    ///
    /// # Errors
    /// If a thread cannot start.
    pub fn start(config: &EventsConfig, registry: &mut Registry) -> io::Result<Self> {
        Self::with_metrics(config, Metrics::register(registry))
    }

    fn with_metrics(config: &EventsConfig, metrics: Metrics) -> io::Result<Self> {
        let sink = config.socket.clone().map(|socket| Queue::start(socket, config, metrics.clone()));
        Ok(Self {
            sink: sink.transpose()?,
            metrics,
            received: Counter::default(),
            has_dropped_data: config.has_dropped_data.clone(),
        })
    }

    /// Returns the counter of the events that agents of all versions have sent to this node.
    pub fn received(&self) -> &Counter {
        &self.received
    }

    /// Counts an event of an agent, and forwards or drops it.
    pub(crate) fn offer(&self, source: &EventSource, event: &Event<'_>) {
        self.received.inc();
        if self.sink.is_none() && event.is_about_machine() {
            self.has_dropped_data.store(true, Ordering::Relaxed);
        }
        self.push(source, event);
    }

    fn push(&self, source: &EventSource, event: &Event<'_>) {
        let Some(queue) = &self.sink else { return self.metrics.count_dropped(EventDropReason::NoSink, 1) };
        match event.to_datagram(source) {
            Some(datagram) => queue.spool.push(source.agent(), datagram.into()),
            None => self.metrics.count_dropped(EventDropReason::Mark, 1),
        }
    }

    /// Forwards an event in the name of an agent. `text` creates it from the name and the registered address.
    pub(crate) fn report(&self, agent: &Agent, text: impl FnOnce(&str, &str) -> Vec<u8>) {
        let (source, address) = source_of(agent);
        let text = text(agent.name.as_str(), &address);
        self.push(&source, &Event { queue: b'1', text: &text });
    }

    /// Returns whether the configuration names a socket. Without it, all events are dropped.
    pub(crate) fn has_socket(&self) -> bool {
        self.sink.is_some()
    }

    /// Returns what is wrong with the socket and the spool.
    pub fn status(&self) -> EventsStatus {
        let Some(queue) = &self.sink else { return EventsStatus::default() };
        let socket_error = queue.state.socket_error();
        let (is_disk_full, is_stalled) = (queue.state.is_disk_full(), queue.state.is_stalled());
        let delay = if socket_error.is_none() && !is_disk_full { queue.spool.delay() } else { None };
        EventsStatus { socket_error, is_disk_full, is_stalled, spool_fault: queue.spool.fault(), delay }
    }

    /// Forwards all these events of one agent, or none. Each has its queue byte, and the text after `Q:`. It never waits.
    ///
    /// # Errors
    /// If the spool has no space for them. The agent has to keep them.
    pub(crate) fn forward(
        &self,
        agent: &Agent,
        events: impl IntoIterator<Item = (u8, Vec<u8>)>,
    ) -> Result<(), Refusal> {
        let Self { sink, metrics, .. } = self;
        let Some(sink) = sink else {
            metrics.count_dropped(EventDropReason::NoSink, events.into_iter().count() as u64);
            return Ok(());
        };
        let ((source, _), mut datagrams, mut marks) = (source_of(agent), Vec::new(), 0);
        for (queue, text) in events {
            match (Event { queue, text: &text }).to_datagram(&source) {
                Some(datagram) => datagrams.push(Bytes::from(datagram)),
                None => marks += 1,
            }
        }
        sink.spool.check(agent.id, &datagrams)?;
        sink.spool.push_accepted(agent.id, datagrams);
        if marks > 0 {
            metrics.count_dropped(EventDropReason::Mark, marks);
        }
        Ok(())
    }

    /// Counts an event that was dropped before it reached the forwarder.
    pub(crate) fn count_dropped(&self, reason: EventDropReason) {
        self.metrics.count_dropped(reason, 1);
    }

    /// Sends the waiting events while the analysis daemon takes them, at most until `deadline`. Then it writes the others
    /// to the spool. Events after this call are dropped.
    pub(crate) async fn finish(&self, deadline: Instant) {
        let Some(queue) = &self.sink else { return };
        let Some(thread) = queue.thread.lock().expect("nothing panics while it holds this lock").take() else { return };
        let end_by = if queue.spool.is_durable() { deadline.min(Instant::now() + SEND_AT_STOP) } else { deadline };
        queue.state.is_last_chance.store(!queue.spool.is_durable(), Ordering::Relaxed);
        queue.state.end_by.get_or_init(|| end_by.into_std());
        let spool = Arc::clone(&queue.spool);
        let ended = tokio::task::spawn_blocking(move || {
            let is_ended = thread.join().is_ok(); // the thread checks the time at least every 500 ms
            spool.close();
            is_ended
        });
        if !matches!(ended.await, Ok(true)) {
            tracing::error!("event writer thread failed");
        }
    }
}

/// Returns an agent as the source of events, and its registered address without the mask.
pub(crate) fn source_of(agent: &Agent) -> (EventSource, String) {
    let address = agent.address.as_str().parse().unwrap_or(AddressPattern::Any).without_mask();
    (EventSource::new(&agent.id.to_string(), agent.name.as_str(), &address), address)
}

impl Queue {
    fn start(socket: PathBuf, config: &EventsConfig, metrics: Metrics) -> io::Result<Self> {
        let state = Arc::<WriterState>::default();
        let on_drop = {
            let (state, metrics) = (Arc::clone(&state), metrics.clone());
            move |cause, events| {
                let reason = match cause {
                    DropCause::Full if state.socket_error().is_some() => EventDropReason::Absent,
                    DropCause::Full => EventDropReason::Busy,
                    DropCause::Damaged => EventDropReason::Failed,
                    DropCause::Stopped => EventDropReason::Stopped,
                };
                metrics.count_dropped(reason, events);
            }
        };
        let limits =
            SpoolConfig { receiver: "the analysis daemon", backlog: config.backlog, disk: config.spool.clone() };
        let (spool, reader) = Spool::open(limits, metrics.waiting.clone(), on_drop)?;
        let writer = Writer::new(socket, reader, Arc::clone(&state), config, metrics);
        let thread = std::thread::Builder::new().name("muster-events".to_owned()).spawn(move || writer.run())?;
        Ok(Self { spool: Arc::new(spool), state, thread: Mutex::new(Some(thread)) })
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.state.end_by.get_or_init(std::time::Instant::now);
    }
}

#[cfg(test)]
mod tests;
