//! A stand-in for Wazuh's analysis daemon, which records the numbered log lines of simulated agents.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use muster_simulator::parse_log_line;
use tokio::net::UnixDatagram;
use tokio::task::JoinHandle;

/// Name of the daemon's socket in the directory of its node.
pub(crate) const SOCKET: &str = "queue";

/// The analysis daemon of one node. It keeps running while the node is down.
#[derive(Debug)]
pub(crate) struct AnalysisDaemon {
    received: Arc<Mutex<Received>>,
    task: JoinHandle<()>,
}

/// What a daemon has read.
#[derive(Debug, Default)]
pub(crate) struct Received {
    /// Number of events of every kind.
    pub(crate) events: u64,
    /// Numbers of the log lines, by the name of their agent.
    pub(crate) lines: BTreeMap<String, Vec<u64>>,
}

impl AnalysisDaemon {
    /// Creates the socket in this directory, and reads it until the daemon is dropped.
    pub(crate) fn start(directory: &Path) -> Self {
        let socket = UnixDatagram::bind(directory.join(SOCKET)).expect("the socket can be created");
        let received = Arc::<Mutex<Received>>::default();
        let record = Arc::clone(&received);
        let task = tokio::spawn(async move {
            let mut bytes = vec![0; 65_536];
            loop {
                let length = socket.recv(&mut bytes).await.expect("the socket is readable");
                let mut record = record.lock().expect("no thread panicked with the lock");
                record.events += 1;
                if let Some((agent, number)) = parse_log_line(&String::from_utf8_lossy(&bytes[..length])) {
                    record.lines.entry(agent.to_owned()).or_default().push(number);
                }
            }
        });
        Self { received, task }
    }

    pub(crate) fn received(&self) -> MutexGuard<'_, Received> {
        self.received.lock().expect("no thread panicked with the lock")
    }
}

impl Drop for AnalysisDaemon {
    fn drop(&mut self) {
        self.task.abort();
    }
}
