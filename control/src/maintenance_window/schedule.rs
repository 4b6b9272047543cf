//! The windows of a group, and the times at which they are open.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::{Timestamp, levels};
use crate::maintenance_window::{LOOK_AHEAD, WeeklyWindow, ZoneOffsets};

const MINUTE: i128 = 60_000;

const DAY: i128 = 24 * 60 * MINUTE;

/// Weekly windows in a time zone.
///
/// A schedule is open while the wall clock of the zone shows a time in one of its windows. So an hour that the clock
/// skips is never open, and an hour that it repeats is open both times.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Schedule {
    /// Time zone of the windows.
    #[n(0)]
    pub zone: ZoneOffsets,
    /// The windows. They may overlap.
    #[n(1)]
    pub windows: Vec<WeeklyWindow>,
}
levels! { struct Schedule { V0_3: zone, windows } }

/// A period in which windows are open without a break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenSpan {
    /// First open instant.
    pub start: Timestamp,
    /// First instant after the period.
    pub end: Timestamp,
}

impl Schedule {
    /// Largest number of windows.
    pub const WINDOWS_LIMIT: usize = 32;

    /// Returns a schedule whose windows are sorted and have no duplicates.
    pub fn new(zone: ZoneOffsets, mut windows: Vec<WeeklyWindow>) -> Self {
        windows.sort_unstable();
        windows.dedup();
        Self { zone, windows }
    }

    /// Checks whether both have the same windows and name the same zone. Their offsets may differ, because they depend
    /// on the time of the change.
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.zone.name == other.zone.name && self.windows == other.windows
    }

    pub(super) fn is_valid(&self) -> bool {
        (1..=Self::WINDOWS_LIMIT).contains(&self.windows.len())
            && self.windows.iter().all(|window| window.is_valid())
            && self.zone.is_valid()
    }

    /// Returns when the present or next open period starts and ends. It has no start if it is open at `now`, and no end
    /// if it never closes.
    pub fn next_opening(&self, now: Timestamp) -> Option<(Option<Timestamp>, Option<Timestamp>)> {
        let span = *self.open_spans(now).first()?;
        Some((Some(span.start).filter(|start| *start > now), Some(span.end).filter(|end| *end < now.plus(LOOK_AHEAD))))
    }

    /// Returns the open periods of the 30 days after `from`, in order. They do not touch each other.
    pub(super) fn open_spans(&self, from: Timestamp) -> Vec<OpenSpan> {
        let mut spans = Vec::new();
        for (start, end, offset) in self.zone.periods(from, from.plus(LOOK_AHEAD)) {
            let offset = i128::from(offset) * 1_000;
            let (first, last) = (i128::from(start.as_millis()), i128::from(end.as_millis()));
            // A window of the day before may still be open.
            for day in (first + offset).div_euclid(DAY) - 1..=(last + offset).div_euclid(DAY) {
                let weekday = (day + 3).rem_euclid(7) as usize; // 1970-01-01 was a Thursday
                let instant = |minute: u32| {
                    let millis = (day * DAY + i128::from(minute) * MINUTE - offset).max(first).min(last);
                    u64::try_from(millis).map_or(end, Timestamp::from_millis)
                };
                let of_day = self.windows.iter().filter_map(|window| window.on(weekday));
                let of_day = of_day.map(|(opens, closes)| OpenSpan { start: instant(opens), end: instant(closes) });
                spans.extend(of_day.filter(|span| span.start < span.end));
            }
        }
        spans.sort_unstable();
        spans.dedup_by(|next, span| {
            let touches = next.start <= span.end;
            if touches {
                span.end = span.end.max(next.end);
            }
            touches
        });
        spans
    }
}

/// Audit records contain this text, so never alter it.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let windows: Vec<String> = self.windows.iter().map(ToString::to_string).collect();
        write!(f, "{} ({})", windows.join("; "), self.zone.name)
    }
}

#[cfg(test)]
pub(super) mod tests;
