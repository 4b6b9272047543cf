use muster_control::{Change, RenameAgent, Shared};

use super::*;
use crate::mirror::testing::{NOW, State};

const RECORDINGS: &str = include_str!("../../../tests/vectors/manager-host.json");
const KEY: &str = "fabb4a4113ea3e34aa10257ced4a67d9c427e570b934d106f8564708236b8012";
const AGENT: AgentId = AgentId::new(1);

/// Returns the command and the argument of a request. The order of the members of an object does not count.
fn parsed(request: &str) -> (String, Value) {
    let request = request.trim_end_matches('\0');
    let Some((command, object)) = request.split_once(" {") else { return (request.to_owned(), Value::Null) };
    (command.to_owned(), serde_json::from_str(&format!("{{{object}")).unwrap())
}

/// Returns the request of a daemon in a recording.
fn recorded(id: &str) -> (String, Value) {
    let all: Value = serde_json::from_str(RECORDINGS).unwrap();
    let recording = all["recordings"].as_array().unwrap().iter().find(|recording| recording["id"] == id).unwrap();
    parsed(recording["messages"][0]["text"].as_str().unwrap())
}

/// Returns a cluster with the agent of the recordings after its first keepalive, and the row that remoted wrote.
fn active() -> (State, Row) {
    let (_, mut row) = recorded("wdb-first-keepalive");
    let text = |key: &str| row[key].as_str().map(ShortText::truncated);
    let os = OperatingSystem {
        name: text("os_name"),
        version: text("os_version"),
        major: text("os_major"),
        codename: text("os_codename"),
        platform: text("os_platform"),
        arch: text("os_arch"),
        ..OperatingSystem::default()
    };
    let info = AgentInfo {
        version: text("version"),
        os: Shared::new(os),
        merged_sum: text("merged_sum"),
        address: text("agent_ip"),
        labels: Some("\"team\":blue".into()),
        uname: text("os_uname"),
        ..AgentInfo::default()
    };
    let mut state = State::new();
    state.create_group("default");
    state.enroll("web-01", KEY);
    state.connect(AGENT, info);
    row = joined(&recorded("wdb-enroll").1, row);
    row = joined(&json!({ "group": "default", "memberships": 1, "last_keepalive": NOW }), row);
    (state, serde_json::from_value(row).unwrap())
}

fn requests(state: &State, row: Option<Row>, refresh_before: u64) -> Vec<(String, Value)> {
    let agent = state.control.agents().get(AGENT).unwrap();
    repair(&state.control, agent, None, row, refresh_before).iter().map(|request| parsed(request)).collect()
}

#[test]
fn requests_equal_those_of_authd_and_remoted() {
    let mut enrolled = State::new();
    enrolled.enroll("web-01", KEY);
    assert_eq!(requests(&enrolled, None, 0), [recorded("wdb-enroll")]);

    let (mut state, row) = active();
    let mut groups = recorded("wdb-default-group");
    groups.1["mode"] = json!("override");
    assert_eq!(requests(&state, None, 0), [recorded("wdb-enroll"), groups, recorded("wdb-first-keepalive")]);

    state.shut_down(AGENT);
    assert_eq!(requests(&state, Some(row), 0), [recorded("wdb-shutdown")]);
    let removal: Vec<_> = removal(AGENT).iter().map(|request| parsed(request)).collect();
    assert_eq!(removal, ["wdb-remove-row", "wdb-remove-database"].map(recorded));
}

#[test]
fn unchanged_row_gets_only_keepalives() {
    let (state, row) = active();
    assert_eq!(requests(&state, Some(row), NOW), []);
    let mut keepalive = recorded("wdb-startup");
    keepalive.1["connection_status"] = json!("active");
    assert_eq!(requests(&state, Some(active().1), NOW + 1), [keepalive.clone()]);
    let marked = Row { connection_status: "disconnected".to_owned(), status_code: 4, ..active().1 };
    assert_eq!(requests(&state, Some(marked), NOW), [keepalive]);
}

#[test]
fn rename_changes_the_row() {
    let (mut state, row) = active();
    state.apply(Change::RenameAgent(RenameAgent { agent: AGENT, name: "shop%07".parse().unwrap() }));
    assert_eq!(requests(&state, Some(row), 0), [parsed("global sql UPDATE agent SET name = 'shop%07' WHERE id = 1")]);
}

#[test]
fn agent_that_waits_for_the_default_group_is_in_the_waiting_group() {
    let mut state = State::new();
    state.enroll_waiting("web-01", KEY);
    state.connect(AGENT, AgentInfo::default());
    let data = [json!({ "id": 1, "groups": ["muster-waiting"] })];
    let moved = json!({ "mode": "override", "sync_status": "synced", "data": data });
    let row = |group: &str| Row { group: group.to_owned(), memberships: usize::from(!group.is_empty()), ..active().1 };
    for group in ["cloud", ""] {
        assert_eq!(requests(&state, Some(row(group)), 0), [("global set-agent-groups".to_owned(), moved.clone())]);
    }
    assert_eq!(requests(&state, Some(row("muster-waiting")), 0), []);
}

#[test]
fn unknown_values_stay_in_the_row() {
    let mut state = State::new();
    state.create_group("default");
    state.enroll("web-01", KEY);
    state.connect(AGENT, AgentInfo { version: Some(ShortText::truncated("Wazuh v4.14.7")), ..AgentInfo::default() });
    assert_eq!(requests(&state, Some(active().1), 0), []);
}

#[test]
fn disconnected_agent_keeps_its_last_keepalive() {
    let (mut state, _) = active();
    state.shut_down(AGENT);
    let times = format!("last_keepalive = {NOW}, disconnection_time = {NOW}, status_code = 3");
    let expected = parsed(&format!("global sql UPDATE agent SET {times} WHERE id = 1"));
    assert_eq!(requests(&state, None, 0).last(), Some(&expected));
}
