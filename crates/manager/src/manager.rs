//! Starts and stops the tasks that serve the manager on this host.

use std::io;
use std::time::Duration;

use muster_control::{AgentVersion, UncommittedSessions};
use muster_raft::Replica;
use muster_spool::DiskConfig;
use prometheus_client::registry::Registry;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::health::Health;
use crate::home::Home;
use crate::mirror::Mirror;
use crate::router::{Publisher, Router};
use crate::ruleset;

/// Settings for the manager on this host.
#[derive(Clone, Debug)]
pub struct ManagerConfig {
    /// Directory of the manager.
    pub home: Home,
    /// Version of the manager.
    pub version: AgentVersion,
    /// Time without a keepalive after which monitord marks an agent as disconnected.
    pub disconnection_time: Duration,
    /// Agents that this node has accepted without a quorum.
    pub uncommitted: watch::Receiver<UncommittedSessions>,
    /// Largest number of bytes of inventory events that wait in memory.
    pub backlog: usize,
    /// Files for inventory events that wait. With `None`, they wait only in memory.
    pub spool: Option<DiskConfig>,
}

/// The tasks that serve the manager on this host. They stop when it is dropped.
pub struct Manager {
    tasks: JoinSet<()>,
    stop: DropGuard,
    router: Router,
}

impl Manager {
    /// Starts the tasks. The manager does not have to run: what does not work is reported to `health`, and tried again.
    ///
    /// # Errors
    /// If a thread cannot start.
    ///
    /// # Panics
    /// Outside of a runtime.
    pub fn start(
        config: &ManagerConfig,
        replica: &Replica,
        health: &Health,
        registry: &mut Registry,
    ) -> io::Result<Self> {
        let spool = (config.backlog, config.spool.clone());
        let router = Router::start(&config.home, config.version, spool, replica.clone(), health.clone(), registry)?;
        let (mut tasks, stop) = (JoinSet::new(), CancellationToken::new());
        let (home, uncommitted) = (config.home.clone(), config.uncommitted.clone());
        let mirror =
            Mirror::new(home, config.disconnection_time, replica.clone(), uncommitted, health.clone(), registry);
        // It has a thread of its own, so that its files and comparisons delay no events.
        let mirror = stop.clone().run_until_cancelled_owned(mirror.run());
        tasks.spawn_blocking(move || _ = Handle::current().block_on(mirror));
        tasks.spawn(ruleset::run(config.home.clone(), replica.clone(), health.clone(), stop.clone()));
        Ok(Self { tasks, stop: stop.drop_guard(), router })
    }

    /// Returns the handle that takes the inventory of agents.
    pub fn publisher(&self) -> Publisher {
        self.router.publisher()
    }

    /// Stops the tasks, and waits for them for at most `grace`.
    pub async fn stop(mut self, grace: Duration) {
        drop(self.stop);
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        let (ended, ()) = tokio::join!(timeout(grace, ended), self.router.stop(grace));
        if ended.is_err() {
            tracing::warn!("stop timeout reached, manager tasks are still running");
        }
    }
}
