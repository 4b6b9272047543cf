//! What the audit log says under a group about its staged versions and commands.

use muster_api::audit::Audit;
use muster_control::AuditHash;
use serde_json::{Value, json};

use super::staging::{VERSIONS, change, confirm, fleet, get, ok, report, stage};
use crate::support::server::{Server, eventually};

const STAGED: &str = r#"wazuh staged a change of agent.conf in the group web (version 2, "move"); it"#;
const VERSION: &str = r#"Version 2 of the group web ("move", by wazuh)"#;

/// Returns outcome and sentence of the newest records of the group, the oldest first. Also checks their hashes.
async fn newest<const N: usize>(server: &Server) -> [String; N] {
    let response = server.send(&format!("GET /v1/audit?object=group%20web&limit={N}")).await;
    let page: Audit = serde_json::from_str(&response.text).unwrap();
    for record in &page.records {
        let mut fields: Value = json!(record.parse().unwrap());
        let hash = fields.as_object_mut().unwrap().remove("hash").unwrap();
        fields.sort_all_objects();
        assert_eq!(hash, AuditHash::of(&fields.to_string()).to_string(), "{fields}");
    }
    let rows = page.summaries.into_iter().rev().map(|row| format!("{}: {}", row.outcome, row.sentence));
    rows.collect::<Vec<_>>().try_into().unwrap()
}

#[tokio::test]
async fn staged_change_is_pending_until_it_is_current() {
    let (server, agents) = fleet().await;
    stage(&server, "new").await;
    assert_eq!(newest(&server).await, [format!("pending: {STAGED} is not current yet.")]);
    for agent in agents {
        confirm(&server, agent).await;
    }
    for (row, subject) in newest::<2>(&server).await.iter().zip([STAGED, VERSION]) {
        assert!(row.starts_with(&format!("current: {subject} became current after 2 agents confirmed it")), "{row}");
    }
    ok(&server.send_json(VERSIONS, change("direct", json!({}))).await);
    assert_eq!(newest(&server).await, ["done: wazuh changed agent.conf in the group web (version 3)."]);
    server.stop().await;
}

#[tokio::test]
async fn rollback_and_its_cause_outlast_the_group() {
    let (server, agents) = fleet().await;
    stage(&server, "new").await;
    report(&server, agents[0], Some("localfile")).await;
    ok(&server.send("DELETE /groups?groups_list=web").await);
    let end = r#"was rolled back because a canary failed: canary rejected the files for an error in "localfile"."#;
    assert_eq!(newest::<3>(&server).await[..2], [STAGED, VERSION].map(|it| format!("rolled_back: {it} {end}")));
    assert_eq!(get(&server, "/v1/audit?result=failed").await["total"], 1);
    server.stop().await;
}

#[tokio::test]
async fn pause_and_cancel_name_the_version_and_the_user() {
    let (server, _) = fleet().await;
    let command = stage(&server, "new").await;
    for action in ["pause", "resume", "cancel"] {
        ok(&server.send(&format!("POST {command}/{action}")).await);
    }
    let end = |subject: &str| format!("cancelled: {subject} was cancelled by wazuh and rolled back.");
    let step = |verb: &str| format!("done: wazuh {verb} the rollout of {}.", VERSION.to_lowercase());
    assert_eq!(newest(&server).await, [end(STAGED), step("paused"), step("resumed"), step("cancelled"), end(VERSION)]);
    assert_eq!(get(&server, &command).await["command"]["cancelled_by"], "wazuh");
    server.stop().await;
}

#[tokio::test]
async fn removal_of_a_group_ends_its_staged_version() {
    let (server, _) = fleet().await;
    stage(&server, "new").await;
    ok(&server.send("DELETE /groups?groups_list=web").await);
    assert_eq!(newest::<3>(&server).await[0], format!("cancelled: {STAGED} was cancelled by wazuh and rolled back."));
    server.stop().await;
}

#[tokio::test]
async fn restart_that_was_only_ordered_is_no_success() {
    let (server, _) = fleet().await;
    let body = json!({"kind": "restart", "selector": {"q": "group=web"}});
    let id = server.send_json("POST /v1/commands", body).await.json()["command"].clone();
    let what = format!("restart of canary and next in the group web (command {id}");
    assert_eq!(newest(&server).await, [format!("pending: wazuh ordered the {what}); it has not ended yet.")]);
    ok(&server.send(&format!("POST /v1/commands/{id}/cancel")).await);
    let end = "was cancelled by wazuh: 2 agents were left out.";
    let expected = [
        format!("cancelled: wazuh ordered the {what}); it {end}"),
        format!("done: wazuh cancelled the {what}, by wazuh)."),
        format!("cancelled: The {what}, by wazuh) {end}"),
    ];
    assert_eq!(newest(&server).await, expected);
    server.stop().await;
}

#[tokio::test]
async fn direct_change_that_is_staged_later_is_no_success() {
    let server = Server::start().await;
    server.group("web").await;
    ok(&server.send_json(VERSIONS, change("new", json!({}))).await);
    ok(&server.send_json("PUT /v1/groups/web/staging", json!({"required": true})).await);
    let outcome = async || get(&server, "/v1/audit?action=change_group_files").await["summaries"][0]["outcome"].clone();
    assert_eq!(outcome().await, "untested");
    let agent = server.active("canary", 1, "Wazuh v4.14.7").await;
    server.assign(agent, "web").await;
    eventually("the files are staged", async || outcome().await == "pending").await;
    report(&server, agent, Some("localfile")).await;
    assert_eq!(outcome().await, "rolled_back");
    server.stop().await;
}
