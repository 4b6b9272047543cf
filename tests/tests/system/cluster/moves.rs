//! Which agents a node moves, and what it says about the cost.

use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{Agent, AgentTimings, Count, Fleet, InjectedFaults, Member};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, logging_config, until, until_counted};
use serde_json::{Value, json};

use crate::PROGRAM;
use crate::agents::agent_queries::owner_of;
use crate::cluster::membership::{done, muster_cluster};

const DEADLINE: Duration = Duration::from_secs(60);

/// The retry settings of Wazuh's defaults.
const STOCK: AgentTimings = AgentTimings { retry: Duration::from_secs(10), attempts: 5, ..QUICK };

/// Starts agents that know all nodes, and try this one first.
async fn agents_on(cluster: &Cluster, node: usize, name: &str, count: usize, timings: AgentTimings) -> Fleet {
    let (config, identities) = (fleet_config(cluster, timings), enroll(cluster, name, count).await);
    Fleet::of(identities.into_iter().map(|identity| Member::new(Arc::clone(&config), identity, node)))
}

/// Waits until the members have these values in a field.
async fn until_members(cluster: &Cluster, field: &str, expected: Value) {
    until(&format!("{field} is {expected}"), DEADLINE, async || {
        let body = cluster.api(1).get("/v1/cluster/members").await.map_err(|error| format!("{error:?}"))?.body;
        let values = body["members"].as_array().into_iter().flatten().map(|member| member[field].clone());
        let values = Value::from_iter(values);
        if values == expected { Ok(()) } else { Err(values.to_string()) }
    })
    .await;
}

async fn until_connected(cluster: &Cluster, agents: &[u64]) {
    until_members(cluster, "active_agents", agents.into()).await;
}

/// Runs `muster cluster`, and returns its exit code and its messages.
async fn run(cluster: &Cluster, arguments: &[&str]) -> (Option<i32>, String) {
    let output = muster_cluster(cluster, 1, arguments).await;
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn rebalance_leaves_stock_agents_and_a_drain_names_their_cost() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with_nodes(2)).await;
    cluster.at_newest_level().await;
    let stock = agents_on(&cluster, 0, "stock", 6, STOCK).await;
    let _tuned = agents_on(&cluster, 0, "tuned", 2, QUICK).await;
    until_connected(&cluster, &[8, 0]).await;

    let (code, messages) = run(&cluster, &["rebalance"]).await;
    assert!(code == Some(0) && messages.contains("2 agents cannot move: they have slow retries"), "{messages}");
    assert!(messages.contains("a load balancer sends them back"), "{messages}");
    until_connected(&cluster, &[6, 2]).await;

    let (code, plan) = run(&cluster, &["drain", "--node", "1", "--dry-run"]).await;
    assert!(code == Some(0) && plan.contains("go offline for up to 50 s: 6 of 6."), "{plan}");

    // Each of two voters is needed for the quorum.
    let (code, verdict) = run(&cluster, &["drain", "--node", "2"]).await;
    assert!(code == Some(2) && verdict.contains("stopping its host would cause an outage"), "{verdict}");
    until_connected(&cluster, &[8, 0]).await;
    assert_eq!(stock.stats().get(Count::ReconnectsReceived), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn rebalance_asks_a_silent_agent_again_before_it_gives_up() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with_nodes(2)).await;
    cluster.at_newest_level().await;
    let fleet = agents_on(&cluster, 0, "silent", 24, QUICK).await;
    until_connected(&cluster, &[24, 0]).await;
    for agent in fleet.agents() {
        agent.set_faults(InjectedFaults { never_answers: true, ..InjectedFaults::default() });
    }
    let before = Vec::from_iter(fleet.agents().iter().map(|agent| agent.stats().get(Count::Requests)));

    let (code, messages) = run(&cluster, &["rebalance"]).await;
    assert!(code == Some(0) && messages.contains("cannot move"), "{messages}");
    for (agent, before) in fleet.agents().iter().zip(before) {
        until_counted(agent.stats(), Count::Requests, before + 2).await;
    }
    assert_eq!(fleet.stats().get(Count::ReconnectsReceived), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_agent_with_quick_retries_returns_to_its_node() {
    let settings = Settings::new().with("events.socket", "queue").with("agents.return_after", "1s");
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    cluster.at_newest_level().await;
    // The stock agent has the lower id, so the node decides about it first.
    let fleets = [agents_on(&cluster, 0, "stock", 1, STOCK).await, agents_on(&cluster, 0, "tuned", 1, QUICK).await];
    until_connected(&cluster, &[2, 0, 0]).await;
    let [stock, tuned]: [&Agent; 2] = [0, 1].map(|number| &fleets[number].agents()[0]);
    [stock, tuned].iter().for_each(|agent| agent.move_to(1));
    until_connected(&cluster, &[0, 2, 0]).await;

    cluster.node_mut(0).terminate().await;
    cluster.node_mut(0).start();
    let is_sent_back = |agent: &Agent| agent.stats().get(Count::ReconnectsReceived) > 0;
    until("an agent is sent back", DEADLINE, async || {
        (is_sent_back(stock) || is_sent_back(tuned)).then_some(()).ok_or("both stay".to_owned())
    })
    .await;
    assert!(!is_sent_back(stock), "the stock agent has to wait through its slow retries");
    owner_of(cluster.api(1), tuned, &["node-1".to_owned()]).await;
    assert_eq!(stock.stats().get(Count::ReconnectsReceived), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn restarted_node_is_back_before_stock_agents_leave() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with_analysis_daemons()).await;
    cluster.at_newest_level().await;
    let (config, identities) = (logging_config(&cluster, STOCK), enroll(&cluster, "stock", 3).await);
    let stock = Fleet::of(identities.into_iter().map(|identity| Member::new(Arc::clone(&config), identity, 0)));
    until_connected(&cluster, &[3, 0, 0]).await;
    done(&cluster, 1, &["restart", "--node", "1"]).await;
    until_connected(&cluster, &[3, 0, 0]).await;
    assert_eq!(stock.stats().get(Count::ReconnectsReceived), 3);
    cluster.check_events(&stock).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_manager_leaves_agents_to_the_others() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with("events.allow_no_receiver", false)).await;
    cluster.at_newest_level().await;
    let _fleet = agents_on(&cluster, 2, "tuned", 2, QUICK).await;
    until_connected(&cluster, &[0, 0, 2]).await;
    let give_manager = async |cluster: &mut Cluster, node| {
        cluster.node_mut(node).terminate().await;
        cluster.configure(node, None, |settings| settings.with("events.socket", "queue"));
        cluster.node_mut(node).start();
    };

    give_manager(&mut cluster, 0).await;
    until_members(&cluster, "witness", json!([null, true, true])).await;
    until_connected(&cluster, &[2, 0, 0]).await;
    let command = cluster.api(0).get("/v1/agents/add-command?system=debian").await.expect("a response").success();
    assert_eq!(command["servers"].as_array().map(Vec::len), Some(1), "{command}");

    give_manager(&mut cluster, 2).await;
    until_members(&cluster, "witness", json!([null, true, null])).await;
    let _later = agents_on(&cluster, 2, "later", 1, STOCK).await;
    until_connected(&cluster, &[2, 0, 1]).await;
}
