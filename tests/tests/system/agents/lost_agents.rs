//! Agents that lose their connection: some do not return, and the others move to another node.

use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{Agent, AgentConfig, AgentTimings, Count, Fleet};
use muster_tests::{Api, Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::PROGRAM;
use crate::cluster::membership::done;

const DEADLINE: Duration = Duration::from_secs(30);

const AGENTS: usize = 9;

/// Configured `agents.lost_after`. An agent that finds its node stopped stays away for longer. One that moves needs less
/// time, also on a busy machine.
const LOST_AFTER: &str = "5s";
const SLOW: AgentTimings = AgentTimings { retry: Duration::from_millis(5_500), ..QUICK };

/// Returns the history of an agent, oldest entry first.
async fn history(api: &Api, agent: &str) -> Result<Vec<Value>, String> {
    let response = api.get(&format!("/v1/agents/{agent}/history")).await.map_err(|error| format!("{error:?}"))?;
    response.body["history"].as_array().cloned().ok_or_else(|| format!("{response:?}"))
}

/// Waits until all agents are active, and none of them on the stopped node. Returns their histories.
async fn all_active(api: &Api, fleet: &Fleet, stopped: Option<&str>) -> Vec<Vec<Value>> {
    until("all agents are active on running nodes", DEADLINE, async || {
        let mut histories = Vec::new();
        for agent in fleet.agents() {
            let history = history(api, &agent.identity().id).await?;
            let last = history.last().cloned().unwrap_or_default();
            if last["status"] != "active" || last["node"].as_str() == stopped {
                return Err(format!("{}: {history:?}", agent.identity().id));
            }
            histories.push(history);
        }
        Ok(histories)
    })
    .await
}

/// Waits until an agent is disconnected because its connection closed.
async fn until_lost(api: &Api, agent: &str) {
    until("the agent is disconnected", DEADLINE, async || {
        let history = history(api, agent).await?;
        let is_lost = |last: &Value| last["status"] == "disconnected" && last["reason"] == "connection_lost";
        if history.last().is_some_and(is_lost) { Ok(()) } else { Err(format!("{history:?}")) }
    })
    .await;
}

/// Waits until an agent has this status, reason and value of `connection_closed`.
async fn until_state(api: &Api, agent: &str, expected: Value) {
    until("the agent has the expected state", DEADLINE, async || {
        let body = api.get(&format!("/v1/agents/{agent}/history")).await.map_err(|error| format!("{error:?}"))?.body;
        let last = body["history"].as_array().and_then(|history| history.last()).cloned().unwrap_or_default();
        let state = json!([last["status"], last["reason"], body["connection_closed"]]);
        if state == expected { Ok(()) } else { Err(format!("{state} instead of {expected}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn lost_agent_is_disconnected_early_but_moving_agent_is_not() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with("agents.lost_after", LOST_AFTER)).await;
    cluster.at_newest_level().await;
    let config = fleet_config(&cluster, SLOW);
    let mut identities = enroll(&cluster, "agent", AGENTS + 1).await;
    let gone = identities.pop().expect("there are several agents");
    let fleet = Fleet::launch(Arc::clone(&config), identities);
    all_active(cluster.api(0), &fleet, None).await;

    let id = gone.id.clone();
    let agent = Agent::start(Arc::new(AgentConfig { timings: QUICK, ..(*config).clone() }), gone, 0, None);
    until("the agent is active", DEADLINE, async || {
        let history = history(cluster.api(0), &id).await?;
        if history.last().is_some_and(|last| last["status"] == "active") { Ok(()) } else { Err(format!("{history:?}")) }
    })
    .await;
    drop(agent); // its connection closes without a shutdown message
    for agent in fleet.agents() {
        agent.move_to((agent.stats().server().unwrap_or_default() + 1) % fleet.servers());
    }
    until_lost(cluster.api(0), &id).await;
    let moved = fleet.stats().until(|stats| stats.get(Count::Moves) >= AGENTS as u64);
    timeout(DEADLINE, moved).await.expect("all agents move");

    let stopped = cluster.node(1).layout().name();
    cluster.node_mut(1).stop().await;
    let histories = all_active(cluster.api(0), &fleet, Some(&stopped)).await;
    cluster.node_mut(1).start();
    cluster.node_ready(1).await;
    let has = |history: &Vec<Value>, field: &str, text: &str| history.iter().any(|change| change[field] == text);
    assert!(histories.iter().any(|history| has(history, "reason", "node_lost")), "no agent lost its node");
    for history in &histories {
        assert!(!has(history, "status", "disconnected"), "{history:?}");
    }
    fleet.stop(Duration::from_secs(1)).await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drain_and_stop_keep_the_reason_of_a_lost_agent() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with("agents.drain_within", "1s")).await;
    cluster.at_newest_level().await;
    let only_server = cluster.node(1).layout().channel.to_string();
    let config = Arc::new(AgentConfig { timings: QUICK, ..AgentConfig::new(vec![only_server]) });
    let mut identities = enroll(&cluster, "agent", 2).await;
    let [lost, stranded] = [0, 1].map(|number| identities[number].id.clone());
    let fleet = Fleet::launch(Arc::clone(&config), identities.split_off(1));
    let agent = Agent::start(config, identities.remove(0), 0, None);
    for id in [&lost, &stranded] {
        until_state(cluster.api(0), id, json!(["active", null, null])).await;
    }
    drop(agent); // its connection closes without a shutdown message
    until_state(cluster.api(0), &lost, json!(["active", null, true])).await;

    done(&cluster, 0, &["drain", "--node", "2"]).await;
    until_state(cluster.api(0), &stranded, json!(["pending", "node_lost", null])).await;
    until_state(cluster.api(0), &lost, json!(["active", null, true])).await;
    let fleet_history = cluster.api(0).get("/v1/history").await.expect("the node responds").body;
    assert_eq!(fleet_history["marks"], json!([]), "the node was not stopped");

    cluster.node_mut(1).stop().await;
    until_state(cluster.api(0), &lost, json!(["pending", "connection_lost", null])).await;
    fleet.stop(Duration::from_secs(1)).await;
}
