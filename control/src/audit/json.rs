//! A record as JSON, and its hash.
//!
//! The hash covers the JSON that clients get, so they can check it with common tools: `docs/operations/audit.md`, "Verify the
//! hash chain". This JSON has sorted keys and no white space, as in RFC 8785. Never alter it: a new field may appear only
//! in records of a new feature level.

use std::fmt;
use std::fmt::{Display, Write as _};

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use crate::audit::{
    AuditDetails, AuditEnd, AuditFailure, AuditOrder, AuditParameters, AuditRecord, AuditSelector, AuditSubject,
    AuditValue,
};
use crate::base::{AgentId, ShortText, Timestamp, UserName};

/// The last time with four digits for the year. Later ones come from wrong clocks.
const LAST_TIME: Timestamp = Timestamp::from_secs(253_402_300_799);

/// Largest number that JavaScript and `jq` read exactly. They could not check the hash of a record with a larger one.
const LARGEST_EXACT: u64 = (1 << 53) - 1;

/// Size that is enough for the JSON of most records.
const USUAL_BYTES: usize = 640;

const DIGITS: &[u8; 16] = b"0123456789abcdef";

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
        let mut json = Json(self.hashed_json());
        if let Some(details) = &self.details {
            json.0.pop();
            json.raw(r#","hash":"#).hash(&details.hash).raw("}");
        }
        json.0
    }

    /// Returns the JSON without the field `hash`.
    pub(super) fn hashed_json(&self) -> String {
        let mut json = Json(String::with_capacity(USUAL_BYTES));
        match self.details.as_deref() {
            Some(details) => self.write_chained(details, &mut json),
            None => self.write_unchained(&mut json),
        }
        json.0
    }

    fn write_chained(&self, AuditDetails { sequence, previous, facts, .. }: &AuditDetails, json: &mut Json) {
        json.raw(r#"{"action":"#).text(facts.action.as_str());
        json.raw(r#","address":"#).optional(facts.address.as_ref());
        if let Some(key) = &facts.api_key {
            json.raw(r#","api_key":{"id":"#).text(&key.id.to_string());
            json.raw(r#","name":"#).text(key.name.as_str()).raw("}");
        }
        json.raw(r#","at":"#).time(self.at);
        json.raw(r#","change":"#).text(self.change.as_str());
        json.raw(r#","count":"#).number(facts.count);
        json.raw(r#","index":"#).number(self.index.get());
        json.raw(r#","more_agents":"#).list(&facts.more_agents, Json::range);
        json.raw(r#","more_objects":"#).number(facts.more_objects);
        json.raw(r#","objects":"#).list(&facts.objects, Json::object);
        if let Some(order) = &facts.order {
            json.raw(r#","order":"#).order(order);
        }
        if let Some(parameters) = &facts.parameters {
            json.raw(r#","parameters":"#).parameters(parameters);
        }
        json.raw(r#","previous":"#).hash(previous);
        json.raw(r#","refused":"#).optional(facts.reason.as_ref().filter(|_| facts.result.is_without_effect()));
        json.raw(r#","result":"#).text(facts.result.as_str());
        json.raw(r#","run_as":"#).flag(self.is_run_as);
        json.raw(r#","selector":"#).or_null(facts.selector.as_ref(), Json::selector);
        json.raw(r#","sequence":"#).number(*sequence);
        json.raw(r#","since":"#).or_null(facts.since, Json::time);
        json.raw(r#","target":"#).text(self.target.as_str());
        json.raw(r#","user":"#).text(self.user.as_str());
        if let Some(version) = &facts.version {
            json.raw(r#","version":{"message":"#).optional(version.message.as_ref());
            json.raw(r#","number":"#).number(version.number.get().into());
            json.raw(r#","staged":"#).flag(version.is_staged).raw("}");
        }
        json.raw("}");
    }

    fn write_unchained(&self, json: &mut Json) {
        let refused = self.refusal.map(|refusal| ShortText::truncated(&refusal.to_string()));
        json.raw(r#"{"index":"#).number(self.index.get());
        json.raw(r#","at":"#).time(self.at);
        json.raw(r#","user":"#).text(self.user.as_str());
        json.raw(r#","run_as":"#).flag(self.is_run_as);
        json.raw(r#","change":"#).text(self.change.as_str());
        json.raw(r#","target":"#).text(self.target.as_str());
        json.raw(r#","refused":"#).optional(refused.as_ref()).raw("}");
    }
}

/// JSON in one buffer. Every node writes it for every change of a user, so the frequent values avoid `std::fmt`.
#[derive(Default)]
struct Json(String);

impl Json {
    fn raw(&mut self, json: &str) -> &mut Self {
        self.0.push_str(json);
        self
    }

    /// Adds a string. Control characters are replaced, because tools differ in how they escape them.
    fn text(&mut self, text: &str) -> &mut Self {
        self.0.push('"');
        for character in text.chars() {
            match character {
                '"' | '\\' => self.0.extend(['\\', character]),
                _ if character.is_control() => self.0.push(char::REPLACEMENT_CHARACTER),
                _ => self.0.push(character),
            }
        }
        self.raw("\"")
    }

    fn optional(&mut self, text: Option<&ShortText>) -> &mut Self {
        self.or_null(text.map(ShortText::as_str), Self::text)
    }

    fn or_null<T>(&mut self, value: Option<T>, add: impl FnOnce(&mut Self, T) -> &mut Self) -> &mut Self {
        match value {
            Some(value) => add(self, value),
            None => self.raw("null"),
        }
    }

    fn flag(&mut self, value: bool) -> &mut Self {
        self.raw(if value { "true" } else { "false" })
    }

    fn number(&mut self, number: u64) -> &mut Self {
        self.padded(number, 1)
    }

    /// Adds a number with at least `width` digits.
    fn padded(&mut self, number: u64, width: usize) -> &mut Self {
        if number >= 10 || width > 1 {
            self.padded(number / 10, width.saturating_sub(1));
        }
        self.0.push(char::from(DIGITS[(number % 10) as usize]));
        self
    }

    fn hash(&mut self, hash: &AuditHash) -> &mut Self {
        let digits = hash.0.iter().flat_map(|byte| [byte >> 4, byte & 15]);
        self.raw("\"").0.extend(digits.map(|digit| char::from(DIGITS[usize::from(digit)])));
        self.raw("\"")
    }

    fn list<T>(&mut self, items: &[T], add: impl Fn(&mut Self, &T)) -> &mut Self {
        self.raw("[");
        for (number, item) in items.iter().enumerate() {
            add(self.raw(if number == 0 { "" } else { "," }), item);
        }
        self.raw("]")
    }

    fn object(&mut self, object: &AuditSubject) {
        self.raw(r#"{"id":"#).optional(object.id.as_ref());
        self.raw(r#","kind":"#).text(object.kind.as_str());
        self.raw(r#","name":"#).optional(object.name.as_ref());
        self.raw(r#","skipped":"#).flag(object.is_skipped).raw("}");
    }

    fn range(&mut self, (first, last): &(AgentId, AgentId)) {
        let written =
            if first == last { write!(self.0, r#""{first}""#) } else { write!(self.0, r#""{first}-{last}""#) };
        written.expect("writing to a string cannot fail");
    }

    fn selector(&mut self, selector: &AuditSelector) -> &mut Self {
        self.raw(r#"{"kind":"#).text(selector.kind.as_str());
        self.raw(r#","query":"#).optional(selector.query.as_ref()).raw("}")
    }

    fn parameters(&mut self, parameters: &AuditParameters) {
        self.raw("{");
        for (number, (name, value)) in parameters.sorted().into_iter().enumerate() {
            self.raw(if number == 0 { "" } else { "," }).text(name).raw(":");
            match value {
                AuditValue::Flag(flag) => self.flag(*flag),
                AuditValue::Number(number) => self.number(LARGEST_EXACT.min(*number)),
                AuditValue::Duration(duration) => self.number(LARGEST_EXACT.min(duration.get())),
                AuditValue::Text(text) => self.text(text.as_str()),
                AuditValue::List(items) => self.list(items, |json, item| _ = json.text(item.as_str())),
            };
        }
        self.raw("}");
    }

    fn order(&mut self, order: &AuditOrder) {
        self.raw(r#"{"agents":"#).number(order.agents.into());
        self.raw(r#","detail":"#).optional(order.detail.as_ref());
        self.raw(r#","end":"#).or_null(order.end.as_ref(), Self::end);
        self.raw(r#","index":"#).number(order.index.get());
        self.raw(r#","kind":"#).text(order.kind.as_str());
        self.raw(r#","user":"#).or_null(order.user.as_ref().map(UserName::as_str), Self::text).raw("}");
    }

    fn end(&mut self, end: &AuditEnd) -> &mut Self {
        self.raw(r#"{"cancelled_by":"#).or_null(end.cancelled_by.as_ref().map(UserName::as_str), Self::text);
        self.raw(r#","confirmed":"#).number(end.confirmed.into());
        self.raw(r#","expired":"#).number(end.expired.into());
        self.raw(r#","failed":"#).number(end.failed.into());
        self.raw(r#","failure":"#).or_null(end.failure.as_ref(), Self::failure);
        self.raw(r#","stopped_by":"#).optional(end.stopped_by.as_ref());
        self.raw(r#","unchecked":"#).number(end.unchecked.into());
        self.raw(r#","unproven":"#).number(end.unproven.into());
        self.raw(r#","written":"#).number(end.written.into()).raw("}")
    }

    fn failure(&mut self, failure: &AuditFailure) -> &mut Self {
        self.raw(r#"{"agent":"#).text(failure.agent.as_str());
        self.raw(r#","detail":"#).optional(failure.detail.as_ref());
        self.raw(r#","reason":"#).text(failure.reason.as_str()).raw("}")
    }

    /// Adds a string such as `"2027-01-15T08:00:00.120Z"`. The date follows Howard Hinnant's `civil_from_days`: an era
    /// has 400 years, and a year begins in March.
    fn time(&mut self, at: Timestamp) -> &mut Self {
        let at = at.min(LAST_TIME);
        let (days, second) = (at.as_secs() / 86_400 + 719_468, at.as_secs() % 86_400);
        let (era, of_era) = (days / 146_097, days % 146_097);
        let year = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
        let of_year = of_era - (365 * year + year / 4 - year / 100);
        let from_march = (5 * of_year + 2) / 153;
        let (day, month) = (of_year - (153 * from_march + 2) / 5 + 1, (from_march + 2) % 12 + 1);
        let year = era * 400 + year + u64::from(month <= 2);
        self.raw("\"").padded(year, 4).raw("-").padded(month, 2).raw("-").padded(day, 2);
        self.raw("T").padded(second / 3_600, 2).raw(":").padded(second / 60 % 60, 2).raw(":").padded(second % 60, 2);
        self.raw(".").padded(at.as_millis() % 1_000, 3).raw("Z\"")
    }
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
            assert_eq!(Json::default().time(Timestamp::from_millis(millis)).0, format!("\"{text}\""));
        }
    }

    #[test]
    fn numbers_and_hashes_are_written_as_by_display() {
        for number in [0, 9, 10, 100, 4_096, u64::MAX] {
            assert_eq!(Json::default().number(number).0, number.to_string());
        }
        let hash = AuditHash::of("{}");
        assert_eq!(Json::default().hash(&hash).0, format!("\"{hash}\""));
    }

    #[test]
    fn parameters_are_sorted_and_exact_in_javascript() {
        let mut parameters = AuditParameters::default();
        parameters.set("only", AuditValue::Flag(true));
        parameters.set("entry", AuditValue::Number(u64::MAX));
        parameters.set("absent", None::<AuditValue>);
        parameters.set("left", AuditValue::list(["a", "b"]));
        let mut json = Json::default();
        json.parameters(&parameters);
        assert_eq!(json.0, r#"{"entry":9007199254740991,"left":["a","b"],"only":true}"#);
    }

    #[test]
    fn special_characters_in_json_strings_are_escaped() {
        assert_eq!(Json::default().text("a\"b\\c\n\u{7f}é").0, "\"a\\\"b\\\\c\u{fffd}\u{fffd}é\"");
    }
}
