//! One short line for each event, for people.

use muster_api::cluster::RegisteredNode;
use muster_api::watch::Update::{Changed, Removed};
use muster_api::watch::{AgentEvent, DeliveryEvent, NodeEvent, SecurityEvent, WatchEvent};
use serde::Serialize;
use time::OffsetDateTime;
use time::macros::format_description;

use super::Event;
use crate::commands::progress::activity;
use crate::output::cell;

/// Returns the facts that have a value, each after its label, joined by a separator.
macro_rules! facts {
    ($separator:literal; $($label:literal $value:expr),+) => {
        [$(fact($label, &$value)),+].into_iter().flatten().collect::<Vec<_>>().join($separator)
    };
}

/// Returns the line: when the event arrived, the object, and its state after the change.
pub(super) fn line(event: &Event, at: OffsetDateTime) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z");
    let at = at.format(format).unwrap_or_default();
    let (object, state) = event.typed.as_ref().and_then(describe).unwrap_or_else(|| describe_unknown(event));
    format!("{at}  {object}: {state}\n")
}

/// Returns the object and its state. `None` if the event is about the stream itself.
fn describe(event: &WatchEvent) -> Option<(String, String)> {
    let removed = |object| (object, "removed".to_owned());
    Some(match event {
        WatchEvent::Start(_) | WatchEvent::Gap(_) | WatchEvent::End(_) => return None,
        WatchEvent::Agent(update) => match &**update {
            Removed(agent) => removed(facts!(" "; "agent " agent.id)),
            Changed(AgentEvent { agent, .. }) => (
                facts!(" "; "agent " agent.id, "" agent.name),
                facts!(", "; "" agent.status, "node " agent.node_name, "groups " agent.group,
                    "group files " agent.group_config_status),
            ),
        },
        WatchEvent::Session(Removed(session)) => (facts!(" "; "agent " session.agent), "disconnected".to_owned()),
        WatchEvent::Session(Changed(session)) => (
            facts!(" "; "agent " session.agent),
            facts!(", "; "" "connected", "node " session.node, "address " session.peer),
        ),
        WatchEvent::Delivery(DeliveryEvent { command, delivery }) => (
            facts!(" "; "command " command, "agent " delivery.agent),
            facts!(", "; "" delivery.stage, "" delivery.reason),
        ),
        WatchEvent::Command(update) => match &**update {
            Removed(command) => removed(facts!(" "; "command " command.id)),
            Changed(command) => (
                facts!(" "; "command " command.id, "" command.kind),
                facts!(", "; "" activity(command), "outcome " command.outcome, "agents " command.deliveries, "failures " command.failures),
            ),
        },
        WatchEvent::Group(Removed(group)) => removed(facts!(" "; "group " group.name)),
        WatchEvent::Group(Changed(group)) => {
            (facts!(" "; "group " group.name), facts!(", "; "agents " group.count, "checksum " group.merged_sum))
        }
        WatchEvent::Node(Removed(node)) => removed(facts!(" "; "node " node.node_id)),
        WatchEvent::Node(Changed(NodeEvent { node_id, node })) => {
            (facts!(" "; "node " node_id, "" node.name), facts!(", "; "" node_state(node), "version " node.version))
        }
        WatchEvent::Security(Removed(object)) => removed(facts!(" "; "" object.kind, "" object.id)),
        WatchEvent::Security(Changed(object)) => describe_security(object),
    })
}

fn describe_security(object: &SecurityEvent) -> (String, String) {
    let (kind, id, name, roles, policies) = match object {
        SecurityEvent::User { user } => ("user", user.id, &user.username, &user.roles, &None),
        SecurityEvent::Role { role } => ("role", role.id, &role.name, &None, &role.policies),
        SecurityEvent::Policy { policy } => ("policy", policy.id, &policy.name, &policy.roles, &None),
        SecurityEvent::Rule { rule } => ("rule", rule.id, &rule.name, &rule.roles, &None),
    };
    (facts!(" "; "" kind, "" id, "" name), facts!(", "; "" "changed", "roles " roles, "policies " policies))
}

/// Returns the kind and the JSON of an event of a later version.
fn describe_unknown(Event { kind, data, .. }: &Event) -> (String, String) {
    (cell(kind), if data["removed"] == true { "removed".to_owned() } else { cell(&data.to_string()) })
}

fn node_state(node: &RegisteredNode) -> &'static str {
    if node.restarting {
        "restarting"
    } else if node.lease_until.is_none() {
        "stopped or unreachable"
    } else if node.draining_since.is_some() && !node.witness {
        "draining"
    } else {
        "running"
    }
}

/// Returns a value after its label. `None` if there is no value.
fn fact(label: &str, value: &impl Serialize) -> Option<String> {
    let value = serde_json::to_value(value).ok().filter(|value| !value.is_null())?;
    Some(format!("{label}{}", cell(&value)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::datetime;

    use super::*;

    #[test]
    fn event_line_has_time_object_and_state() {
        let at = "2027-01-15T08:00:00.000Z";
        for (kind, data, expected) in [
            (
                "agent",
                json!({ "id": "001", "name": "web\n1", "status": "active", "node_name": "node-1", "group": ["web", "db"] }),
                "agent 001 web\u{fffd}1: active, node node-1, groups web,db",
            ),
            ("agent", json!({ "id": "001", "removed": true }), "agent 001: removed"),
            (
                "session",
                json!({ "agent": "001", "epoch": 1, "node": "node-1", "peer": "192.0.2.1:4000" }),
                "agent 001: connected, node node-1, address 192.0.2.1:4000",
            ),
            ("session", json!({ "agent": "001", "epoch": 1, "node": null, "peer": null }), "agent 001: connected"),
            ("session", json!({ "agent": "001", "removed": true }), "agent 001: disconnected"),
            (
                "delivery",
                json!({ "command": 17, "agent": "001", "stage": "confirmed", "reason": "started",
                    "attempts": 1, "since": at, "revision": 18 }),
                "command 17 agent 001: confirmed, started",
            ),
            (
                "command",
                json!({ "id": 17, "kind": "restart", "state": "running", "deliveries": 3, "selector": {},
                    "issued_at": at, "send_before": at, "revision": 17, "finished": false, "stages": {} }),
                "command 17 restart: running, agents 3",
            ),
            ("group", json!({ "name": "web", "count": 3 }), "group web: agents 3"),
            (
                "node",
                json!({ "node_id": 2, "name": "node-2", "version": "0.3.0", "lease_until": null,
                    "address": "192.0.2.2", "generation": 1, "started_at": at }),
                "node 2 node-2: stopped or unreachable, version 0.3.0",
            ),
            (
                "security",
                json!({ "kind": "user", "id": 5, "username": "alice", "roles": [1, 2] }),
                "user 5 alice: changed, roles 1,2",
            ),
            ("later", json!({ "a": 1 }), "later: {\"a\":1}"),
        ] {
            let event = Event::new(kind, data);
            let expected = format!("2027-01-15T08:00:30Z  {expected}\n");
            assert_eq!(line(&event, datetime!(2027-01-15 08:00:30 UTC)), expected);
        }
    }
}
