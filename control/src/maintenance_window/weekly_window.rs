//! One window, and its text.

use std::fmt;
use std::str::FromStr;

use minicbor::{Decode, Encode};

use crate::base::levels;

const DAY_NAMES: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

const EVERY_DAY: u8 = 0b111_1111;

/// Minutes of a day on the wall clock.
const DAY: u16 = 24 * 60;

/// Largest length of the text of a window, in bytes.
const TEXT_LIMIT: usize = 100;

/// A time on the wall clock that recurs on some days of the week, such as `Mon-Fri 22:00-02:00`. The days are those of
/// its start. It includes its start, and not its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct WeeklyWindow {
    /// One bit for each day. The lowest one is Monday.
    #[n(0)]
    days: u8,
    /// Minutes after midnight.
    #[n(1)]
    start: u16,
    /// Length on the wall clock, at most a day.
    #[n(2)]
    minutes: u16,
}
levels! { struct WeeklyWindow { V0_3: days, start, minutes } }

/// Reason why a text is not a window.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidWindow {
    /// The text is empty or too long.
    #[error("a window has 1 to 100 bytes, such as 'Mon-Fri 22:00-02:00'")]
    Length,
    /// This word is not a day.
    #[error("'{0}' is not a day: write Mon to Sun, a range such as Mon-Fri, a list such as Sat,Sun, or daily")]
    Day(String),
    /// The text has one time, or more than two.
    #[error("a window is its days, then one start and one end, such as 'Mon-Fri 22:00-02:00'")]
    Range,
    /// This word is not a time of day.
    #[error("'{0}' is not a time such as 22:00 or 10pm: a window across midnight is written as 'Sat 22:00-04:00'")]
    Time(String),
    /// The end is more than a day after the start. These windows cover the same time.
    #[error("a window lasts at most 24 hours: write this one as {0}")]
    TooLong(String),
    /// Only one of the times has `am` or `pm`.
    #[error("write am or pm after both times, or after none")]
    HalfOfDay,
}

impl WeeklyWindow {
    pub(super) fn is_valid(self) -> bool {
        (1..=EVERY_DAY).contains(&self.days) && self.start < DAY && (1..=DAY).contains(&self.minutes)
    }

    /// Returns the start and the end in minutes after the midnight of a day, if the window starts on it. Monday is 0.
    pub(super) fn on(self, weekday: usize) -> Option<(u32, u32)> {
        self.starts_on(weekday).then(|| (u32::from(self.start), self.end()))
    }

    fn starts_on(self, weekday: usize) -> bool {
        weekday < DAY_NAMES.len() && self.days & (1 << weekday) != 0
    }

    fn end(self) -> u32 {
        u32::from(self.start) + u32::from(self.minutes)
    }

    /// Returns the window from a day and time to the next occurrence of another day and time.
    fn between((first, start): (usize, u16), (last, end): (usize, u16)) -> Result<Self, InvalidWindow> {
        let midnights = match (last + 7 - first) % 7 {
            0 if end <= start => 7,
            later => later,
        };
        let minutes = midnights as u16 * DAY + end - start;
        if minutes <= DAY {
            return Ok(Self { days: 1 << first, start, minutes });
        }
        let whole_days = (1..midnights).fold(0_u8, |days, later| days | (1 << ((first + later) % 7)));
        let parts = [
            Self { days: 1 << first, start, minutes: DAY - start },
            Self { days: whole_days, start: 0, minutes: DAY },
            Self { days: 1 << last, start: 0, minutes: end },
        ];
        let texts: Vec<_> = parts.iter().filter(|part| part.is_valid()).map(|part| format!("'{part}'")).collect();
        Err(InvalidWindow::TooLong(texts.join(" ")))
    }
}

/// Accepts English days in any case and abbreviation, and times with 24 or 12 hours. Without days, the window is daily.
/// Without times, it lasts the whole day. An end that is not after the start is on the next day. After a single day,
/// the end may name its day too.
impl FromStr for WeeklyWindow {
    type Err = InvalidWindow;

    fn from_str(text: &str) -> Result<Self, InvalidWindow> {
        if text.trim().is_empty() || text.len() > TEXT_LIMIT {
            return Err(InvalidWindow::Length);
        }
        let text = text.to_lowercase().replace(['\u{2013}', '\u{2014}'], "-").replace(" to ", "-").replace("..", "-");
        let text = text.split('-').map(str::trim).collect::<Vec<_>>().join("-");
        let (days, times) = split_at_time(&text);
        let days = parse_days(days)?;
        if times.is_empty() {
            return Ok(Self { days, start: 0, minutes: DAY });
        }
        let (start, end) = times.split_once('-').filter(|(_, end)| !end.contains('-')).ok_or(InvalidWindow::Range)?;
        let (end_day, end_time) = split_at_time(end);
        if let Some(last) = day(end_day.trim_end_matches([' ', ':', ','])) {
            if !days.is_power_of_two() || end_time.is_empty() {
                return Err(InvalidWindow::Range);
            }
            let (start, end) = parse_times(start, end_time)?;
            return Self::between((days.trailing_zeros() as usize, start), (last, end));
        }
        let (start, end) = parse_times(start, end)?;
        Ok(Self { days, start, minutes: if end > start { end - start } else { end + DAY - start } })
    }
}

/// Splits a text before its first digit.
fn split_at_time(text: &str) -> (&str, &str) {
    text.split_at(text.find(|letter: char| letter.is_ascii_digit()).unwrap_or(text.len()))
}

fn parse_days(text: &str) -> Result<u8, InvalidWindow> {
    let words = text.split(|letter: char| letter.is_whitespace() || ",/:&".contains(letter));
    let mut days = 0_u8;
    for word in words.filter(|word| !["", "and", "every"].contains(word)) {
        days |= match word {
            "daily" | "day" | "everyday" | "*" => EVERY_DAY,
            "weekday" | "weekdays" => 0b001_1111,
            "weekend" | "weekends" => 0b110_0000,
            _ => {
                let (first, last) = word.split_once('-').unwrap_or((word, word));
                let (first, last) = day(first).zip(day(last)).ok_or_else(|| InvalidWindow::Day(word.to_owned()))?;
                (0..=(last + 7 - first) % 7).fold(0_u8, |days, later| days | (1 << ((first + later) % 7)))
            }
        };
    }
    match days {
        0 if text.trim().is_empty() => Ok(EVERY_DAY),
        0 => Err(InvalidWindow::Day(text.trim().to_owned())),
        days => Ok(days),
    }
}

/// Returns the day that a name, its plural or its first letters mean. Monday is 0.
fn day(word: &str) -> Option<usize> {
    let word = word.trim_end_matches('.');
    let word = word.strip_suffix('s').filter(|singular| singular.ends_with("day")).unwrap_or(word);
    DAY_NAMES.iter().position(|name| word.len() >= 2 && name.to_lowercase().starts_with(word))
}

/// Returns the start and the end, in minutes after midnight.
fn parse_times(start: &str, end: &str) -> Result<(u16, u16), InvalidWindow> {
    let wrong = |text: &str| InvalidWindow::Time(text.to_owned());
    let first = time(start).filter(|minutes| *minutes < DAY).ok_or_else(|| wrong(start))?;
    let last = time(end).ok_or_else(|| wrong(end))?;
    // People mean 13:00 in `1-5pm`, and 09:00 in `9-5pm`.
    if start.ends_with('m') == end.ends_with('m') { Ok((first, last)) } else { Err(InvalidWindow::HalfOfDay) }
}

/// Parses `22:00`, `22.00`, `2200`, `22` or `10pm`, up to `24:00`.
fn time(text: &str) -> Option<u16> {
    let halves = [("am", 0_u16), ("pm", 12)];
    let half = halves.into_iter().find_map(|(suffix, hours)| Some((text.strip_suffix(suffix)?.trim_end(), hours)));
    let digits = half.map_or(text, |(digits, _)| digits);
    let (hour, minute) = match digits.split_once([':', '.']) {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    let number = |text: &str| {
        let is_number = text.len() <= 2 && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse::<u16>().ok().filter(|_| is_number)
    };
    let (hour, minute) = (number(hour)?, number(minute).filter(|value| minute.len() == 2 && *value < 60)?);
    let hour = match half {
        Some((_, hours)) if (1..=12).contains(&hour) => hour % 12 + hours,
        Some(_) => return None,
        None => hour,
    };
    Some(hour * 60 + minute).filter(|minutes| *minutes <= DAY)
}

/// Audit records contain this text, so never alter it.
impl fmt::Display for WeeklyWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let days: Vec<usize> = (0..DAY_NAMES.len()).filter(|day| self.starts_on(*day)).collect();
        let name = |day: &usize| &DAY_NAMES[*day][..3];
        let runs = days.chunk_by(|day, next| day + 1 == *next).map(|run| match run {
            [_, _, _, _, _, _, _] => "daily".to_owned(),
            [first, _, .., last] => format!("{}-{}", name(first), name(last)),
            few => few.iter().map(name).collect::<Vec<_>>().join(","),
        });
        let (start, day) = (self.start, u32::from(DAY));
        let end = if self.end() > day { self.end() - day } else { self.end() };
        let days = runs.collect::<Vec<_>>().join(",");
        write!(f, "{days} {:02}:{:02}-{:02}:{:02}", start / 60, start % 60, end / 60, end % 60)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn usual_spellings_have_one_canonical_text() {
        for (written, canonical) in [
            ("Mon-Fri 22:00-02:00", "Mon-Fri 22:00-02:00"),
            ("sat,sun 00:00-24:00", "Sat,Sun 00:00-24:00"),
            ("  MONDAY to friday:  9:30 \u{2013} 17 ", "Mon-Fri 09:30-17:00"),
            ("Fri-Mon 2200-0000", "Mon,Fri-Sun 22:00-24:00"),
            ("Tues, Thurs. and Sundays 10pm-2:30 am", "Tue,Thu,Sun 22:00-02:30"),
            ("every day 12am-12pm", "daily 00:00-12:00"),
            ("Mo..Su 1-2", "daily 01:00-02:00"),
            ("01.15-01.15", "daily 01:15-01:15"),
            ("Sat 22:00 - Sun 04:00", "Sat 22:00-04:00"),
            ("sun:23:00-mon:01:30", "Sun 23:00-01:30"),
            ("tue:03:00-tue:03:30", "Tue 03:00-03:30"),
            ("Saturday 10pm to Sunday 10pm", "Sat 22:00-22:00"),
            ("weekends", "Sat,Sun 00:00-24:00"),
            ("weekdays 0-0", "Mon-Fri 00:00-24:00"),
        ] {
            assert_eq!(written.parse::<WeeklyWindow>().map(|window| window.to_string()), Ok(canonical.to_owned()));
        }
    }

    #[test]
    fn error_names_the_wrong_part() {
        let (day, time) = (|word: &str| InvalidWindow::Day(word.into()), |word: &str| InvalidWindow::Time(word.into()));
        let long = |parts: &str| InvalidWindow::TooLong(parts.into());
        for (written, error) in [
            (" ", InvalidWindow::Length),
            ("Mon,".repeat(26).as_str(), InvalidWindow::Length),
            ("Mon-Fry 1-2", day("mon-fry")),
            ("S 1-2", day("s")),
            ("Mon- 1-2", day("mon-")),
            (",", day(",")),
            ("Mon 22:00", InvalidWindow::Range),
            ("Mon 1-2,4-5", InvalidWindow::Range),
            ("Mon 24:00-02:00", time("24:00")),
            ("Mon 22:00-24:01", time("24:01")),
            ("Mon 22:60-23", time("22:60")),
            ("Mon 22:5-23", time("22:5")),
            ("Mon 13pm-2am", time("13pm")),
            ("Fri 22:00-Mon 06:00", long("'Fri 22:00-24:00' 'Sat,Sun 00:00-24:00' 'Mon 00:00-06:00'")),
            ("Sat 01:00-Sun 04:00", long("'Sat 01:00-24:00' 'Sun 00:00-04:00'")),
            ("Mon 22:00-Mon 00:00", long("'Mon 22:00-24:00' 'Tue-Sun 00:00-24:00'")),
            ("Mon-Fri 22:00-Sat 02:00", InvalidWindow::Range),
            ("Sat 22:00-Sun", InvalidWindow::Range),
            ("Mon 1-5pm", InvalidWindow::HalfOfDay),
        ] {
            assert_eq!(written.parse::<WeeklyWindow>(), Err(error), "{written}");
        }
    }

    proptest! {
        #[test]
        fn text_of_a_window_parses_to_itself(days in 1..=EVERY_DAY, start in 0..DAY, minutes in 1..=DAY) {
            let window = WeeklyWindow { days, start, minutes };
            prop_assert_eq!(window.to_string().parse::<WeeklyWindow>(), Ok(window));
        }

        #[test]
        fn any_text_is_a_valid_window_or_an_error(text in "(mon|Su|[0-9]{1,4}|[-:,. ]|pm|\u{e4}|\u{130}){0,9}") {
            prop_assert!(text.parse::<WeeklyWindow>().ok().is_none_or(WeeklyWindow::is_valid));
        }
    }
}
