//! Undo of changes of group files and memberships.

use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, config};

async fn write(server: &Server, path: &str, text: &'static str) {
    let response = ApiResponse::of(server.request("PUT", path).body(text)).await;
    assert_eq!(response.status, 200, "{response:?}");
}

async fn last_changes(server: &Server, query: &str) -> Vec<Value> {
    let actual = server.send(&format!("GET /v1/group-changes{query}")).await.json();
    let changes = actual["changes"].as_array().unwrap().clone();
    assert_eq!(actual["total"], changes.len());
    changes
}

async fn undo(server: &Server, change: &Value) -> ApiResponse {
    server.send(&format!("POST /v1/group-changes/{}/undo", change["index"])).await
}

#[tokio::test]
async fn changes_of_groups_are_listed_newest_first_until_they_are_undone() {
    let server = Server::quiet(config()).await;
    for name in ["web", "db"] {
        server.group(name).await;
    }
    let agent = server.active("web-01", 1, "Wazuh v4.14.7").await;
    write(&server, "/v1/groups/db/files/rules.txt", "old").await;
    assert_eq!(last_changes(&server, "").await, Vec::<Value>::new(), "a new file has no former version");
    write(&server, "/v1/groups/db/files/rules.txt", "new").await;
    server.assign(agent, "web").await;

    let changes = last_changes(&server, "").await;
    let [assigned, written] = &changes[..] else { panic!("{changes:?}") };
    let audited = server.send("GET /v1/audit?limit=2").await.json();
    assert_eq!([&assigned["index"], &written["index"]], [0, 1].map(|place| &audited["deeds"][place]["index"]));
    assert_eq!((&assigned["agents"], &assigned["joined"], &assigned["left"]), (&json!(1), &json!(["web"]), &json!([])));
    assert_eq!((&written["files"], &written["user"]), (&json!(["db/rules.txt"]), &json!("wazuh")));
    assert_eq!(last_changes(&server, "?group=web").await, std::slice::from_ref(assigned));
    assert_eq!(last_changes(&server, "?group=db").await, std::slice::from_ref(written));

    for change in [assigned, written] {
        assert_eq!(undo(&server, change).await.status, 200);
        assert_eq!(undo(&server, change).await.status, 409, "it is not the last change any more");
    }
    assert_eq!(server.send("GET /groups/db/files/rules.txt?raw=true").await.text, "old");
    assert_eq!(server.send("GET /agents?agents_list=001&select=group").await.items()[0]["group"], json!(["default"]));
    let undone = last_changes(&server, "").await;
    assert_eq!(undone.len(), 2, "an undo can be undone: {undone:?}");
    server.stop().await;
}

#[tokio::test]
async fn replaced_content_is_readable_until_the_next_change() {
    let server = Server::quiet(config()).await;
    server.group("db").await;
    let file = "/v1/groups/db/files/sca/policy.yml";
    write(&server, file, "first").await;
    write(&server, file, "second").await;
    let changes = last_changes(&server, "").await;
    let request = format!("GET /v1/group-changes/{}/previous/db/sca/policy.yml", changes[0]["index"]);
    assert_eq!(server.send(&request).await.text, "first");
    write(&server, file, "third").await;
    assert_eq!(server.send(&request).await.status, 404, "an undo would not restore it any more");
    server.stop().await;
}
