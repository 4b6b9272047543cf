//! The sockets of this host, and the processes that have them, as `/proc` shows them.

use std::collections::HashMap;
use std::fmt;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

/// One socket.
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
    inode: u64,
}

/// A process that has a socket open.
pub(crate) struct Process {
    pub(crate) id: u32,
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
        let tables = ["", "6"].map(|family| fs::read_to_string(format!("/proc/self/net/{protocol}{family}")));
        let lines = tables.iter().flatten().flat_map(|table| table.lines());
        lines.filter_map(Self::parse).filter(|socket| socket.inode != 0).collect()
    }

    fn parse(line: &str) -> Option<Self> {
        let fields: Vec<&str> = line.split_whitespace().collect();
        Some(Self {
            local: address(fields.get(1)?)?,
            peer: address(fields.get(2)?)?,
            inode: fields.get(9)?.parse().ok()?,
        })
    }

    /// Returns whether the socket waits for any peer.
    pub(crate) fn listens(&self) -> bool {
        self.peer.port() == 0
    }
}

/// Returns the first of these sockets whose process is visible and passes a test. Only root sees all processes.
pub(crate) fn find_owner(sockets: &[Socket], is_wanted: impl Fn(&Process) -> bool) -> Option<(&Socket, Process)> {
    let links: HashMap<String, &Socket> =
        sockets.iter().map(|socket| (format!("socket:[{}]", socket.inode), socket)).collect();
    let of_process = |directory: &Path| {
        let id = directory.file_name()?.to_str()?.parse().ok()?;
        let process = Some(Process { id, name: name(directory)? }).filter(&is_wanted)?;
        let mut targets = fs::read_dir(directory.join("fd")).ok()?.flatten().flat_map(|it| it.path().read_link());
        Some((*targets.find_map(|target| links.get(target.to_str()?))?, process))
    };
    let processes = fs::read_dir("/proc").ok().filter(|_| !sockets.is_empty())?;
    processes.flatten().find_map(|entry| of_process(&entry.path()))
}

/// Returns the name of a process, or of its script: the daemons of Wazuh's API and cluster are all `python3`.
fn name(directory: &Path) -> Option<String> {
    let name = fs::read_to_string(directory.join("comm")).ok()?.trim_end().to_owned();
    let arguments = fs::read_to_string(directory.join("cmdline")).unwrap_or_default();
    let script = arguments.split('\0').map(Path::new).find(|path| path.extension().is_some_and(|it| it == "py"));
    let script = script.filter(|_| name.starts_with("python")).and_then(|path| path.file_name()?.to_str());
    Some(script.map_or(name, str::to_owned))
}

/// Parses `0100007F:0016`. The address consists of words in the byte order of this machine.
fn address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for word in words.as_bytes().chunks(8) {
        bytes.extend(u32::from_str_radix(str::from_utf8(word).ok()?, 16).ok()?.to_ne_bytes());
    }
    let version_4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
    let ip = version_4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}
