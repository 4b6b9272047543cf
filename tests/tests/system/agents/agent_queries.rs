//! Agent queries through a node that does not have the agent's connection.

use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_simulator::{Agent, AgentConfig, Count, InjectedFaults, Transport};
use muster_tests::{Api, ApiResponse, Cluster, QUICK, Settings, enroll, until};
use muster_wazuh::v4::ClientKeyLine;
use serde_json::Value;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Configured request timeout. It is longer than any test waits.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(50);

/// Starts an agent that connects to one node first and knows the others.
pub(crate) fn agent_at(cluster: &Cluster, node: usize, identity: ClientKeyLine, transport: Transport) -> Agent {
    let servers = cluster.layouts().map(|layout| layout.channel.to_string()).collect();
    let config = AgentConfig { timings: QUICK, transport, ..AgentConfig::new(servers) };
    Agent::start(Arc::new(config), identity, node, None)
}

/// Waits until an agent is active on one of these nodes, and returns the node.
pub(crate) async fn owner_of(api: &Api, agent: &Agent, nodes: &[String]) -> String {
    let path = format!("/agents?agents_list={}&select=status,node_name", agent.identity().id);
    until("the agent is active on one of the nodes", DEADLINE, async || {
        let response = api.get(&path).await.map_err(|error| format!("{error:?}"))?;
        let item = &response.body["data"]["affected_items"][0];
        let node = item["node_name"].as_str().unwrap_or_default().to_owned();
        if item["status"] == "active" && nodes.contains(&node) { Ok(node) } else { Err(format!("{response:?}")) }
    })
    .await
}

async fn query(api: &Api, agent: &Agent, what: &str) -> ApiResponse {
    api.get(&format!("/agents/{}/{what}", agent.identity().id)).await.expect("the node responds")
}

fn name_in(response: &Value) -> &Value {
    &response["data"]["client"]["enrollment"]["agent_name"]
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_query_fails_fast_if_the_owner_dies() {
    let timeout = format!("{}s", REQUEST_TIMEOUT.as_secs());
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with("api.request_timeout", timeout)).await;
    let names: Vec<String> = cluster.layouts().map(|layout| layout.name()).collect();
    let identity = enroll(&cluster, "orphan", 1).await.remove(0);
    let (leader, _) = cluster.leader().await;
    let (owner, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let agent = agent_at(&cluster, owner, identity, Transport::Tcp);
    owner_of(cluster.api(other), &agent, &names[owner..=owner]).await;
    agent.set_faults(InjectedFaults { never_answers: true, ..InjectedFaults::default() });

    let (api, path) = (cluster.api(other).clone(), format!("/agents/{}/config/agent/client", agent.identity().id));
    let pending = tokio::spawn(async move { (api.get(&path).await.expect("the node responds"), Instant::now()) });
    let received = agent.stats().until(|stats| stats.get(Count::Requests) == 1);
    tokio::time::timeout(DEADLINE, received).await.expect("the agent receives the request");
    assert!(!pending.is_finished(), "the agent replied, so the run proves nothing");
    cluster.node_mut(owner).kill().await;
    let killed = Instant::now();
    let (response, answered) = pending.await.expect("the request task does not panic");
    assert_eq!((response.status, response.body["error"].as_u64()), (503, Some(3022)), "{response:?}");
    assert!(response.body["detail"].as_str().is_some_and(|text| text.contains("cannot be reached")), "{response:?}");
    let elapsed = answered.saturating_duration_since(killed);
    assert!(elapsed < REQUEST_TIMEOUT / 2, "{elapsed:?}");
    assert_eq!(agent.stats().get(Count::Requests), 1, "the agent must receive one request");

    agent.set_faults(InjectedFaults::default());
    let left: Vec<String> = [leader, other].map(|node| names[node].clone()).to_vec();
    owner_of(cluster.api(other), &agent, &left).await;
    for node in [leader, other] {
        let body = query(cluster.api(node), &agent, "config/agent/client").await.success();
        assert_eq!(name_in(&body), agent.identity().name.as_str());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_returns_the_message_counts_of_an_agent() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let names: Vec<String> = cluster.layouts().map(|layout| layout.name()).collect();
    for (identity, transport) in enroll(&cluster, "counted", 2).await.into_iter().zip([Transport::Tcp, Transport::Udp])
    {
        let agent = agent_at(&cluster, 0, identity, transport);
        for node in 0..3 {
            owner_of(cluster.api(node), &agent, &names).await;
            until("the node has counted a startup, a keepalive and their acks", DEADLINE, async || {
                let response = query(cluster.api(node), &agent, "daemons/stats").await;
                let messages = &response.body["data"]["affected_items"][0]["agents"][0]["metrics"]["messages"];
                let control = &messages["received_breakdown"]["control_breakdown"];
                let counts =
                    [(&control["startup"], 1), (&control["keepalive"], 1), (&messages["sent_breakdown"]["ack"], 2)];
                let is_counted = counts.iter().all(|(count, least)| count.as_u64() >= Some(*least));
                if is_counted { Ok(()) } else { Err(format!("{response:?}")) }
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_returns_the_log_of_other_nodes() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    for layout in cluster.layouts() {
        let path = format!("/cluster/{}/logs?q=description~starting&select=description,tag", layout.name());
        for node in 0..3 {
            let body = cluster.api(node).get(&path).await.expect("the node responds").success();
            let line = &body["data"]["affected_items"][0];
            let text = line["description"].as_str().unwrap_or_default();
            assert!(text.contains(&layout.name()) && line["tag"] == "muster-node", "node {node}: {body}");
        }
    }
}
