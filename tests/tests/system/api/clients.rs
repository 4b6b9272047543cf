//! Third-party clients of the Wazuh API, unchanged.

use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_simulator::{Count, Fleet};
use muster_tests::{Cluster, PASSWORD, QUICK, Settings, enroll, fleet_config, until};
use rand::RngExt as _;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::process::Command;
use wazuh_client::{AgentAddBody, WazuhApiError, WazuhClientFactory};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Number of agents in each cluster.
const AGENTS: usize = 3;

/// Starts a cluster with active agents. Returns their ids, too.
async fn populated() -> (Cluster, Fleet, Vec<String>) {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let identities = enroll(&cluster, "client", AGENTS).await;
    let ids = identities.iter().map(|identity| identity.id.clone()).collect();
    let fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    until_active(&cluster).await;
    (cluster, fleet, ids)
}

/// Waits until all commands have ended and all agents are active.
async fn until_active(cluster: &Cluster) {
    let api = cluster.any();
    until("all agents are active", DEADLINE, async || {
        let open = api.commands_open().await?;
        if open > 0 {
            return Err(format!("{open} commands are open"));
        }
        let response = api.get("/agents?status=active&select=id").await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["total_affected_items"].as_u64();
        if active == Some(AGENTS as u64 + 1) { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

/// Returns the ids in the list of a response.
fn ids(response: &Value) -> Vec<String> {
    let items = response["data"]["affected_items"].as_array().unwrap_or_else(|| panic!("{response}"));
    let id = |item: &Value| item.as_str().or_else(|| item["id"].as_str()).expect("the id is a string").to_owned();
    items.iter().map(id).collect()
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn python_wazuh_client_works_unchanged() {
    let (cluster, _fleet, active) = populated().await;
    let installed = Command::new(in_repository("tools/python-clients")).output().await.expect("the script starts");
    assert!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));
    let packages = String::from_utf8(installed.stdout).expect("the path is UTF-8");
    let layout = cluster.node(rand::rng().random_range(0..cluster.size())).layout();
    let mut program = Command::new("python3");
    program.arg(in_repository("tests/clients/wazuh_api_client_works.py")).env("PYTHONPATH", packages.trim());
    program.env("REQUESTS_CA_BUNDLE", cluster.server_certificate());
    program.arg(format!("https://{}", layout.api)).arg(layout.name()).arg(PASSWORD).args(&active);
    let ended = program.output().await.expect("Python starts");
    let printed = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.status.success(), "{}: {printed}{}", layout.name(), String::from_utf8_lossy(&ended.stderr));
    assert_eq!(printed.lines().filter(|line| line.starts_with("ok: ")).count(), 16, "{printed}");
}

/// This client has four errors, which do not depend on the server. It sends the ids for a restart in a body, which is
/// refused. It deletes agents without the required status. It uses a path `/agents/{id}` that the API does not have.
/// Its `ClusterNode` has fields that the API does not return.
#[tokio::test(flavor = "multi_thread")]
async fn rust_wazuh_client_works_except_for_its_invalid_requests() {
    let (cluster, fleet, active) = populated().await;
    let layout = cluster.node(rand::rng().random_range(0..cluster.size())).layout();
    let factory = WazuhClientFactory::builder()
        .api_host(layout.api.ip().to_string())
        .api_port(layout.api.port())
        .api_credentials("wazuh", PASSWORD)
        .verify_ssl(false)
        .build();
    let (mut agents, mut plain) = (factory.create_agents_client(), factory.create_api_client());

    let refused = agents.restart_agents(&active).await.expect_err("the ids are in the body");
    assert!(matches!(refused, WazuhApiError::HttpError { status, .. } if status == 400), "{refused:?}");
    assert_eq!(fleet.stats().get(Count::RestartsReceived), 0, "no agent was restarted");

    let listed = agents.get_active_agents().await.expect("the response contains a list");
    assert_eq!(listed.len(), AGENTS + 1);
    let added = agents.add_agent(AgentAddBody { name: "added".into(), ip: None }).await.expect("the request succeeds");
    let key = agents.get_agent_key(&added.id).await.expect("the key is valid");
    assert_eq!((&key.id, &key.key), (&added.id, &added.key));
    let summary = agents.get_agents_summary().await.expect("the request succeeds");
    assert_eq!((summary.connection.active as usize, summary.connection.never_connected), (AGENTS, 1));
    assert!(agents.get_agent(&added.id).await.is_err(), "the path does not exist");

    plain
        .make_request(Method::POST, "/groups", Some(json!({"group_id": "web"})), None)
        .await
        .expect("the request succeeds");
    let path = format!("/agents/{}/group/web", active[0]);
    plain.make_request(Method::PUT, &path, None, None).await.expect("the request succeeds");
    assert_eq!(agents.get_agents_by_group("web").await.expect("the response contains a list").len(), 1);
    let restarts = [
        ("/agents/restart".to_owned(), AGENTS),
        ("/agents/group/web/restart".to_owned(), 1),
        (format!("/agents/{}/restart", active[1]), 1),
    ];
    for (path, expected) in restarts {
        until_active(&cluster).await;
        let response = plain.make_request(Method::PUT, &path, None, None).await.expect("the request succeeds");
        assert_eq!(ids(&response).len(), expected, "{path}: {response}");
    }
    let path = format!("/agents/node/{}/restart", layout.name());
    let response = plain.make_request(Method::PUT, &path, None, None).await.expect("the request succeeds");
    assert!(ids(&response).iter().all(|id| active.contains(id)), "{response}");
    until_active(&cluster).await;
    let response = agents.restart_agent(&active[0]).await.expect("the request succeeds");
    assert_eq!(ids(&response), active[..1]);
    until_active(&cluster).await;
    let response = agents.reconnect_agents(&active[1..2]).await.expect("the request succeeds");
    assert_eq!(ids(&response), active[1..2]);

    let mut nodes = factory.create_cluster_client();
    let status = nodes.get_cluster_status().await.expect("the request succeeds");
    assert_eq!((&*status.enabled, &*status.running), ("yes", "yes"));
    let info = nodes.get_manager_info().await.expect("a response");
    assert_eq!(info.node_type, "server");
    assert!(nodes.get_master_nodes().await.is_err(), "the client expects other fields");
    let response =
        plain.make_request(Method::GET, "/cluster/nodes", None, None).await.expect("the response contains a list");
    assert_eq!(response["data"]["total_affected_items"], 3);

    let refused = agents.delete_agents(std::slice::from_ref(&added.id)).await.expect_err("the status is missing");
    assert!(matches!(refused, WazuhApiError::HttpError { status, .. } if status == 400), "{refused:?}");
    let selector = [("agents_list", &*added.id), ("status", "never_connected"), ("older_than", "0s")];
    let response =
        plain.make_request(Method::DELETE, "/agents", None, Some(&selector)).await.expect("the request succeeds");
    assert_eq!(ids(&response), [added.id]);
}
