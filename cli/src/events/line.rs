//! One short line for each event, for people.

use serde_json::Value;
use time::OffsetDateTime;
use time::macros::format_description;

use super::Event;
use crate::output::cell;

/// Facts about an object: a label, and the field with the value.
type Facts = &'static [(&'static str, &'static str)];

/// Returns the line: when the event arrived, the object, and its state after the change.
pub(super) fn line(event: &Event, at: OffsetDateTime) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z");
    let at = at.format(format).unwrap_or_default();
    format!("{at}  {}: {}\n", object(event), state(event))
}

fn object(Event { kind, data }: &Event) -> String {
    let facts: Facts = match &**kind {
        "agent" => &[("agent ", "id"), ("", "name")],
        "session" => &[("agent ", "agent")],
        "delivery" => &[("command ", "command"), ("agent ", "agent")],
        "command" => &[("command ", "id"), ("", "kind")],
        "group" => &[("group ", "name")],
        "node" => &[("node ", "node_id"), ("", "name")],
        "security" => &[("", "kind"), ("", "id"), ("", "username"), ("", "name")],
        _ => return cell(&Value::String(kind.clone())),
    };
    known(data, facts).join(" ")
}

fn state(Event { kind, data }: &Event) -> String {
    let is_removed = data["removed"] == true;
    let (first, facts): (&str, Facts) = match &**kind {
        "session" if is_removed => return "disconnected".to_owned(),
        _ if is_removed => return "removed".to_owned(),
        "agent" => (
            "",
            &[("", "status"), ("node ", "node_name"), ("groups ", "group"), ("group files ", "group_config_status")],
        ),
        "session" => ("connected", &[("node ", "node"), ("address ", "peer")]),
        "delivery" => ("", &[("", "stage"), ("", "reason")]),
        "command" => ("", &[("", "state"), ("agents ", "deliveries"), ("failures ", "failures")]),
        "group" => ("", &[("agents ", "count"), ("checksum of the files ", "mergedSum")]),
        "node" => (node_state(data), &[("version ", "version")]),
        "security" => ("changed", &[("roles ", "roles"), ("policies ", "policies")]),
        _ => return cell(&Value::String(data.to_string())),
    };
    let first = Some(first.to_owned()).filter(|first| !first.is_empty());
    first.into_iter().chain(known(data, facts)).collect::<Vec<_>>().join(", ")
}

fn node_state(node: &Value) -> &'static str {
    if node["restarting"] == true {
        "restarting"
    } else if node["lease_until"].is_null() {
        "does not run, or the others cannot reach it"
    } else if node["draining_since"].is_string() {
        "draining"
    } else {
        "running"
    }
}

/// Returns the facts that have a value, with their labels.
fn known(data: &Value, facts: Facts) -> Vec<String> {
    let value = |field: &str| data.get(field).filter(|value| !value.is_null());
    facts.iter().filter_map(|(label, field)| Some(format!("{label}{}", cell(value(field)?)))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::datetime;

    use super::*;

    #[test]
    fn each_event_is_one_line_with_its_time_its_object_and_its_state() {
        for (kind, data, expected) in [
            (
                "agent",
                json!({ "id": "001", "name": "web\n1", "status": "active", "node_name": "node-1", "group": ["web", "db"] }),
                "agent 001 web\u{fffd}1: active, node node-1, groups web,db",
            ),
            ("agent", json!({ "id": "001", "removed": true }), "agent 001: removed"),
            (
                "session",
                json!({ "agent": "001", "node": "node-1", "peer": "192.0.2.1:4000" }),
                "agent 001: connected, node node-1, address 192.0.2.1:4000",
            ),
            ("session", json!({ "agent": "001", "node": null, "peer": null }), "agent 001: connected"),
            ("session", json!({ "agent": "001", "removed": true }), "agent 001: disconnected"),
            (
                "delivery",
                json!({ "command": 17, "agent": "001", "stage": "confirmed", "reason": "started" }),
                "command 17 agent 001: confirmed, started",
            ),
            (
                "command",
                json!({ "id": 17, "kind": "restart", "state": "running", "deliveries": 3 }),
                "command 17 restart: running, agents 3",
            ),
            ("group", json!({ "name": "web", "count": 3 }), "group web: agents 3"),
            (
                "node",
                json!({ "node_id": 2, "name": "node-2", "version": "0.2.0", "lease_until": null }),
                "node 2 node-2: does not run, or the others cannot reach it, version 0.2.0",
            ),
            (
                "security",
                json!({ "kind": "user", "id": 5, "username": "alice", "roles": [1, 2] }),
                "user 5 alice: changed, roles 1,2",
            ),
            ("later", json!({ "a": 1 }), "later: {\"a\":1}"),
        ] {
            let event = Event { kind: kind.to_owned(), data };
            let expected = format!("2027-01-15T08:00:30Z  {expected}\n");
            assert_eq!(line(&event, datetime!(2027-01-15 08:00:30 UTC)), expected);
        }
    }
}
