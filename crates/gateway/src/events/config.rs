//! Configuration of the forwarding of events. The caller has already checked the values.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use muster_spool::DiskConfig;

/// Forwarding of agent events to the analysis daemon.
#[derive(Clone, Debug)]
pub struct EventsConfig {
    /// Unix datagram socket of the analysis daemon. With `None`, events are dropped. Default: none.
    pub socket: Option<PathBuf>,
    /// Unix datagram socket that the gateway creates for replies and active responses of the analysis daemon. With
    /// `None`, agents get neither. Default: none.
    pub answers: Option<PathBuf>,
    /// Directory `queue/alerts` of the Wazuh manager on this host. The gateway creates the sockets of remoted in it.
    /// Unlike `answers`, a socket that cannot be created does not prevent the start. Default: none.
    pub manager_sockets: Option<PathBuf>,
    /// Directory in which the analysis daemon writes alerts. Events wait while its file system is full. Default: none.
    pub alert_logs: Option<PathBuf>,
    /// Gets each datagram that the analysis daemon has accepted. Default: none.
    pub observer: Option<Arc<dyn EventObserver>>,
    /// Largest number of event bytes that wait for the analysis daemon in memory. Default: 64 MiB.
    pub backlog: usize,
    /// Files for events that wait. With `None`, they wait only in memory. Default: none.
    pub spool: Option<DiskConfig>,
    /// The gateway sets it when it drops an event about an agent's machine for lack of a `socket`.
    pub has_dropped_data: Arc<AtomicBool>,
}

impl Default for EventsConfig {
    fn default() -> Self {
        Self {
            socket: None,
            answers: None,
            manager_sockets: None,
            alert_logs: None,
            observer: None,
            backlog: 64 << 20,
            spool: None,
            has_dropped_data: Arc::default(),
        }
    }
}

/// A second reader of the events, after the analysis daemon.
pub trait EventObserver: std::fmt::Debug + Send + Sync {
    /// Gets one datagram, in the order of the socket. All later events wait for it, so it must not block.
    fn forwarded(&self, datagram: &[u8]);
}
