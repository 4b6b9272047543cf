//! Scan results of an agent that has moved to another host.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use muster_control::AgentId;
use muster_http::{ApiConfig, ScanDatabase, StoredScan};
use serde_json::json;

use super::manager::{Manager, recorded};
use crate::support::server::{Server, config};

#[derive(Debug, Default)]
struct Database(Mutex<StoredScan>);

impl ScanDatabase for Database {
    fn stored<'a>(&'a self, _: AgentId, _: &'a str) -> BoxFuture<'a, io::Result<StoredScan>> {
        Box::pin(async { Ok(*self.0.lock().unwrap()) })
    }

    fn start_scan(&self) -> BoxFuture<'_, io::Result<()>> {
        self.0.lock().unwrap().rows += 1;
        Box::pin(async { Ok(()) })
    }
}

struct Host {
    manager: Manager,
    database: Arc<Database>,
}

impl Host {
    async fn start() -> Self {
        let manager = Manager::start().await;
        manager.responds("GET /syscheck/001", recorded("files"));
        manager.responds("DELETE /syscheck/001", recorded("files not cleared"));
        Self { manager, database: Arc::default() }
    }

    fn config(&self) -> ApiConfig {
        ApiConfig { upstream: Some(self.manager.config()), scans: Some(self.database.clone()), ..config() }
    }

    fn has(&self, rows: u64, complete_at: Option<u64>) {
        *self.database.0.lock().unwrap() = StoredScan { rows, complete_at };
    }
}

#[tokio::test]
async fn reader_gets_the_newest_complete_results_or_a_notice() {
    let (new, previous) = (Host::start().await, Host::start().await);
    let server = Server::start_with(new.config()).await;
    let other = server.start_other(previous.config()).await;
    server.silent("agent1", 1).await;
    let asked = || [&new, &previous].map(|host| host.manager.state.lines().len());
    let files = recorded("files")["body"].take();

    new.has(2, None);
    previous.has(20, Some(1_800_000_000));
    let earlier = server.send("GET /syscheck/001").await.json();
    assert_eq!((asked(), &earlier["data"], earlier["error"].as_u64()), ([0, 1], &files["data"], Some(0)));
    let warning = earlier["warnings"][0].as_str().unwrap();
    assert!(warning.contains("from node02, where they were complete at 2027-01-15T08:00:00"), "{warning}");

    previous.has(20, None);
    let incomplete = server.send("GET /syscheck/001").await;
    assert_eq!((asked(), incomplete.error(), incomplete.failed()), ([0, 1], 2, vec![(3096, vec!["001".to_owned()])]));

    previous.has(20, Some(1_800_000_000));
    previous.manager.responds("GET /syscheck/001", recorded("analysisd was killed"));
    let of_owner = server.send("GET /syscheck/001").await;
    assert_eq!((asked(), of_owner.failed()), ([1, 1], vec![(3096, vec!["001".to_owned()])]));

    new.has(19, Some(1_800_000_100));
    assert_eq!((server.send("GET /syscheck/001").await.json(), asked()), (files, [1, 0]));

    assert_eq!(server.send("DELETE /syscheck/001").await.failed(), [(1760, vec!["001".to_owned()])]);
    assert_eq!(asked(), [1, 1], "each host with results gets the request, also after an error");

    // One host clears its results, and the other one cannot log in at its manager.
    let data =
        json!({"affected_items": ["001"], "total_affected_items": 1, "failed_items": [], "total_failed_items": 0});
    let cleared = json!({"data": data, "message": "cleared", "error": 0});
    for (working, failing) in [(&new, &previous), (&previous, &new)] {
        working.manager.responds("DELETE /syscheck/001", json!({"status": 200, "body": cleared}));
        failing.manager.responds("DELETE /syscheck/001", json!({"status": 401, "body": {}}));
        let partly = server.send("DELETE /syscheck/001").await;
        assert_eq!(partly.json()["type"], "/problems/outcome-unknown", "{partly:?}");
    }
    other.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn scan_of_agent_000_goes_to_the_daemon_of_the_host() {
    let host = Host::start().await;
    let server = Server::start_with(host.config()).await;
    server.silent("agent1", 1).await;
    assert_eq!(server.send("PUT /syscheck?agents_list=000").await.items(), ["000"]);
    assert_eq!(server.send("PUT /rootcheck").await.items(), ["000", "001"]);
    assert_eq!(server.send("PUT /syscheck?agents_list=001").await.items(), ["001"]);
    assert_eq!((host.database.0.lock().unwrap().rows, host.manager.state.lines()), (2, vec![]));
    server.stop().await;
}
