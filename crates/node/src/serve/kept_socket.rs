//! Keeps the socket for active responses open while the node restarts, so that the analysis daemon loses none.
//!
//! systemd holds it between two processes (`FileDescriptorStoreMax=`), and passes it to the next one as described in
//! sd_listen_fds(3). A process that executes the program again passes it in the same way.

use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use listenfd::ListenFd;
use muster_gateway::v4::SocketStore;
use rustix::io::{FdFlags, fcntl_setfd};

use super::service_state::notify;

/// Start of the name of the socket. The inode of its file follows.
const NAME: &str = "ar-";

/// The socket, and the inode of its file.
#[derive(Debug)]
pub(super) struct KeptSocket(Mutex<Option<(OwnedFd, u64)>>);

impl KeptSocket {
    /// Takes the socket that the previous process left, if there is one.
    pub(super) fn inherit() -> Self {
        let inode = std::env::var("LISTEN_FDNAMES").ok().and_then(|name| name.strip_prefix(NAME)?.parse().ok());
        let socket = inode.and_then(|_| ListenFd::from_env().take_unix_datagram(0).ok().flatten());
        Self(Mutex::new(socket.map(OwnedFd::from).zip(inode)))
    }

    /// Closes the socket. No process would read from it, and the analysis daemon waits when it is full.
    pub(super) fn release(&self) {
        if let Some((_, inode)) = self.lock().take() {
            send(&format!("FDSTOREREMOVE=1\nFDNAME={NAME}{inode}"), None);
        }
    }

    /// Passes the socket to a program that replaces this process.
    pub(super) fn pass_to(&self, program: &mut Command) {
        if let Some((socket, inode)) = &*self.lock()
            && fcntl_setfd(socket, FdFlags::empty()).is_ok()
        {
            program.env("LISTEN_PID", std::process::id().to_string()).env("LISTEN_FDS", "1");
            program.env("LISTEN_FDS_FIRST_FD", socket.as_raw_fd().to_string());
            program.env("LISTEN_FDNAMES", format!("{NAME}{inode}"));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<(OwnedFd, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SocketStore for KeptSocket {
    fn take(&self) -> Option<(UnixDatagram, u64)> {
        self.lock().as_ref().and_then(|(socket, inode)| Some((socket.try_clone().ok()?.into(), *inode)))
    }

    fn keep(&self, socket: BorrowedFd<'_>, inode: u64) {
        self.release();
        *self.lock() = socket.try_clone_to_owned().ok().map(|socket| (socket, inode));
        send(&format!("FDSTORE=1\nFDNAME={NAME}{inode}"), Some(socket));
    }
}

fn send(message: &str, socket: Option<BorrowedFd<'_>>) {
    if let Err(error) = notify(message, socket) {
        tracing::warn!(%error, "systemd cannot keep the socket for active responses during a restart");
    }
}
