//! Starts and stops the listener for Wazuh 5.x agents.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_net::Reloadable;
use muster_raft::Replica;
use muster_spool::AgentShares;
use prometheus_client::registry::Registry;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::events::EventForwarder;
use crate::packages::Packages;
use crate::port::bind;
use crate::v5::config::HttpsGatewayConfig;
use crate::v5::delivery_recorder::DeliveryRecorder;
use crate::v5::download_slots::DownloadSlots;
use crate::v5::engine::Engine;
use crate::v5::events::Events;
use crate::v5::manager::Manager;
use crate::v5::metrics::Metrics;
use crate::v5::poll_recorder::PollRecorder;
use crate::v5::server::Server;
use crate::v5::service::Service;
use crate::v5::tasks::Tasks;
use crate::v5::tls::{ListenerTls, TlsError};

/// Error that prevents the start of a gateway.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The node cannot listen on the port.
    #[error("cannot listen for agents on {address}")]
    Listen {
        /// Address of the port.
        address: SocketAddr,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
    /// A certificate cannot be used.
    #[error("cannot use the certificate for agents")]
    Tls(#[from] TlsError),
    /// The node cannot start a thread.
    #[error("cannot start the spool for the engine")]
    Spool(#[source] io::Error),
}

/// The listener of one node for Wazuh 5.x agents.
///
/// Any node answers any request, so no node owns these agents.
pub struct HttpsGateway {
    server: Arc<Server>,
    listening: JoinHandle<()>,
    /// Tasks that report to the log and to other processes. They end after the last request.
    recorders: Vec<JoinHandle<()>>,
    stop_recording: CancellationToken,
    engine: Option<Engine>,
    manager: Option<Arc<Manager>>,
    address: SocketAddr,
}

impl HttpsGateway {
    /// Opens the port and serves agents.
    ///
    /// It must be called in a Tokio runtime. It is not async, so that only this crate compiles the tasks, and not each
    /// crate that calls it.
    ///
    /// # Errors
    /// If the address cannot be used. In this case, nothing listens.
    pub fn start(
        config: HttpsGatewayConfig,
        replica: Replica,
        registry: &mut Registry,
        tls: Reloadable<ListenerTls>,
        packages: Arc<Packages>,
        forwarder: Arc<EventForwarder>,
    ) -> Result<Self, StartError> {
        let failed = |source| StartError::Listen { address: config.listen, source };
        let socket = bind(config.listen).map_err(failed)?;
        let address = socket.local_addr().map_err(failed)?;
        let metrics = Metrics::register(registry);
        let stop_recording = CancellationToken::new();
        let open = |socket| Engine::open(socket, &config.engine, metrics.clone(), stop_recording.clone());
        let opened = config.engine.socket.as_deref().map(open).transpose();
        let (engine, engine_writer) = opened.map_err(StartError::Spool)?.unzip();
        let polls = Arc::new(PollRecorder::new(replica.clone()));
        let deliveries = Arc::new(DeliveryRecorder::new(replica.clone()));
        let mut recorders = {
            let (polls, period, stop) = (Arc::clone(&polls), config.report_interval, stop_recording.clone());
            vec![tokio::spawn(async move { polls.run(period, stop).await })]
        };
        let (recorder, stop) = (Arc::clone(&deliveries), stop_recording.clone());
        recorders.push(tokio::spawn(async move { recorder.run(stop).await }));
        recorders.extend(engine_writer.map(tokio::spawn));
        let manager = config.manager.as_ref().map(|config| Arc::new(Manager::open(config)));
        recorders.extend(manager.clone().map(|manager| tokio::spawn(manager.run(stop_recording.clone()))));
        let slots = DownloadSlots::new(config.max_downloads);
        let tasks = Arc::new(Tasks::new(replica.clone(), deliveries, packages, slots, config.read_within));
        let (polled, offered) = (Arc::clone(&polls), Arc::clone(&tasks));
        let space = AgentShares::new(config.agent_event_bytes, config.event_bytes);
        let events = Events::new(replica.clone(), polled, offered, forwarder, engine.clone(), space, metrics.clone());
        let service = Service::new(config.clone(), replica, tls.clone(), polls, tasks, events, metrics.clone());
        let service = service.with_manager(manager.clone());
        let server = Arc::new(Server::new(config, tls, service, metrics));
        let listening = tokio::spawn(Arc::clone(&server).listen(socket));
        tracing::info!(%address, "listening for Wazuh 5.x agents");
        let state = if manager.is_some() { "passed to the manager" } else { "dropped" };
        tracing::warn!(state, "support for Wazuh 5.x agents is experimental");
        Ok(Self { server, listening, recorders, stop_recording, engine, manager, address })
    }

    /// Returns the address of the listener.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns cause, effect and remedy, if the spool for the engine is nearly full, has lost or refused events within 5
    /// minutes, or cannot be written.
    pub fn spool_fault(&self) -> Option<String> {
        self.engine.as_ref()?.fault()
    }

    /// Returns a description with the noisiest agents, if events for the engine are late.
    pub fn event_delay(&self) -> Option<String> {
        self.engine.as_ref()?.delay()
    }

    /// Returns whether the Wazuh 5.0 manager works, if the node has one. A fault has cause, effect and remedy.
    pub fn manager_status(&self) -> Option<Result<(), String>> {
        Some(self.manager.as_ref()?.fault().map_or(Ok(()), Err))
    }

    /// Closes the port, waits for open requests, and reports them to the log and to the receiver of events. It takes at
    /// most `grace`, and the time to write waiting events to the spool.
    pub async fn stop(self, grace: Duration) {
        let deadline = Instant::now() + grace;
        if timeout_at(deadline, self.server.stop()).await.is_err() {
            tracing::warn!("grace period ended, HTTPS requests of agents are still open");
        }
        self.stop_recording.cancel();
        for recorder in self.recorders {
            let abort = recorder.abort_handle();
            match timeout_at(deadline, recorder).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::error!(%error, "recording the requests of agents failed"),
                Err(_) => abort.abort(),
            }
        }
        if let Some(engine) = self.engine {
            engine.close().await;
        }
        if let Err(error) = self.listening.await {
            tracing::error!(%error, "agent listener failed");
        }
    }
}
