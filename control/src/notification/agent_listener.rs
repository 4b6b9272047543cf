//! Listener of a node for agents of Wazuh 5.x, as far as upgrades from 4.x depend on it.

use std::net::IpAddr;

use minicbor::{Decode, Encode};

use crate::base::{ShortText, Timestamp, levels};

/// Facts about the listener of one node. Only the node itself knows them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AgentListener {
    /// Host names and IP addresses in the certificate.
    #[n(0)]
    pub hosts: Vec<ShortText>,
    /// Time until which the certificate and its authority are valid.
    #[n(1)]
    pub expires_at: Timestamp,
    /// Reason why agents that are upgraded from 4.x could not use the listener, as text for the operator.
    #[n(2)]
    pub fault: Option<ShortText>,
}
levels! { struct AgentListener { FLEET_MAINTENANCE: hosts, expires_at, fault } }

impl AgentListener {
    /// Returns whether the certificate names an address. A name in it can begin with `*.`, which stands for one label.
    pub fn names(&self, address: &str) -> bool {
        let ip = address.parse::<IpAddr>().ok();
        let address = address.trim_end_matches('.');
        let parent = address.split_once('.').map(|(_, parent)| parent);
        self.hosts.iter().map(ShortText::as_str).any(|host| match (ip, host.strip_prefix("*.")) {
            (Some(ip), _) => host.parse() == Ok(ip),
            (None, Some(domain)) => parent.is_some_and(|parent| parent.eq_ignore_ascii_case(domain)),
            (None, None) => host.eq_ignore_ascii_case(address),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_matches_hosts_addresses_and_domains() {
        let hosts = ["node-1", "*.example.com", "10.0.0.5", "fd00::5"].map(ShortText::truncated).to_vec();
        let listener = AgentListener { hosts, expires_at: Timestamp::default(), fault: None };
        for address in ["node-1", "NODE-1", "wazuh.example.com", "wazuh.example.com.", "10.0.0.5", "fd00:0::5"] {
            assert!(listener.names(address), "{address}");
        }
        for address in ["", "node-2", "example.com", "a.b.example.com", "10.0.0.6", "fd00::6"] {
            assert!(!listener.names(address), "{address}");
        }
    }
}
