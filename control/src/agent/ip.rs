//! The IP address that clients see for an agent.

use crate::agent::Agent;

impl Agent {
    /// Returns the IP address of the agent: the one that it reported, else that of its connection, else the registered
    /// one.
    pub fn ip(&self) -> &str {
        if let Some(address) = &self.info.address {
            return address.as_str();
        }
        match &self.session {
            Some(session) => peer_host(session.peer.as_str()),
            None => self.address.as_str(),
        }
    }
}

/// Returns the host of `address:port` or `[address]:port`.
pub fn peer_host(peer: &str) -> &str {
    let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host);
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_of_a_peer_is_without_port_and_brackets() {
        assert_eq!(peer_host("10.0.0.5:40112"), "10.0.0.5");
        assert_eq!(peer_host("[2001:db8::1]:40112"), "2001:db8::1");
    }
}
