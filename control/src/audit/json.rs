//! A record as JSON, and its hash.
//!
//! The hash covers the JSON that clients get, so they can check it with common tools: `docs/operations/audit.md`, "The hash
//! chain". This JSON has sorted keys and no white space, as in RFC 8785. Never alter it: a new field may appear only in
//! records of a new feature level.

use std::fmt;
use std::fmt::{Display, Write as _};

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use crate::audit::{AuditDetails, AuditRecord, AuditSubject};
use crate::base::{AgentId, ShortText, Timestamp};

/// The last time with four digits for the year. Later ones come from wrong clocks.
const LAST_TIME: Timestamp = Timestamp::from_secs(253_402_300_799);

/// SHA-256 of a record. Its text is 64 hexadecimal digits in lower case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct AuditHash(#[cbor(n(0), with = "minicbor::bytes")] [u8; 32]);

impl AuditHash {
    /// Returns the hash of the JSON of a record without its field `hash`.
    pub fn of(json: &str) -> Self {
        Self(Sha256::digest(json).into())
    }
}

impl Display for AuditHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl AuditRecord {
    /// Returns the record as one line of JSON, for responses and streams.
    pub fn to_json(&self) -> String {
        let mut json = self.hashed_json();
        if let Some(details) = &self.details {
            json.pop();
            let _ = write!(json, r#","hash":"{}"}}"#, details.hash); // cannot fail
        }
        json
    }

    /// Returns the JSON without the field `hash`.
    pub(super) fn hashed_json(&self) -> String {
        let (at, index, run_as) = (time(self.at), self.index, self.is_run_as);
        let [change, target, user] = [self.change.as_str(), self.target.as_str(), self.user.as_str()].map(Quoted);
        let Some(AuditDetails { sequence, previous, facts, .. }) = self.details.as_deref() else {
            let refused = optional(self.refusal.map(|refusal| ShortText::truncated(&refusal.to_string())).as_ref());
            return format!(
                r#"{{"index":{index},"at":{at},"user":{user},"run_as":{run_as},"change":{change},"target":{target},"refused":{refused}}}"#
            );
        };
        let selector = facts.selector.as_ref().map(|selector| {
            format!(r#"{{"kind":"{}","query":{}}}"#, selector.kind.as_str(), optional(selector.query.as_ref()))
        });
        let fields: [(&str, &dyn Display); 18] = [
            ("action", &Quoted(facts.action.as_str())),
            ("address", &optional(facts.address.as_ref())),
            ("at", &at),
            ("change", &change),
            ("count", &facts.count),
            ("index", &index),
            ("more_agents", &list(&facts.more_agents, range)),
            ("more_objects", &facts.more_objects),
            ("objects", &list(&facts.objects, object)),
            ("previous", &format!(r#""{previous}""#)),
            ("refused", &optional(facts.reason.as_ref().filter(|_| facts.result.is_without_effect()))),
            ("result", &Quoted(facts.result.as_str())),
            ("run_as", &run_as),
            ("selector", &or_null(selector)),
            ("sequence", sequence),
            ("since", &or_null(facts.since.map(time))),
            ("target", &target),
            ("user", &user),
        ];
        format!("{{{}}}", fields.map(|(name, value)| format!(r#""{name}":{value}"#)).join(","))
    }
}

fn object(object: &AuditSubject) -> String {
    let (id, name) = (optional(object.id.as_ref()), optional(object.name.as_ref()));
    format!(r#"{{"id":{id},"kind":"{}","name":{name},"skipped":{}}}"#, object.kind.as_str(), object.is_skipped)
}

fn range((first, last): &(AgentId, AgentId)) -> String {
    if first == last { format!(r#""{first}""#) } else { format!(r#""{first}-{last}""#) }
}

fn list<T>(items: &[T], json: impl Fn(&T) -> String) -> String {
    format!("[{}]", items.iter().map(json).collect::<Vec<_>>().join(","))
}

fn optional(text: Option<&ShortText>) -> String {
    or_null(text.map(|text| Quoted(text.as_str()).to_string()))
}

fn or_null(json: Option<String>) -> String {
    json.unwrap_or_else(|| "null".to_owned())
}

/// A string of JSON. Control characters are replaced, because tools differ in how they escape them.
struct Quoted<'a>(&'a str);

impl Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        for character in self.0.chars() {
            match character {
                '"' | '\\' => write!(f, "\\{character}")?,
                _ if character.is_control() => f.write_char(char::REPLACEMENT_CHARACTER)?,
                _ => f.write_char(character)?,
            }
        }
        f.write_char('"')
    }
}

/// Returns a string of JSON such as `"2027-01-15T08:00:00.120Z"`. The date follows Howard Hinnant's `civil_from_days`:
/// an era has 400 years, and a year begins in March.
fn time(at: Timestamp) -> String {
    let at = at.min(LAST_TIME);
    let (days, second) = (at.as_secs() / 86_400 + 719_468, at.as_secs() % 86_400);
    let (era, of_era) = (days / 146_097, days % 146_097);
    let year = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year + year / 4 - year / 100);
    let from_march = (5 * of_year + 2) / 153;
    let (day, month) = (of_year - (153 * from_march + 2) / 5 + 1, (from_march + 2) % 12 + 1);
    let year = era * 400 + year + u64::from(month <= 2);
    let (hour, minute, second, millis) = (second / 3_600, second / 60 % 60, second % 60, at.as_millis() % 1_000);
    format!(r#""{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z""#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_formatted_as_calendar_dates() {
        for (millis, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_868_799_999, "2000-02-29T23:59:59.999Z"),
            (1_709_994_123_045, "2024-03-09T14:22:03.045Z"),
            (1_798_761_600_000, "2027-01-01T00:00:00.000Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (u64::MAX, "9999-12-31T23:59:59.000Z"),
        ] {
            assert_eq!(time(Timestamp::from_millis(millis)), format!("\"{text}\""));
        }
    }

    #[test]
    fn special_characters_in_json_strings_are_escaped() {
        assert_eq!(Quoted("a\"b\\c\n\u{7f}é").to_string(), "\"a\\\"b\\\\c\u{fffd}\u{fffd}é\"");
    }
}
