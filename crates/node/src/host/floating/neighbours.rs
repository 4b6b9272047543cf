//! Finds out which machines in the subnet have an address, and which use VRRP.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use muster_gateway::v4::VrrpInstance;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use socket2::{Domain, InterfaceIndexOrAddress, Protocol, Socket, Type};

use crate::host::machine;

/// IP protocol and multicast groups of VRRP (RFC 9568, section 5.1).
const VRRP: i32 = 112;
const GROUP_4: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 18);
const GROUP_6: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0x12);

/// Largest number of packets that are read at once.
const MOST_PACKETS: usize = 4_096;

/// Linux gives up on a neighbour after 3 s by default.
const RESOLUTION_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Port on which a machine ignores a datagram.
const DISCARD_PORT: u16 = 9;

/// Runs `ip`, and returns its output.
pub(super) fn ip(arguments: &[&str]) -> anyhow::Result<String> {
    machine::output(Command::new("ip").args(arguments)).with_context(|| format!("`ip {}` failed", arguments.join(" ")))
}

/// Returns the objects that a command of `ip` lists.
pub(super) fn ip_list<T: DeserializeOwned>(arguments: &[&str]) -> anyhow::Result<Vec<T>> {
    serde_json::from_str(&ip(&[&["-json"], arguments].concat())?).context("cannot read the output of `ip`")
}

#[derive(Deserialize)]
struct Neighbour {
    lladdr: Option<String>,
    #[serde(default)]
    state: Vec<String>,
}

/// Returns the addresses that answer ARP or neighbour discovery, with their MAC addresses. Firewalls do not filter these.
pub(super) fn responding(addresses: &[IpAddr]) -> anyhow::Result<Vec<(IpAddr, String)>> {
    for address in addresses {
        // The kernel asks for the MAC address before it sends a datagram, unless it remembers an earlier answer.
        ip(&["neighbour", "flush", "to", &address.to_string()])?;
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
        socket
            .send_to(&[], (*address, DISCARD_PORT))
            .with_context(|| format!("cannot check whether {address} is in use"))?;
    }
    let (deadline, mut found) = (Instant::now() + RESOLUTION_TIMEOUT, Vec::new());
    for address in addresses {
        loop {
            let entries: Vec<Neighbour> = ip_list(&["neighbour", "show", "to", &address.to_string()])?;
            let is_open = entries.iter().any(|entry| entry.state == ["INCOMPLETE"]) && Instant::now() < deadline;
            match entries.iter().find_map(|entry| entry.lladdr.clone()) {
                Some(mac) => found.push((*address, mac)),
                None if entries.is_empty() => {
                    bail!("cannot check whether {address} is in use: its interface has no ARP")
                }
                None if is_open => {
                    std::thread::sleep(POLL_INTERVAL);
                    continue;
                }
                None => {}
            }
            break;
        }
    }
    Ok(found)
}

/// The packet with which a VRRP router says that it holds addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Advertisement {
    pub(super) sender: IpAddr,
    pub(super) router_id: u32,
    pub(super) addresses: Vec<IpAddr>,
}

impl Advertisement {
    /// Parses a packet of version 2 or 3. Only an IPv4 packet arrives with its IP header.
    fn parse(sender: IpAddr, packet: &[u8]) -> Option<Self> {
        let header = if sender.is_ipv4() { usize::from(packet.first()? & 0x0f) * 4 } else { 0 };
        let (&[_, router_id, _, count, ..], rest) = packet.get(header..)?.split_first_chunk::<8>()?;
        let addresses: Vec<IpAddr> = match sender {
            IpAddr::V4(_) => rest.as_chunks::<4>().0.iter().take(count.into()).map(|it| (*it).into()).collect(),
            IpAddr::V6(_) => rest.as_chunks::<16>().0.iter().take(count.into()).map(|it| (*it).into()).collect(),
        };
        Some(Self { sender, router_id: router_id.into(), addresses })
    }

    /// Returns whether the sender uses the router id of one of our addresses for something else.
    pub(super) fn conflicts_with(&self, own: &VrrpInstance) -> bool {
        self.router_id == own.router_id && !self.addresses.contains(&own.address)
    }
}

/// Collects the advertisements that arrive on one interface. It sends no VRRP packet.
pub(super) struct VrrpListener(UdpSocket);

impl VrrpListener {
    pub(super) fn open(instance: &VrrpInstance) -> anyhow::Result<Self> {
        let open = || {
            let domain = Domain::for_address(SocketAddr::new(instance.address, 0));
            let socket = Socket::new(domain, Type::RAW.nonblocking(), Some(Protocol::from(VRRP)))?;
            socket.bind_device(Some(instance.interface.as_bytes()))?;
            let index = rustix::net::netdevice::name_to_index(&socket, &instance.interface)?;
            match instance.address {
                IpAddr::V4(_) => socket.join_multicast_v4_n(&GROUP_4, &InterfaceIndexOrAddress::Index(index))?,
                IpAddr::V6(_) => socket.join_multicast_v6(&GROUP_6, index)?,
            }
            // The type does not matter for `recv_from`.
            anyhow::Ok(Self(socket.into()))
        };
        open().with_context(|| format!("cannot listen for VRRP on {}", instance.interface))
    }

    /// Returns what has arrived.
    pub(super) fn take(self) -> Vec<Advertisement> {
        let mut buffer = [0; 4_096];
        let mut receive = || {
            let (length, sender) = self.0.recv_from(&mut buffer).ok()?;
            Some(Advertisement::parse(sender.ip(), &buffer[..length]))
        };
        (0..MOST_PACKETS).map_while(|_| receive()).flatten().collect()
    }
}
