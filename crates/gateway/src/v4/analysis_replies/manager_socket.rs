//! A socket to which the manager writes messages for agents. Its file is watched, because a remoted that starts
//! replaces it without an error.

use std::future::pending;
use std::io;
use std::io::ErrorKind;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::UnixDatagram;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::socket_file::SocketFile;
use crate::v4::config::{GatewayConfig, SocketStore};

/// Interval for checking the file.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Delay after a failed read.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Start of the active response of a rule. The analysis daemon sends its other messages on other connections.
const RULE_SOURCE: &[u8] = b"(local_source)";

/// Purpose of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketKind {
    /// Active responses, and replies of the database synchronization: `queue/alerts/ar`.
    Responses,
    /// Requests of the configuration assessment: `queue/alerts/cfgarq`.
    Assessments,
}

/// Whether a socket for messages of the manager works.
#[derive(Clone, Debug)]
pub struct SocketStatus {
    /// Purpose of the socket.
    pub kind: SocketKind,
    result: watch::Receiver<Result<(), String>>,
    has_rule_response: Arc<AtomicBool>,
}

impl SocketStatus {
    /// Returns whether the active response of a rule has arrived. This proves that the analysis daemon is connected.
    pub fn has_rule_response(&self) -> bool {
        self.has_rule_response.load(Ordering::Relaxed)
    }

    /// Returns the result of the last check.
    ///
    /// # Errors
    /// Cause, effect and remedy for the operator, if this node does not have the socket.
    pub fn result(&self) -> Result<(), String> {
        self.result.borrow().clone()
    }
}

/// A socket that this node creates, and creates again if it is gone.
pub(super) struct ManagerSocket {
    kind: SocketKind,
    path: PathBuf,
    current: Option<SocketFile>,
    /// The socket before the current one. The analysis daemon stays connected to it.
    previous: Option<SocketFile>,
    store: Option<Arc<dyn SocketStore>>,
    result: watch::Sender<Result<(), String>>,
    has_rule_response: Arc<AtomicBool>,
    next_check: Instant,
}

impl ManagerSocket {
    /// Creates the sockets that the configuration names.
    ///
    /// # Errors
    /// If the socket of `events.answers` cannot be created. The others are tried again later.
    pub(super) fn open_all(config: &GatewayConfig) -> io::Result<Vec<Self>> {
        let mut sockets = Vec::new();
        if let Some(directory) = &config.events.manager_sockets {
            sockets.push(Self::new(SocketKind::Responses, directory.join("ar"), config.socket_store.clone()));
            sockets.push(Self::new(SocketKind::Assessments, directory.join("cfgarq"), None));
        }
        let required = config.events.answers.as_ref();
        if let Some(path) = required.filter(|path| sockets.iter().all(|socket| socket.path != **path)) {
            // First, so that a second path of the same file does not prevent the start.
            sockets.insert(0, Self::new(SocketKind::Responses, path.clone(), None));
        }
        let mut opened: Vec<Self> = Vec::new();
        for mut socket in sockets {
            if opened.iter().filter_map(|other| other.current.as_ref()).any(|other| other.is_at(&socket.path)) {
                continue;
            }
            match socket.check() {
                Err(error) if required == Some(&socket.path) => return Err(error),
                Ok(()) | Err(_) => opened.push(socket),
            }
        }
        Ok(opened)
    }

    fn new(kind: SocketKind, path: PathBuf, store: Option<Arc<dyn SocketStore>>) -> Self {
        let kept = store.as_ref().and_then(|store| store.take());
        let current = kept.and_then(|(socket, inode)| SocketFile::adopt(socket, inode).ok());
        let result = watch::Sender::new(Ok(()));
        Self {
            kind,
            path,
            current,
            previous: None,
            store,
            result,
            has_rule_response: Arc::default(),
            next_check: Instant::now() + CHECK_INTERVAL,
        }
    }

    pub(super) fn kind(&self) -> SocketKind {
        self.kind
    }

    pub(super) fn status(&self) -> SocketStatus {
        SocketStatus {
            kind: self.kind,
            result: self.result.subscribe(),
            has_rule_response: Arc::clone(&self.has_rule_response),
        }
    }

    /// Reads the next datagram, and returns its length. Meanwhile it checks the file.
    ///
    /// # Cancel safety
    /// No datagram is lost.
    pub(super) async fn recv(&mut self, buffer: &mut [u8]) -> usize {
        tokio::task::coop::consume_budget().await; // a flood must not occupy the thread
        loop {
            if self.next_check <= Instant::now() {
                self.next_check = Instant::now() + CHECK_INTERVAL;
                _ = self.check(); // the status has the error
            }
            let readable = tokio::select! {
                socket = readable(self.current.as_ref()) => socket,
                socket = readable(self.previous.as_ref()) => socket,
                () = sleep_until(self.next_check) => continue,
            };
            match readable.and_then(|socket| socket.try_recv(buffer)) {
                Ok(length) => {
                    self.has_rule_response.fetch_or(buffer[..length].starts_with(RULE_SOURCE), Ordering::Relaxed);
                    return length;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot read a message from the analysis daemon, retrying");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Creates the socket unless the path leads to the current one, and updates the status.
    fn check(&mut self) -> io::Result<()> {
        let checked =
            if self.current.as_ref().is_some_and(|file| file.is_at(&self.path)) { Ok(()) } else { self.bind() };
        self.result.send_modify(|result| *result = checked.as_ref().copied().map_err(|error| self.explain(error)));
        checked
    }

    fn bind(&mut self) -> io::Result<()> {
        let file = SocketFile::bind(&self.path)?;
        if let Some(store) = &self.store {
            store.keep(file.socket.as_fd(), file.inode);
        }
        self.previous = self.current.replace(file);
        Ok(())
    }

    fn explain(&self, error: &io::Error) -> String {
        let path = self.path.display();
        let effect = match self.kind {
            SocketKind::Responses => "Agents get no active responses, and their FIM and inventory data is not stored",
            SocketKind::Assessments => "Results of the configuration assessment are not stored",
        };
        if error.kind() == ErrorKind::AddrInUse {
            format!(
                "Another program is using the socket {path}, usually a remoted with a secure <remote> block. {effect}. Run \
                 muster manager setup, and restart the manager."
            )
        } else {
            format!("Cannot create the socket {path}: {error}. {effect}. Run muster manager check.")
        }
    }
}

impl Drop for ManagerSocket {
    fn drop(&mut self) {
        // The next process continues with a socket that the store keeps.
        if self.store.is_none() && self.current.as_ref().is_some_and(|file| file.is_at(&self.path)) {
            _ = std::fs::remove_file(&self.path); // if this fails, the next start replaces the file
        }
    }
}

async fn readable(file: Option<&SocketFile>) -> io::Result<&UnixDatagram> {
    let Some(file) = file else { return pending().await };
    file.socket.readable().await.map(|()| &file.socket)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::net::UnixDatagram as Client;

    use super::*;

    async fn read(socket: &mut ManagerSocket) -> Vec<u8> {
        let mut buffer = [0; 16];
        let length = socket.recv(&mut buffer).await;
        buffer[..length].to_vec()
    }

    #[tokio::test]
    async fn socket_in_use_is_reported_and_bound_once_free() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ar");
        let mut socket = ManagerSocket::new(SocketKind::Responses, path.clone(), None);
        let status = socket.status();
        socket.check().unwrap();
        let daemon = Client::unbound().unwrap();
        daemon.connect(&path).unwrap();

        fs::remove_file(&path).unwrap();
        let remoted = Client::bind(&path).unwrap();
        assert!(socket.check().is_err());
        assert!(status.result().unwrap_err().contains("usually a remoted"));

        drop(remoted);
        socket.check().unwrap();
        assert_eq!(status.result(), Ok(()));
        daemon.send(b"old connection").unwrap();
        assert_eq!(read(&mut socket).await, b"old connection");
        Client::unbound().unwrap().send_to(b"new connection", &path).unwrap();
        assert_eq!(read(&mut socket).await, b"new connection");
        drop(socket);
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn replaced_file_is_not_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ar");
        let mut socket = ManagerSocket::new(SocketKind::Responses, path.clone(), None);
        socket.check().unwrap();
        fs::remove_file(&path).unwrap();
        fs::write(&path, "text").unwrap();
        drop(socket);
        assert!(path.exists());
    }
}
