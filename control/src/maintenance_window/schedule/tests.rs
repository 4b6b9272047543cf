use super::*;
use crate::base::ShortText;
use crate::maintenance_window::ZoneTransition;

/// Returns a time of 2027 in UTC.
pub(in crate::maintenance_window) fn utc(month: usize, day: u64, hour: u64, minute: u64) -> Timestamp {
    let days: u64 = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30][..month - 1].iter().sum();
    Timestamp::from_secs(1_798_761_600 + (((days + day - 1) * 24 + hour) * 60 + minute) * 60)
}

fn zone(name: &str, hours: i32, transitions: [(Timestamp, i32); 2]) -> ZoneOffsets {
    let transitions = transitions.map(|(at, hours)| ZoneTransition { at, offset: hours * 3_600 }).to_vec();
    ZoneOffsets { name: ShortText::truncated(name), initial: hours * 3_600, transitions }
}

/// Summer time is from Sunday, March 28, to Sunday, October 31.
pub(in crate::maintenance_window) fn berlin() -> ZoneOffsets {
    zone("Europe/Berlin", 1, [(utc(3, 28, 1, 0), 2), (utc(10, 31, 1, 0), 1)])
}

/// Summer time ends on Sunday, April 4, and starts on Sunday, October 3. In UTC, both are Saturdays.
pub(in crate::maintenance_window) fn sydney() -> ZoneOffsets {
    zone("Australia/Sydney", 11, [(utc(4, 3, 16, 0), 10), (utc(10, 2, 16, 0), 11)])
}

pub(in crate::maintenance_window) fn schedule(zone: ZoneOffsets, windows: &[&str]) -> Schedule {
    Schedule::new(zone, windows.iter().map(|window| window.parse().expect("a window")).collect())
}

fn first_two(zone: ZoneOffsets, windows: &[&str], from: Timestamp) -> Vec<(Timestamp, Timestamp)> {
    schedule(zone, windows).open_spans(from).iter().take(2).map(|span| (span.start, span.end)).collect()
}

#[test]
fn window_crosses_midnight_and_the_end_of_the_week() {
    let monday = utc(1, 4, 0, 0);
    let expected = [(monday, utc(1, 4, 1, 0)), (utc(1, 10, 21, 0), utc(1, 11, 1, 0))];
    assert_eq!(first_two(berlin(), &["Sun 22:00-02:00"], monday), expected);
}

#[test]
fn windows_that_touch_or_overlap_are_one_period() {
    let found = first_two(berlin(), &["Fri 22-6", "Sat,Sun", "Mon 0-6"], utc(1, 6, 0, 0));
    assert_eq!(found[0], (utc(1, 8, 21, 0), utc(1, 11, 5, 0)));
    assert_eq!(schedule(berlin(), &["daily"]).next_opening(utc(3, 20, 0, 0)), Some((None, None)));
}

#[test]
fn window_keeps_its_wall_clock_time_in_summer() {
    let north = [(utc(3, 27, 21, 0), utc(3, 28, 2, 0)), (utc(3, 28, 20, 0), utc(3, 29, 2, 0))];
    assert_eq!(first_two(berlin(), &["daily 22-4"], utc(3, 27, 12, 0)), north, "the first night has 5 hours");
    let south = [(utc(4, 3, 11, 0), utc(4, 3, 18, 0)), (utc(4, 4, 12, 0), utc(4, 4, 18, 0))];
    assert_eq!(first_two(sydney(), &["daily 22-4"], utc(4, 3, 0, 0)), south, "the first night has 7 hours");
}

#[test]
fn skipped_hour_is_never_open() {
    let (north, south) = (utc(3, 27, 0, 0), utc(10, 1, 0, 0));
    assert_eq!(first_two(berlin(), &["Sun 2-3"], north)[0], (utc(4, 4, 0, 0), utc(4, 4, 1, 0)));
    assert_eq!(first_two(berlin(), &["Sun 2:30-4"], north)[0], (utc(3, 28, 1, 0), utc(3, 28, 2, 0)));
    assert_eq!(first_two(berlin(), &["Sun 1-2:30"], north)[0], (utc(3, 28, 0, 0), utc(3, 28, 1, 0)));
    assert_eq!(first_two(sydney(), &["Sun 2-3"], south)[0], (utc(10, 9, 15, 0), utc(10, 9, 16, 0)));
}

#[test]
fn repeated_hour_is_open_both_times() {
    let (north, south) = (utc(10, 30, 0, 0), utc(4, 2, 0, 0));
    assert_eq!(first_two(berlin(), &["Sun 2-3"], north)[0], (utc(10, 31, 0, 0), utc(10, 31, 2, 0)));
    let twice = [(utc(4, 3, 15, 0), utc(4, 3, 15, 30)), (utc(4, 3, 16, 0), utc(4, 3, 16, 30))];
    assert_eq!(first_two(sydney(), &["Sun 2-2:30"], south), twice);
}

#[test]
fn last_offset_stays_after_the_last_transition() {
    let zone = ZoneOffsets { transitions: berlin().transitions[..1].to_vec(), ..berlin() };
    assert_eq!(first_two(zone, &["daily 12-13"], utc(12, 1, 0, 0))[0].0, utc(12, 1, 10, 0));
}

#[test]
fn extreme_times_do_not_overflow() {
    let west = ZoneOffsets { initial: -26 * 3_600, ..berlin() };
    for from in [0, u64::MAX - 1, u64::MAX].map(Timestamp::from_millis) {
        let spans = schedule(west.clone(), &["daily"]).open_spans(from);
        assert!(spans.len() <= 1 && spans.iter().all(|span| span.start == from), "{spans:?}");
    }
}
