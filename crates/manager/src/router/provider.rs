//! The task that takes events from the backlog and writes their messages to the router.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{Agent, AgentId};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::backlog::{Backlog, Outcome};
use super::connection::{Connection, SUBSCRIPTION};
use super::inventory_event::InventoryEvent;
use super::layout::Topic;
use crate::health::{Health, Interface};

/// Delay between two attempts to connect.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// Timeout for the registration of both topics.
const OPEN_WITHIN: Duration = Duration::from_secs(5);

/// Effect of each fault.
pub(super) const EFFECT: &str = "Vulnerability detection and the inventory in the indexer get no data from this node.";

/// Times of a provider.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timings {
    /// Time without the router before this is a fault. A restart of the manager is none.
    pub(super) fault_after: Duration,
    /// Age of the router before it gets messages. The scanner and the harvester subscribe after its start, and it
    /// discards what arrives earlier. A provider cannot ask for the subscribers.
    pub(super) subscribers_within: Duration,
}

/// What the state of the cluster has for an agent id.
pub(super) enum Lookup {
    Found(Arc<Agent>),
    Removed,
    /// The node has not caught up since its start.
    Unknown,
}

/// Publishes the events of a backlog.
pub(super) struct Provider<L> {
    /// Directory with the sockets of the router.
    pub(super) directory: PathBuf,
    pub(super) backlog: Arc<Backlog>,
    pub(super) lookup: L,
    pub(super) health: Health,
    pub(super) timings: Timings,
}

impl<L: Fn(AgentId) -> Lookup> Provider<L> {
    /// Connects to the router, again after each failure, and publishes.
    pub(super) async fn run(self) -> ! {
        let mut connected_at = Instant::now();
        loop {
            let opened = timeout(OPEN_WITHIN, Connection::open(&self.directory)).await;
            match opened.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())) {
                Ok(connection) => {
                    let Err(error) = self.publish(connection).await;
                    tracing::info!(%error, "connection to the router of the manager ended");
                    connected_at = Instant::now();
                }
                Err(error) if connected_at.elapsed() >= self.timings.fault_after => self.report_error(&error),
                Err(_) => {}
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Publishes until the connection fails. The event of a failed write stays in the backlog.
    async fn publish(&self, mut connection: Connection) -> io::Result<!> {
        self.report_connected();
        let delay = self.timings.subscribers_within.saturating_sub(connection.router_age);
        tokio::select! {
            error = connection.closed() => return Err(error),
            () = sleep(delay) => {}
        }
        let mut reports = interval(Duration::from_secs(1));
        reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                error = connection.closed() => return Err(error),
                _ = reports.tick() => self.report_connected(),
                event = self.backlog.next() => {
                    let outcome = match self.message(&event.data) {
                        Ok((topic, message)) => self.write(&mut connection, topic, &message).await?,
                        Err(outcome) => outcome,
                    };
                    self.backlog.finish(outcome);
                }
            }
        }
    }

    /// Returns the message of an event, or the reason why it has none.
    fn message(&self, datagram: &[u8]) -> Result<(Topic, Vec<u8>), Outcome> {
        let event = InventoryEvent::parse(datagram).ok_or(Outcome::Skipped)?;
        let record = match (self.lookup)(event.agent) {
            Lookup::Found(record) => Some(record),
            Lookup::Unknown => None,
            // Subscribers have deleted its documents, and nothing would delete new ones.
            Lookup::Removed => return Err(Outcome::Dropped("agent_removed")),
        };
        let message = event.to_message(record.as_deref()).map_err(|error| {
            tracing::debug!(agent = %event.agent, %error, "inventory event dropped");
            Outcome::Dropped(error.as_str())
        })?;
        Ok((event.topic, message.ok_or(Outcome::Skipped)?))
    }

    /// Writes a message, however long that takes.
    async fn write(&self, connection: &mut Connection, topic: Topic, message: &[u8]) -> io::Result<Outcome> {
        let mut write = pin!(connection.publish(topic, message));
        loop {
            match timeout(self.timings.fault_after, &mut write).await {
                Ok(result) => return result.map(|()| Outcome::Published(topic)),
                Err(_) => self.report_error(&ErrorKind::TimedOut.into()),
            }
        }
    }

    fn report_connected(&self) {
        self.health.report(Interface::Router, self.backlog.spool.fault().map_or(Ok(()), Err));
    }

    fn report_error(&self, error: &io::Error) {
        let socket = self.directory.join(SUBSCRIPTION);
        let socket = socket.display();
        let fault = match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                format!("wazuh-modulesd does not listen on {socket}. {EFFECT} Restart the manager.")
            }
            ErrorKind::PermissionDenied => {
                format!("The node may not connect to {socket}. {EFFECT} Add its user to the group wazuh.")
            }
            ErrorKind::TimedOut | ErrorKind::WouldBlock => {
                format!("wazuh-modulesd does not read from its router at {socket}. {EFFECT} Restart the manager.")
            }
            _ => format!("The router at {socket} fails: {error}. {EFFECT} Look for the cause in logs/ossec.log."),
        };
        self.health.report(Interface::Router, Err(fault));
    }
}
