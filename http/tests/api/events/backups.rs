//! Problems of scheduled backups.

use muster_control::{BackupStatus, Change, Millis, NodeId, NotifyChange, ReportBackups, Shared, Timestamp};
use serde_json::json;

use crate::support::server::Server;

#[tokio::test]
async fn late_or_missing_backup_is_a_problem() {
    let server = Server::start().await;
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let ago = |minutes: u64| Timestamp::from_secs(now - 60 * minutes);
    let status = |since, newest: Option<u64>| {
        Some(BackupStatus {
            lacks_key: None,
            exposes_key: None,
            interval: Millis::from_secs(3_600),
            since: ago(since),
            newest: newest.map(ago),
            failure: None,
        })
    };
    for (status, expected) in [
        (status(5, None), json!([])),
        (status(15, None), json!([["missing_backup", "critical"]])),
        (status(500, Some(65)), json!([])),
        (status(500, Some(75)), json!([["old_backup", "critical"]])),
        (None, json!([])),
    ] {
        let report = ReportBackups { node: NodeId::new(1), status };
        server.propose(Change::Notify(NotifyChange::Backups(Shared::new(report)))).await;
        let body = server.send("GET /v1/problems").await.json();
        let found = body["problems"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|one| one["kind"].as_str().unwrap().ends_with("_backup"));
        assert_eq!(json!(found.map(|one| [&one["kind"], &one["severity"]]).collect::<Vec<_>>()), expected, "{body}");
    }
    server.stop().await;
}
