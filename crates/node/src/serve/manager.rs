//! Connects the gateways with the Wazuh manager on this host.

mod alert_sync;
mod alerting;
mod host_watch;
mod installation;
pub(super) mod last_events;
mod passwords;
pub(super) mod scans;
pub(super) mod settings;

use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixDatagram;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{HostFacts, InterfaceFault, UncommittedSessions};
use muster_gateway::events::{EventObserver, EventsStatus};
use muster_gateway::v4::{Gateway, SocketKind};
use muster_gateway::v5::HttpsGateway;
use muster_manager::router::Publisher;
use muster_manager::{Health, Home, Interface, Manager, ManagerConfig};
use muster_raft::Replica;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::alerting::{Alerting, socket_result};
use self::host_watch::HostWatch;
use super::kept_socket::KeptSocket;
use crate::config::Config;
use crate::failure::{Exit, Failure};
pub(super) use installation::{installation, is_quick_start};

/// Interval for reading the faults of the gateways.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which the spool must be empty before the node reports that. Each report is a log entry, and bursts are common.
const WAITING_HOLD: Duration = Duration::from_secs(5);

/// The parts of a node that serve the manager, and their faults. A node without `manager.home` has only the faults of
/// the sockets in `[events]`.
pub(super) struct ManagerHost {
    pub(super) health: Health,
    /// Agents that the gateway has accepted without a quorum.
    pub(super) uncommitted: watch::Sender<UncommittedSessions>,
    manager: Option<Manager>,
    pub(super) files: Arc<HostWatch>,
    /// What the cluster compares between its hosts, as soon as it is known.
    pub(super) facts: watch::Receiver<Option<HostFacts>>,
    /// The checks of the manager's passwords and of the files, and the sync of its alerts. They end when they are dropped.
    _checks: JoinSet<()>,
    alerting: Alerting,
    /// Whether the node may forward events, to the analysis daemon or to the engine of Wazuh 5.0.
    has_spool: bool,
}

impl ManagerHost {
    /// Starts the parts.
    ///
    /// # Errors
    /// If a thread cannot start.
    pub(super) fn start(
        config: &Config,
        kept_socket: &KeptSocket,
        replica: &Replica,
        registry: &mut Registry,
    ) -> Result<Self, Failure> {
        let health = Health::default();
        health.register(registry);
        let uncommitted = watch::Sender::default();
        let manager = config.manager.clone().map(|home| {
            let (version, disconnection_time) = (config.agents.manager_version, config.agents.disconnection_time);
            let (backlog, spool) = (config.events.backlog, super::gateways::spool(config, "inventory"));
            let config = ManagerConfig {
                home,
                version,
                disconnection_time,
                uncommitted: uncommitted.subscribe(),
                backlog,
                spool,
            };
            Manager::start(&config, replica, &health, registry)
        });
        let manager = manager.transpose().map_err(|error| Failure::new(Exit::Software, error))?;
        let mut checks: JoinSet<()> =
            config.manager.iter().map(|home| passwords::watch(home.clone(), health.clone(), replica.clone())).collect();
        let (files, (sender, facts)) = (HostWatch::new(config, health.clone()), watch::channel(None));
        checks.spawn(Arc::clone(&files).run(replica.clone(), sender));
        checks.extend(config.manager.clone().map(alert_sync::run));
        let alerting = Alerting::new(config, kept_socket, replica.clone(), health.clone());
        let has_spool =
            config.events.socket.is_some() || config.https_agents.listen.is_some() || config.expects_manager();
        Ok(Self { health, uncommitted, manager, files, facts, _checks: checks, alerting, has_spool })
    }

    /// Returns the second reader of the events, if the node has a manager.
    pub(super) fn observer(&self) -> Option<Arc<dyn EventObserver>> {
        self.manager.as_ref().map(|manager| Arc::new(Inventory(manager.publisher())) as _)
    }

    /// Reports the faults of the gateways, until it is dropped.
    pub(super) async fn watch(&self, gateway: &Gateway, https_gateway: Option<&HttpsGateway>) -> ! {
        let (events, mut waiting_until) = (gateway.event_forwarder(), Instant::now());
        loop {
            let status = events.status();
            self.alerting.check(&status, gateway.socket_statuses());
            let EventsStatus { spool_fault, delay, losses, is_behind, .. } = status;
            if self.has_spool {
                let fault = spool_fault.or_else(|| https_gateway?.spool_fault());
                self.health.report(Interface::Spool, fault.map_or(Ok(()), Err));
                let delay = delay.or_else(|| https_gateway?.event_delay());
                self.health.report_condition(InterfaceFault::LATE_EVENTS, delay);
            }
            let inventory = self.manager.as_ref().map(Manager::publisher);
            let losses = losses.into_iter().chain(inventory.as_ref().and_then(Publisher::losses));
            self.health
                .report_condition(InterfaceFault::LOST_EVENTS, losses.reduce(|all, more| format!("{all} {more}")));
            self.health.report_condition(InterfaceFault::LOST_RESPONSES, gateway.response_ledger().recent_losses());
            if is_behind || inventory.is_some_and(|inventory| inventory.is_behind()) {
                waiting_until = Instant::now() + WAITING_HOLD;
            }
            let waiting = (Instant::now() < waiting_until).then(|| "Events wait in the spool.".to_owned());
            self.health.report_condition(InterfaceFault::WAITING_EVENTS, waiting);
            if let Some(status) = https_gateway.and_then(HttpsGateway::manager_status) {
                self.health.report(Interface::Manager5, status);
            }
            if let Some(result) = socket_result(gateway.socket_statuses(), SocketKind::Assessments) {
                self.health.report(Interface::Assessments, result);
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Stops the parts within `grace`.
    pub(super) async fn stop(self, grace: Duration) {
        if let Some(manager) = self.manager {
            manager.stop(grace).await;
        }
    }
}

/// Returns whether the analysis daemon runs.
pub(crate) fn is_analysing(home: &Home) -> bool {
    UnixDatagram::unbound().and_then(|socket| socket.connect(home.events_socket())).is_ok()
}

/// Identifies a process of the analysis daemon, by the inode and the time of the socket that it creates at its start.
type DaemonStart = (u64, i64, i64);

/// Returns the start of the analysis daemon, if it runs.
fn daemon_start(home: &Home) -> Option<DaemonStart> {
    let socket = home.events_socket().metadata().ok().filter(|_| is_analysing(home))?;
    Some((socket.ino(), socket.ctime(), socket.ctime_nsec()))
}

/// Passes events to the router, which takes those of the inventory.
#[derive(Debug)]
pub(crate) struct Inventory(pub(crate) Publisher);

impl EventObserver for Inventory {
    fn forwarded(&self, datagram: &[u8]) {
        self.0.offer(datagram);
    }
}
