//! Keeps the socket for active responses open between two processes of the node, so that the analysis daemon loses none.
//!
//! The [keeper](socket_keeper) holds it. systemd holds it too (`FileDescriptorStoreMax=`, sd_listen_fds(3)), because
//! `systemctl kill` also ends the keeper. systemd alone is not enough: it closes the socket when the service stops.

mod kept_responses;
pub(crate) mod socket_keeper;

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::process::Child;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use listenfd::ListenFd;
use muster_gateway::v4::SocketStore;
use muster_manager::Home;

use self::kept_responses::KeptResponses;
use self::socket_keeper::Absence;
use super::service_state::notify;

/// Start of the name of the socket in systemd. The inode of its file follows.
const NAME: &str = "ar-";

/// The socket of a node that has a manager.
#[derive(Debug)]
pub(super) struct KeptSocket {
    home: Option<Home>,
    kept: Mutex<Option<Kept>>,
}

#[derive(Debug)]
struct Kept {
    socket: OwnedFd,
    /// Inode of the socket's file.
    inode: u64,
    keeper: Option<Child>,
    absence: Absence,
}

impl KeptSocket {
    /// Takes the socket that the previous process left, if there is one.
    pub(super) fn inherit(home: Option<Home>) -> Self {
        let inode = std::env::var("LISTEN_FDNAMES").ok().and_then(|name| name.strip_prefix(NAME)?.parse().ok());
        let socket = inode.and_then(|_| ListenFd::from_env().take_unix_datagram(0).ok().flatten());
        // Without a manager, no process would read from the socket, and the analysis daemon waits when it is full.
        inode.into_iter().for_each(remove_from_systemd);
        let stored = socket.zip(inode).map(|(socket, inode)| (OwnedFd::from(socket), inode, Absence::default()));
        let inherited = home.as_ref().and_then(socket_keeper::take).or(stored);
        let this = Self { home, kept: Mutex::default() };
        if let Some((socket, inode, absence)) = inherited {
            this.hold(socket.as_fd(), inode, absence);
        }
        this
    }

    /// Ends the absence, because the gateway reads the socket now. Returns the number of responses that it has cost.
    pub(super) fn end_absence(&self) -> u64 {
        let absence = self.lock().as_ref().map(|kept| kept.absence).unwrap_or_default();
        if let Some((socket, inode)) = self.take().filter(|_| absence != Absence::default()) {
            self.hold(socket.as_fd(), inode, Absence::default());
        }
        absence.discarded
    }

    fn hold(&self, socket: BorrowedFd<'_>, inode: u64, absence: Absence) {
        let Some(home) = &self.home else { return };
        if let Some(previous) = self.lock().take() {
            remove_from_systemd(previous.inode);
            _ = previous.keeper.map(|mut keeper| keeper.kill().and_then(|()| keeper.wait())); // it may have ended
        }
        send(&format!("FDSTORE=1\nFDNAME={NAME}{inode}"), Some(socket));
        let keeper = socket_keeper::start(home, socket, inode, absence)
            .inspect_err(|error| tracing::warn!(%error, "cannot keep the socket for active responses during a stop"))
            .ok();
        *self.lock() = socket.try_clone_to_owned().ok().map(|socket| Kept { socket, inode, keeper, absence });
    }

    fn lock(&self) -> MutexGuard<'_, Option<Kept>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SocketStore for KeptSocket {
    fn take(&self) -> Option<(UnixDatagram, u64)> {
        self.lock().as_ref().and_then(|kept| Some((kept.socket.try_clone().ok()?.into(), kept.inode)))
    }

    fn keep(&self, socket: BorrowedFd<'_>, inode: u64) {
        let absence = self.lock().as_ref().map(|kept| kept.absence);
        self.hold(socket, inode, absence.unwrap_or_default());
    }

    fn take_responses(&self) -> Vec<(Duration, Vec<u8>)> {
        self.home.as_ref().map(KeptResponses::take).unwrap_or_default().with_ages()
    }
}

fn remove_from_systemd(inode: u64) {
    send(&format!("FDSTOREREMOVE=1\nFDNAME={NAME}{inode}"), None);
}

fn send(message: &str, socket: Option<BorrowedFd<'_>>) {
    if let Err(error) = notify(message, socket) {
        tracing::warn!(%error, "systemd cannot keep the socket for active responses during a restart");
    }
}
