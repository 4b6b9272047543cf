//! Chooses loopback ports for the daemons of the manager that have to keep running.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

/// Port for agents of Wazuh 5.x. It stays free, because muster may get this listener later.
const HTTPS_AGENTS: u16 = 1517;

/// The ports that the manager must not use.
#[derive(Clone, Debug)]
pub struct Ports {
    taken: BTreeSet<u16>,
    peers: u16,
    tcp: Vec<u16>,
    udp: Option<u16>,
}

impl Ports {
    /// Takes the port of the node for other nodes, and its other ports for TCP and UDP.
    pub fn new(peers: u16, tcp: impl IntoIterator<Item = u16>, udp: Option<u16>) -> Self {
        let tcp: Vec<_> = tcp.into_iter().chain([peers]).collect();
        Self { taken: tcp.iter().copied().chain(udp).chain([HTTPS_AGENTS]).collect(), peers, tcp, udp }
    }

    /// Returns whether muster listens on a port with this protocol.
    pub(super) fn is_listener(&self, port: u16, is_udp: bool) -> bool {
        if is_udp { self.udp == Some(port) } else { self.tcp.contains(&port) }
    }

    /// Returns a port of muster that only a privileged process may open.
    pub fn privileged(&self) -> Option<u16> {
        self.tcp.iter().copied().chain(self.udp).find(|port| (1..1024).contains(port))
    }

    /// Returns whether muster uses a port, or whether it was chosen before.
    pub fn is_taken(&self, port: u16) -> bool {
        self.taken.contains(&port)
    }

    /// Excludes a port from later choices.
    pub fn take(&mut self, port: u16) {
        self.taken.insert(port);
    }

    /// Chooses the next port above `port` that is not taken, and that no program uses now. clusterd accepts only ports
    /// from 1025 to 65534.
    pub fn choose_after(&mut self, port: u16) -> Option<u16> {
        let is_unused = |port: u16| {
            let address = (Ipv4Addr::LOCALHOST, port);
            let errors = [TcpListener::bind(address).err(), UdpSocket::bind(address).err()];
            errors.iter().flatten().all(|error| error.kind() != std::io::ErrorKind::AddrInUse)
        };
        let first = port.saturating_add(1).max(1025);
        let port = (first..u16::MAX).chain(1025..first).find(|port| !self.is_taken(*port) && is_unused(*port))?;
        self.take(port);
        Some(port)
    }

    /// Chooses a port near that of the other nodes.
    pub(super) fn choose(&mut self) -> Option<u16> {
        self.choose_after(self.peers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_of_muster_and_other_programs_are_skipped() {
        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        let used = other.local_addr().unwrap().port();
        let mut ports = Ports::new(used - 2, [], Some(used - 1));
        let selected = [ports.choose().unwrap(), ports.choose().unwrap()];
        assert!(selected[0] > used && selected[1] > selected[0], "{selected:?}");
        assert!(ports.choose_after(u16::MAX).is_some_and(|port| port > 1024 && port < u16::MAX));
    }
}
