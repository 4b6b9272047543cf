//! Limit for the new agents that one address enrolls over time.
//!
//! Loopback has no exception, because a proxy on the same machine would then turn the limit off for all agents.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use muster_net::{LimitTable, client_network};
use tokio::time::Instant;

/// Largest number of addresses in the table. Above it, those that used the least of their limit are removed.
const MAX_ADDRESSES: usize = 10_000;

/// Counts the enrollments of each address, or of each /64 of IPv6.
///
/// An address may enroll `limit` agents at once. Its limit then refills evenly: after `window` it is complete again.
#[derive(Debug)]
pub(crate) struct AddressLimit {
    limit: u32,
    window: Duration,
    /// An entry expires when the limit of its address is complete again. Each enrollment adds `window / limit`.
    by_address: Mutex<LimitTable<IpAddr, ()>>,
}

impl AddressLimit {
    /// Creates a limit. Zero means no limit.
    pub(crate) fn new(limit: u32, window: Duration) -> Self {
        Self { limit, window, by_address: Mutex::new(LimitTable::new(MAX_ADDRESSES)) }
    }

    /// Creates the limit for enrollments that the state of this node refuses: 60 per minute. Above it, the node refuses
    /// them without a log entry.
    pub(crate) fn of_refusals() -> Self {
        Self::new(60, Duration::from_secs(60))
    }

    /// Takes one enrollment from the limit of an address. Returns `false` if none is left.
    pub(crate) fn take(&self, address: IpAddr, now: Instant) -> bool {
        let Some(step) = self.window.checked_div(self.limit) else { return true };
        let now = now.into_std();
        let mut by_address = self.by_address.lock().unwrap_or_else(PoisonError::into_inner);
        let usage = by_address.entry(client_network(address), now);
        let next = usage.expires.max(now) + step;
        if next - now > self.window {
            return false;
        }
        usage.expires = next;
        true
    }

    /// Returns an enrollment that [`Self::take`] granted, because no agent was registered.
    pub(crate) fn give_back(&self, address: IpAddr) {
        let Some(step) = self.window.checked_div(self.limit) else { return };
        let mut by_address = self.by_address.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(usage) = by_address.get_mut(&client_network(address)) {
            usage.expires = usage.expires.checked_sub(step).unwrap_or(usage.expires);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_secs(60);

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// How many of 1,000 enrollments at the same time are granted.
    fn granted(limit: &AddressLimit, address: IpAddr, now: Instant) -> usize {
        (0..1_000).filter(|_| limit.take(address, now)).count()
    }

    #[test]
    fn an_address_enrolls_up_to_the_limit_and_more_as_time_passes() {
        let (limit, begin) = (AddressLimit::new(60, WINDOW), Instant::now());
        let (one, other) = (address("10.0.0.1"), address("10.0.0.2"));
        assert_eq!(granted(&limit, one, begin), 60);
        assert_eq!(granted(&limit, one, begin + Duration::from_secs(10)), 10);
        assert_eq!(granted(&limit, other, begin), 60, "another address has a limit of its own");
        assert_eq!(granted(&limit, one, begin + 5 * WINDOW), 60, "an unused limit does not add up");
    }

    #[test]
    fn all_addresses_of_one_ipv6_network_share_a_limit() {
        let (limit, now) = (AddressLimit::new(2, WINDOW), Instant::now());
        assert!(limit.take(address("2001:db8::1"), now) && limit.take(address("2001:db8::2"), now));
        assert!(!limit.take(address("2001:db8::3"), now));
        assert!(limit.take(address("2001:db8:0:1::1"), now));
    }

    #[test]
    fn failed_enrollment_does_not_count_for_the_limit() {
        let (limit, now) = (AddressLimit::new(2, WINDOW), Instant::now());
        assert_eq!(granted(&limit, address("10.0.0.1"), now), 2);
        limit.give_back(address("10.0.0.1"));
        assert_eq!(granted(&limit, address("10.0.0.1"), now), 1);
    }

    #[test]
    fn zero_means_no_limit() {
        let (limit, now) = (AddressLimit::new(0, WINDOW), Instant::now());
        assert_eq!(granted(&limit, address("10.0.0.1"), now), 1_000);
    }

    #[test]
    fn full_table_keeps_the_address_that_enrolls_most() {
        let (limit, now) = (AddressLimit::new(10, WINDOW), Instant::now());
        assert_eq!(granted(&limit, address("192.0.2.1"), now), 10);
        for number in 0..MAX_ADDRESSES as u32 + 10 {
            assert!(limit.take(IpAddr::from((0x0a00_0000 + number).to_be_bytes()), now));
        }
        assert!(!limit.take(address("192.0.2.1"), now));
    }
}
