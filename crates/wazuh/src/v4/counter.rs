//! Message counters of a sender (`docs/internals/agent-protocol.md`, section 3.7).
//!
//! With default settings, agents accept a counter that goes back or repeats.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Highest value of `LOCAL`. After it, `LOCAL` restarts at 1 and `GLOBAL` increases by 1.
const LOCAL_WRAP: u64 = 9_997;

/// Factor of `GLOBAL` in a sequence number. Senders skip three values of `LOCAL`: 9998, 9999 and 0.
const GLOBAL_FACTOR: u64 = 10_000;

/// Highest value of `GLOBAL`, which has ten digits.
const MAX_GLOBAL: u64 = 9_999_999_999;

/// Counters that precede the payload of every message.
///
/// The order is the one that a replay check uses: first `global`, then `local`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Numbering {
    /// Upper part of the counter, with ten digits.
    pub global: u64,
    /// Lower part of the counter, with four digits. Senders that count use 1 to 9997.
    pub local: u16,
    /// Random number, with five digits in the message. The receiver ignores it.
    pub noise: u16,
}

/// Sequence number of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SequenceNumber(u64);

impl Numbering {
    /// Returns the sequence number of the message.
    pub fn sequence(self) -> SequenceNumber {
        SequenceNumber(self.global * GLOBAL_FACTOR + u64::from(self.local))
    }
}

impl SequenceNumber {
    /// Returns the number. It usually increases by one for each message.
    pub fn get(self) -> u64 {
        self.0
    }

    /// Returns the number that the sender had `messages` earlier, or `None` if it has not sent that many.
    pub fn before(self, messages: u64) -> Option<Self> {
        self.count().checked_sub(messages).map(Self::of_count)
    }

    /// Returns the number of messages from 0:1 up to this one.
    fn count(self) -> u64 {
        self.0 / GLOBAL_FACTOR * LOCAL_WRAP + self.0 % GLOBAL_FACTOR
    }

    fn of_count(count: u64) -> Self {
        let global = count.saturating_sub(1) / LOCAL_WRAP;
        Self(global * GLOBAL_FACTOR + (count - global * LOCAL_WRAP))
    }
}

/// Counter of one sending process. It grows with each message and never repeats a pair.
///
/// The counter of a manager starts at the cluster time, with Unix seconds as `GLOBAL`. Therefore it grows across
/// restarts and nodes without being stored. This needs a common clock for all nodes, and fewer than 9997 messages per
/// second on average. Receivers do not check the counter by default.
#[derive(Debug)]
pub struct SenderCounter {
    /// Number of the next message, counted from 0:1.
    position: AtomicU64,
}

impl SenderCounter {
    /// Creates a counter whose first message has the number `first_global`:1.
    pub fn starting_at(first_global: u64) -> Self {
        Self { position: AtomicU64::new(first_global.min(MAX_GLOBAL) * LOCAL_WRAP) }
    }

    /// Creates a counter that starts at a time since the Unix epoch.
    pub fn at_time(now: Duration) -> Self {
        Self { position: AtomicU64::new(position(now)) }
    }

    /// Moves the counter forward to a time since the Unix epoch. A counter that is ahead does not change.
    pub fn catch_up(&self, now: Duration) {
        self.position.fetch_max(position(now), Ordering::Relaxed);
    }

    /// Returns the numbers of the next message.
    pub fn next(&self) -> Numbering {
        // `Relaxed` is enough, because the numbers only have to be unique.
        let position = self.position.fetch_add(1, Ordering::Relaxed);
        Numbering {
            global: (position / LOCAL_WRAP).min(MAX_GLOBAL),
            local: (position % LOCAL_WRAP + 1) as u16,
            noise: rand::random(),
        }
    }
}

/// Converts a time to a position. `GLOBAL` counts seconds, so `LOCAL` counts about 0.1 ms.
fn position(now: Duration) -> u64 {
    let (seconds, nanos) = (now.as_secs().min(MAX_GLOBAL), u64::from(now.subsec_nanos()));
    seconds * LOCAL_WRAP + nanos * LOCAL_WRAP / 1_000_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_counter_carries_into_global_after_9997() {
        let counter = SenderCounter::starting_at(1_700_000_000);
        let all: Vec<(u64, u16)> = (0..20_000).map(|_| counter.next()).map(|n| (n.global, n.local)).collect();
        assert_eq!(all[0], (1_700_000_000, 1));
        assert_eq!(all[9_996], (1_700_000_000, 9_997));
        assert_eq!(all[9_997], (1_700_000_001, 1));
        assert!(all.is_sorted_by(|a, b| a < b), "each pair is greater than the previous one");
    }

    #[test]
    fn distance_counts_the_messages_between_two_numbers() {
        let counter = SenderCounter::starting_at(0);
        let first = counter.next().sequence();
        for messages in 1..30_000 {
            let later = counter.next().sequence();
            assert_eq!(later.before(messages), Some(first));
            assert_eq!(later.before(messages + 2), None);
        }
    }

    #[test]
    fn earlier_sender_catches_up_with_a_later_one() {
        let at = |millis: u64| Duration::from_millis(1_700_000_000_000 + millis);
        let (earlier, later) = (SenderCounter::at_time(at(0)), SenderCounter::at_time(at(90_000)));
        let before = (0..50).map(|_| later.next()).last().unwrap();
        assert!(earlier.next() < before);
        earlier.catch_up(at(90_006));
        let next = earlier.next();
        assert!((next.global, next.local) > (before.global, before.local), "{before:?}, {next:?}");
        assert_eq!(next.global, 1_700_000_090);
        earlier.catch_up(at(0));
        assert!(earlier.next() > next, "the counter never decreases");
    }

    #[test]
    fn senders_on_many_threads_never_share_a_pair() {
        let counter = SenderCounter::starting_at(0);
        let mut all = std::thread::scope(|scope| {
            let threads: Vec<_> =
                (0..4).map(|_| scope.spawn(|| (0..3_000).map(|_| counter.next()).collect::<Vec<_>>())).collect();
            threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect::<Vec<_>>()
        });
        all.sort();
        all.dedup_by_key(|numbers| (numbers.global, numbers.local));
        assert_eq!(all.len(), 12_000);
    }
}
