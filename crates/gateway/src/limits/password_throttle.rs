//! Limits wrong passwords. Client networks with too many wrong passwords are refused for some time.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use muster_net::{LimitTable, client_network};
use tokio::time::Instant;

/// Largest number of client networks in the table. Above it, the oldest entries are removed.
const MAX_PEERS: usize = 10_000;

/// Counts wrong passwords by client network.
#[derive(Debug)]
pub(crate) struct PasswordThrottle {
    limit: u32,
    window: Duration,
    by_peer: Mutex<LimitTable<IpAddr>>,
}

impl PasswordThrottle {
    /// Creates a limit for wrong passwords within a time window. Zero means no limit.
    pub(crate) fn new(limit: u32, window: Duration) -> Self {
        Self { limit, window, by_peer: Mutex::new(LimitTable::new(MAX_PEERS)) }
    }

    /// Returns whether requests from this address must be refused now.
    pub(crate) fn are_too_many(&self, peer: IpAddr, now: Instant) -> bool {
        let by_peer = self.by_peer.lock().unwrap_or_else(PoisonError::into_inner);
        by_peer.get(&client_network(peer), now.into_std()).is_some_and(|failures| failures.used >= self.limit)
    }

    /// Counts a wrong password from this address.
    pub(crate) fn add(&self, peer: IpAddr, now: Instant) {
        if self.limit == 0 {
            return;
        }
        let mut by_peer = self.by_peer.lock().unwrap_or_else(PoisonError::into_inner);
        let failures = by_peer.window(client_network(peer), now.into_std(), self.window);
        failures.used = failures.used.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_secs(60);

    fn peer(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn wrong_passwords_block_an_address_until_the_window_ends() {
        let (guesses, begin) = (PasswordThrottle::new(3, WINDOW), Instant::now());
        let (one, other) = (peer("10.0.0.1"), peer("10.0.0.2"));
        for second in 0..3 {
            assert!(!guesses.are_too_many(one, begin));
            guesses.add(one, begin + Duration::from_secs(second));
        }
        assert!(guesses.are_too_many(one, begin + Duration::from_secs(59)));
        assert!(!guesses.are_too_many(other, begin + Duration::from_secs(59)));
        assert!(!guesses.are_too_many(one, begin + WINDOW));
        guesses.add(one, begin + WINDOW);
        assert!(!guesses.are_too_many(one, begin + WINDOW));
    }

    #[test]
    fn zero_allows_any_number_of_wrong_passwords() {
        let (guesses, now) = (PasswordThrottle::new(0, WINDOW), Instant::now());
        (0..1_000).for_each(|_| guesses.add(peer("10.0.0.1"), now));
        assert!(!guesses.are_too_many(peer("10.0.0.1"), now));
    }

    #[test]
    fn table_of_failures_is_bounded_and_keeps_the_newest() {
        let (guesses, begin) = (PasswordThrottle::new(1, WINDOW), Instant::now());
        let guesser = |number: u32| IpAddr::from((0x0a00_0000 + number).to_be_bytes());
        let last = MAX_PEERS as u32 + 10;
        (0..=last).for_each(|number| guesses.add(guesser(number), begin + Duration::from_micros(number.into())));
        let now = begin + Duration::from_secs(1);
        assert!(guesses.are_too_many(guesser(last), now));
        assert!(!guesses.are_too_many(guesser(0), now));
    }
}
