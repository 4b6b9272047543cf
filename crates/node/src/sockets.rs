//! The sockets of this host, and the processes that have them, as `/proc` shows them.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::Path;

use procfs::process::{self, FDTarget};

/// One socket.
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
    inode: u64,
}

/// A process that has a socket open.
pub(crate) struct Process {
    pub(crate) id: i32,
    pub(crate) name: String,
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (process {})", self.name, self.id)
    }
}

impl Socket {
    /// Returns the sockets of a protocol, `tcp` or `udp`, that belong to a process.
    pub(crate) fn all(protocol: &str) -> Vec<Self> {
        let Ok(this) = process::Process::myself() else { return Vec::new() };
        let plain = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
        let new = |local, peer, inode| (inode != 0).then(|| Self { local: plain(local), peer: plain(peer), inode });
        if protocol == "tcp" {
            let entries = [this.tcp(), this.tcp6()].into_iter().flatten().flatten();
            entries.filter_map(|entry| new(entry.local_address, entry.remote_address, entry.inode)).collect()
        } else {
            let entries = [this.udp(), this.udp6()].into_iter().flatten().flatten();
            entries.filter_map(|entry| new(entry.local_address, entry.remote_address, entry.inode)).collect()
        }
    }

    /// Returns whether the socket waits for any peer.
    pub(crate) fn listens(&self) -> bool {
        self.peer.port() == 0
    }
}

/// Returns the first of these sockets whose process is visible and passes a test. Only root sees all processes.
pub(crate) fn find_owner(sockets: &[Socket], is_wanted: impl Fn(&Process) -> bool) -> Option<(&Socket, Process)> {
    let by_inode: HashMap<u64, &Socket> = sockets.iter().map(|socket| (socket.inode, socket)).collect();
    process::all_processes().ok().filter(|_| !sockets.is_empty())?.flatten().find_map(|candidate| {
        let owner = Some(Process { id: candidate.pid, name: name(&candidate)? }).filter(&is_wanted)?;
        let socket = candidate.fd().ok()?.flatten().find_map(|file| match file.target {
            FDTarget::Socket(inode) => by_inode.get(&inode).copied(),
            _ => None,
        })?;
        Some((socket, owner))
    })
}

/// Returns the name of a process, or of its script: the daemons of Wazuh's API and cluster are all `python3`.
fn name(process: &process::Process) -> Option<String> {
    let (name, arguments) = (process.stat().ok()?.comm, process.cmdline().unwrap_or_default());
    let script = arguments.iter().map(Path::new).find(|path| path.extension().is_some_and(|it| it == "py"));
    let script = script.filter(|_| name.starts_with("python")).and_then(|path| path.file_name()?.to_str());
    Some(script.map_or(name, str::to_owned))
}
