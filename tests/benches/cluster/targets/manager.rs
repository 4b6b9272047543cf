//! Substitute for a Wazuh manager, with the sockets that log events use. Its analysis daemon is always idle.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Context;
use muster_manager::{Home, sized};
use muster_tests::Settings;
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixListener;
use tokio_util::task::AbortOnDropHandle;

/// Queues whose usage the analysis daemon reports.
const QUEUES: [&str; 5] = ["others", "eventchannel", "processed", "alerts", "archives"];

/// The manager beside one node.
pub(super) struct Manager {
    home: Home,
    pub(super) reader: EventReader,
    _statistics: AbortOnDropHandle<()>,
    _directory: TempDir,
}

/// Counts the events that arrive at the socket of the analysis daemon.
#[derive(Clone)]
pub(super) struct EventReader(Arc<AtomicUsize>);

impl Manager {
    /// Opens the sockets. The reader counts the events of at least `bytes`.
    ///
    /// # Errors
    /// If a socket cannot be created.
    pub(super) fn start(bytes: usize) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new().prefix("muster-bench-").tempdir()?;
        let home = Home::new(directory.path().to_owned());
        for folder in ["etc/shared", "queue/alerts", "queue/db", "queue/sockets"] {
            fs::create_dir_all(home.join(folder))?;
        }
        let reader = EventReader::start(&home.events_socket(), bytes)?;
        let statistics = tokio::spawn(report_statistics(UnixListener::bind(home.join("queue/sockets/analysis"))?));
        Ok(Self { home, reader, _statistics: AbortOnDropHandle::new(statistics), _directory: directory })
    }

    /// Returns the settings of a node beside this manager. The spool is on by default.
    ///
    /// # Errors
    /// If the path of the directory is not UTF-8.
    pub(super) fn settings(&self) -> anyhow::Result<Settings> {
        let home = self.home.path().to_str().context("the temporary directory is not UTF-8")?;
        Ok(Settings::new().with_production_timings().single().with("manager.home", home))
    }
}

impl EventReader {
    /// Opens the socket. A thread counts the events of at least `bytes` until the process ends, so the sender's own
    /// short events do not count.
    ///
    /// # Errors
    /// If the socket cannot be created.
    pub(super) fn start(socket: &Path, bytes: usize) -> anyhow::Result<Self> {
        let (events, received) = (UnixDatagram::bind(socket)?, Arc::<AtomicUsize>::default());
        let count = received.clone();
        std::thread::spawn(move || {
            let mut datagram = vec![0; 65_536];
            while let Ok(length) = events.recv(&mut datagram) {
                count.fetch_add(usize::from(length >= bytes), Ordering::Relaxed);
            }
        });
        Ok(Self(received))
    }

    /// Returns the number of events so far.
    pub(super) fn received(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// Replies to each request with the usage of the queues.
async fn report_statistics(listener: UnixListener) {
    let queue = |name: &str| (name.to_owned(), json!({ "size": 16_384, "usage": 0.0 }));
    let queues: Map<String, Value> = QUEUES.into_iter().map(queue).collect();
    let reply = json!({ "error": 0, "message": "ok", "data": { "metrics": { "queues": queues } } });
    let reply = sized::frame(reply.to_string().as_bytes());
    while let Ok((mut stream, _)) = listener.accept().await {
        if sized::read(&mut stream).await.is_ok() {
            _ = stream.write_all(&reply).await; // the node may have stopped
        }
    }
}
