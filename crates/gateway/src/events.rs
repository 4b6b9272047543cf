//! Forwards the events of agents to a Unix datagram socket of the analysis daemon. `v4::analysis_replies` handles
//! the opposite direction.
//!
//! Connections never wait for this socket: events wait in a spool (`docs/operations/events.md`). Therefore a slow or missing analysis
//! daemon does not delay control messages.
//!
//! Every authentic event goes to [`EventForwarder::offer`] or to [`EventForwarder::lose`]. From there, the ledger of the spool
//! counts it as delivered, waiting or lost, and each loss is reported with its agent and cause.

mod alerts_disk;
mod coalescing;
mod config;
mod connection;
mod drill_count;
mod leftovers;
mod metrics;
mod pacer;
mod window;
mod writer;

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use muster_control::{Agent, AgentId};
use muster_spool::{LossCause, Refusal, Spool, SpoolConfig};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

pub use self::coalescing::let_events_collect;
pub use self::config::{EventObserver, EventsConfig};
pub use self::leftovers::Leftovers;
pub(crate) use self::metrics::sample_metrics;
use muster_wazuh::v4::{AddressPattern, Event, EventSource};

use self::metrics::Metrics;
use self::writer::{Writer, WriterState};

/// Time for which a stopping node still sends events that could also stay in the spool.
const SEND_AT_STOP: Duration = Duration::from_secs(1);

/// Causes of the drops that are no loss: an agent's internal keepalive mark, and a node that is meant to have no manager.
const MARK: &str = "mark";
const NO_SINK: &str = "no_sink";

/// Cause of the loss of events that did not fit into memory until the agent had answered its challenge.
pub(crate) const BEFORE_PROOF: LossCause =
    LossCause { label: "busy", reason: "the agent sent too much before it answered the check against replays" };

/// Forwards the events of this node's agents.
pub struct EventForwarder {
    /// `None`: the node is meant to run without a manager.
    sink: Option<Queue>,
    has_socket: bool,
    metrics: Metrics,
    received: Counter,
}

/// The waiting events, and the thread that writes them if there is a socket.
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
    /// Cause, effect and remedy, if the spool is nearly full, was full within 5 minutes, or cannot be written.
    pub spool_fault: Option<String>,
    /// Description with the noisiest agents, if events are late although the socket can be reached.
    pub delay: Option<String>,
    /// Numbers, agents and causes of the events that were lost within the last hour.
    pub losses: Option<String>,
    /// Whether events wait in the spool, so that the removal of this node would lose them.
    pub is_behind: bool,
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
        let has_socket = config.socket.is_some();
        metrics.drill.at_daemon.set(has_socket.into());
        let sink = (has_socket || config.expects_socket).then(|| Queue::start(config, metrics.clone())).transpose()?;
        Ok(Self { sink, has_socket, metrics, received: Counter::default() })
    }

    /// Returns the counter of the events that agents of all versions have sent to this node.
    pub fn received(&self) -> &Counter {
        &self.received
    }

    /// Counts an event of an agent, and forwards or drops it.
    pub(crate) fn offer(&self, source: &EventSource, event: &Event<'_>) {
        coalescing::count_event();
        self.received.inc();
        fail::fail_point!("events::drop", |_| ());
        if !self.has_socket {
            event.to_datagram(source).iter().for_each(|datagram| self.metrics.drill.add(datagram));
        }
        self.push(source, event);
    }

    fn push(&self, source: &EventSource, event: &Event<'_>) {
        // An alert carries the time of its analysis. A manager that is set up later must not report old starts and stops.
        let Some(queue) = self.sink.as_ref().filter(|_| self.has_socket || event.is_about_machine()) else {
            return self.metrics.count_unwanted(NO_SINK);
        };
        match event.to_datagram(source) {
            Some(datagram) => queue.spool.push(source.agent(), datagram.into()),
            None => self.metrics.count_unwanted(MARK),
        }
    }

    /// Forwards an event in the name of an agent. `text` creates it from the name and the registered address.
    pub(crate) fn report(&self, agent: &Agent, text: impl FnOnce(&str, &str) -> Vec<u8>) {
        let (source, address) = source_of(agent);
        let text = text(agent.name.as_str(), &address);
        self.push(&source, &Event { queue: b'1', text: &text });
    }

    /// Returns whether the configuration names a socket.
    pub(crate) fn has_socket(&self) -> bool {
        self.has_socket
    }

    /// Returns what is wrong with the socket and the spool.
    pub fn status(&self) -> EventsStatus {
        let Some(queue) = &self.sink else { return EventsStatus::default() };
        let socket_error = queue.state.socket_error();
        let (is_disk_full, is_stalled) = (queue.state.is_disk_full(), queue.state.is_stalled());
        let Queue { spool, .. } = queue;
        let delay = if self.has_socket && socket_error.is_none() && !is_disk_full { spool.delay() } else { None };
        let (spool_fault, losses, is_behind) = (spool.fault(), spool.losses("event"), spool.is_behind());
        EventsStatus { socket_error, is_disk_full, is_stalled, spool_fault, delay, losses, is_behind }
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
            events.into_iter().for_each(|_| metrics.count_unwanted(NO_SINK));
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
        (0..marks).for_each(|_| metrics.count_unwanted(MARK));
        Ok(())
    }

    /// Counts authentic events that cannot be passed to [`EventForwarder::offer`].
    pub(crate) fn lose(&self, agent: AgentId, cause: LossCause, events: u64) {
        match &self.sink {
            Some(queue) => (0..events).for_each(|_| queue.spool.lose(agent, cause)),
            None => (0..events).for_each(|_| self.metrics.count_unwanted(NO_SINK)),
        }
    }

    /// Sends the waiting events while the analysis daemon takes them, at most until `deadline`. Then it writes the others
    /// to the spool. Events after this call are dropped.
    pub(crate) async fn finish(&self, deadline: Instant) {
        let Some(queue) = &self.sink else { return };
        let thread = queue.thread.lock().expect("nothing panics while it holds this lock").take();
        let end_by = if queue.spool.is_durable() { deadline.min(Instant::now() + SEND_AT_STOP) } else { deadline };
        queue.state.is_last_chance.store(!queue.spool.is_durable(), Ordering::Relaxed);
        queue.state.end_by.get_or_init(|| end_by.into_std());
        let spool = Arc::clone(&queue.spool);
        let ended = tokio::task::spawn_blocking(move || {
            let is_ended = thread.is_none_or(|thread| thread.join().is_ok()); // it checks the time at least every 500 ms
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
    fn start(config: &EventsConfig, metrics: Metrics) -> io::Result<Self> {
        let state = Arc::<WriterState>::default();
        let on_loss = {
            let (state, metrics) = (Arc::clone(&state), metrics.clone());
            move |cause: LossCause, events| {
                let is_absent = cause == LossCause::FULL && state.socket_error().is_some();
                metrics.count_dropped(if is_absent { "absent" } else { cause.label }, events);
            }
        };
        let limits =
            SpoolConfig { receiver: "the analysis daemon", backlog: config.backlog, disk: config.spool.clone() };
        let (spool, reader) = Spool::open(limits, metrics.spool, on_loss)?;
        let thread = config.socket.clone().map(|socket| {
            let writer = Writer::new(socket, reader, Arc::clone(&state), config, metrics.drill);
            std::thread::Builder::new().name("muster-events".to_owned()).spawn(move || writer.run())
        });
        Ok(Self { spool: Arc::new(spool), state, thread: Mutex::new(thread.transpose()?) })
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.state.end_by.get_or_init(std::time::Instant::now);
    }
}

#[cfg(test)]
mod tests;
