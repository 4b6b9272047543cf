//! Limits the number of open requests of each client network.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use muster_net::client_network;

/// Counts open requests by client network.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    limit: usize,
    counts: Arc<Mutex<HashMap<IpAddr, usize>>>,
}

/// Permit for one open request. It is released when it is dropped.
#[derive(Debug)]
pub(crate) struct PeerPermit {
    peer: IpAddr,
    peers: Peers,
}

impl Peers {
    /// Creates a limit for each client network.
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, counts: Arc::default() }
    }

    /// Returns a permit, or `None` if the limit is reached.
    pub(crate) fn admit(&self, peer: IpAddr) -> Option<PeerPermit> {
        let peer = client_network(peer);
        self.change(peer, |count| (*count < self.limit).then(|| *count += 1))?;
        Some(PeerPermit { peer, peers: self.clone() })
    }

    /// Changes the count of a client network. An entry with the count zero is removed.
    fn change<R>(&self, peer: IpAddr, change: impl FnOnce(&mut usize) -> R) -> R {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(peer).or_default();
        let result = change(count);
        if *count == 0 {
            counts.remove(&peer);
        }
        result
    }
}

impl Drop for PeerPermit {
    fn drop(&mut self) {
        self.peers.change(self.peer, |count| *count -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_counts_each_address_separately() {
        let peers = Peers::new(2);
        let (one, other) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let held = [peers.admit(one), peers.admit(one)];
        assert!(held.iter().all(Option::is_some));
        assert!(peers.admit(one).is_none());
        assert!(peers.admit(other).is_some());
        drop(held);
        assert!(peers.admit(one).is_some());
        assert!(peers.counts.lock().unwrap().is_empty());
    }

    #[test]
    fn ipv6_network_shares_one_connection_limit() {
        let peers = Peers::new(1);
        let peer = |text: &str| text.parse::<IpAddr>().unwrap();
        let _held = peers.admit(peer("2001:db8::1"));
        assert!(peers.admit(peer("2001:db8::ffff:1")).is_none());
        assert!(peers.admit(peer("2001:db8:0:1::1")).is_some());
    }
}
