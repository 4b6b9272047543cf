//! Configuration of the forwarding of events. The caller has already checked the values.

use std::path::PathBuf;
use std::sync::Arc;

use muster_spool::DiskConfig;

/// Forwarding of agent events to the analysis daemon.
#[derive(Clone, Debug)]
pub struct EventsConfig {
    /// Unix datagram socket of the analysis daemon. Default: none.
    pub socket: Option<PathBuf>,
    /// Whether events wait for a later process if there is no `socket`. Otherwise they are dropped. Default: `false`.
    pub expects_socket: bool,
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
}

impl Default for EventsConfig {
    fn default() -> Self {
        Self {
            socket: None,
            expects_socket: false,
            answers: None,
            manager_sockets: None,
            alert_logs: None,
            observer: None,
            backlog: 64 << 20,
            spool: None,
        }
    }
}

/// A second reader of the events, after the analysis daemon.
pub trait EventObserver: std::fmt::Debug + Send + Sync {
    /// Gets one datagram, in the order of the socket. All later events wait for it, so it must not block.
    fn forwarded(&self, datagram: &[u8]);
}
