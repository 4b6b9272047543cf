//! Starts the parts of a node in order: replica, session lease, streams, manager, notifications, gateways, HTTP API.
//! Stops them in reverse order.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use muster_gateway::v4::{Gateway, Relay};
use muster_gateway::v5::HttpsGateway;
use muster_http::{Api, ApiConfig, ProcessLog, RestartHandler};
use muster_notify::Notifier;
use muster_raft::{Replica, StartError};
use prometheus_client::registry::Registry;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::agent_query_adapter::{AgentQueryAdapter, PackageAdapter};
use super::certificates::Certificates;
use super::files::Files;
use super::kept_socket::KeptSocket;
use super::lease::Lease;
use super::manager::ManagerHost;
use super::manager::scans::ManagerScans;
use super::stream::Streams;
use super::{cluster_init, gateways, manager, outage_log, port_check};
use crate::backup::{AccessCopy, Backups};
use crate::config::Config;
use crate::config::enrollment_record::EnrollmentRecord;
use crate::failure::{Exit, Failure};
use crate::join_signer::FileSigner;

/// Time for which the ports for agents and clients stay closed while the cluster has no leader. After it, they open
/// without a leader. Agents with a known key then get their acks from memory, and clients get status 503 instead of a
/// connection error.
const WAIT_FOR_CLUSTER: Duration = Duration::from_secs(10);

/// The same time for a node that knows agents. With default settings, they try it again 10 s after its stop, and may drop
/// log lines before their next attempt.
const WAIT_FOR_CLUSTER_WITH_AGENTS: Duration = Duration::from_secs(3);

/// Interval for checking whether the cluster has added this node.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Divisor for the part of the shutdown time that is reserved for the lease, log and disk. The floating addresses have as
/// much time to move before the shutdown, and more while their agents keep leaving.
const RESERVED_SHARE: u32 = 3;

/// Running node.
pub(super) struct Node {
    replica: Replica,
    certificates: Certificates,
    lease: Lease,
    enrollment_record: EnrollmentRecord,
    streams: Streams,
    backups: Backups,
    access_copy: AccessCopy,
    host: ManagerHost,
    notifier: Notifier,
    gateway: Gateway,
    https_gateway: Option<HttpsGateway>,
    api: Api,
    stop_within: Duration,
}

impl Node {
    /// Starts the replica and the streams, initializes a new cluster, acquires the session lease, and then starts
    /// notifications, the gateway and the HTTP API. Clients can restart the node through `restart_handler`. Returns
    /// `None` if `stop` is cancelled before the replica runs.
    ///
    /// # Errors
    /// Fails if a part cannot start. The parts that run already are stopped.
    pub(super) async fn start(
        config: &Config,
        log: ProcessLog,
        restart_handler: Arc<dyn RestartHandler>,
        kept_socket: Arc<KeptSocket>,
        watched: &OnceLock<muster_raft::Progress>,
        stop: &CancellationToken,
    ) -> Result<Option<Self>, Failure> {
        port_check::check(config)?;
        let Files { enrollment, upstream, oidc, mut certificates, notify, replica } = Files::read(config)?;
        let tls = certificates.ports().clone();
        let password = enrollment.password.as_ref().map(|password| password.reveal().to_owned());
        let join_signer = FileSigner::of(config, password);
        let replica = match Replica::start_until(replica, stop.clone()).await {
            Err(StartError::Stopped) => return Ok(None),
            replica => replica?,
        };
        watched.get_or_init(|| replica.progress());
        tokio::spawn(outage_log::run(replica.clone()));
        let access_copy = AccessCopy::start(&replica, &config.node.data_dir);
        let mut lease = Lease::start(replica.clone(), config);
        let mut enrollment_record = EnrollmentRecord::new(config, &enrollment);
        let opened = async {
            // Before the node has read its log, so that a stream misses none of the changes.
            let streams = Streams::start(config, tls.stream.clone(), &replica)?;
            // A node that joins may wait here until it gets other certificates.
            tokio::select! {
                ready = wait_for_cluster(config, &replica, &mut lease, &mut enrollment_record, stop) => ready?,
                never = certificates.watch(&replica) => match never {},
            }
            let mut registry = Registry::default();
            streams.register_metrics(&mut registry);
            certificates.register_metrics(&mut registry);
            let host = ManagerHost::start(config, &kept_socket, &replica, &mut registry)?;
            let notifier =
                Notifier::start(notify, host.health.subscribe(), host.facts.clone(), &replica, &mut registry)?;
            let backups = Backups::start(config, &replica, &mut registry);
            let agents = gateways::v4_config(config, &enrollment, &tls, &host, Arc::clone(&kept_socket));
            let gateway = Gateway::start(agents, replica.clone(), &mut registry, tls.enrollment.clone())?;
            gateway.response_ledger().count_discarded(kept_socket.end_absence());
            lease.report_events(gateway.event_forwarder().received());
            let api = ApiConfig {
                settings: config.api.clone(),
                node_name: config.node.name.clone(),
                cluster_name: config.cluster.name.clone(),
                manager_version: config.agents.manager_version,
                problem_limits: config.notify.limits(),
                oidc,
                upstream,
                manager: manager::settings::of(config, &enrollment, tls.enrollment_certificate.clone()),
                log,
                restart_handler,
                enrollment_lines: tls.enrollment_lines.clone(),
                packages: Some(Arc::new(PackageAdapter(gateway.packages()))),
                scans: config.manager.clone().map(|home| Arc::new(ManagerScans(home)) as _),
                join_signer,
                host: Some(host.files.clone()),
                audit_file: Some(config.node.data_dir.join("pending-audit-records")),
            };
            let agent_queries = Arc::new(AgentQueryAdapter(Relay::new(replica.clone())));
            let rest = async {
                let https_gateway = gateways::start_v5(config, &enrollment, &tls, &gateway, &replica, &mut registry)?;
                match Api::start(api, replica.clone(), agent_queries, &tls.api, registry) {
                    Ok(api) => Ok((https_gateway, api)),
                    Err(error) => {
                        stop_https(https_gateway, config.node.stop_within).await;
                        Err(Failure::from(error))
                    }
                }
            };
            match rest.await {
                Ok((https_gateway, api)) => Ok((streams, backups, host, notifier, gateway, https_gateway, api)),
                Err(failure) => {
                    gateway.stop(config.node.stop_within).await;
                    Err(failure)
                }
            }
        };
        match opened.await {
            Ok((streams, backups, host, notifier, gateway, https_gateway, api)) => {
                tracing::info!(node = %config.node.name, node_id = %config.node.id, "serving");
                let stop_within = config.node.stop_within;
                Ok(Some(Self {
                    replica,
                    certificates,
                    lease,
                    enrollment_record,
                    streams,
                    backups,
                    access_copy,
                    host,
                    notifier,
                    gateway,
                    https_gateway,
                    api,
                    stop_within,
                }))
            }
            Err(failure) => {
                close(replica, lease, Instant::now() + config.node.stop_within).await;
                Err(failure)
            }
        }
    }

    /// Runs until a restart is requested, `stop` is cancelled, or a fatal error occurs. Returns the fatal error.
    pub(super) async fn run(&mut self, restart: &CancellationToken, stop: &CancellationToken) -> Option<Failure> {
        tokio::select! {
            () = restart.cancelled() => None,
            () = stop.cancelled() => None,
            fatal = self.replica.failed() => Some(fatal.into()),
            failure = self.lease.lost() => Some(failure),
            never = self.certificates.watch(&self.replica) => match never {},
            never = self.enrollment_record.run(&self.replica) => match never {},
            never = self.host.watch(&self.gateway, self.https_gateway.as_ref()) => match never {},
        }
    }

    /// Reports the node as not ready, and gives its floating addresses away. Then it stops all parts in reverse order,
    /// within `node.stop_within`.
    pub(super) async fn stop(mut self, has_failed: bool) {
        self.replica.announce_stop();
        self.backups.stop();
        let reserve = self.stop_within / RESERVED_SHARE;
        // Agents without a connection send their next request to another node.
        let stopping = tokio::spawn(stop_https(self.https_gateway.take(), reserve));
        if !has_failed {
            self.gateway.hand_over(reserve).await;
        }
        let deadline = Instant::now() + self.stop_within;
        let rest = || (deadline - reserve).saturating_duration_since(Instant::now());
        // The agents leave while the API closes, because a balancer cuts its connections to a node that fails its check.
        let clients = async {
            self.api.stop(rest().min(reserve)).await;
            self.notifier.stop(rest()).await;
        };
        let (stopped, (), ()) = tokio::join!(stopping, self.gateway.stop(rest()), clients);
        if let Err(error) = stopped {
            tracing::error!(%error, "stopping the HTTPS listener for agents failed");
        }
        self.host.stop(deadline.saturating_duration_since(Instant::now()) / 4).await;
        self.streams.stop().await;
        self.access_copy.stop(deadline - reserve / 2).await;
        close(self.replica, self.lease, deadline).await;
    }
}

/// Stops the listener for agents of Wazuh 5.x, if there is one.
async fn stop_https(gateway: Option<HttpsGateway>, grace: Duration) {
    if let Some(gateway) = gateway {
        gateway.stop(grace).await;
    }
}

/// Releases the lease, and then stops the replica.
async fn close(replica: Replica, lease: Lease, deadline: Instant) {
    let half = deadline.saturating_duration_since(Instant::now()) / 2;
    lease.release(Instant::now() + half).await;
    if timeout_at(deadline, replica.stop()).await.is_err() {
        tracing::warn!("stop timeout reached, replication still running");
    }
}

/// Waits until the cluster is initialized, with its feature level, and this node has a session lease. Returns earlier after
/// [`WAIT_FOR_CLUSTER`] or if `stop` is cancelled. The initialization then continues in the background.
async fn wait_for_cluster(
    config: &Config,
    replica: &Replica,
    lease: &mut Lease,
    enrollment_record: &mut EnrollmentRecord,
    stop: &CancellationToken,
) -> Result<(), Failure> {
    let initialization = tokio::spawn({
        let (replica, users, data_dir) = (replica.clone(), config.users.clone(), config.node.data_dir.clone());
        let stop = stop.clone();
        async move {
            tokio::select! {
                () = stop.cancelled() => Ok(()),
                initialized = cluster_init::found(&replica, &users, &data_dir) => {
                    if let Err(failure) = &initialized {
                        tracing::error!(%failure, "cluster initialization failed on this node");
                    }
                    initialized
                }
            }
        }
    });
    let ready = async {
        initialization.await.map_err(|error| Failure::new(Exit::Software, error))??;
        enrollment_record.before_ready(replica).await;
        let held = lease.held();
        tokio::select! {
            () = held => Ok(()),
            failure = lease.lost() => Err(failure),
        }
    };
    let wait_timeout = async {
        // A node that has not joined yet knows no agents, so it would refuse all of them.
        let is_in = || replica.status().members.iter().any(|member| member.node_id == config.node.id);
        while config.cluster.join && !is_in() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tokio::time::sleep(WAIT_FOR_CLUSTER_WITH_AGENTS).await;
        // A joining node may still be loading its first state.
        if replica.view().control.node(config.node.id).is_none() || replica.view().control.agents().is_empty() {
            tokio::time::sleep(WAIT_FOR_CLUSTER - WAIT_FOR_CLUSTER_WITH_AGENTS).await;
        }
    };
    tokio::select! {
        ready = ready => ready,
        fatal = replica.failed() => Err(fatal.into()),
        () = stop.cancelled() => Ok(()),
        () = wait_timeout => {
            tracing::warn!("cluster has no leader yet, opening the ports anyway");
            Ok(())
        }
    }
}
