//! Maintenance windows of groups, and rollouts that wait for them.

use std::time::Duration;

use jiff::civil::Weekday;
use jiff::tz::TimeZone;
use muster_control::{
    Change, GroupSchedule, Millis, Schedule, Shared, ShortText, Timestamp, WindowChange, ZoneOffsets, ZoneTransition,
};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, eventually};

const HOUR: Duration = Duration::from_secs(3_600);

/// Returns a daily window in UTC that starts some hours from now and lasts two, and its start.
fn in_hours(hours: u32) -> (Value, jiff::Timestamp) {
    let start = jiff::Timestamp::from_second(jiff::Timestamp::now().as_second() / 60 * 60).unwrap() + HOUR * hours;
    let window = format!("{}-{}", start.strftime("%H:%M"), (start + HOUR * 2).strftime("%H:%M"));
    (json!({"time_zone": "UTC", "windows": [window]}), start)
}

fn time(value: &Value) -> jiff::Timestamp {
    value.as_str().unwrap().parse().unwrap()
}

async fn set(server: &Server, group: &str, body: Value) {
    let response = server.send_json(&format!("PUT /v1/groups/{group}/windows"), body).await;
    assert_eq!(response.status, 200, "{response:?}");
}

async fn listed(server: &Server) -> Value {
    server.send("GET /v1/maintenance-windows").await.json()["groups"].clone()
}

/// Starts a node with the agent 001 in the group `web`, and the agent 002 without it.
async fn fleet() -> Server {
    let server = Server::start().await;
    let agent = server.silent("member", 1).await;
    server.silent("other", 1).await;
    server.group("web").await;
    server.assign(agent, "web").await;
    server
}

async fn restart(server: &Server, query: &str, mut body: Value) -> ApiResponse {
    (body["kind"], body["selector"]) = (json!("restart"), json!({"all": true}));
    server.send_json(&format!("POST /v1/commands{query}"), body).await
}

async fn status(server: &Server, issued: &ApiResponse) -> Value {
    server.send(&format!("GET /v1/commands/{}", issued.header("muster-command").unwrap())).await.json()
}

async fn stages(server: &Server, issued: &ApiResponse) -> Value {
    let status = status(server, issued).await;
    status["deliveries"].as_array().unwrap().iter().map(|delivery| delivery["stage"].clone()).collect()
}

async fn audit(server: &Server) -> String {
    server.send("GET /v1/audit").await.text
}

#[tokio::test]
async fn windows_are_set_listed_removed_and_audited() {
    let server = fleet().await;
    set(&server, "web", json!({"time_zone": "europe/berlin", "windows": ["sat,sun", "mon-fri 0:00-24:00"]})).await;
    let expected = json!([{
        "group": "web", "time_zone": "Europe/Berlin", "windows": ["Mon-Fri 00:00-24:00", "Sat,Sun 00:00-24:00"],
        "open": true, "opens_at": null, "closes_at": null, "conflicting_agents": 0,
    }]);
    assert_eq!(listed(&server).await, expected);
    for status in [200, 404] {
        assert_eq!(server.send("DELETE /v1/groups/web/windows").await.status, status);
    }
    assert_eq!(listed(&server).await, json!([]));
    let audit = audit(&server).await;
    let target = "web: Mon-Fri 00:00-24:00; Sat,Sun 00:00-24:00 (Europe/Berlin)";
    for text in ["set_maintenance_windows", target, "remove_maintenance_windows"] {
        assert!(audit.contains(text), "{text}: {audit}");
    }
    server.stop().await;
}

#[tokio::test]
async fn invalid_windows_are_refused_with_their_cause() {
    let server = fleet().await;
    for (group, zone, windows, status, cause) in [
        ("web", "Berlin", vec!["Mon"], 400, "did you mean Europe/Berlin?"),
        ("web", "UTC", vec!["Mon", "Fry 1-2"], 400, "window 2: 'fry' is not a day"),
        ("web", "UTC", vec![], 400, "at least one window"),
        ("web", "UTC", vec!["Mon"; 33], 400, "at most 32 windows"),
        ("nowhere", "UTC", vec!["Mon"], 404, "group"),
    ] {
        let body = json!({"time_zone": zone, "windows": windows});
        let response = server.send_json(&format!("PUT /v1/groups/{group}/windows"), body).await;
        assert!(response.status == status && response.text.contains(cause), "{cause}: {response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn windows_of_other_groups_are_hidden_and_protected() {
    let server = fleet().await;
    set(&server, "web", in_hours(3).0).await;
    let issued = restart(&server, "", json!({})).await;
    let token = server.user_with("reader", &[("allow", &["agent:read"], &["agent:id:*"])]).await;
    assert_eq!(server.send_as(&token, "GET /v1/maintenance-windows").await.json()["groups"], json!([]));
    assert_eq!(server.send_as(&token, "DELETE /v1/groups/web/windows").await.status, 403);
    let command = format!("/v1/commands/{}", issued.header("muster-command").unwrap());
    let waiting = server.send_as(&token, &format!("GET {command}")).await.json()["windows"]["sets"][0].clone();
    assert_eq!((&waiting["groups"], &waiting["agents"]), (&json!([]), &json!(1)));
    assert_eq!(server.send_as(&token, &format!("POST {command}/override-windows")).await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn rollout_says_who_waits_and_can_be_overridden() {
    let server = fleet().await;
    let (windows, opens_at) = in_hours(3);
    set(&server, "web", windows).await;
    let dry_run = restart(&server, "?dry_run=true", json!({})).await.json();
    let issued = restart(&server, "", json!({})).await;
    for wait in [&dry_run["windows"], &status(&server, &issued).await["windows"]] {
        let first = &wait["sets"][0];
        assert_eq!((&first["groups"], &first["first_agents"]), (&json!(["web"]), &json!(["001"])), "{wait}");
        assert_eq!(time(&first["opens_at"]), opens_at);
        // The clock of the node and that of the log differ by the time between two entries.
        assert!((opens_at + HOUR / 2..opens_at + HOUR * 3 / 2).contains(&time(&wait["deadline"])), "{wait}");
    }
    assert_eq!(stages(&server, &issued).await, json!(["held", "queued"]));
    assert_eq!(stages(&server, &server.send("PUT /agents/001/restart").await).await, json!(["queued"]));
    let overriding = restart(&server, "", json!({"override_windows": true})).await;
    assert_eq!(stages(&server, &overriding).await, json!(["queued", "queued"]));
    let line = format!("POST /v1/commands/{}/override-windows", issued.header("muster-command").unwrap());
    assert_eq!(server.send(&line).await.status, 200);
    assert_eq!(stages(&server, &issued).await, json!(["queued", "queued"]));
    let status = status(&server, &issued).await;
    assert_eq!((&status["windows"], &status["command"]["rollout"]["override_windows"]), (&Value::Null, &json!(true)));
    let audit = audit(&server).await;
    assert!(audit.contains("restart: all (overrides maintenance windows)") && audit.contains("\"override_windows\""));
    server.stop().await;
}

#[tokio::test]
async fn late_window_refuses_and_conflicting_windows_skip() {
    let server = fleet().await;
    let (windows, opens_at) = in_hours(3);
    set(&server, "web", windows).await;
    let refused = async |body: Value, cause: &str| {
        for query in ["?dry_run=true", ""] {
            let response = restart(&server, query, body.clone()).await;
            assert!(response.status == 400 && response.text.contains(cause), "{response:?}");
        }
    };
    refused(json!({"deadline": opens_at.to_string()}), "agent 001 do not open before the deadline").await;
    let waiting = restart(&server, "", json!({})).await;
    server.group("db").await;
    set(&server, "db", in_hours(9).0).await;
    server.assign("001".parse().unwrap(), "db").await;
    for query in ["?dry_run=true", ""] {
        let result = restart(&server, query, json!({})).await.json();
        let skipped = &result["failed_items"][0];
        assert_eq!(json!([result["targets"], skipped["id"], skipped["error"]["code"]]), json!([1, ["001"], 1796]));
    }
    assert_eq!(listed(&server).await[0]["conflicting_agents"], 1);
    let problems = server.send("GET /v1/problems").await.text;
    assert!(problems.contains("windows_conflict") && problems.contains("(db, web)"), "{problems}");
    let expected = json!([{"groups": ["db", "web"], "agents": 1, "first_agents": ["001"], "opens_at": null}]);
    assert_eq!(status(&server, &waiting).await["windows"]["sets"], expected);
    server.stop().await;
}

/// The clock of the node cannot be set, so this evaluates the stored windows at the next changes of the offset.
#[tokio::test]
async fn stored_windows_follow_summer_time_of_both_hemispheres() {
    let server = fleet().await;
    for name in ["Europe/Berlin", "Australia/Sydney"] {
        set(&server, "web", json!({"time_zone": name, "windows": ["Sun 04:00-06:00"]})).await;
        let (control, zone) = (server.view().await.control, TimeZone::get(name).unwrap());
        let schedule = control.maintenance_windows().get(&"web".parse().unwrap()).unwrap();
        let transitions: Vec<_> = zone.following(jiff::Timestamp::now() + HOUR * 24).take(4).collect();
        assert_eq!(transitions.len(), 4, "{name} has summer time");
        for transition in transitions {
            let before = Timestamp::from_secs(transition.timestamp().as_second().unsigned_abs() - 6 * 3_600);
            let opens_at = schedule.next_opening(before).unwrap().0.unwrap();
            let opens_at = jiff::Timestamp::from_second(i64::try_from(opens_at.as_secs()).unwrap()).unwrap();
            let wall = zone.to_datetime(opens_at);
            assert_eq!((wall.weekday(), wall.hour(), wall.minute()), (Weekday::Sunday, 4, 0), "{name}");
            assert!(transition.timestamp() < opens_at && opens_at <= transition.timestamp() + HOUR * 2, "{name}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn rollout_continues_when_the_clock_jumps_into_a_window() {
    let server = fleet().await;
    set(&server, "web", in_hours(1).0).await;
    let issued = restart(&server, "", json!({})).await;
    assert_eq!(stages(&server, &issued).await, json!(["held", "queued"]));
    let (control, group) = (server.view().await.control, "web".parse().unwrap());
    let windows = control.maintenance_windows().get(&group).unwrap().windows.clone();
    let summer = ZoneTransition { at: server.replica().now().plus(Millis::new(500)), offset: 3_600 };
    let zone = ZoneOffsets { name: ShortText::truncated("UTC"), initial: 0, transitions: vec![summer] };
    let schedule = Shared::new(Schedule::new(zone, windows));
    server.propose(Change::MaintenanceWindows(WindowChange::Set(GroupSchedule { group, schedule }))).await;
    eventually("the timer releases the agent", async || stages(&server, &issued).await[0] == "queued").await;
    let released_at = time(&status(&server, &issued).await["deliveries"][0]["since"]);
    assert!(released_at.as_millisecond().unsigned_abs() >= summer.at.as_millis());
    server.stop().await;
}
