//! Publishes the inventory of agents to the router of modulesd, which passes it to the vulnerability scanner and the
//! inventory harvester.
//!
//! [`Publisher::offer`] puts inventory events into a spool. One task turns them into FlatBuffers, and writes them in
//! order. The router acknowledges nothing, so a message is lost if modulesd ends before it has handled it.

mod backlog;
mod connection;
mod decoder;
mod encoder;
mod inventory_event;
mod layout;
mod leftovers;
mod provider;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use muster_control::{AgentId, AgentVersion};
use muster_raft::Replica;
use muster_spool::DiskConfig;
use prometheus_client::registry::Registry;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use self::backlog::{Backlog, Outcome};
pub use self::decoder::decode;
pub use self::encoder::InvalidEvent;
pub use self::inventory_event::InventoryEvent;
pub use self::layout::Topic;
pub use self::leftovers::InventoryLeftovers;
use self::provider::{EFFECT, Lookup, Provider, Timings};
use crate::health::{Health, Interface};
use crate::home::Home;

/// Interval at which a stopping node checks whether events still wait.
const STOP_POLL: Duration = Duration::from_millis(10);

/// Time for which a stopping node still publishes events that could also stay in the spool.
const PUBLISH_AT_STOP: Duration = Duration::from_secs(1);

const TIMINGS: Timings = Timings { fault_after: Duration::from_secs(10), subscribers_within: Duration::from_secs(10) };

/// The provider of inventory on this node. Dropping it ends its tasks at once.
#[derive(Debug)]
pub struct Router {
    publisher: Publisher,
    tasks: JoinSet<()>,
}

/// Takes events for a [`Router`].
#[derive(Clone, Debug)]
pub struct Publisher {
    backlog: Arc<Backlog>,
    /// Whether muster knows the messages of this version of the manager.
    is_known: bool,
}

impl Publisher {
    /// Takes a datagram that the analysis daemon has accepted, if it is an inventory event. It never waits.
    pub fn offer(&self, datagram: &[u8]) {
        match InventoryEvent::parse(datagram) {
            Some(event) if self.is_known => self.backlog.spool.push(event.agent, datagram.to_vec().into()),
            Some(_) => self.backlog.count(Outcome::Dropped("unknown_manager_version")),
            None => {}
        }
    }

    /// Returns the numbers, agents and causes of the inventory events that were lost within the last hour.
    pub fn losses(&self) -> Option<String> {
        self.backlog.spool.losses("inventory event")
    }

    /// Returns whether inventory events wait in the spool for a router that can take them.
    pub fn is_behind(&self) -> bool {
        self.is_known && self.backlog.spool.is_behind()
    }
}

impl Router {
    /// Starts to publish to the manager in `home`, which need not run yet. If muster does not know the messages of its
    /// version, it reports a fault and publishes nothing.
    ///
    /// # Errors
    /// If a thread cannot start.
    ///
    /// # Panics
    /// Outside of a Tokio runtime.
    pub fn start(
        home: &Home,
        version: AgentVersion,
        (backlog, spool): (usize, Option<DiskConfig>),
        replica: Replica,
        health: Health,
        registry: &mut Registry,
    ) -> io::Result<Self> {
        // After one linearizable read, the state has every agent that sent an event to this node, unless it was removed.
        let has_caught_up = Arc::new(AtomicBool::new(false));
        let lookup = {
            let (replica, has_caught_up) = (replica.clone(), Arc::clone(&has_caught_up));
            move |id| {
                let missing = if has_caught_up.load(Ordering::Acquire) { Lookup::Removed } else { Lookup::Unknown };
                replica.view().control.agents().get(id).cloned().map_or(missing, Lookup::Found)
            }
        };
        let backlog = Backlog::open(backlog, spool, registry)?;
        let mut router = Self::spawn(home, version, lookup, health, backlog, TIMINGS);
        router.tasks.spawn(async move {
            while replica.read().await.is_err() {
                sleep(Duration::from_secs(1)).await;
            }
            has_caught_up.store(true, Ordering::Release);
        });
        Ok(router)
    }

    fn spawn(
        home: &Home,
        version: AgentVersion,
        lookup: impl Fn(AgentId) -> Lookup + Send + Sync + 'static,
        health: Health,
        backlog: Backlog,
        timings: Timings,
    ) -> Self {
        let publisher = Publisher { backlog: Arc::new(backlog), is_known: layout::is_known(version) };
        let mut router = Self { publisher, tasks: JoinSet::new() };
        if router.publisher.is_known {
            let backlog = Arc::clone(&router.publisher.backlog);
            let provider = Provider { directory: home.join("queue/router"), backlog, lookup, health, timings };
            router.tasks.spawn(async move { match provider.run().await {} });
        } else {
            let fault = format!(
                "muster can publish inventory only to Wazuh 4.14, but agents.manager_version is {version}. {EFFECT} \
                 Install Wazuh 4.14 on this host, and set the key to its version."
            );
            health.report(Interface::Router, Err(fault));
        }
        router
    }

    /// Returns a handle that takes events.
    pub fn publisher(&self) -> Publisher {
        self.publisher.clone()
    }

    /// Publishes the events that wait, for at most `grace`, and writes the rest to the spool.
    pub async fn stop(mut self, grace: Duration) {
        let backlog = self.publisher.backlog;
        let published = async {
            while backlog.spool.waiting() > 0 {
                sleep(STOP_POLL).await;
            }
        };
        _ = timeout(if backlog.spool.is_durable() { grace.min(PUBLISH_AT_STOP) } else { grace }, published).await;
        self.tasks.shutdown().await;
        if let Err(error) = spawn_blocking(move || backlog.spool.close()).await {
            tracing::error!(%error, "closing the spool of the inventory failed");
        }
    }
}

#[cfg(test)]
mod tests;
