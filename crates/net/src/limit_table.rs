//! What each client has used of a limit, in bounded memory.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Smallest size of a table at which expired entries are removed.
const MIN_SWEEP: usize = 1_024;

/// A table whose entries expire. When it is full, it evicts the sixteenth of them that would expire first, so a flood of
/// new clients causes few scans.
#[derive(Debug)]
pub struct LimitTable<K, V = u32> {
    entries: HashMap<K, Usage<V>>,
    capacity: usize,
    /// Size after the last sweep.
    swept: usize,
}

/// The entry of one client.
#[derive(Debug)]
pub struct Usage<V = u32> {
    /// What the client has used.
    pub used: V,
    /// Time from which the entry no longer counts.
    pub expires: Instant,
}

impl<K: Eq + Hash, V: Default> LimitTable<K, V> {
    /// Creates a table for at most `capacity` clients, which must not be zero.
    pub fn new(capacity: usize) -> Self {
        Self { entries: HashMap::new(), capacity, swept: 0 }
    }

    /// Returns the entry of a client, unless it has expired.
    pub fn get(&self, client: &K, now: Instant) -> Option<&Usage<V>> {
        self.entries.get(client).filter(|usage| usage.expires > now)
    }

    /// Returns the entry of a client, which may have expired.
    pub fn get_mut(&mut self, client: &K) -> Option<&mut Usage<V>> {
        self.entries.get_mut(client)
    }

    /// Returns the entry of a client, which may have expired. A new one expires at `now`.
    pub fn entry(&mut self, client: K, now: Instant) -> &mut Usage<V> {
        let sweep_at = MIN_SWEEP.max(2 * self.swept).min(self.capacity);
        if self.entries.len() >= sweep_at && !self.entries.contains_key(&client) {
            self.sweep(now);
        }
        self.entries.entry(client).or_insert_with(|| Usage { used: V::default(), expires: now })
    }

    /// Returns the usage in the client's current time window. If there is none, one of this length starts now.
    pub fn window(&mut self, client: K, now: Instant, length: Duration) -> &mut Usage<V> {
        let usage = self.entry(client, now);
        if usage.expires <= now {
            *usage = Usage { used: V::default(), expires: now + length };
        }
        usage
    }

    fn sweep(&mut self, now: Instant) {
        let mut until = now;
        if self.entries.len() >= self.capacity {
            let mut ends: Vec<Instant> = self.entries.values().map(|usage| usage.expires).collect();
            until = now.max(*ends.select_nth_unstable(self.capacity / 16).1);
        }
        self.entries.retain(|_, usage| usage.expires > until);
        self.swept = self.entries.len();
    }
}

impl<K: Eq + Hash> LimitTable<K> {
    /// Subtracts one from the count of a client. Its time window ends if nothing is left.
    pub fn take_back(&mut self, client: &K) {
        match self.entries.get_mut(client) {
            Some(usage) if usage.used > 1 => usage.used -= 1,
            _ => _ = self.entries.remove(client),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_table_evicts_the_entries_that_expire_first() {
        let (mut table, now) = (LimitTable::<u64>::new(100), Instant::now());
        table.window(0, now, Duration::from_secs(5_000));
        for client in 1..1_000 {
            table.window(client, now, Duration::from_secs(client));
            assert!(table.entries.len() <= 100);
        }
        assert_eq!([0, 1, 910, 999].map(|client| table.get(&client, now).is_some()), [true, false, true, true]);
    }

    #[test]
    fn expired_entries_go_long_before_the_table_is_full() {
        let (mut table, begin) = (LimitTable::<u64>::new(usize::MAX), Instant::now());
        for client in 0..10_000 {
            table.window(client, begin + Duration::from_secs(client), Duration::from_secs(10));
        }
        assert!(table.entries.len() <= MIN_SWEEP);
    }
}
