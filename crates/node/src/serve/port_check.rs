//! Checks that all ports are free, before the node writes to its disk.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::ops::RangeInclusive;

use muster_net::ephemeral_ports;

use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::sockets::{Socket, find_owner};

/// Binds every port once and releases it.
///
/// Another process may still take a port before the node binds it again. The start then fails too, but later and with a
/// shorter message.
///
/// # Errors
/// Fails for the first port that is in use, or whose address does not belong to this machine. The message names the
/// key.
pub(crate) fn check(config: &Config) -> Result<(), Failure> {
    let (channel, takes_agents) = (&config.channel, !config.node.witness);
    let mut listens: Vec<(&str, SocketAddr)> = vec![("peers.listen", config.peers.listen)];
    listens.extend(takes_agents.then_some(("enrollment.listen", config.enrollment.listen)));
    listens.extend((takes_agents && channel.has_tcp()).then_some(("channel.listen", channel.listen)));
    listens.extend(config.https_agents.listen.map(|address| ("https_agents.listen", address)));
    listens.extend(config.api.listen.iter().map(|address| ("api.listen", *address)));
    for (key, address) in listens {
        TcpListener::bind(address).map_err(|error| failure(key, address, "tcp", &error))?;
    }
    if takes_agents && channel.has_udp() {
        let address = channel.listen;
        UdpSocket::bind(address).map_err(|error| failure("channel.listen", address, "udp", &error))?;
    }
    Ok(())
}

fn failure(key: &str, address: SocketAddr, protocol: &str, error: &io::Error) -> Failure {
    let why = if error.kind() == io::ErrorKind::AddrInUse {
        listener_hint(address, protocol).or_else(|| outgoing_port_hint(address.port(), ephemeral_ports::range()))
    } else {
        None
    };
    let (why, on) = (why.unwrap_or_default(), if protocol == "udp" { " on UDP" } else { "" });
    Failure::message(Exit::Port, format!("{key} = {address}: cannot listen{on}: {error}{why}"))
}

/// Returns a hint if another process listens at the address.
fn listener_hint(address: SocketAddr, protocol: &str) -> Option<String> {
    let overlaps = |other: SocketAddr| {
        let is_any = address.ip().is_unspecified() || other.ip().is_unspecified();
        other.port() == address.port() && (is_any || other.ip() == address.ip())
    };
    let mut listeners = Socket::all(protocol);
    listeners.retain(|socket| socket.listens() && overlaps(socket.local));
    (!listeners.is_empty()).then(|| match find_owner(&listeners, |_| true) {
        Some((_, process)) => format!("; {process} listens on this port"),
        None => {
            format!("; another process listens on this port, and `sudo ss -lnp sport = {}` names it", address.port())
        }
    })
}

/// Returns a hint if the port is in the range that the system assigns to outgoing connections.
fn outgoing_port_hint(port: u16, range: Option<RangeInclusive<u16>>) -> Option<String> {
    let range = range.filter(|range| range.contains(&port))?;
    Some(format!(
        "; an outgoing connection may use this port, because the system assigns ports {} to {} to them; \
         try again, and reserve the port in net.ipv4.ip_local_reserved_ports",
        range.start(),
        range.end()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_that_listens_on_the_port_is_named() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let message = failure("api.listen", address, "tcp", &TcpListener::bind(address).unwrap_err()).to_string();
        assert!(message.ends_with(&format!("(process {}) listens on this port", std::process::id())), "{message}");
    }

    #[test]
    fn ephemeral_port_gets_a_hint() {
        let hint = |port| outgoing_port_hint(port, Some(32_768..=60_999));
        assert!(hint(55_000).unwrap().contains("assigns ports 32768 to 60999"));
        assert_eq!((hint(1_514), hint(61_000), outgoing_port_hint(55_000, None)), (None, None, None));
    }
}
