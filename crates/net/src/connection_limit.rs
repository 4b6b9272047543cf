//! A limit on open connections that no single client address can use up.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

/// Smallest share of one address in [`ConnectionLimit::for_agents`].
const MIN_ADDRESS_SHARE: usize = 2_048;

/// Age below which the share closes no connection. Otherwise, with many agents behind one NAT and a slow network or an
/// election, each connection would be closed before it has authenticated.
const TIME_TO_AUTHENTICATE: Duration = Duration::from_secs(5);

/// Limits how many connections are open at a time.
///
/// At the limit, a new connection replaces the oldest unauthenticated connection of the address that has most of them.
/// It is refused if its own address has as many. So a client that does not authenticate blocks only clients with its
/// own address.
#[derive(Clone, Debug)]
pub struct ConnectionLimit {
    limit: usize,
    connections: Arc<Mutex<Connections>>,
}

/// The slot of one connection in a [`ConnectionLimit`]. Dropping it frees the slot.
#[derive(Debug)]
pub struct ConnectionPermit {
    connections: Arc<Mutex<Connections>>,
    address: IpAddr,
    number: u64,
    displaced: CancellationToken,
}

impl ConnectionLimit {
    /// Creates a limit of `limit` connections.
    pub fn new(limit: usize) -> Self {
        Self { limit, connections: Arc::default() }
    }

    /// Creates a limit for a port of agents, where many clients can share an address.
    ///
    /// One address may have an eighth of the slots for unauthenticated connections, but at least 2,048. Above that, a new
    /// connection replaces the oldest one of its own address after 5 s, and at the limit at once. Agents authenticate at once, so a client
    /// with idle connections does not block the agents at its address.
    pub fn for_agents(limit: usize) -> Self {
        let shared = Self::new(limit);
        lock(&shared.connections).address_share = Some(MIN_ADDRESS_SHARE.max(limit / 8));
        shared
    }

    /// Accepts an unauthenticated connection from this address. Returns `None` if it has no slot for it.
    pub fn admit(&self, address: IpAddr) -> Option<ConnectionPermit> {
        let address = client_network(address);
        let mut connections = lock(&self.connections);
        connections.apply_share(address, 1, Instant::now());
        if connections.count() >= self.limit && !connections.displace_for(address) {
            return None;
        }
        let (number, displaced) = connections.add(address);
        Some(ConnectionPermit { connections: self.connections.clone(), address, number, displaced })
    }
}

impl ConnectionPermit {
    /// Marks the connection as authenticated. From now on no new connection replaces it. Returns `false` if one already
    /// has.
    pub fn authenticate(&self) -> bool {
        lock(&self.connections).authenticate(self.address, self.number)
    }

    /// Counts the connection for another address, for example when a load balancer has reported the client.
    pub fn reassign(&mut self, address: IpAddr) {
        let address = client_network(address);
        lock(&self.connections).reassign(self.number, self.address, address);
        self.address = address;
    }

    /// Resolves when a new connection has replaced this one, which has to be closed then.
    pub fn displaced(&self) -> impl Future<Output = ()> + Send + use<> {
        self.displaced.clone().cancelled_owned()
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        lock(&self.connections).remove(self.address, self.number);
    }
}

/// Returns what counts as one client: an IPv4 address, or the /64 network of an IPv6 address. One machine can use all
/// addresses of such a network.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

/// Open connections. Each has a number; older connections have lower ones.
#[derive(Debug, Default)]
struct Connections {
    authenticated: HashSet<u64>,
    /// Unauthenticated connections by client address.
    by_address: HashMap<IpAddr, BTreeMap<u64, Waiting>>,
    /// Number of unauthenticated connections of each address, in ascending order.
    sizes: BTreeSet<(usize, IpAddr)>,
    unauthenticated: usize,
    /// Largest number of unauthenticated connections of one address: see [`ConnectionLimit::for_agents`].
    address_share: Option<usize>,
    next: u64,
}

/// An unauthenticated connection.
#[derive(Debug)]
struct Waiting {
    since: Instant,
    displaced: CancellationToken,
}

impl Connections {
    fn count(&self) -> usize {
        self.authenticated.len() + self.unauthenticated
    }

    fn add(&mut self, address: IpAddr) -> (u64, CancellationToken) {
        let (number, displaced) = (self.next, CancellationToken::new());
        self.next += 1;
        let waiting = Waiting { since: Instant::now(), displaced: displaced.clone() };
        self.change(address, |connections| connections.insert(number, waiting));
        (number, displaced)
    }

    fn remove(&mut self, address: IpAddr, number: u64) {
        if !self.authenticated.remove(&number) {
            self.change(address, |connections| connections.remove(&number));
        }
    }

    /// Returns `false` if the connection was displaced.
    fn authenticate(&mut self, address: IpAddr, number: u64) -> bool {
        let is_open = self.change(address, |connections| connections.remove(&number)).is_some();
        if is_open {
            self.authenticated.insert(number);
        }
        is_open || self.authenticated.contains(&number)
    }

    fn reassign(&mut self, number: u64, from: IpAddr, to: IpAddr) {
        if let Some(waiting) = self.change(from, |connections| connections.remove(&number)) {
            self.change(to, |connections| connections.insert(number, waiting));
            self.apply_share(to, 0, Instant::now());
        }
    }

    /// Closes the old connections of an address that would be above its share with `added` more connections.
    fn apply_share(&mut self, address: IpAddr, added: usize, now: Instant) {
        let Some(share) = self.address_share else { return };
        let is_old = |waiting: &Waiting| now.saturating_duration_since(waiting.since) >= TIME_TO_AUTHENTICATE;
        while let Some(own) = self.by_address.get(&address)
            && own.len() + added > share
            && own.values().next().is_some_and(is_old)
        {
            self.displace_oldest(address);
        }
    }

    /// Frees a slot for a connection of this address: that of another address with more connections than this one would
    /// have, or on a port of agents one of its own. Returns `false` if there is none.
    fn displace_for(&mut self, address: IpAddr) -> bool {
        let own = self.by_address.get(&address).map_or(0, BTreeMap::len);
        match self.sizes.last().filter(|(most, _)| *most > own + 1) {
            Some(&(_, busiest)) => self.displace_oldest(busiest),
            None => self.address_share.is_some() && self.displace_oldest(address),
        }
    }

    /// Returns `false` if the address has no unauthenticated connection.
    fn displace_oldest(&mut self, address: IpAddr) -> bool {
        self.change(address, BTreeMap::pop_first).inspect(|(_, oldest)| oldest.displaced.cancel()).is_some()
    }

    /// Changes the unauthenticated connections of an address and updates the counts.
    fn change<R>(&mut self, address: IpAddr, change: impl FnOnce(&mut BTreeMap<u64, Waiting>) -> R) -> R {
        let connections = self.by_address.entry(address).or_default();
        let before = connections.len();
        let result = change(connections);
        let after = connections.len();
        self.sizes.remove(&(before, address));
        if after == 0 {
            self.by_address.remove(&address);
        } else {
            self.sizes.insert((after, address));
        }
        self.unauthenticated = self.unauthenticated - before + after;
        result
    }
}

fn lock(connections: &Mutex<Connections>) -> MutexGuard<'_, Connections> {
    connections.lock().expect("no code panics while it holds this lock")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    fn is_displaced(permit: &ConnectionPermit) -> bool {
        permit.displaced.is_cancelled()
    }

    #[test]
    fn limit_evicts_oldest_connection_of_the_busiest_address() {
        let limit = ConnectionLimit::new(4);
        let busy_address = [(); 4].map(|()| limit.admit(address(1)).unwrap());
        assert!(limit.admit(address(1)).is_none());
        let others = [2, 3].map(|last| limit.admit(address(last)).unwrap());
        assert_eq!(busy_address.each_ref().map(is_displaced), [true, true, false, false]);
        assert_eq!(others.each_ref().map(is_displaced), [false, false]);
        assert!(limit.admit(address(2)).is_none(), "both addresses would have two connections");
        drop(busy_address);
        assert_eq!(lock(&limit.connections).count(), 2);
        assert!(limit.admit(address(1)).is_some());
    }

    #[test]
    fn idle_connections_block_no_agent_at_their_address() {
        for (slots, kept) in [(3, 3), (16_384, MIN_ADDRESS_SHARE), (32_768, 4_096)] {
            let limit = ConnectionLimit::for_agents(slots);
            let busy_address: Vec<_> = (0..5_000).map(|_| limit.admit(address(1)).unwrap()).collect();
            let mut proxied = limit.admit(address(9)).unwrap();
            proxied.reassign(address(1));
            lock(&limit.connections).apply_share(address(1), 0, Instant::now() + TIME_TO_AUTHENTICATE);
            assert_eq!(
                busy_address.iter().position(|permit| !is_displaced(permit)),
                Some(busy_address.len() + 1 - kept)
            );
            assert_eq!(lock(&limit.connections).count(), kept);
            assert!(proxied.authenticate());
        }
    }

    #[test]
    fn address_share_closes_no_recent_connection() {
        let (mut connections, now) = (Connections::default(), Instant::now());
        connections.address_share = Some(2);
        (0..5).for_each(|_| drop(connections.add(address(1))));
        connections.apply_share(address(1), 1, now);
        assert_eq!(connections.count(), 5);
    }

    #[test]
    fn authenticated_connections_are_never_evicted() {
        let limit = ConnectionLimit::new(3);
        let busy = [(); 3].map(|()| limit.admit(address(1)).unwrap());
        assert!(busy[0].authenticate() && busy[0].authenticate());
        let other = limit.admit(address(2)).unwrap();
        assert_eq!(busy.each_ref().map(is_displaced), [false, true, false]);
        assert!(!busy[1].authenticate(), "it was displaced");
        assert!(busy[2].authenticate() && other.authenticate());
        assert!(limit.admit(address(3)).is_none());
        assert!(!is_displaced(&other));
        drop((busy, other));
        assert_eq!(lock(&limit.connections).count(), 0);
    }

    #[test]
    fn a_reassigned_connection_counts_for_its_new_address() {
        let limit = ConnectionLimit::new(3);
        let mut proxied = [(); 3].map(|()| limit.admit(address(9)).unwrap());
        for (permit, client) in proxied.iter_mut().zip([1, 2, 2]) {
            permit.reassign(address(client));
        }
        let new_connection = limit.admit(address(9)).unwrap();
        assert_eq!(proxied.each_ref().map(is_displaced), [false, true, false]);
        proxied[1].reassign(address(3)); // displaced: it has no slot to move
        assert_eq!(lock(&limit.connections).count(), 3);
        drop((proxied, new_connection));
        assert_eq!(lock(&limit.connections).count(), 0);
    }

    #[test]
    fn ipv6_network_counts_as_one_client() {
        let networks =
            ["2001:db8::1", "2001:db8::ffff:2", "2001:db8:0:1::1"].map(|text| client_network(text.parse().unwrap()));
        assert_eq!(networks[0], networks[1]);
        assert_ne!(networks[0], networks[2]);
        assert_eq!(client_network("::ffff:10.0.0.1".parse().unwrap()), address(1));
    }
}
