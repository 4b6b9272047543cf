//! Batches of events (`docs/internals/agent-protocol-5.md`, section 4.1).

use std::borrow::Cow;

use muster_control::{AgentId, Timestamp};
use serde::Deserialize;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::json_text;
use super::json_text::Object;
use super::request_error::RequestError;
use crate::refused_files;

/// Location of the events that an agent reports about itself.
const OWN_LOCATION: &[u8] = b"wazuh-agent";

/// Largest number of events in a batch. Each one needs about 200 bytes of memory, however short it is. Agents send a batch
/// at 1 MiB, so they reach this only with events below 32 bytes.
const MAX_BATCH_EVENTS: usize = 32_768;

/// Largest event that can be the result of an upgrade, in bytes. Parsed JSON needs many times the memory of its text.
const MAX_RESULT_BYTES: usize = 64 << 10;

/// One event. Its text may have several lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event<'a> {
    /// Kind of the source, one byte. Example: `1` for a log line.
    pub queue: u8,
    /// Source of the event, such as the path of a log file.
    pub location: Cow<'a, [u8]>,
    /// Content of the event.
    pub message: Cow<'a, [u8]>,
}

#[derive(Deserialize)]
struct Head {
    wazuh: Object<Wazuh>,
}

#[derive(Deserialize)]
struct Wazuh {
    agent: Object<Agent>,
}

#[derive(Deserialize)]
struct Agent {
    id: String,
}

/// Parses a decoded body of an authenticated agent.
///
/// The first line describes the agent. It must have the id of the authenticated agent, in the same spelling. Repeated
/// members are an error, because the receiver of the events could see another agent in them.
///
/// Lines that contain no event are left out: they must not cost the agent the other events of the batch.
///
/// # Errors
/// [`RequestError::InvalidEvents`]. The agent then drops the batch. [`RequestError::TooLarge`] above 32,768 events. The
/// agent then splits it.
pub fn parse_events(body: &[u8], agent: AgentId) -> Result<Vec<Event<'_>>, RequestError> {
    let (head, lines) = split_lines(body);
    let head = head.strip_prefix(b"H ").and_then(|head| json_text::parse::<Head>(head).ok());
    let Object(Wazuh { agent: Object(Agent { id }) }) = head.ok_or(RequestError::InvalidEvents)?.wazuh;
    if id != agent.to_string() {
        return Err(RequestError::InvalidEvents);
    }
    let events: Vec<_> = lines.filter_map(Event::parse).take(MAX_BATCH_EVENTS + 1).collect();
    if events.len() > MAX_BATCH_EVENTS { Err(RequestError::TooLarge) } else { Ok(events) }
}

/// Returns a batch with only its first line and its events. In a second header line, an agent could name another agent to
/// the receiver.
pub fn without_other_lines(body: &[u8]) -> Vec<u8> {
    let (head, lines) = split_lines(body);
    let mut text = Vec::with_capacity(body.len() + 1);
    text.extend_from_slice(head);
    lines.filter(|line| Event::parse(line).is_some()).for_each(|line| text.extend_from_slice(line));
    text.push(b'\n');
    text.shrink_to_fit(); // a spool counts only the length
    text
}

/// Returns the first line of a batch, and the others. Each of these has the line feed before it, and the lines that
/// continue it.
fn split_lines(body: &[u8]) -> (&[u8], impl Iterator<Item = &[u8]>) {
    let end = body.iter().position(|byte| *byte == b'\n').unwrap_or(body.len());
    let (head, mut rest) = body.split_at(end);
    let next = move || {
        let line;
        (line, rest) = rest.split_at(end_of_event(rest));
        Some(line).filter(|line| !line.is_empty())
    };
    (head, std::iter::from_fn(next))
}

/// Splits a batch into two with about half of the text each. Returns `None` if it has only one event.
pub fn split_events(body: &[u8]) -> Option<[Vec<u8>; 2]> {
    let body = body.strip_suffix(b"\n").unwrap_or(body);
    let start = body.iter().position(|byte| *byte == b'\n')?;
    let (head, events) = body.split_at(start);
    let mut middle = 0;
    while middle < events.len() / 2 {
        middle += end_of_event(&events[middle..]);
    }
    if middle == events.len() {
        middle = last_event(events);
    }
    let (first, second) = events.split_at(middle);
    let is_split = !first.is_empty() && !second.is_empty();
    is_split.then(|| [first, second].map(|events| [head, events, b"\n"].concat()))
}

/// Returns the position of the last event.
fn last_event(events: &[u8]) -> usize {
    let is_start = |at: &usize| events[*at] == b'\n' && events.get(at + 1) != Some(&b' ');
    (0..events.len()).rev().find(is_start).unwrap_or_default()
}

/// Returns the length of the first event, with the line feed before it. A line that starts with a space continues the
/// event.
fn end_of_event(text: &[u8]) -> usize {
    let is_end = |at: &usize| text[*at] == b'\n' && text.get(at + 1) != Some(&b' ');
    (1..text.len()).find(is_end).unwrap_or(text.len())
}

impl<'a> Event<'a> {
    /// Parses a line feed and `E queue:location:message`.
    fn parse(line: &'a [u8]) -> Option<Self> {
        let [queue, b':', text @ ..] = line.strip_prefix(b"\nE ")? else { return None };
        let colon = text.iter().position(|byte| *byte == b':')?;
        Some(Self { queue: *queue, location: joined(&text[..colon]), message: joined(&text[colon + 1..]) })
    }

    /// Returns the start time of a new agent process, if the agent reports its start with this event. This proves a
    /// restart.
    ///
    /// The time is that of the agent's clock. Compare it only with earlier start times of the same agent.
    pub fn agent_start(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Start {
            #[serde(rename = "event.action")]
            action: String,
            #[serde(rename = "event.start")]
            start: String,
        }
        if *self.location != *OWN_LOCATION {
            return None;
        }
        let start: Start = json_text::parse(&self.message).ok()?;
        (start.action == "agent-start").then_some(start.start)
    }

    /// Returns the time of [`Event::agent_start`]. `None` if it cannot be read.
    pub fn process_started_at(&self) -> Option<Timestamp> {
        let at = OffsetDateTime::parse(&self.agent_start()?, &Rfc3339).ok()?;
        u64::try_from(at.unix_timestamp_nanos() / 1_000_000).ok().map(Timestamp::from_millis)
    }

    /// Returns the part of its group files that the agent refused, if it reports that with this event: see
    /// [`refused_files::part`].
    pub fn refused_files(&self) -> Option<&[u8]> {
        if self.queue == b'1' && *self.location == *OWN_LOCATION { refused_files::part(&self.message) } else { None }
    }

    /// Returns the result of an upgrade, if the agent reports one with this event. An error is the reason of the
    /// failure.
    ///
    /// The names of the members are known, but not whether they are in an object of their own
    /// (`docs/internals/agent-protocol-5.md`, section 10).
    pub fn upgrade_result(&self) -> Option<Result<(), String>> {
        if self.location.iter().any(|byte| b"/\\".contains(byte)) {
            return None; // a log file may contain a copy of such an event
        }
        if self.message.len() > MAX_RESULT_BYTES {
            return None;
        }
        let event: Value = json_text::parse(&self.message).ok()?;
        let inner = || event.as_object()?.values().find(|value| value.get("status").is_some());
        let member = |name: &str| event.get(name).or_else(|| inner()?.get(name)).map(text);
        if member("collector")? != "upgrade_result" {
            return None;
        }
        match &*member("status")?.to_ascii_lowercase() {
            "0" | "done" | "success" => Some(Ok(())),
            "2" | "error" | "failed" | "failure" => Some(Err(member("message").unwrap_or_default())),
            _ => None,
        }
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Removes the space that agents add after each line feed.
fn joined(text: &[u8]) -> Cow<'_, [u8]> {
    if !text.contains(&b'\n') {
        return Cow::Borrowed(text);
    }
    let mut joined = Vec::with_capacity(text.len());
    for (number, line) in text.split(|byte| *byte == b'\n').enumerate() {
        if number > 0 {
            joined.push(b'\n');
            joined.extend_from_slice(line.strip_prefix(b" ").unwrap_or(line));
        } else {
            joined.extend_from_slice(line);
        }
    }
    Cow::Owned(joined)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HEAD: &str = "H {\"wazuh\":{\"agent\":{\"id\":\"001\"}}}\n";

    fn parse(events: &str) -> Option<Vec<(u8, String, String)>> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let body = format!("{HEAD}{events}");
        let events = parse_events(body.as_bytes(), AgentId::new(1)).ok()?;
        Some(events.iter().map(|event| (event.queue, text(&event.location), text(&event.message))).collect())
    }

    #[test]
    fn a_line_that_starts_with_a_space_continues_an_event() {
        let event = |message: &str| (b'1', "a".to_owned(), message.to_owned());
        assert_eq!(parse("E 1:a:one\n  two\n \nE 1:a:three"), Some(vec![event("one\n two\n"), event("three")]));
        assert_eq!(parse(""), Some(vec![]));
    }

    #[test]
    fn trap_9_invalid_lines_do_not_drop_other_events() {
        let event = (b'1', "a".to_owned(), "b".to_owned());
        for lines in ["E 1:a:b\n\n\n", "x\nE 1:a:b\n", "E 1\nE 1:a\nE 1:a:b", " \n\nE 1:a:b\n"] {
            assert_eq!(parse(lines), Some(vec![event.clone()]), "{lines:?}");
        }
    }

    #[test]
    fn only_the_header_line_and_events_are_forwarded() {
        let kept = |lines: &str| String::from_utf8(without_other_lines(format!("{HEAD}{lines}").as_bytes())).unwrap();
        let events = "E 1:a:one\n H {}\nE 1:a:two\n";
        assert_eq!(kept(events), format!("{HEAD}{events}"));
        assert_eq!(kept(" more\nH {}\n E 1:a:x\nE 1:a:one\n H {}\n\n\tH {}\nE 1:a:two"), format!("{HEAD}{events}"));
    }

    #[test]
    fn a_batch_of_very_many_events_has_to_be_split() {
        let count = |events: usize| {
            let body = format!("{HEAD}{}", "E 1::\n".repeat(events));
            parse_events(body.as_bytes(), AgentId::new(1)).map(|events| events.len())
        };
        assert_eq!(count(MAX_BATCH_EVENTS), Ok(MAX_BATCH_EVENTS));
        assert_eq!(count(MAX_BATCH_EVENTS + 1), Err(RequestError::TooLarge));
    }

    #[test]
    fn trap_15_only_the_event_of_a_new_process_proves_a_restart() {
        let start = |location: &'static str, message: &'static str| {
            let event = Event { queue: b'1', location: location.as_bytes().into(), message: message.as_bytes().into() };
            event.agent_start()
        };
        let message = r#"{"event.action":"agent-start","event.start":"2027-01-15T07:59:58Z"}"#;
        assert_eq!(start("wazuh-agent", message).as_deref(), Some("2027-01-15T07:59:58Z"));
        assert_eq!(start("/var/log/wazuh-agent", message), None);
        assert_eq!(start("wazuh-agent", r#"{"event.action":"agent-stop","event.start":"2027-01-15T07:59:58Z"}"#), None);
        assert_eq!(start("wazuh-agent", "started"), None);
    }

    #[test]
    fn the_start_time_of_a_process_is_read_in_every_zone() {
        let started_at = |start: &str| {
            let message = format!(r#"{{"event.action":"agent-start","event.start":"{start}"}}"#).into_bytes();
            Event { queue: b'1', location: OWN_LOCATION.into(), message: message.into() }.process_started_at()
        };
        let at = Some(Timestamp::from_secs(1_799_999_998));
        assert_eq!(started_at("2027-01-15T07:59:58Z"), at);
        assert_eq!(started_at("2027-01-15T08:59:58.000+01:00"), at);
        assert_eq!((started_at("yesterday"), started_at("1960-01-01T00:00:00Z")), (None, None));
    }

    #[test]
    fn an_agent_reports_the_result_of_its_upgrade() {
        let result = |location: &'static str, message: &'static str| {
            let event = Event { queue: b'1', location: location.as_bytes().into(), message: message.as_bytes().into() };
            event.upgrade_result()
        };
        let failed = Some(Err("the signature is invalid".to_owned()));
        for message in [
            r#"{"collector":"upgrade_result","status":"Failed","error":2,"message":"the signature is invalid"}"#,
            r#"{"collector":"upgrade_result","data":{"status":2,"message":"the signature is invalid"}}"#,
        ] {
            assert_eq!(result("agent-upgrade", message), failed);
            assert_eq!(result("/var/log/agent-upgrade", message), None, "a log line is not a result");
        }
        assert_eq!(result("agent-upgrade", r#"{"collector":"upgrade_result","status":0}"#), Some(Ok(())));
        for other in [r#"{"collector":"upgrade_result","status":"In progress"}"#, r#"{"status":"Done"}"#, "[]", "done"]
        {
            assert_eq!(result("agent-upgrade", other), None, "{other}");
        }
    }

    #[test]
    fn a_batch_is_split_between_events_until_one_is_left() {
        let split = |events: &str| {
            let halves = split_events(format!("{HEAD}{events}").as_bytes())?;
            let text = |half: Vec<u8>| String::from_utf8(half).ok()?.strip_prefix(HEAD).map(str::to_owned);
            Some(halves.map(text).map(Option::unwrap_or_default))
        };
        let halves = |first: &str, second: &str| Some([first.to_owned(), second.to_owned()]);
        assert_eq!(split("E 1:a:b\nE 1:a:c\n d\nE 1:a:e\n"), halves("E 1:a:b\nE 1:a:c\n d\n", "E 1:a:e\n"));
        assert_eq!(split("E 1:a:b\nE 1:a:a long one\n"), halves("E 1:a:b\n", "E 1:a:a long one\n"));
        assert_eq!((split("E 1:a:b\n c\n"), split(""), split_events(b"")), (None, None, None));
    }

    proptest! {
        #[test]
        fn events_round_trip(
            messages in proptest::collection::vec("[ a:\n]{0,12}", 0..6),
        ) {
            let body: String = messages.iter().map(|text| format!("E 1:log:{}\n", text.replace('\n', "\n "))).collect();
            let expected: Vec<_> = messages.into_iter().map(|text| (b'1', "log".to_owned(), text)).collect();
            prop_assert_eq!(parse(&body), Some(expected));
        }

        #[test]
        fn arbitrary_text_never_panics(text in "[HE 1:a\n{}\"]{0,60}") {
            let _ = parse(&text);
            let _ = parse_events(text.as_bytes(), AgentId::new(1));
        }
    }
}
