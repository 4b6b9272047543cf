//! Reports the state of the node to systemd, for units with `Type=notify`.

use std::ffi::OsStr;
use std::io;
use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use muster_raft::Progress;
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};

/// Environment variable with the address of the socket. systemd sets it for units with `Type=notify`.
const SOCKET: &str = "NOTIFY_SOCKET";

/// Number of keepalives within the timeout of the watchdog.
const KEEPALIVES: u32 = 4;

/// State of the node for systemd.
#[derive(Clone, Copy, Debug)]
pub(super) enum ServiceState {
    /// The ports for agents and clients are still closed, but the units after this one, and the boot, must not wait longer.
    Waiting,
    /// The ports for agents and clients are open.
    Ready,
    /// The process stops the node and executes the program again. After [`Self::Stopping`], systemd would kill it.
    Restarting,
    /// The node only sends its spool. The manager's unit must not wait for it, and no replica feeds the watchdog.
    Removed,
    /// The process ends.
    Stopping,
}

impl ServiceState {
    /// Sends the state to systemd. Does nothing if systemd does not wait for it.
    pub(super) fn report(self) {
        let message = match self {
            Self::Waiting => {
                "READY=1\nSTATUS=Not serving yet: the node waits for its cluster. A new node needs `muster cluster add`."
            }
            Self::Ready => "READY=1\nSTATUS=The ports for agents and clients are open.",
            Self::Restarting => "RELOADING=1\nSTATUS=Restarting.",
            Self::Removed => {
                "READY=1\nWATCHDOG=1\nSTATUS=Removed from the cluster. Sending the last events to the manager."
            }
            Self::Stopping => "STOPPING=1\nSTATUS=",
        };
        if let Err(error) = notify(message, None) {
            tracing::warn!(%error, "cannot report the state of the node to systemd");
        }
    }
}

/// Sends keepalives to the watchdog of systemd, if the unit has one. They come from a task of the runtime that serves agents
/// and clients, so they stop if the process is frozen or all threads of that runtime are blocked.
///
/// Once the replica has started, they also stop if its thread is frozen, or if a sync of its log hangs.
pub(super) fn feed_watchdog(replica: Arc<OnceLock<Progress>>) {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    let is_watched = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()));
    let Some(timeout) = number("WATCHDOG_USEC").filter(|timeout| is_watched && *timeout > 0) else { return };
    let timeout = Duration::from_micros(timeout);
    tokio::spawn(async move {
        loop {
            let works = match replica.get() {
                Some(progress) => progress.check(timeout).await,
                None => true,
            };
            if works && let Err(error) = notify("WATCHDOG=1", None) {
                tracing::warn!(%error, "cannot notify the systemd watchdog");
            }
            tokio::time::sleep(timeout / KEEPALIVES).await;
        }
    });
}

/// Sends a message of sd_notify(3) to systemd, with a file descriptor if there is one. Does nothing if systemd does not
/// wait for it.
pub(super) fn notify(message: &str, descriptor: Option<BorrowedFd<'_>>) -> io::Result<()> {
    std::env::var_os(SOCKET).map_or(Ok(()), |socket| send(&socket, message, descriptor))
}

fn send(socket: &OsStr, message: &str, descriptor: Option<BorrowedFd<'_>>) -> io::Result<()> {
    let systemd = UnixDatagram::unbound()?;
    systemd.connect_addr(&address(socket)?)?;
    send_with(systemd.as_fd(), message.as_bytes(), descriptor)
}

/// Sends a message on a connected Unix socket, with a file descriptor if there is one.
pub(super) fn send_with(socket: BorrowedFd<'_>, message: &[u8], descriptor: Option<BorrowedFd<'_>>) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if descriptor.is_some() {
        control.push(SendAncillaryMessage::ScmRights(descriptor.as_slice()));
    }
    sendmsg(socket, &[IoSlice::new(message)], &mut control, SendFlags::empty())?;
    Ok(())
}

/// Returns the address of a socket: a path, or `@` and the name of an abstract socket.
fn address(socket: &OsStr) -> io::Result<SocketAddr> {
    match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(socket),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn notify_socket_can_be_a_file_or_abstract() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify").into_os_string();
        let name = format!("@muster-test-{}", uuid::Uuid::new_v4());
        for socket in [path, name.into()] {
            let systemd = UnixDatagram::bind_addr(&address(&socket).unwrap()).unwrap();
            systemd.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
            send(&socket, "READY=1", None).unwrap();
            let mut message = [0; 64];
            let length = systemd.recv(&mut message).unwrap();
            assert_eq!(&message[..length], b"READY=1");
        }
    }
}
