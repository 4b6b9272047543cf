//! Linearizability check for one register.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::consistency::write_outcomes::WriteOutcome;

/// History of one register: an object that clients replace and read.
///
/// Each write has a unique value, so a read identifies its write, and the check does not have to try all orders. For
/// each value, the check needs two points in time: the first end and the last start of an operation on the value.
///
/// If the last start is later than the first end, the register had the value during the whole time between them.
/// Otherwise it had the value at some point between them. The history is linearizable if and only if no two values of
/// the first kind overlap, and each value of the second kind has a free point in time (P. Gibbons and E. Korach,
/// Testing Shared Memories, 1997).
#[derive(Debug, Default)]
pub(crate) struct Register {
    writes: BTreeMap<String, Write>,
    reads: Vec<Read>,
}

#[derive(Clone, Copy, Debug)]
struct Write {
    began: Instant,
    /// `None` if the outcome is unknown: the write may still be applied at any time.
    ended: Option<Instant>,
}

#[derive(Debug)]
struct Read {
    value: String,
    began: Instant,
    ended: Instant,
}

/// First end and last start of a value, the earlier first. The later one is `None` if no operation on the value has
/// ended.
type Interval<'a> = (Instant, Option<Instant>, &'a str);

impl Register {
    /// Records the outcome of a write that ended at `ended`.
    ///
    /// # Panics
    /// If the value was written before.
    pub(crate) fn wrote(&mut self, value: &str, began: Instant, ended: Instant, outcome: WriteOutcome) {
        let ended = match outcome {
            WriteOutcome::Acknowledged => Some(ended),
            WriteOutcome::Unknown => None,
            WriteOutcome::NotApplied => return, // no client may read this value
        };
        let before = self.writes.insert(value.to_owned(), Write { began, ended });
        assert!(before.is_none(), "{value} was written twice");
    }

    /// Records the result of a read.
    pub(crate) fn read(&mut self, value: &str, began: Instant, ended: Instant) {
        self.reads.push(Read { value: value.to_owned(), began, ended });
    }

    /// Returns the number of recorded operations.
    pub(crate) fn len(&self) -> usize {
        self.writes.len() + self.reads.len()
    }

    /// Checks that the history is linearizable.
    ///
    /// # Errors
    /// Names the values that contradict each other.
    pub(crate) fn check(&self) -> Result<(), String> {
        // First end and last start of the operations on each value.
        let instants = self.writes.iter().map(|(value, write)| (value.as_str(), (write.ended, write.began)));
        let mut instants: BTreeMap<&str, (Option<Instant>, Instant)> = instants.collect();
        for read in &self.reads {
            let Some((ended, began)) = instants.get_mut(read.value.as_str()) else {
                return Err(format!("{:?} was read, but its write was refused or never requested", read.value));
            };
            if read.ended < self.writes[&read.value].began {
                return Err(format!("{:?} was read before it was written", read.value));
            }
            *ended = Some(ended.map_or(read.ended, |ended| ended.min(read.ended)));
            *began = read.began.max(*began);
        }
        let (mut stood, mut passed) = (Vec::<Interval<'_>>::new(), Vec::<Interval<'_>>::new());
        for (value, (ended, began)) in instants {
            match ended {
                Some(ended) if ended < began => stood.push((ended, Some(began), value)),
                _ => passed.push((began, ended, value)),
            }
        }
        stood.sort_unstable();
        if let Some(pair) = stood.windows(2).find(|pair| Some(pair[1].0) < pair[0].1) {
            return Err(format!(
                "{:?} and {:?} overlap: one of them was read before and after the other",
                pair[0].2, pair[1].2
            ));
        }
        for (began, ended, value) in passed {
            let before = stood.partition_point(|other| other.0 < began);
            let around = before.checked_sub(1).map(|last| stood[last]);
            if let Some((_, until, other)) = around.filter(|(_, until, _)| ended.is_some() && ended < *until) {
                return Err(format!(
                    "no point in time for {value:?}: the value was {other:?} before and after it, until {until:?}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// A write or read of a value, with its start and end. A write with an unknown outcome has no end.
    #[derive(Clone, Copy, Debug)]
    struct Operation {
        is_write: bool,
        value: u8,
        began: u64,
        ended: Option<u64>,
    }

    fn write(value: u8, began: u64, ended: impl Into<Option<u64>>) -> Operation {
        Operation { is_write: true, value, began, ended: ended.into() }
    }

    fn read(value: u8, began: u64, ended: u64) -> Operation {
        Operation { is_write: false, value, began, ended: Some(ended) }
    }

    fn check(operations: &[Operation]) -> Result<(), String> {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut register = Register::default();
        for Operation { is_write, value, began, ended } in operations {
            let (value, outcome) =
                (value.to_string(), if ended.is_some() { WriteOutcome::Acknowledged } else { WriteOutcome::Unknown });
            match (is_write, ended.unwrap_or(*began)) {
                (true, ended) => register.wrote(&value, at(*began), at(ended), outcome),
                (false, ended) => register.read(&value, at(*began), at(ended)),
            }
        }
        register.check()
    }

    /// Tries all orders.
    fn has_an_order(left: &[Operation], stands: Option<u8>) -> bool {
        let is_next = |next: &Operation| !left.iter().any(|other| other.ended.is_some_and(|ended| ended < next.began));
        left.is_empty()
            || left.iter().enumerate().filter(|(_, next)| is_next(next)).any(|(place, next)| {
                let rest = [&left[..place], &left[place + 1..]].concat();
                (next.is_write || stands == Some(next.value)) && has_an_order(&rest, Some(next.value))
            })
    }

    #[test]
    fn stale_read_is_detected() {
        let stale = check(&[write(1, 0, 1), write(2, 2, 3), read(1, 4, 5)]);
        assert!(stale.as_ref().is_err_and(|wrong| wrong.contains("no point in time")), "{stale:?}");
        let back = check(&[write(1, 0, 1), write(2, 2, 9), read(2, 3, 4), read(1, 5, 6), read(2, 7, 8)]);
        assert!(back.is_err(), "{back:?}");
    }

    #[test]
    fn read_of_a_failed_or_future_write_is_detected() {
        let mut register = Register::default();
        let now = Instant::now();
        register.wrote("failed", now, now, WriteOutcome::NotApplied);
        register.read("failed", now, now);
        assert!(register.check().is_err());
        assert!(check(&[read(1, 0, 1), write(1, 2, 3)]).is_err());
    }

    #[test]
    fn unknown_write_may_apply_at_any_time_or_never() {
        assert_eq!(check(&[write(1, 0, 1), write(2, 2, None), read(1, 4, 5), read(2, 6, 7), read(2, 8, 9)]), Ok(()));
        assert_eq!(check(&[write(1, 0, 1), write(2, 2, None), read(1, 4, 5)]), Ok(()));
        assert!(check(&[write(1, 0, 1), write(2, 2, None), read(2, 4, 5), read(1, 6, 7)]).is_err());
    }

    #[test]
    fn checker_agrees_with_exhaustive_search() {
        let mut random = StdRng::seed_from_u64(1);
        let mut verdicts = [0, 0];
        for _ in 0..30_000 {
            let values = random.random_range(1..=3);
            let mut operations = Vec::new();
            for number in 0..random.random_range(values..=6) {
                let (began, took) = (random.random_range(0..12), random.random_range(0..6));
                operations.push(match number < values {
                    true => write(number, began, random.random_bool(0.8).then_some(began + took)),
                    false => read(random.random_range(0..values), began, began + took),
                });
            }
            let (verdict, truth) = (check(&operations), has_an_order(&operations, None));
            assert_eq!(verdict.is_ok(), truth, "{verdict:?}: {operations:?}");
            verdicts[usize::from(truth)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count > 5_000), "{verdicts:?}");
    }
}
