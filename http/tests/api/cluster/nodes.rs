//! The cluster in the format of the Wazuh API.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Change, Generation, NodeId, Outcome, ReleaseLease};
use muster_http::{ApiConfig, LogLevel, LogLine, ProcessLog};
use muster_raft::MembersChange;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::security::permissions::assert_denied;
use crate::support::recorded_samples::assert_like;
use crate::support::server::{ApiResponse, Server, WAIT_TIMEOUT, config, eventually};

/// Returns the names of the leader and of the other node.
fn master_and_worker(server: &Server) -> [&'static str; 2] {
    if server.leads() { ["node01", "node02"] } else { ["node02", "node01"] }
}

/// Transfers the leadership to a node. The leader performs restarts, and only `node01` has an API.
async fn lead(server: &Server, node: u64) {
    let lead = MembersChange::TransferLeadership { from: None, to: Some(NodeId::new(node)) };
    server.replica().change_members(lead, None, Instant::now() + WAIT_TIMEOUT).await.expect("it leads");
}

#[tokio::test]
async fn root_returns_the_api_info() {
    let server = Server::start().await;
    let root = server.send("GET /").await;
    assert_like("root", &root, &[]);
    assert_eq!(
        (&root.json()["data"]["api_version"], &root.json()["data"]["hostname"]),
        (&json!("4.14.7"), &json!("host"))
    );
    assert_eq!(server.send("GET /?wait_for_complete=true").await.status, 400);
    assert_eq!(server.send("GET /?pretty=true").await.status, 200);
    assert_like("no_token", &ApiResponse::of(server.bare("GET", "/")).await, &[]);
    server.stop().await;
}

#[tokio::test]
async fn shared_settings_of_an_unknown_node_are_a_conflict() {
    let server = Server::start().await;
    let response = server.send("GET /v1/cluster/members/9/shared-settings").await;
    assert_eq!((response.status.as_u16(), &response.json()["detail"]), (409, &json!("no running node has the id 9")));
    server.stop().await;
}

#[tokio::test]
async fn the_leader_is_the_master_and_the_others_are_workers() {
    let server = Server::start().await;
    let [master, worker] = master_and_worker(&server);
    server.silent("agent1", 2).await;
    assert_like("cluster_status", &server.send("GET /cluster/status").await, &[]);
    let nodes = server.send("GET /cluster/nodes").await;
    assert_like("cluster_nodes", &nodes, &[]);
    let expected = json!({"name": master, "type": "master", "version": "4.14.7", "ip": "127.0.0.1"});
    assert_eq!(nodes.items()[0], expected);
    assert_like("cluster_nodes_partial", &server.send("GET /cluster/nodes?nodes_list=node01,nope").await, &[]);
    let impossible = server.send("GET /cluster/nodes?nodes_list=node01,no%25de").await;
    assert_eq!((impossible.failed(), impossible.items().len()), (vec![(1730, vec!["no%de".into()])], 1));
    assert_eq!(server.send("GET /cluster/nodes?nodes_list=no%25de").await.failed(), [(1730, vec!["no%de".into()])]);
    let workers = server.send("GET /cluster/nodes?type=worker&select=name").await;
    assert_eq!(workers.items(), [json!({"name": worker})]);
    let types = server.send("GET /cluster/nodes?select=type&q=version<4.15.0").await;
    assert_eq!(types.items(), ["master", "worker"].map(|kind| json!({"type": kind})), "only the selected field");
    assert_eq!(server.send("GET /cluster/nodes?type=WORKER").await.error(), 1728);
    assert_eq!(server.send("GET /cluster/nodes?select=nope").await.error(), 1724);
    assert_eq!(server.send("GET /cluster/nodes?type=other").await.status, 400);
    let local = server.send("GET /cluster/local/info").await;
    assert_like("cluster_local_info", &local, &[]);
    let kind = if master == "node01" { "master" } else { "worker" };
    assert_eq!(local.items(), [json!({"node": "node01", "cluster": "wazuh", "type": kind})]);
    server.stop().await;
}

#[tokio::test]
async fn health_check_reports_workers_and_active_agents() {
    let server = Server::start().await;
    server.silent("agent1", 2).await;
    let health = server.send("GET /cluster/healthcheck").await;
    assert_like("cluster_healthcheck", &health, &["status"]);
    let items = health.items();
    assert_eq!((&items[0]["info"]["n_active_agents"], &items[1]["info"]["n_active_agents"]), (&json!(0), &json!(1)));
    for item in items {
        let is_master = item["info"]["name"] == master_and_worker(&server)[0];
        assert_eq!(item.get("status").is_none(), is_master, "{health:?}");
    }
    let some = server.send("GET /cluster/healthcheck?nodes_list=node02,nope").await;
    assert_eq!((some.items().len(), some.failed().len(), some.error()), (1, 0, 0));
    server.stop().await;
}

#[tokio::test]
async fn health_check_reports_when_a_worker_was_lost() {
    let server = Server::start().await;
    lead(&server, 1).await;
    let last_keepalive = async || {
        let health = server.send("GET /cluster/healthcheck?nodes_list=node02").await;
        health.items()[0]["status"]["last_keep_alive"].as_str().unwrap().to_owned()
    };
    let release = || Change::ReleaseLease(ReleaseLease { node: NodeId::new(2), generation: Generation::new(1) });
    assert_eq!(server.propose(release()).await, Outcome::Done);
    let (lost_at, clock) = (last_keepalive().await, server.view().await.control.clock());
    eventually("the cluster clock advances", async || {
        server.propose(release()).await; // changes only the clock
        server.view().await.control.clock() > clock
    })
    .await;
    assert_eq!(last_keepalive().await, lost_at);
    server.stop().await;
}

#[tokio::test]
async fn node_reports_its_info_and_daemon_status() {
    let server = Server::start().await;
    for path in ["/cluster/node01/status", "/manager/status"] {
        let status = server.send(&format!("GET {path}")).await;
        let daemons = status.items()[0].as_object().unwrap().clone();
        assert_eq!(daemons.len(), 16, "{status:?}");
        for expected in ["apid", "db", "remoted", "clusterd", "modulesd", "execd", "analysisd"] {
            assert_eq!(daemons[&format!("wazuh-{expected}")], "running");
        }
        assert_eq!(daemons["wazuh-maild"], "stopped");
    }
    for path in ["/cluster/node01/info", "/manager/info"] {
        let info = &server.send(&format!("GET {path}")).await.items()[0];
        assert_eq!((&info["version"], &info["max_agents"]), (&json!("v4.14.7"), &json!("unlimited")));
    }
    let uuid = async |node: &str| server.send(&format!("GET /cluster/{node}/info")).await.items()[0]["uuid"].clone();
    let [master, worker] = master_and_worker(&server);
    assert_eq!((uuid(master).await.as_str().map(str::len), uuid(worker).await), (Some(36), uuid(master).await));
    for path in ["status", "info"] {
        let unknown = server.send(&format!("GET /cluster/nope/{path}")).await;
        assert_eq!((unknown.status.as_u16(), unknown.error()), (200, 1));
        assert_eq!(unknown.failed(), [(1730, vec!["nope".to_owned()])]);
    }
    let check = server.send("GET /manager/version/check?force_query=true").await.json();
    assert_eq!(check["data"]["update_check"], json!(false));
    assert_eq!(check["data"]["uuid"], uuid(master).await);
    server.stop().await;
}

#[tokio::test]
async fn node_without_a_lease_reports_stopped_daemons() {
    let server = Server::start().await;
    let other = server.start_other(config()).await;
    let synced = server.send("GET /cluster/ruleset/synchronization").await;
    assert_like("cluster_ruleset_synchronization", &synced, &[]);
    let valid = server.send("GET /cluster/configuration/validation").await;
    let all = master_and_worker(&server).map(|name| json!({"name": name, "status": "OK"}));
    assert_eq!(valid.items(), all);
    assert_eq!(server.send("GET /manager/configuration/validation").await.items().len(), 1);

    let release = ReleaseLease { node: NodeId::new(2), generation: Generation::new(1) };
    assert_eq!(server.propose(Change::ReleaseLease(release)).await, Outcome::Done);
    assert_eq!(server.send("GET /cluster/node02/status").await.items()[0]["wazuh-apid"], "stopped");
    let refused = server.send("PUT /cluster/restart?nodes_list=node01").await;
    assert_eq!(refused.status, 409, "the cluster would stop: {refused:?}");
    let detail = refused.json()["detail"].as_str().unwrap().to_owned();
    assert!(detail.contains("node02 (id 2) is down") && detail.contains("by hand"), "{detail}");
    let synced = server.send("GET /cluster/ruleset/synchronization?nodes_list=node02,nope").await;
    assert_eq!(synced.items(), [json!({"name": "node02", "synced": false})]);
    assert_eq!(synced.failed(), [(1730, vec!["nope".to_owned()])]);
    let valid = server.send("GET /cluster/configuration/validation").await;
    assert_eq!(valid.items(), [json!({"name": "node01", "status": "OK"})]);
    assert_eq!(valid.failed(), [(3022, vec!["node02".to_owned()])]);
    other.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn node_returns_its_settings_without_secrets() {
    let server = Server::start().await;
    let local = &server.send("GET /cluster/local/config").await.items()[0];
    let kind = if server.leads() { "master" } else { "worker" };
    assert_eq!((&local["node_name"], &local["node_type"]), (&json!("node01"), &json!(kind)));
    assert_eq!((&local["key"], local["nodes"].as_array().unwrap().len()), (&json!("*****"), 2));
    for path in ["/cluster/api/config", "/manager/api/config"] {
        let config = server.send(&format!("GET {path}")).await.items();
        assert_eq!((config.len(), &config[0]["node_name"]), (1, &json!("node01")));
        let settings = &config[0]["node_api_config"];
        assert_eq!((&settings["max_upload_size"], &settings["https"]["use_ca"]), (&json!(10_485_760), &json!(false)));
        assert_eq!((&settings["logs"]["level"], &settings["https"]["cert"]), (&json!("info"), &json!("api.pem")));
        assert!(settings["upload_configuration"]["remote_commands"].is_object(), "{settings}");
    }
    let named = server.send("GET /cluster/api/config?nodes_list=node01,node02,nope").await;
    assert_eq!(named.items().len(), 1);
    assert_eq!(named.failed(), [(1730, vec!["nope".to_owned()]), (3099, vec!["node02".to_owned()])]);
    server.stop().await;
}

#[tokio::test]
async fn node_returns_its_log_newest_first() {
    let log = ProcessLog::default();
    let write = |at_ms, level, tag: &str, text: &str| {
        log.write(LogLine { at_ms, level, tag: tag.to_owned(), text: text.to_owned() });
    };
    write(1_709_994_123_045, LogLevel::Info, "muster-raft", "leader elected term=3");
    write(1_709_994_124_000, LogLevel::Warning, "muster-gateway", "a key is fought for");
    write(1_709_994_125_000, LogLevel::Error, "muster-raft", "disk full");
    let server = Server::start_with(ApiConfig { log, ..config() }).await;
    let texts = async |query: &str| {
        let response = server.send(&format!("GET /manager/logs{query}")).await;
        response.items().iter().map(|line| line["description"].clone()).collect::<Vec<_>>()
    };
    let all = server.send("GET /cluster/node01/logs").await;
    let first = json!({
        "timestamp": "2024-03-09T14:22:03Z",
        "tag": "muster-raft",
        "level": "info",
        "description": "leader elected term=3",
    });
    assert_eq!((all.items().len(), &all.items()[2]), (3, &first));
    assert_eq!(texts("").await, ["disk full", "a key is fought for", "leader elected term=3"]);
    assert_eq!(texts("?level=ERROR").await, ["disk full"]);
    assert_eq!(texts("?tag=Muster-Raft&sort=timestamp&limit=1").await, ["leader elected term=3"]);
    assert_eq!(texts("?q=level=warning,level=error;tag=muster-raft&offset=1").await, ["a key is fought for"]);
    assert_eq!(texts("?search=term").await, ["leader elected term=3"]);
    assert_eq!(texts("?level=critical").await, [json!(null); 0]);
    assert_eq!(server.send("GET /manager/logs?select=tag&distinct=true").await.items().len(), 2);
    for wrong in ["limit=501", "level=fatal", "sort=nope"] {
        assert_eq!(server.send(&format!("GET /manager/logs?{wrong}")).await.status, 400, "{wrong}");
    }

    let summary = server.send("GET /manager/logs/summary").await.items();
    let counts = json!({"all": 2, "critical": 0, "debug": 0, "error": 1, "info": 1, "warning": 0});
    assert_eq!((summary.len(), &summary[1]), (2, &json!({"muster-raft": counts})));
    for path in ["logs", "logs/summary"] {
        let failed = async |node: &str| server.send(&format!("GET /cluster/{node}/{path}")).await.failed();
        assert_eq!(failed("nope").await, [(1730, vec!["nope".to_owned()])]);
        assert_eq!(failed("node02").await, [(3022, vec!["node02".to_owned()])], "node02 does not run");
    }
    let token = server.user_with("nobody", &[]).await;
    assert_denied(&server.send_as(&token, "GET /manager/logs").await, "logs");
    server.stop().await;
}

#[tokio::test]
async fn restart_of_known_nodes_is_accepted_asynchronously() {
    let restart_handler = CancellationToken::new();
    let server = Server::alone(ApiConfig { restart_handler: Arc::new(restart_handler.clone()), ..config() }).await;
    let unknown = server.send("PUT /cluster/restart?nodes_list=nope").await;
    assert_eq!((unknown.status.as_u16(), unknown.error()), (202, 1));
    assert_eq!(unknown.failed(), [(1730, vec!["nope".to_owned()])]);
    assert_eq!(server.send("PUT /manager/restart?wait_for_complete=true").await.status, 400);
    let keyed = server.request("PUT", "/cluster/restart").header("idempotency-key", "once");
    assert_eq!(ApiResponse::of(keyed).await.status, 400, "the log does not know which restarts were handled");
    let reader = server.user_with("reader", &[("allow", &["cluster:read"], &["*:*:*"])]).await;
    for line in ["PUT /manager/restart", "PUT /cluster/restart", "PUT /cluster/analysisd/reload?nodes_list=node01"] {
        assert_denied(&server.send_as(&reader, line).await, line);
    }
    assert!(!restart_handler.is_cancelled(), "this node was not restarted yet");

    let restarted = server.send("PUT /manager/restart").await;
    assert_eq!((restarted.status.as_u16(), restarted.items()), (202, vec![json!("node01")]));
    timeout(WAIT_TIMEOUT, restart_handler.cancelled()).await.expect("the process receives the restart request");

    let release = ReleaseLease { node: NodeId::new(2), generation: Generation::new(1) };
    assert_eq!(server.propose(Change::ReleaseLease(release)).await, Outcome::Done);
    let away = server.send("PUT /cluster/restart?nodes_list=node02").await;
    assert_eq!((away.status.as_u16(), away.failed()), (202, vec![(3022, vec!["node02".to_owned()])]));
    server.stop().await;
}

#[tokio::test]
async fn members_report_overload_and_agents_without_a_node() {
    let server = Server::start().await;
    for number in 1..=5 {
        server.silent(&format!("agent{number}"), 2).await;
    }
    let pending = server.never_connected("agent6").await;
    server.open(pending, 2, true).await;
    let second = async || {
        let members = server.send("GET /v1/cluster/members").await.json();
        let member = members["members"].as_array().unwrap().iter().find(|member| member["node_id"] == 2).cloned();
        (member.unwrap(), members["returning_agents"].clone())
    };
    let (member, returning) = second().await;
    let counts = ["active_agents", "connected_agents", "surplus_agents"].map(|field| member[field].as_u64());
    assert_eq!((counts, returning), ([5, 6, 3].map(Some), json!(0)), "{member}");
    assert_eq!(member["rebalancing"], Value::Null);

    let rebalance = server.send("PUT /v1/cluster/rebalance").await;
    assert_eq!(rebalance.status, 200, "{rebalance:?}");
    assert_eq!(second().await.0["rebalancing"], true);

    let release = ReleaseLease { node: NodeId::new(2), generation: Generation::new(1) };
    assert_eq!(server.propose(Change::ReleaseLease(release)).await, Outcome::Done);
    let (member, returning) = second().await;
    assert_eq!((&member["rebalancing"], returning), (&Value::Null, json!(6)), "{member}");
    let metrics = ApiResponse::of(server.bare("GET", "/metrics")).await.text;
    for line in ["\nmuster_agents_returning 6\n", "\nmuster_agents_lost 6\n", "\nmuster_agents{status=\"active\"} "] {
        assert!(metrics.contains(line), "`muster health` reads {line:?}: {metrics}");
    }
    server.stop().await;
}

#[tokio::test]
async fn only_a_single_node_named_after_its_host_reports_no_cluster() {
    let named_after_host = || ApiConfig { cluster_name: "host".to_owned(), ..config() };
    for (server, enabled) in [
        (Server::uninitialized(named_after_host(), 1).await.initialized_with(&[1]).await, "no"),
        (Server::uninitialized(config(), 1).await.initialized_with(&[1]).await, "yes"),
        (Server::start_with(named_after_host()).await, "yes"),
    ] {
        assert_eq!(server.send("GET /cluster/status").await.json()["data"]["enabled"], enabled);
        server.stop().await;
    }
}
