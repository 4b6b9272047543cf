//! Listings of rules, decoders and lists, for callers who may read only some files or no secrets.

use serde_json::{Value, json};

use super::before;
use super::manager::Manager;
use crate::security::permissions::assert_denied;
use crate::support::server::ApiResponse;

fn page(items: Value) -> Value {
    let total = items.as_array().unwrap().len();
    let data =
        json!({"affected_items": items, "total_affected_items": total, "failed_items": [], "total_failed_items": 0});
    json!({"status": 200, "body": {"data": data, "message": "listed", "error": 0}})
}

#[tokio::test]
async fn listing_has_only_the_permitted_files() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let files = json!([{"filename": "a.xml"}, {"filename": "b.xml"}, {"filename": "secret.xml"}]);
    for line in ["GET /rules/files", "GET /decoders/files", "GET /decoders/parents"] {
        manager.responds(line, page(files.clone()));
    }
    manager.responds("GET /rules", page(json!([{"id": 1, "groups": ["web", "ssh"]}])));
    manager.responds("GET /rules/groups", page(json!(["hidden", "ssh", "web"])));
    let (read, all, secret) = (
        ["rules:read", "decoders:read"],
        ["rule:file:*", "decoder:file:*"],
        ["rule:file:secret.xml", "decoder:file:secret.xml"],
    );
    let token = server.user_with("reader", &[("allow", &read, &all), ("deny", &read, &secret)]).await;
    let send = async |line: &str| (server.send_as(&token, line).await, manager.state.lines().pop().unwrap());

    assert_eq!(send("GET /rules?level=3").await.1, "GET /rules?filename=a.xml,b.xml&level=3");
    let (named, sent) = send("GET /rules/files?filename=a.xml&%66ilename=secret.xml").await;
    assert_eq!(
        (named.failed(), &*sent),
        (vec![(4000, vec!["secret.xml".to_owned()])], "GET /rules/files?filename=a.xml")
    );
    let groups = send("GET /rules/groups?offset=1").await.0;
    assert_eq!((groups.items(), &groups.json()["data"]["total_affected_items"]), (vec![json!("web")], &json!(2)));
    assert_eq!(
        send("GET /decoders/parents").await.0.items(),
        [json!({"filename": "a.xml"}), json!({"filename": "b.xml"})]
    );
    // An empty parameter would select all files.
    let (unknown, sent) = send("GET /rules?filename=unknown.xml").await;
    assert_eq!((unknown.items(), &*sent), (vec![], "GET /rules/files?limit=100000"));
    server.stop().await;
}

#[tokio::test]
async fn reader_searches_only_masked_rules() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let rule = |id: u32, info: &str| json!({"id": id, "details": {"info": info}});
    manager.responds("GET /rules", page(json!([rule(1, "sync --token s3cr3t"), rule(2, "sync"), rule(3, "web")])));
    manager.responds("GET /rules/files", page(json!([{"filename": "a.xml"}])));
    for (name, files, selection) in [("reader", "rule:file:*", ""), ("limited", "rule:file:a.xml", "filename=a.xml&")] {
        let token = server.user_with(name, &[("allow", &["rules:read", "decoders:read"], &[files])]).await;
        for (query, total, items) in [
            ("search=s3c", 0, vec![]),
            ("%73earch=s3c", 0, vec![]),
            ("q=details.info~s3c", 0, vec![]),
            ("search=sync&limit=1", 2, vec![rule(1, "sync --token *****")]),
            ("q=details.info~sync&offset=1&select=id", 2, vec![json!({"id": 2})]),
        ] {
            let found = server.send_as(&token, &format!("GET /rules?{query}&sort=-level")).await;
            assert_eq!(found.items(), items, "{query}");
            assert_eq!(found.json()["data"]["total_affected_items"], total, "{query}");
            assert_eq!(manager.state.lines().pop().unwrap(), format!("GET /rules?{selection}limit=100000&sort=-level"));
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn masked_copy_does_not_overwrite_a_secret_of_the_manager() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let masked = "<info>sync --token *****</info>";
    // The fake manager responds to an upload with 418.
    for (status, stored, expected) in
        [(200, "<info>sync --token s3cr3t</info>", 400), (500, "", 503), (200, "<a/>", 418)]
    {
        manager.responds("GET /rules/files/a.xml", json!({"status": status, "body": stored}));
        let upload = server.request("PUT", "/rules/files/a.xml?overwrite=true");
        let upload = ApiResponse::of(upload.header("content-type", "application/octet-stream").body(masked)).await;
        assert_eq!(upload.status, expected, "{upload:?}");
        assert_eq!(manager.count("PUT /rules"), usize::from(expected == 418));
    }
    server.stop().await;
}

#[tokio::test]
async fn caller_without_permissions_gets_empty_selections() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    server.silent("agent1", 1).await;
    let token = server.user_with("nobody", &[]).await;
    for line in ["GET /rules/files", "GET /lists", "PUT /syscheck", "PUT /rootcheck", "PUT /cluster/analysisd/reload"] {
        let response = server.send_as(&token, line).await;
        assert_eq!((response.status.as_u16(), response.items(), response.error()), (200, vec![], 0), "{line}");
    }
    assert_denied(&server.send_as(&token, "GET /rules").await, "GET /rules");
    assert_eq!(manager.state.lines(), [""; 0]);
    server.stop().await;
}
