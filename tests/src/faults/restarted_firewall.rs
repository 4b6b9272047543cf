//! A firewall between two nodes that has restarted, and therefore no longer knows their connections.

use std::net::SocketAddr;

use crate::faults::test_network::{Host, TestNetwork};

/// nftables table with the rule.
const TABLE: &str = "inet muster_firewall";

/// Drops all packets of older connections to one address. New connections work. The other end of an older connection
/// gets no error. [`RestartedFirewall::remove`] ends it.
#[derive(Debug)]
#[must_use = "the firewall remains until `remove` is called"]
pub struct RestartedFirewall {
    receiver: Host,
}

impl TestNetwork {
    /// Puts a restarted firewall in front of an address of a node.
    ///
    /// # Panics
    /// If no node has this address, or it already has such a firewall.
    pub fn restart_firewall(&self, address: SocketAddr) -> RestartedFirewall {
        let receiver = *self.hosts().iter().find(|host| host.address == address.ip()).expect("a node has this address");
        // The first packet of a connection that the kernel does not track is `new`. It is a SYN only if the connection
        // is really new. An answer of the node would make the kernel track an older one.
        let mut script = format!("create table {TABLE}\n");
        for (hook, field) in [("input", "dport"), ("output", "sport")] {
            let rule = format!("tcp {field} {} tcp flags & syn == 0 ct state new counter drop", address.port());
            script += &format!("add chain {TABLE} {hook} {{ type filter hook {hook} priority 0; }}\n");
            script += &format!("add rule {TABLE} {hook} {rule}\n");
        }
        receiver.run("nft", &["-f", "-"], &script);
        RestartedFirewall { receiver }
    }
}

impl RestartedFirewall {
    /// Removes the firewall.
    ///
    /// # Panics
    /// If it dropped nothing, because then it had no effect.
    pub fn remove(self) {
        let rules = self.receiver.run("nft", &["-f", "-"], &format!("list chain {TABLE} input"));
        self.receiver.run("nft", &["-f", "-"], &format!("delete table {TABLE}"));
        assert!(!rules.contains("packets 0 "), "the firewall dropped nothing: {rules}");
    }
}
