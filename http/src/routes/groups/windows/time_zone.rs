//! Reads time zones from the database of the host, or from the copy in the program.

use jiff::tz::{TimeZone, TimeZoneDatabase};
use muster_control::{Millis, ShortText, Timestamp, ZoneOffsets, ZoneTransition};

/// Time for which the log gets the offsets of a zone: 10 years.
const STORED_FOR: Millis = Millis::from_secs(3_653 * 86_400);

/// Time for which stored offsets must agree with the database: 9 years. So they are replaced about once a year.
const CHECKED_FOR: Millis = Millis::from_secs(3_288 * 86_400);

/// Time before now at which the offsets start, because the clock of the proposer may be ahead of the cluster's.
const CLOCK_MARGIN: Millis = Millis::from_secs(86_400);

/// Largest length of a name, in bytes. The longest one in the database has 32.
const NAME_LIMIT: usize = 64;

const EXPECTED: &str = "expected a name of the IANA database, such as Europe/Berlin, America/New_York or UTC";

/// Returns the offsets of a zone from `now` on. The case of its name does not count.
///
/// # Errors
/// Returns a message for the user if there is no such zone.
pub(crate) fn offsets(name: &str, now: Timestamp) -> Result<ZoneOffsets, String> {
    offsets_in(jiff::tz::db(), name, now)
}

fn offsets_in(host: &TimeZoneDatabase, name: &str, now: Timestamp) -> Result<ZoneOffsets, String> {
    let name = name.trim();
    if name.is_empty() || name.len() > NAME_LIMIT {
        return Err(format!("a time zone name must be 1 to {NAME_LIMIT} bytes long: {EXPECTED}"));
    }
    // The program decides which names exist. Files of the host, such as `localtime`, can differ between nodes.
    let bundled = TimeZoneDatabase::bundled().get(name).ok();
    let known = bundled.as_ref().and_then(|zone| Some((zone.iana_name()?, zone)));
    let (name, bundled) = known.ok_or_else(|| unknown(name))?;
    let zone: TimeZone = host.get(name).unwrap_or_else(|_| bundled.clone());
    let from = i64::try_from(now.as_secs().saturating_sub(CLOCK_MARGIN.get() / 1_000)).ok();
    let from = from.and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
    let from = from.ok_or_else(|| "the clock of the node is out of range".to_owned())?;
    let transitions = zone.following(from).map(|transition| ZoneTransition {
        at: Timestamp::from_secs(transition.timestamp().as_second().unsigned_abs()),
        offset: transition.offset().seconds(),
    });
    let transitions = transitions.take_while(|transition| transition.at < now.plus(STORED_FOR));
    Ok(ZoneOffsets {
        name: ShortText::truncated(name),
        initial: zone.to_offset(from).seconds(),
        transitions: transitions.take(ZoneOffsets::TRANSITIONS_LIMIT).collect(),
    })
}

/// Checks whether stored offsets end too soon, or differ from the `fresh` ones because the rules of the zone changed.
pub(crate) fn is_outdated(stored: &ZoneOffsets, fresh: &ZoneOffsets, now: Timestamp) -> bool {
    let until = now.plus(CHECKED_FOR);
    stored.periods(now, until) != fresh.periods(now, until)
}

/// Returns a warning if a zone is not what its name suggests. `name` has the spelling of the database.
pub(crate) fn zone_warning(name: &str) -> Option<String> {
    let hours = name.strip_prefix("Etc/GMT").and_then(|hours| hours.parse::<i32>().ok()).filter(|hours| *hours != 0);
    if let Some(hours) = hours {
        return Some(format!(
            "the time zone {name} is UTC{:+}, not UTC{hours:+}, and has no summer time: to follow the local clock, use \
             the zone of a city, such as Europe/Berlin or America/New_York",
            -hours
        ));
    }
    let (offset, city) = match name {
        "EST" => ("UTC-5", "America/New_York"),
        "MST" => ("UTC-7", "America/Denver"),
        "GMT" => ("UTC", "Europe/London"),
        _ => return None,
    };
    Some(format!(
        "the time zone {name} is {offset} all year, so windows open an hour late in summer time: did you mean {city}?"
    ))
}

fn unknown(name: &str) -> String {
    match nearest(name) {
        Some(nearest) => format!("unknown time zone '{name}': did you mean {nearest}?"),
        None => format!("unknown time zone '{name}': {EXPECTED}"),
    }
}

/// Returns the zone that the user most likely meant: by an abbreviation, by its city, or with a few wrong letters.
fn nearest(typed: &str) -> Option<String> {
    let typed = typed.to_lowercase().replace(' ', "_");
    let by_abbreviation = match typed.as_str() {
        "cest" => Some("Europe/Berlin"),
        "bst" => Some("Europe/London"),
        "et" | "edt" => Some("America/New_York"),
        "ct" | "cdt" => Some("America/Chicago"),
        "mt" | "mdt" => Some("America/Denver"),
        "pt" | "pst" | "pdt" => Some("America/Los_Angeles"),
        "jst" => Some("Asia/Tokyo"),
        "aest" | "aedt" => Some("Australia/Sydney"),
        _ => None,
    };
    if by_abbreviation.is_some() || typed.contains(|letter: char| letter.is_ascii_digit()) {
        // No zone is suggested for an offset: `Etc/GMT+2` is two hours behind UTC.
        return by_abbreviation.map(str::to_owned);
    }
    let city = |name: &str| name.rsplit('/').next().unwrap_or(name).to_owned();
    let (typed_city, database) = (city(&typed), TimeZoneDatabase::bundled());
    let distances = database.available().map(|name| {
        let known = name.as_str().to_lowercase();
        let edits = strsim::osa_distance(&typed_city, &city(&known));
        (edits, strsim::osa_distance(&typed, &known), name.as_str().to_owned())
    });
    distances.filter(|(edits, ..)| *edits <= typed_city.len() / 4).min().map(|(.., name)| name)
}

#[cfg(test)]
mod tests {
    use muster_control::Schedule;

    use super::*;

    fn at(text: &str) -> Timestamp {
        Timestamp::from_secs(text.parse::<jiff::Timestamp>().unwrap().as_second().unsigned_abs())
    }

    #[test]
    fn windows_follow_summer_time_without_files_of_the_host() {
        for (zone, now, opens_at) in [
            ("europe/berlin", "2027-03-20T12:00Z", "2027-03-21T01:30Z"),
            ("Europe/Berlin", "2027-03-27T12:00Z", "2027-03-28T01:00Z"),
            ("Europe/Berlin", "2027-10-30T12:00Z", "2027-10-31T00:30Z"),
            ("Europe/Berlin", "2035-07-06T12:00Z", "2035-07-08T00:30Z"),
            ("Australia/Sydney", "2027-04-03T00:00Z", "2027-04-03T15:30Z"),
            ("Australia/Sydney", "2027-10-02T00:00Z", "2027-10-02T16:00Z"),
            ("Australia/Lord_Howe", "2027-10-02T00:00Z", "2027-10-02T15:30Z"),
            ("UTC", "2027-10-02T00:00Z", "2027-10-03T02:30Z"),
        ] {
            let offsets = offsets_in(&TimeZoneDatabase::none(), zone, at("2027-01-01T00:00Z")).unwrap();
            let schedule = Schedule::new(offsets, vec!["Sun 02:30-04:00".parse().unwrap()]);
            assert_eq!(schedule.next_opening(at(now)).unwrap().0, Some(at(opens_at)), "{zone} at {now}");
        }
    }

    #[test]
    fn offsets_of_every_zone_agree_with_the_database() {
        let (now, database) = (at("2027-01-01T00:00Z"), TimeZoneDatabase::bundled());
        for name in database.available() {
            let zone = database.get(name.as_str()).unwrap();
            let offsets = offsets_in(&TimeZoneDatabase::none(), name.as_str(), now).unwrap();
            for (start, end, offset) in offsets.periods(now, now.plus(STORED_FOR)) {
                for second in [start.as_secs(), end.as_secs() - 1] {
                    let instant = jiff::Timestamp::from_second(i64::try_from(second).unwrap()).unwrap();
                    assert_eq!(zone.to_offset(instant).seconds(), offset, "{} at {instant}", name.as_str());
                }
            }
        }
    }

    #[test]
    fn offsets_are_outdated_after_a_year_or_new_rules() {
        let berlin = |now: &str| offsets("Europe/Berlin", at(now)).unwrap();
        let stored = berlin("2027-01-01T00:00Z");
        let is_due = |stored: &ZoneOffsets, now: &str| is_outdated(stored, &berlin(now), at(now));
        assert!(!is_due(&stored, "2027-01-01T00:00Z") && !is_due(&stored, "2027-12-01T00:00Z"));
        assert!(is_due(&stored, "2028-06-01T00:00Z"));
        assert!(is_due(&ZoneOffsets { transitions: Vec::new(), ..stored }, "2027-01-01T00:00Z"));
    }

    #[test]
    fn misleading_zone_gets_a_warning() {
        let warning = |name: &str| zone_warning(offsets(name, at("2027-01-01T00:00Z")).unwrap().name.as_str());
        for (typed, part) in [
            ("est", "America/New_York"),
            ("MST", "America/Denver"),
            ("GMT", "Europe/London"),
            ("Etc/GMT+2", "is UTC-2, not UTC+2"),
            ("etc/gmt-14", "is UTC+14, not UTC-14"),
        ] {
            assert!(warning(typed).is_some_and(|text| text.contains(part)), "{typed}");
        }
        for typed in ["UTC", "Etc/GMT+0", "EST5EDT", "CET", "America/Phoenix"] {
            assert_eq!(warning(typed), None);
        }
    }

    #[test]
    fn unknown_zone_gets_a_suggestion() {
        let error = |name: &str| offsets(name, at("2027-01-01T00:00Z")).unwrap_err();
        for (typed, meant) in [
            ("Berlin", "Europe/Berlin"),
            ("Europa/Berlni", "Europe/Berlin"),
            ("new york", "America/New_York"),
            ("CEST", "Europe/Berlin"),
        ] {
            assert_eq!(error(typed), format!("unknown time zone '{typed}': did you mean {meant}?"));
        }
        for typed in ["", "UTC+2", "localtime", "Etc/Unknown", "x".repeat(NAME_LIMIT + 1).as_str()] {
            assert!(error(typed).ends_with(EXPECTED), "{typed}");
        }
    }
}
