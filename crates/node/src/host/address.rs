//! The addresses of a new node: where other hosts reach it, and where it listens for them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::time::Duration;

use anyhow::{Context, bail};
use muster_api::cluster::ClusterMember;
use muster_cli::input::UsageError;
use muster_manager::setup::OssecConf;

use super::floating::own_addresses;
use crate::certs::{hosts_in_pem, with_port};
use crate::config::Config;

/// Default port for other nodes, in muster as in Wazuh.
const PEER_PORT: u16 = 1516;

/// Timeout for the test of a connection to another member.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Addresses {
    /// Name or IP address of this host.
    pub(super) host: String,
    /// Default of `peers.listen`.
    pub(super) peers: SocketAddr,
    /// Whether the host has only IPv6 addresses under that name.
    pub(super) is_ipv6: bool,
    pub(super) notes: Vec<String>,
}

impl Addresses {
    /// Chooses the addresses. The defaults are those that the Wazuh cluster uses, because its network and its firewall
    /// allow them. Otherwise the host has the address from which it would reach `destination`. Instead of a
    /// `floating` address, it gets its other address in that subnet.
    pub(super) fn choose(
        given: Option<&str>,
        conf: Option<&OssecConf>,
        destination: &str,
        floating: &[IpAddr],
    ) -> anyhow::Result<Self> {
        let option = |name| conf?.cluster_option(name);
        let is_master = option("node_type").as_deref() == Some("master");
        let bound = option("bind_addr").filter(|host| is_master && is_own(host));
        let known = conf.and_then(OssecConf::master_address).filter(|_| is_master);
        let host = given.map(str::to_owned).or(known.clone().filter(|host| is_own(host))).or(bound.clone());
        let host = host.or_else(|| source_address(destination));
        let host = host.context("cannot find out the address of this host; set --address")?;
        let floating_at = |host: &str| resolve(host).into_iter().find(|address| floating.contains(address));
        let host = match floating_at(&host).filter(|_| given.is_none()) {
            Some(address) => own_addresses::other_than(address, floating)?.address.to_string(),
            None => host,
        };
        let known = known.filter(|known| floating_at(known).is_none());
        let resolved = resolve(&host);
        if resolved.iter().any(|address| address.is_unspecified() || address.is_multicast()) {
            bail!(UsageError(format!("no other host can reach this one at {host}; set --address to its own address")));
        }
        let is_ipv6 = !resolved.is_empty() && resolved.iter().all(IpAddr::is_ipv6);
        let any = if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        let listen = bound.as_ref().and_then(|bound| bound.parse().ok()).filter(|bound| resolved.contains(bound));
        let port = option("port").and_then(|port| port.parse().ok()).unwrap_or(PEER_PORT);

        let mut notes: Vec<_> = foreign_address(&host).into_iter().collect();
        if let Some(known) = known.filter(|known| *known != host && !resolve(known).iter().any(IpAddr::is_loopback)) {
            notes.push(format!("ossec.conf names {known} as the master; if the other hosts need it, set --address"));
        }
        if let Some(bound) = bound.filter(|_| listen.is_none()) {
            notes.push(format!("Wazuh listens for its workers only on {bound}; set peers.listen to limit muster too"));
        }
        Ok(Self { host, peers: SocketAddr::new(listen.unwrap_or(any), port), is_ipv6, notes })
    }
}

/// Returns a note if the host does not have this address itself.
pub(super) fn foreign_address(host: &str) -> Option<String> {
    let is_foreign = TcpListener::bind((host, 0)).is_err();
    is_foreign.then(|| format!("{host} is not an address of this host, which works only behind NAT"))
}

/// Returns the address at which a Wazuh master would listen, if this host no longer has it.
pub(super) fn lost_bind_address(conf: &OssecConf) -> Option<String> {
    conf.cluster_option("bind_addr").filter(|host| foreign_address(host).is_some())
}

/// Returns whether an address leads to the host of a member. That host may have more addresses than the cluster knows.
pub(super) fn leads_to_member(host: &str, members: &[&ClusterMember]) -> bool {
    // The master's host leaves last, and then keeps the floating addresses.
    let mut floating = members.iter().flat_map(|member| &member.health).flat_map(|health| &health.floating_addresses);
    if floating.any(|it| resolve(host).iter().any(|ip| ip.to_string() == it.address)) {
        return true;
    }
    let peers = Vec::from_iter(members.iter().flat_map(|member| member.peer_address.to_socket_addrs()).flatten());
    let (addresses, ports) = (resolve(host), std::collections::BTreeSet::from_iter(peers.iter().map(SocketAddr::port)));
    let answers = |ip: &IpAddr| {
        ports.iter().any(|port| TcpStream::connect_timeout(&(*ip, *port).into(), CONNECT_TIMEOUT).is_ok())
    };
    peers.iter().any(|peer| addresses.contains(&peer.ip())) || (!is_own(host) && addresses.iter().any(answers))
}

/// Returns the host and port of the node's API for a client, under a name that its certificate has. If there is only a
/// wildcard, that is the result.
pub(super) fn for_clients(config: &Config, certificate: &str) -> String {
    let (listen, names) = (config.api.listen[0], hosts_in_pem(certificate));
    let is_named = |host: &&String| {
        let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        names.contains(host) || wildcard.is_some_and(|wildcard| names.contains(&wildcard))
    };
    let preferred = [listen.ip().to_string(), config.node.address.clone()];
    let host = preferred.iter().find(is_named).or(names.iter().find(|name| !name.starts_with('*'))).or(names.first());
    with_port(host.unwrap_or(&config.node.address), listen.port())
}

/// Returns whether other hosts could reach this one at an address, without NAT.
fn is_own(host: &str) -> bool {
    let is_public = |address: &IpAddr| !address.is_loopback() && !address.is_unspecified();
    resolve(host).iter().all(is_public) && foreign_address(host).is_none()
}

pub(super) fn resolve(host: &str) -> Vec<IpAddr> {
    (host, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect()
}

/// Asks the routing table. Connecting a UDP socket sends nothing.
fn source_address(destination: &str) -> Option<String> {
    ["0.0.0.0:0", "[::]:0"].into_iter().find_map(|any| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(destination).ok()?;
        Some(socket.local_addr().ok()?.ip().to_canonical().to_string())
    })
}
