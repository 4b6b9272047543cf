//! Publishes the inventory of agents to the router of modulesd, which passes it to the vulnerability scanner and the
//! inventory harvester.
//!
//! [`Publisher::offer`] puts inventory events into a backlog. One task turns them into FlatBuffers, and writes them in
//! order. The router acknowledges nothing, so a message is lost if modulesd ends before it has handled it.

mod backlog;
mod connection;
mod decoder;
mod encoder;
mod inventory_event;
mod layout;
mod provider;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use muster_control::{AgentId, AgentVersion};
use muster_raft::Replica;
use prometheus_client::registry::Registry;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::backlog::{Backlog, Outcome};
pub use self::decoder::decode;
pub use self::encoder::InvalidEvent;
pub use self::inventory_event::InventoryEvent;
pub use self::layout::Topic;
use self::provider::{EFFECT, Lookup, Provider, Timings};
use crate::health::{Health, Interface};
use crate::home::Home;

/// Memory for events that wait for the router, in bytes: about 100,000 packages.
const CAPACITY: usize = 64 << 20;

const TIMINGS: Timings = Timings { fault_after: Duration::from_secs(10), subscribers_within: Duration::from_secs(10) };

/// The provider of inventory on this node. Dropping it ends its tasks at once.
#[derive(Debug)]
pub struct Router {
    backlog: Arc<Backlog>,
    stopping: CancellationToken,
    tasks: JoinSet<()>,
}

/// Takes events for a [`Router`].
#[derive(Clone, Debug)]
pub struct Publisher(Arc<Backlog>);

impl Publisher {
    /// Takes a datagram that the analysis daemon has accepted, if it is an inventory event. It never waits.
    pub fn offer(&self, datagram: &[u8]) {
        if let Some(event) = InventoryEvent::parse(datagram) {
            self.0.push(event.agent, datagram);
        }
    }
}

impl Router {
    /// Starts to publish to the manager in `home`, which need not run yet. If muster does not know the messages of its
    /// version, it reports a fault and publishes nothing.
    ///
    /// # Panics
    /// Outside of a Tokio runtime.
    pub fn start(
        home: Home,
        manager_version: AgentVersion,
        replica: Replica,
        health: Health,
        registry: &mut Registry,
    ) -> Self {
        // After one linearizable read, the state has every agent that sent an event to this node, unless it was removed.
        let has_caught_up = Arc::new(AtomicBool::new(false));
        let lookup = {
            let (replica, has_caught_up) = (replica.clone(), Arc::clone(&has_caught_up));
            move |id| {
                let missing = if has_caught_up.load(Ordering::Acquire) { Lookup::Removed } else { Lookup::Unknown };
                replica.view().control.agents().get(id).cloned().map_or(missing, Lookup::Found)
            }
        };
        let mut router = Self::spawn(&home, manager_version, lookup, health, Backlog::new(CAPACITY, registry), TIMINGS);
        router.tasks.spawn(async move {
            while replica.read().await.is_err() {
                sleep(Duration::from_secs(1)).await;
            }
            has_caught_up.store(true, Ordering::Release);
        });
        router
    }

    fn spawn(
        home: &Home,
        version: AgentVersion,
        lookup: impl Fn(AgentId) -> Lookup + Send + Sync + 'static,
        health: Health,
        backlog: Backlog,
        timings: Timings,
    ) -> Self {
        let mut router = Self { backlog: Arc::new(backlog), stopping: CancellationToken::new(), tasks: JoinSet::new() };
        if layout::is_known(version) {
            let (backlog, stopping) = (Arc::clone(&router.backlog), router.stopping.clone());
            let provider =
                Provider { directory: home.join("queue/router"), backlog, lookup, health, timings, stopping };
            router.tasks.spawn(async move { match provider.run().await {} });
        } else {
            router.backlog.close("unknown_manager_version");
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
        Publisher(Arc::clone(&self.backlog))
    }

    /// Publishes the events that wait, for at most `grace`, and drops the rest.
    pub async fn stop(mut self, grace: Duration) {
        self.backlog.close("stopped");
        self.stopping.cancel();
        _ = timeout(grace, self.backlog.emptied()).await;
        self.tasks.shutdown().await;
        let mut events = 0_u64;
        while self.backlog.finish(Outcome::Dropped("stopped")) {
            events += 1;
        }
        if events > 0 {
            tracing::warn!(
                events,
                "inventory dropped, because the router of the manager did not take it before the stop"
            );
        }
    }
}

#[cfg(test)]
mod tests;
