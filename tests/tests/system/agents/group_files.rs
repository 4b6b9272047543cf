//! Group files: uploaded to any node, pushed to the agents of all nodes.

use std::time::Duration;

use muster_simulator::{Agent, Count, Transport};
use muster_tests::{Cluster, Settings, enroll, until};

use crate::PROGRAM;
use crate::agents::agent_queries::{agent_at, owner_of};

const DEADLINE: Duration = Duration::from_secs(90);

async fn upload(cluster: &Cluster, node: usize, path: &str, text: &str) {
    let path = format!("/v1/groups/default/files/{path}");
    let response = cluster.api(node).put_text(&path, "application/octet-stream", text).await;
    response.expect("the node responds").success();
}

/// Waits until all agents have accepted this number of bundles, and the cluster knows it.
async fn all_have_taken(cluster: &Cluster, agents: &[Agent], bundles: u64) {
    for (number, agent) in agents.iter().enumerate() {
        let taken = agent.stats().until(|stats| stats.get(Count::PushesTaken) == bundles);
        let in_time = tokio::time::timeout(DEADLINE, taken).await.is_ok();
        let seen = [Count::Pushes, Count::PushesTaken, Count::PushesRefused].map(|count| agent.stats().get(count));
        assert!(in_time, "agent {number} at node {:?}: {seen:?}", agent.stats().server());
    }
    all_synced(cluster).await;
}

/// Waits until every running node reports that all agents are synced.
pub(crate) async fn all_synced(cluster: &Cluster) {
    until("every node reports that all agents are synced", DEADLINE, async || {
        for node in (0..cluster.size()).filter(|node| cluster.node(*node).runs()) {
            let agents = cluster.api(node).all("/agents?select=id,group_config_status").await;
            if let Some(agent) = agents.iter().find(|agent| agent["group_config_status"] != "synced") {
                return Err(format!("node {node}: {agent}"));
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn group_file_reaches_all_agents_after_a_leader_kill() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with_group_files()).await;
    let names: Vec<String> = cluster.layouts().map(|layout| layout.name()).collect();
    let (leader, _) = cluster.leader().await;
    // The first bundle of the agents. Without this file, they would get an empty configuration at some time.
    upload(&cluster, leader, "agent.conf", "<agent_config>\n</agent_config>\n").await;
    let mut agents = Vec::new();
    for (node, identity) in enroll(&cluster, "reader", 3).await.into_iter().enumerate() {
        let agent = agent_at(&cluster, node, identity, Transport::Tcp);
        owner_of(cluster.api(leader), &agent, &names[node..=node]).await;
        agents.push(agent);
    }

    let (writer, other) = ((leader + 1) % 3, (leader + 2) % 3);
    all_have_taken(&cluster, &agents, 1).await;
    upload(&cluster, writer, "rules/first.txt", "a rule\n").await;
    all_have_taken(&cluster, &agents, 2).await;

    cluster.node_mut(leader).kill().await;
    upload(&cluster, other, "rules/local.txt", "a rule\n").await;
    // The agent of the killed node first has to connect to another one.
    all_have_taken(&cluster, &agents, 3).await;
    let left = [names[writer].clone(), names[other].clone()];
    for (number, agent) in agents.iter().enumerate() {
        owner_of(cluster.api(writer), agent, &left).await;
        let seen = [Count::Pushes, Count::PushesRefused].map(|count| agent.stats().get(count));
        assert_eq!(seen, [3, 0], "agent {number}");
    }
    let response = cluster.api(writer).get("/groups/default/files/rules%2Flocal.txt?raw=true").await;
    assert_eq!(response.expect("the node responds").status, 200);
}
