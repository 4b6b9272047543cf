//! Agents of Wazuh 5.x, from their enrollment token to the loss of their identity.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use muster_simulator::{AgentConfig, Count, Enroller, Fleet};
use muster_tests::{Cluster, QUICK, Settings, enroll_with, https_fleet_config, until, until_counted};
use muster_wazuh::v4::ClientKeyLine;
use muster_wazuh::v5::{AgentToken, DEFAULT_PREFIX};
use reqwest::{Certificate, Client};
use serde_json::{Value, json};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

const AGENTS: usize = 6;

/// Waits until all agents are active.
async fn all_active(cluster: &Cluster) {
    until("all agents are active", DEADLINE, async || {
        let agents = cluster.any().all("/agents?q=id!=000&select=id,name,status").await;
        let active = agents.iter().filter(|agent| agent["status"] == "active").count();
        if active == AGENTS && agents.len() == AGENTS { Ok(()) } else { Err(format!("{agents:?}")) }
    })
    .await;
}

/// Sends the startup message of an agent to the listener at `address`, and returns the response.
async fn startup(cluster: &Cluster, address: &str, agent: &ClientKeyLine) -> reqwest::Result<Value> {
    let authority = Certificate::from_pem(cluster.authority_pem().as_bytes())?;
    let client = Client::builder().tls_certs_only([authority]).no_proxy().timeout(DEADLINE).build()?;
    let now = UNIX_EPOCH.elapsed().expect("the date is after 1970").as_secs();
    let token = AgentToken::create(agent.id.parse().expect("the id is valid"), &agent.key, now, rand::random());
    let request = client
        .post(format!("https://{address}{DEFAULT_PREFIX}/control"))
        .header("protocol-version", "1")
        .bearer_auth(token.expect("the key is valid"))
        .json(&json!({ "type": "startup", "version": "v5.0.0" }));
    request.send().await?.json().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn v5_agents_enroll_restart_and_reenroll_after_removal() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with_https_agents().with("cluster.name", "europe")).await;
    let address = cluster.node(0).layout().https_agents.expect("the node serves these agents").to_string();
    let token = until("a token can be created", DEADLINE, async || {
        let response = cluster.any().post("/agents/enrollment-tokens", json!({ "address": address })).await;
        let response = response.map_err(|error| format!("{error:?}"))?;
        response.body["data"]["token"].as_str().map(str::to_owned).ok_or_else(|| format!("{response:?}"))
    })
    .await;
    // With the token, the agents also check the certificates of all nodes.
    let config = https_fleet_config(&cluster, QUICK);
    let nodes = config.https.clone().expect("the nodes serve these agents");
    let enroller = Enroller::over_https(nodes, Some(token.parse().expect("the token is valid")));
    let identities = enroll_with(&enroller, "newcomer", AGENTS).await;
    let config = AgentConfig { enroller: Some(enroller), ..(*config).clone() };
    let fleet = Fleet::launch(Arc::new(config), identities);
    all_active(&cluster).await;

    let response = cluster.any().put("/agents/restart").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    assert_eq!(response.items().len(), AGENTS);
    until("all restarts are confirmed", DEADLINE, async || {
        let deliveries = cluster.any().deliveries(command).await;
        let is_confirmed = deliveries.iter().all(|delivery| delivery.stage == "confirmed" && delivery.attempts == 1);
        if is_confirmed { Ok(()) } else { Err(format!("{deliveries:?}")) }
    })
    .await;
    all_active(&cluster).await;
    until_counted(fleet.stats(), Count::RestartsDone, AGENTS as u64).await;
    let restarts = [Count::RestartsReceived, Count::RestartsDone].map(|count| fleet.stats().get(count));
    assert_eq!(restarts, [AGENTS as u64; 2]);

    let removed = &fleet.agents()[0].identity().id;
    let removal = format!("/agents?agents_list={removed}&status=all&older_than=0s");
    assert_eq!(cluster.any().delete(&removal).await.expect("the node responds").items(), [removed.as_str()]);
    all_active(&cluster).await;
    let known = cluster.any().texts("/agents?q=id!=000&select=id", "id").await;
    assert!(!known.contains(removed), "{removed} in {known:?}");
    assert_eq!(fleet.stats().get(Count::Reenrolled), 1);

    let response = startup(&cluster, &address, fleet.agents()[1].identity()).await.expect("the node responds");
    assert_eq!(response["cluster"]["name"], "europe", "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn absent_v5_manager_is_a_problem() {
    let settings = Settings::new().single().with_https_agents().with("https_agents.manager_sockets", "no-manager");
    let cluster = Cluster::start(PROGRAM, settings).await;
    until("the manager is a problem", DEADLINE, async || {
        let response = cluster.any().get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
        let problems = response.body.to_string();
        let is_named = problems.contains("manager_interface") && problems.contains("https_agents.manager_sockets.");
        if is_named { Ok(()) } else { Err(problems) }
    })
    .await;
    assert!(cluster.node(0).log().contains("support for Wazuh 5.x agents is experimental"));
}
