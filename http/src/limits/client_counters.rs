//! Counters per client, in bounded memory.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Largest number of clients. Above it, the clients with the oldest counts are removed first.
const MAX_CLIENTS: usize = 65_536;

/// Counters that expire after a fixed time.
#[derive(Debug)]
pub(crate) struct ClientCounters<K> {
    window: Duration,
    counts: HashMap<K, Count>,
}

/// Number of events, and the start of the period.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Count {
    pub(crate) times: u32,
    pub(crate) since: Instant,
}

impl<K: Eq + Hash> ClientCounters<K> {
    /// Creates counters that expire after `span`.
    pub(crate) fn new(window: Duration) -> Self {
        Self { window, counts: HashMap::new() }
    }

    /// Returns the counter of a client. If there is none, or if it has expired, starts a new one.
    pub(crate) fn of(&mut self, client: K, now: Instant) -> &mut Count {
        if self.counts.len() >= MAX_CLIENTS && !self.counts.contains_key(&client) {
            self.forget_some(now);
        }
        let fresh = Count { times: 0, since: now };
        let count = self.counts.entry(client).or_insert(fresh);
        if now.duration_since(count.since) >= self.window {
            *count = fresh;
        }
        count
    }

    /// Returns whether the client has a counter that has not expired.
    pub(crate) fn is_counted(&self, client: &K, now: Instant) -> bool {
        self.counts.get(client).is_some_and(|count| now.duration_since(count.since) < self.window)
    }

    /// Subtracts one event.
    pub(crate) fn take_back(&mut self, client: &K) {
        if let Some(count) = self.counts.get_mut(client) {
            count.times = count.times.saturating_sub(1);
            if count.times == 0 {
                self.counts.remove(client);
            }
        }
    }

    fn forget_some(&mut self, now: Instant) {
        self.counts.retain(|_, count| now.duration_since(count.since) < self.window);
        if self.counts.len() >= MAX_CLIENTS {
            let mut moments: Vec<Instant> = self.counts.values().map(|count| count.since).collect();
            let (_, median, _) = moments.select_nth_unstable(MAX_CLIENTS / 2);
            let median = *median;
            self.counts.retain(|_, count| count.since > median);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_clients_are_evicted_at_capacity() {
        let (mut counts, start) = (ClientCounters::new(Duration::from_secs(60)), Instant::now());
        let last = MAX_CLIENTS as u64 + 100;
        for client in 0..=last {
            counts.of(client, start + Duration::from_micros(client)).times += 1;
        }
        assert!(counts.counts.len() <= MAX_CLIENTS);
        let now = start + Duration::from_secs(1);
        assert_eq!((counts.of(0, now).times, counts.of(last, now).times), (0, 1));
    }
}
