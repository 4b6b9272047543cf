//! Statistics of an agent's component: collects all pages, and converts the times to the format of the API
//! (`docs/internals/agent-protocol.md`, section 4.6).

use std::collections::HashMap;
use std::mem::take;

use muster_control::AgentId;
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::agent_query::ComponentQuery;
use crate::app::App;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Largest number of pages. A page has at most 64 KiB.
const MAX_PAGES: usize = 128;

/// Sections with a list of files, which may be spread over several pages.
const SECTIONS: [&str; 2] = ["global", "interval"];

/// Fields with a time.
const TIMES: [&str; 4] = ["start", "end", "last_keepalive", "last_ack"];

/// Statistics of a component, from the pages that have arrived.
#[derive(Default)]
struct Statistics {
    data: Map<String, Value>,
    /// Places of the files in their lists, by section and location.
    places: HashMap<(&'static str, String), usize>,
}

/// Requests the statistics of a component from an agent. Returns the error code if the request fails because of the
/// agent.
///
/// # Errors
/// If the request fails for another reason.
pub(super) async fn request(
    app: &App,
    id: AgentId,
    component: &'static str,
) -> Result<Result<Map<String, Value>, ErrorCode>, Problem> {
    let (mut statistics, end) = (Statistics::default(), Instant::now() + app.settings().request_timeout);
    for page in 0..MAX_PAGES {
        if Instant::now() >= end {
            break;
        }
        let query = ComponentQuery { component, section: None, is_next_page: page > 0 };
        let reply = match app.query_agent(id, query).await {
            Ok(reply) => reply,
            Err(why) => return ErrorCode::of_agent(&why).map(Err).ok_or_else(|| why.into()),
        };
        let Ok(Value::Object(mut reply)) = serde_json::from_slice(&reply) else { return Ok(Err(ErrorCode::NoReply)) };
        // For example in the first minute of a process: "Statistics unavailable".
        if reply.get("error").is_some_and(|error| error.as_u64() != Some(0)) {
            return Ok(Err(ErrorCode::ComponentUnreachable));
        }
        let has_more = reply.get("remaining") == Some(&Value::Bool(true));
        let Some(Value::Object(data)) = reply.get_mut("data").map(take) else { return Ok(Err(ErrorCode::NoReply)) };
        let is_new = statistics.add(data);
        // An agent that does not know the request for the next page repeats the first one.
        if !has_more || !is_new {
            return Ok(Ok(statistics.finish()));
        }
    }
    Ok(Err(ErrorCode::NoReply))
}

impl Statistics {
    /// Adds a page. Returns whether it contained anything new.
    ///
    /// The component may update its statistics between two pages. A file can then be in both, and the later page counts.
    fn add(&mut self, mut page: Map<String, Value>) -> bool {
        let mut is_new = self.data.is_empty();
        for section in SECTIONS {
            let Some(Value::Object(new)) = page.get_mut(section) else { continue };
            let files = if let Some(Value::Array(files)) = new.get_mut("files").map(take) { files } else { Vec::new() };
            let before = self.data.get_mut(section).and_then(|known| known.get_mut("files")).map(take);
            let mut all = if let Some(Value::Array(all)) = before { all } else { Vec::new() };
            for file in files {
                let location = file.get("location").and_then(Value::as_str).map(str::to_owned);
                match location.map(|location| (section, location)) {
                    Some(key) if self.places.contains_key(&key) => all[self.places[&key]] = file,
                    key => {
                        key.into_iter().for_each(|key| _ = self.places.insert(key, all.len()));
                        all.push(file);
                        is_new = true;
                    }
                }
            }
            new.insert("files".to_owned(), Value::Array(all));
        }
        self.data.extend(page);
        is_new
    }

    fn finish(mut self) -> Map<String, Value> {
        convert_times(&mut self.data);
        for section in SECTIONS {
            if let Some(Value::Object(section)) = self.data.get_mut(section) {
                convert_times(section);
            }
        }
        self.data
    }
}

fn convert_times(data: &mut Map<String, Value>) {
    for name in TIMES {
        let Some(Value::String(time)) = data.get_mut(name) else { continue };
        if let Some(converted) = api_time(time) {
            *time = converted;
        }
    }
}

/// Converts `YYYY-MM-DD HH:MM:SS` to `YYYY-MM-DDTHH:MM:SSZ`. Agents do not report their time zone.
fn api_time(time: &str) -> Option<String> {
    let has_format = time.len() == 19
        && time.bytes().enumerate().all(|(place, byte)| match place {
            4 | 7 => byte == b'-',
            10 => byte == b' ',
            13 | 16 => byte == b':',
            _ => byte.is_ascii_digit(),
        });
    has_format.then(|| format!("{}Z", time.replace(' ', "T")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn page(value: Value) -> Map<String, Value> {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn files_of_all_pages_are_one_list() {
        let file = |location: &str, events: u32| json!({"location": location, "events": events});
        let section = |end: &str, files: Value| json!({"start": "2026-12-23 17:20:54", "end": end, "files": files});
        let mut statistics = Statistics::default();
        let first = section("2026-12-23 17:21:54", json!([file("a", 1), file("b", 1)]));
        assert!(statistics.add(page(json!({"global": first, "interval": first}))));
        assert!(!statistics.add(page(json!({"global": first}))), "the agent repeats the first page");
        let second = section("2026-12-23 17:22:54", json!([file("b", 2), file("c", 2)]));
        assert!(statistics.add(page(json!({"global": second}))));
        let merged = json!(statistics.finish());
        let expected = json!({"start": "2026-12-23T17:20:54Z", "end": "2026-12-23T17:22:54Z",
            "files": [file("a", 1), file("b", 2), file("c", 2)]});
        assert_eq!(merged["global"], expected);
        assert_eq!(merged["interval"]["files"].as_array().map(Vec::len), Some(2));
    }

    #[test]
    fn only_timestamps_are_converted() {
        assert_eq!(api_time("2026-12-23 17:20:54").as_deref(), Some("2026-12-23T17:20:54Z"));
        for text in ["", "2026-12-23T17:20:54Z", "2026-12-23 17:20:5x", "2026/12/23 17:20:54"] {
            assert_eq!(api_time(text), None, "{text}");
        }
    }
}
