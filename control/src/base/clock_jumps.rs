//! Periods that the cluster clock has skipped.

use minicbor::{Decode, Encode};

use crate::base::{Millis, Shared, Timestamp};

/// Longest time between two entries that is no jump. A running cluster renews its leases every few seconds.
const THRESHOLD: Millis = Millis::from_secs(3_600);

/// Largest number of stored jumps.
const LIMIT: usize = 64;

/// The latest jumps of the cluster clock, the oldest first, each with its start and its end.
///
/// The log cannot distinguish an outage from wrong clocks on most nodes. So neither counts for the age at which something
/// is deleted. Credentials and deadlines still expire by the clock.
#[derive(Clone, Debug, Default, Encode, Decode)]
#[cbor(transparent)]
pub struct ClockJumps(#[n(0)] Shared<Vec<(Timestamp, Timestamp)>>);

impl ClockJumps {
    /// Stores the step of the clock between two entries, if it is a jump.
    pub(crate) fn note(&mut self, from: Timestamp, to: Timestamp) {
        if to.since(from) > THRESHOLD {
            let jumps = self.0.make_mut();
            if jumps.len() >= LIMIT {
                jumps.remove(0);
            }
            jumps.push((from, to));
        }
    }

    /// Returns a past time, moved forward by all that the clock has skipped since then. An age counts from the result.
    pub(crate) fn shifted(&self, time: Timestamp) -> Timestamp {
        let later = self.0.iter().rev().take_while(|(_, to)| *to > time);
        later.fold(time, |shifted, (from, to)| shifted.plus(to.since(time.max(*from))))
    }

    /// Returns the value for a snapshot. It is `None` if the clock has never jumped.
    pub(crate) fn record(&self) -> Option<Self> {
        (!self.0.is_empty()).then(|| self.clone())
    }

    /// Removes what is after `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        self.0.make_mut().retain_mut(|(from, to)| {
            *to = now.min(*to);
            from < to
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_jumps_shift_a_time() {
        let hour = |hour: u64| Timestamp::from_secs(hour * 3_600);
        let mut jumps = ClockJumps::default();
        for (from, to) in [(10, 20), (20, 21), (30, 35)] {
            jumps.note(hour(from), hour(to));
        }
        assert_eq!([5, 15, 20, 35].map(|at| jumps.shifted(hour(at))), [20, 25, 25, 35].map(hour));
        jumps.rewind(hour(12));
        assert_eq!(jumps.shifted(hour(5)), hour(7));
    }
}
