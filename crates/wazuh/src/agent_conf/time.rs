//! Durations, intervals, days and times of day.

const DAYS: [&str; 7] = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];

/// Returns whether the value is a duration: digits, then nothing or a unit. Text after the first letter has no effect.
pub(crate) fn is_duration(value: &str) -> bool {
    let unit = value.trim_start_matches(|character: char| character.is_ascii_digit());
    unit.is_empty() || (unit.len() < value.len() && unit.starts_with(['s', 'm', 'h', 'd', 'w']))
}

/// Returns whether the value is an interval above zero with one of these units, or without one.
///
/// As in C, a number with a leading `0` is octal and one with `0x` is hexadecimal: `08m` is zero.
pub(crate) fn is_interval(value: &str, units: &str) -> bool {
    interval(value).is_some_and(|(_, unit)| unit.is_none_or(|unit| units.contains(unit)))
}

/// Returns whether the value is an interval of at most one day.
pub(crate) fn is_up_to_a_day(value: &str) -> bool {
    interval(value).is_some_and(|(number, unit)| match unit {
        None | Some('s') => number <= 86_400,
        Some('m') => number <= 1_440,
        Some('h') => number <= 24,
        Some('d') => number == 1,
        Some(_) => false,
    })
}

/// Returns the number of an interval, which is above zero, and the letter after it.
fn interval(value: &str) -> Option<(u64, Option<char>)> {
    let hexadecimal = value.strip_prefix("0x").or_else(|| value.strip_prefix("0X"));
    let (number, base) = match hexadecimal {
        Some(number) => (number, 16),
        None if value.starts_with('0') => (value, 8),
        None => (value, 10),
    };
    let unit = number.trim_start_matches(|character: char| character.is_digit(base));
    let digits = &number[..number.len() - unit.len()];
    if digits.bytes().all(|digit| digit == b'0') {
        return None;
    }
    Some((u64::from_str_radix(digits, base).unwrap_or(u64::MAX), unit.chars().next()))
}

/// Returns whether the value is an English day, long or short, in any case.
pub(crate) fn is_day(value: &str) -> bool {
    DAYS.iter().any(|day| day.eq_ignore_ascii_case(value) || day[..3].eq_ignore_ascii_case(value))
}

/// Returns whether the value is a list of days, with commas or spaces between them.
pub(crate) fn is_day_list(value: &str) -> bool {
    let mut days = value.split([',', ' ']).filter(|day| !day.is_empty()).peekable();
    let group = |day: &str| ["weekdays", "weekends"].iter().any(|group| group.eq_ignore_ascii_case(day));
    days.peek().is_some() && days.all(|day| is_day(day) || group(day))
}

/// Returns whether the value is a time of day with 24 hours, for example `9:05`.
pub(crate) fn is_time(value: &str) -> bool {
    value.split_once(':').is_some_and(|(hour, minute)| is_below(hour, 24) && is_below(minute, 60))
}

/// Returns whether the value is a time of day in one of the forms of `syscheck`: `21:00`, `21`, `9pm`, `9:30 pm`.
pub(crate) fn is_scan_time(value: &str) -> bool {
    let lower = value.to_ascii_lowercase();
    let (time, hours) = match lower.strip_suffix("am").or_else(|| lower.strip_suffix("pm")) {
        Some(time) => (time.trim_end(), 13),
        None => (lower.as_str(), 24),
    };
    let (hour, minute) = time.split_once(':').unwrap_or((time, "0"));
    is_below(hour, hours) && is_below(minute, 60)
}

fn is_below(digits: &str, limit: u8) -> bool {
    digits.len() <= 2 && digits.bytes().all(|byte| byte.is_ascii_digit()) && digits.parse().is_ok_and(|n: u8| n < limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(accepts: fn(&str) -> bool, right: &[&str], wrong: &[&str]) {
        right.iter().for_each(|value| assert!(accepts(value), "{value}"));
        wrong.iter().for_each(|value| assert!(!accepts(value), "{value}"));
    }

    #[test]
    fn durations_and_intervals_differ() {
        check(is_duration, &["", "0", "300", "5m", "1day", "08m"], &["1 d", "1.5h", "-1", "5x", "m", "1H"]);
        check(
            |value| is_interval(value, "smhdw"),
            &["1", "5m", "1day", "010m", "0x10s", "2w"],
            &["", "0", "08m", "0m", "1H", "daily", "-5", "1 d", "1.5h", "0x", "1M"],
        );
        assert!(is_interval("1M", "smhdwM"));
        check(is_up_to_a_day, &["1d", "24h", "86400", "5m"], &["2d", "25h", "1w", "0", "99999999999999999999999s"]);
    }

    #[test]
    fn weekdays_and_times_use_english_formats() {
        check(is_day, &["monday", "MON", "Sat"], &["montag", "mo", "", "!monday"]);
        check(is_day_list, &["monday, Tue", "weekdays", "sat sun"], &["!monday", "", ",", "monday;tuesday"]);
        check(is_time, &["21:00", "9:5"], &["9pm", "24:00", "21", "9:60", "", ":", "123:00"]);
        check(is_scan_time, &["21:00", "21", "9pm", "9:30 pm", "9AM"], &["", "25", "13pm", "noon", "pm", "é"]);
    }
}
