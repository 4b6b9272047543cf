//! What plans say about agents beforehand, and what rollouts say while they wait and after a rollback.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_control::comparison::{Operator, Tree};
use muster_control::{AgentFact, Change, FactComparison, GroupRule, RuleCondition, SetGroupRule, ShortText};
use serde_json::{Value, json};

use super::staging::{VERSIONS, change, conf, fleet, get, ok, report};
use crate::support::server::{ApiResponse, Server};

const PLAN: &str = "POST /v1/config/plan";
const DRY_RUN: &str = "POST /v1/groups/web/versions?dry_run=true";

/// Returns the request for a directory with these groups, and a new `agent.conf` for some of them.
fn directory(groups: &str, changed: &[&str]) -> Value {
    let file = |path: &str, text: &str| json!({"path": path, "content_base64": STANDARD.encode(text)});
    let mut files = vec![file("muster-config.toml", "format = 1\nparts = ['groups']"), file("groups.toml", groups)];
    files.extend(changed.iter().map(|group| file(&format!("groups/{group}/agent.conf"), &conf("planned"))));
    json!({"files": files, "prune": true})
}

fn names(list: &Value) -> String {
    let names = list["agents"].as_array().unwrap().iter().map(|agent| agent["name"].as_str().unwrap());
    names.collect::<Vec<_>>().join(" ")
}

fn effects(plan: &Value) -> Vec<String> {
    let line = |effect: &Value| {
        let [joining, leaving, recipients] = ["joining", "leaving", "recipients"].map(|key| names(&effect[key]));
        format!("{} +{joining} -{leaving} ~{recipients}", effect["group"].as_str().unwrap())
    };
    plan["agents"].as_array().into_iter().flatten().map(line).collect()
}

#[track_caller]
fn assert_finding(findings: &Value, line: usize, part: &str) {
    let is_it = |finding: &Value| finding["line"] == line && finding["message"].as_str().unwrap().contains(part);
    assert!(findings.as_array().unwrap().iter().any(is_it), "{part}: {findings}");
}

async fn stage(server: &Server, rollout: Value) -> Value {
    ok(&server.send_json(VERSIONS, change("new", json!({"rollout": rollout}))).await)["command"].clone()
}

#[tokio::test]
async fn plan_names_who_joins_leaves_or_gets_files() {
    let (server, [canary, _]) = fleet().await;
    server.group("gone").await;
    server.assign(canary, "gone").await;
    server.group("ruled").await;
    ok(&server.send_json("PUT /v1/groups/ruled/rule", json!({"rule": "name=canary"})).await);
    let groups = "[web]\n[ruled]\nrule = 'name=n*'\n[new]\nrule = 'name=*y'\nrequires_staging = true";
    let mut request = directory(groups, &["web", "new"]);
    let plan = ok(&server.send_json(PLAN, request.clone()).await);
    assert_eq!(
        effects(&plan),
        ["gone + -canary ~", "new +canary - ~", "ruled +next -canary ~", "web + - ~canary next"]
    );

    let (actions, resources): (&[&str], &[&str]) =
        (&["group:read", "group:update_config", "agent:read"], &["group:id:*", "agent:id:002"]);
    let tenant = server.user_with("tenant", &[("allow", actions, resources)]).await;
    let seen = ok(&server.send_json_as(&tenant, PLAN, request.clone()).await);
    assert_eq!(effects(&seen), ["ruled +next - ~", "web + - ~next"]);
    assert!(seen["warnings"].to_string().contains("only the agents that you may read"), "{seen}");
    let seen = ok(&server.send_json_as(&tenant, DRY_RUN, change("new", json!({}))).await);
    assert_eq!(seen["recipients"], json!({"total": 1, "connected": 1, "agents": [{"id": "002", "name": "next"}]}));

    request["plan"] = plan["id"].clone();
    assert_eq!(ok(&server.send_json("POST /v1/config/apply", request).await)["staged_groups"], json!(["new"]));
    server.stop().await;
}

#[tokio::test]
async fn dry_run_counts_connected_and_affected_members() {
    let (server, [canary, _]) = fleet().await;
    for number in 0..10 {
        server.assign(server.disconnected(&format!("laptop-{number}"), 1).await, "web").await;
    }
    server.group("later").await;
    server.assign(canary, "later").await;
    let file = json!({"files": [{"path": "list.txt", "text": "a"}]});
    ok(&server.send_json("POST /v1/groups/later/versions", file.clone()).await);
    for (body, expected) in [(change("new", json!({"rollout": {}})), [12, 2]), (file, [11, 1])] {
        let recipients = ok(&server.send_json(DRY_RUN, body).await)["recipients"].clone();
        assert_eq!([&recipients["total"], &recipients["connected"]], expected, "{recipients}");
        assert_eq!(recipients["agents"].as_array().unwrap().len(), 10);
    }
    server.stop().await;
}

#[tokio::test]
async fn directory_has_the_checks_of_rules_and_windows() {
    let (server, _) = fleet().await;
    let groups = "[web]\nrule = 'name=nobody-*'\ntime_zone = 'EST'\nwindows = ['Sat 22:00 - Sun 04:00']";
    let plan = ok(&server.send_json(PLAN, directory(groups, &[])).await);
    assert_finding(&plan["warnings"], 1, "selects no agent");
    assert_finding(&plan["warnings"], 3, "America/New_York");
    assert!(plan["changes"].to_string().contains("Sat 22:00-04:00"), "{plan}");
    let plan = ok(&server.send_json(PLAN, directory("[web]\nrule = 'name~a and name~b'", &[])).await);
    assert_finding(&plan["errors"], 2, "; for AND");
    server.stop().await;
}

#[tokio::test]
async fn stored_rule_keeps_its_meaning_with_a_warning() {
    let (server, _) = fleet().await;
    ok(&server.send_json("POST /agents", json!({"name": "inside", "ip": "10.1.2.5"})).await);
    for (value, warning) in [("10.1.0.0/16", "set the rule again"), ("10.1.2.5 or ip=10.1.2.6", "no longer accepted")] {
        let comparison =
            FactComparison { operator: Operator::Equal, value: ShortText::truncated(value), is_quoted: false };
        let condition = Tree::One(RuleCondition::new(AgentFact::Ip, Some(comparison)));
        let rule = Some(GroupRule::new(ShortText::truncated(&format!("ip={value}")), Some(condition)));
        server.propose(Change::SetGroupRule(SetGroupRule { group: "web".parse().unwrap(), rule })).await;
        let shown = get(&server, "/v1/groups/web/rule").await["rule"].clone();
        assert!(shown["automatic_members"] == 0 && shown["warning"].as_str().unwrap().contains(warning), "{shown}");
        let plan = ok(&server.send_json(PLAN, directory(&format!("[web]\nrule = 'ip={value}'"), &[])).await);
        assert_eq!((&plan["changes"], &plan["errors"]), (&json!([]), &json!([])));
        assert_finding(&plan["warnings"], 2, warning);
    }
    server.stop().await;
}

#[tokio::test]
async fn refused_change_names_the_command_that_blocks_it() {
    let (server, _) = fleet().await;
    let earlier = ok(&server.send_json(VERSIONS, change("old", json!({}))).await)["index"].clone();
    let named = format!("; command {} rolls out version 3 of web", stage(&server, json!({})).await);
    let of_wazuh = server.request("PUT", "/groups/web/configuration").header("content-type", "application/xml");
    for response in [
        server.send_json(VERSIONS, change("other", json!({}))).await,
        server.send_json(DRY_RUN, change("other", json!({}))).await,
        ApiResponse::of(of_wazuh.body(conf("other"))).await,
        server.send("DELETE /v1/groups/web/files/agent.conf").await,
        server.send("DELETE /v1/groups/web/versions").await,
        server.send(&format!("POST /v1/group-changes/{earlier}/undo")).await,
    ] {
        assert!(response.status == 409 && response.text.contains(&named), "{response:?}");
    }
    let plan = ok(&server.send_json(PLAN, directory("[web]", &["web"])).await);
    assert!(plan["errors"].to_string().contains(&named), "{plan}");
    assert!(!server.send("GET /v1/audit").await.text.contains(&named), "the hashed text stays");
    server.stop().await;
}

#[tokio::test]
async fn rollback_shows_only_what_agents_have_reported() {
    let (server, [canary, _]) = fleet().await;
    server.assign(server.active("last", 1, "Wazuh v4.14.7").await, "web").await;
    let command = format!("/v1/commands/{}", stage(&server, json!({"canary": 2})).await);
    report(&server, canary, None).await;
    assert_eq!(get(&server, &command).await["rollback"], Value::Null);
    ok(&server.send(&format!("POST {command}/cancel")).await);
    let lists =
        |shown: &Value| ["received", "offered", "restored", "outstanding"].map(|key| names(&shown["rollback"][key]));
    // The checksum of `next` is the current one, but it is older than the release.
    assert_eq!(lists(&get(&server, &command).await), ["canary", "next", "", "canary next"]);
    report(&server, canary, None).await;
    let shown = get(&server, &command).await;
    assert_eq!(lists(&shown), ["canary", "next", "canary", "next"]);
    let rows = shown["deliveries"].as_array().unwrap().iter().map(|row| json!([row["received"], row["restored"]]));
    assert_eq!(rows.collect::<Value>(), json!([[true, true], [false, false], [null, null]]));
    ok(&server.send(&format!("POST {command}/retry")).await);
    report(&server, canary, None).await;
    assert_eq!(lists(&get(&server, &command).await), ["canary", "next", "", "next"], "one has a later version");
    server.stop().await;
}

#[tokio::test]
async fn idle_rollout_says_what_it_waits_for() {
    let (server, _) = fleet().await;
    let newest = async || get(&server, "/v1/commands").await["commands"][0].clone();
    let start = jiff::Timestamp::now() + std::time::Duration::from_secs(6 * 3_600);
    let window = format!("{0}:00-{0}:30", start.strftime("%H"));
    let set =
        server.send_json("PUT /v1/groups/web/windows", json!({"time_zone": "Etc/GMT+2", "windows": [window]})).await;
    assert!(ok(&set)["warnings"].to_string().contains("is UTC-2"), "{set:?}");
    let command = stage(&server, json!({})).await;
    let head = newest().await;
    assert_eq!([&head["state"], &head["waiting"]["reason"]], ["running", "maintenance_window"]);
    ok(&server.send(&format!("POST /v1/commands/{command}/override-windows")).await);
    assert_eq!(newest().await["waiting"], Value::Null);

    server.group("laptops").await;
    server.assign(server.disconnected("laptop", 1).await, "laptops").await;
    ok(&server.send_json("POST /v1/groups/laptops/versions", change("new", json!({"rollout": {}}))).await);
    assert_eq!(
        newest().await["waiting"],
        json!({"reason": "offline_agents", "needed": 1, "untested": ["Linux agents"]})
    );
    ok(&server.send_json("POST /v1/groups/laptops/versions", change("fix", json!({"override_windows": true}))).await);
    assert_eq!(newest().await["rollout"]["override_windows"], true, "a change that inherits its plan");
    server.stop().await;
}
