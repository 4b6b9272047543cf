//! A small process that holds the socket for active responses from one process of the node to the next.
//!
//! The analysis daemon stays connected to a closed socket until a response fails, and does not repeat that response. So
//! the socket has to live as long as the daemon, also while the node is stopped. The keeper ends when the next node has
//! taken the socket, or when neither a node nor the daemon runs.
//!
//! As the only process that outlives a killed node, it also undoes an open write of the ruleset, with which the daemon
//! might not start again.

use std::fs;
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use clap::Args;
use muster_manager::{Home, ruleset};
use rustix::net::sockopt::socket_peercred;
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use rustix::process::{Pid, WaitOptions, geteuid, getppid, waitpid};
use serde::{Deserialize, Serialize};
use tokio::time::interval;

use super::kept_responses::KeptResponses;
use crate::serve::manager::is_analysing;
use crate::serve::service_state::send_with;

/// Time for which responses wait in the socket for the next node. Afterwards the keeper reads them, because a full
/// socket blocks the rules of the daemon.
const WAIT_FOR_NODE: Duration = Duration::from_secs(30);

/// Interval at which the keeper checks the node, the daemon and the files.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Timeout for the keeper's reply to a starting node.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Size of the buffer for a datagram, in bytes. It exceeds the longest datagram that a node accepts.
const BUFFER_BYTES: usize = 128 << 10;

/// Start of the active response of a rule. The other messages are replies, which agents request again.
const RULE_SOURCE: &[u8] = b"(local_source)";

/// Arguments of `muster keep-socket`. Its standard input is the kept socket, and its standard output a listening one.
#[derive(Debug, Args)]
pub(crate) struct KeeperArgs {
    /// Folder of the manager.
    home: PathBuf,
    /// Process id of the node.
    node: i32,
    /// Inode of the kept socket's file.
    inode: u64,
    /// What earlier keepers have passed on.
    #[command(flatten)]
    absence: Absence,
}

/// The time since a node last read the socket. It continues through starts of the node that fail.
#[derive(Args, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Absence {
    /// Duration in milliseconds.
    millis: u64,
    /// Number of responses that could not be kept.
    pub(super) discarded: u64,
}

/// What the keeper sends with the socket.
#[derive(Debug, Serialize, Deserialize)]
struct Handover {
    inode: u64,
    keeper: i32,
    absence: Absence,
}

/// Starts a keeper for the socket, whose file has this inode.
pub(super) fn start(home: &Home, socket: BorrowedFd<'_>, inode: u64, absence: Absence) -> io::Result<Child> {
    let listener = listen(home)?;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("keep-socket").arg(home.join("")).args([std::process::id().to_string(), inode.to_string()]);
    command.args([absence.millis.to_string(), absence.discarded.to_string()]);
    command.stdin(socket.try_clone_to_owned()?).stdout(OwnedFd::from(listener)).stderr(Stdio::null());
    // In its own group, it does not get the Ctrl-C for the node.
    command.process_group(0).spawn()
}

/// Takes the socket and its inode from the keeper of an earlier process, which then ends.
pub(super) fn take(home: &Home) -> Option<(OwnedFd, u64, Absence)> {
    let keeper = UnixStream::connect(address(home)).ok()?;
    peer_of_same_user(&keeper)?;
    keeper.set_read_timeout(Some(REPLY_TIMEOUT)).ok()?;
    let (mut text, mut space) = ([0; 256], [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))]);
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = recvmsg(&keeper, &mut [IoSliceMut::new(&mut text)], &mut control, RecvFlags::CMSG_CLOEXEC).ok()?;
    let Handover { inode, keeper, absence } = serde_json::from_slice(&text[..received.bytes]).ok()?;
    let Some(RecvAncillaryMessage::ScmRights(mut sockets)) = control.drain().next() else { return None };
    // After a restart through the API, the keeper is still a child of this process.
    _ = waitpid(Some(Pid::from_raw(keeper)?), WaitOptions::empty());
    Some((sockets.next()?, inode, absence))
}

/// Runs `muster keep-socket`.
pub(crate) async fn run(args: &KeeperArgs) -> io::Result<()> {
    let (socket, listener) = (io::stdin().as_fd().try_clone_to_owned()?, io::stdout().as_fd().try_clone_to_owned()?);
    keep(args, socket.into(), listener.into(), WAIT_FOR_NODE).await
}

async fn keep(args: &KeeperArgs, socket: UnixDatagram, listener: UnixListener, wait: Duration) -> io::Result<()> {
    socket.set_nonblocking(true).and(listener.set_nonblocking(true))?;
    let listener = tokio::net::UnixListener::from_std(listener)?;
    let (home, node) = (Home::new(args.home.clone()), Pid::from_raw(args.node));
    let (file, own_address) = (home.alerts_dir().join("ar"), inode(&address(&home)));
    let mut handover = Handover { inode: args.inode, keeper: std::process::id().cast_signed(), absence: args.absence };
    let (mut checks, mut buffer) = (interval(CHECK_INTERVAL), vec![0_u8; BUFFER_BYTES]);
    let (mut responses, mut has_undone) = (KeptResponses::default(), false);
    // Until it reads, the keeper does not watch the socket: each message for the node would wake it.
    let mut reader: Option<tokio::net::UnixDatagram> = None;
    loop {
        tokio::select! {
            biased;
            next = listener.accept() => {
                let next = next?.0;
                // A second node that was started by mistake must not take the socket of a running one.
                let is_successor = |pid| getppid() != node || Some(pid) == node;
                if peer_of_same_user(&next).is_some_and(is_successor) {
                    handover.absence.discarded += responses.store(&home);
                    if send_with(next.as_fd(), &serde_json::to_vec(&handover)?, Some(socket.as_fd())).is_ok() {
                        return Ok(());
                    }
                }
            }
            _ = checks.tick() => {
                if inode(&file) != Some(args.inode) || inode(&address(&home)) != own_address {
                    responses.store(&home);
                    return Ok(());
                } else if getppid() == node {
                    continue;
                }
                if !std::mem::replace(&mut has_undone, true) {
                    // The next node waits for the handover, so it writes no files meanwhile. It also repeats a failed undo.
                    _ = ruleset::undo_open_write(home.clone());
                }
                if !is_analysing(&home) {
                    // The socket closes with this process, and may still hold the daemon's last responses.
                    while let Ok(length) = socket.recv(&mut buffer) {
                        if buffer[..length].starts_with(RULE_SOURCE) {
                            responses.add(&buffer[..length]);
                        }
                    }
                    responses.store(&home);
                    return fs::remove_file(address(&home)).and(fs::remove_file(&file));
                }
                handover.absence.millis += CHECK_INTERVAL.as_millis() as u64;
                if reader.is_none() && Duration::from_millis(handover.absence.millis) >= wait {
                    reader = Some(tokio::net::UnixDatagram::from_std(socket.try_clone()?)?);
                }
            }
            Some(length) = async { reader.as_ref()?.recv(&mut buffer).await.ok() } => {
                if buffer[..length].starts_with(RULE_SOURCE) {
                    handover.absence.discarded += responses.add(&buffer[..length]);
                }
            }
        }
    }
}

fn listen(home: &Home) -> io::Result<UnixListener> {
    _ = fs::remove_file(address(home)); // an earlier keeper has left it, or `bind` reports the error
    UnixListener::bind(address(home))
}

/// Returns the path at which the next node finds the keeper.
fn address(home: &Home) -> PathBuf {
    home.alerts_dir().join("keeper")
}

fn inode(path: &Path) -> Option<u64> {
    fs::symlink_metadata(path).ok().map(|found| found.ino())
}

/// Returns the process at the other end, if it runs as the same user.
fn peer_of_same_user(connection: impl AsFd) -> Option<Pid> {
    socket_peercred(connection).ok().filter(|peer| peer.uid == geteuid()).map(|peer| peer.pid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn trial_of_a_killed_node_is_undone() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().to_owned());
        for folder in ["queue/alerts", "etc/rules", "etc/muster-ruleset/undo"] {
            fs::create_dir_all(home.join(folder)).unwrap();
        }
        let (rule, journal) = (home.join("etc/rules/bad.xml"), home.join("etc/muster-ruleset/undo/files.json"));
        fs::write(&rule, "<").unwrap();
        fs::write(journal, r#"[{"path":"rules/bad.xml","existed":false}]"#).unwrap();
        let file = home.alerts_dir().join("ar");
        let (socket, listener) = (UnixDatagram::bind(&file).unwrap(), listen(&home).unwrap());
        let (inode, absence) = (inode(&file).unwrap(), Absence::default());
        let args = KeeperArgs { home: home.join(""), node: i32::MAX, inode, absence };
        keep(&args, socket, listener, WAIT_FOR_NODE).await.unwrap(); // it ends, because no daemon runs
        assert!(!rule.exists());
    }

    #[tokio::test]
    async fn unread_response_is_kept_when_the_daemon_ends() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().to_owned());
        fs::create_dir_all(home.alerts_dir()).unwrap();
        let file = home.alerts_dir().join("ar");
        let (socket, listener) = (UnixDatagram::bind(&file).unwrap(), listen(&home).unwrap());
        for message in ["reply", "(local_source) [] NRN 001 firewall-drop0"] {
            UnixDatagram::unbound().unwrap().send_to(message.as_bytes(), &file).unwrap();
        }
        let (inode, absence) = (inode(&file).unwrap(), Absence::default());
        let args = KeeperArgs { home: home.join(""), node: i32::MAX, inode, absence };
        keep(&args, socket, listener, WAIT_FOR_NODE).await.unwrap(); // it ends, because no daemon runs
        assert_eq!(KeptResponses::take(&home).with_ages().len(), 1);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn daemon_does_not_block_while_the_node_is_stopped() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().to_owned());
        for folder in ["queue/alerts", "queue/sockets"] {
            fs::create_dir_all(home.join(folder)).unwrap();
        }
        let file = home.alerts_dir().join("ar");
        let (socket, listener) = (UnixDatagram::bind(&file).unwrap(), listen(&home).unwrap());
        let (events, daemon) = (UnixDatagram::bind(home.events_socket()).unwrap(), UnixDatagram::unbound().unwrap());
        daemon.connect(&file).unwrap();
        daemon.set_write_timeout(Some(Duration::from_secs(60))).unwrap();
        let args = KeeperArgs {
            home: home.join(""),
            node: i32::MAX,
            inode: inode(&file).unwrap(),
            absence: Absence::default(),
        };
        let keeper = tokio::spawn(async move { keep(&args, socket, listener, Duration::ZERO).await });

        daemon.send(b"(local_source) [] NRN 001 firewall-drop0").unwrap();
        for _ in 0..5_000 {
            daemon.send(b"reply").unwrap();
        }
        drop(events);
        tokio::time::timeout(Duration::from_secs(60), keeper).await.unwrap().unwrap().unwrap();
        assert!(!file.exists(), "the keeper ends with the daemon, and removes the socket");
        assert_eq!(KeptResponses::take(&home).with_ages().len(), 1, "the next node gets the response");
    }
}
