//! The name with which the node introduces itself to a mail server (RFC 5321, section 4.1.4).

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use lettre::transport::smtp::extension::ClientId;
use muster_net::host::host;
use tokio::net::UdpSocket;

/// Parses a host name or an IP address of the configuration.
///
/// # Errors
/// If the text is neither.
pub(super) fn parse(text: &str) -> Result<ClientId, String> {
    let name = host(text).map_err(|rule| format!("ehlo_name: {rule}"))?;
    Ok(name.parse().map_or_else(|_| ClientId::Domain(name.trim_end_matches('.').to_owned()), literal))
}

/// Returns the name of this host, or `None` if it has no usable one.
pub(super) fn of_host() -> Option<ClientId> {
    usable(rustix::system::uname().nodename().to_str().ok()?)
}

/// Returns a host name, unless it is no domain or one that every host has. Mail servers refuse these.
fn usable(name: &str) -> Option<ClientId> {
    let first_label = name.split('.').next()?.to_ascii_lowercase();
    let is_placeholder = ["localhost", "localhost4", "localhost6"].contains(&first_label.as_str());
    parse(name).ok().filter(|parsed| matches!(parsed, ClientId::Domain(_)) && !is_placeholder && !name.contains('_'))
}

/// Returns the address literal for an address.
pub(super) fn literal(address: IpAddr) -> ClientId {
    match address.to_canonical() {
        IpAddr::V4(address) => ClientId::Ipv4(address),
        IpAddr::V6(address) => ClientId::Ipv6(address),
    }
}

/// Returns the local address from which this host reaches a server. Connecting a UDP socket sends nothing.
///
/// # Errors
/// If there is no route to the server.
pub(super) async fn local_address(server: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholder_is_no_usable_host_name() {
        for name in ["node-1", "node-1.example.com"] {
            assert_eq!(usable(name), Some(ClientId::Domain(name.to_owned())));
        }
        for name in ["", "(none)", "localhost", "LOCALHOST.localdomain", "node_1", "127.0.0.1"] {
            assert_eq!(usable(name), None, "{name}");
        }
    }

    #[test]
    fn configured_name_is_a_domain_or_an_address_literal() {
        for (text, expected) in
            [("a.example.com.", "a.example.com"), ("192.0.2.1", "[192.0.2.1]"), ("2001:db8::1", "[IPv6:2001:db8::1]")]
        {
            assert_eq!(parse(text).unwrap().to_string(), expected);
        }
        assert!(parse("a\r\nRSET").is_err());
    }
}
