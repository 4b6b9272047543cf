//! The life of a registration: an agent is reinstalled, and another one is gone for good.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_simulator::{Enroller, Transport};
use muster_tests::{Cluster, Settings, enroll, until};
use serde_json::json;

use crate::PROGRAM;
use crate::agents::agent_queries::{agent_at, owner_of};

const DEADLINE: Duration = Duration::from_secs(30);

/// Waits until an agent has stopped, and the cluster knows it.
async fn disconnected(cluster: &Cluster, agent: &str) {
    let path = format!("/agents?agents_list={agent}&select=status");
    until("the agent is disconnected", DEADLINE, async || {
        let response = cluster.any().get(&path).await.map_err(|error| format!("{error:?}"))?;
        let is_gone = response.body["data"]["affected_items"][0]["status"] == "disconnected";
        if is_gone { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn reinstalled_agent_is_kept_and_absent_agent_is_removed() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let names: Vec<String> = cluster.layouts().map(|layout| layout.name()).collect();
    let mut agents = Vec::new();
    for (node, identity) in enroll(&cluster, "machine", 3).await.into_iter().enumerate() {
        let agent = agent_at(&cluster, node, identity, Transport::Tcp);
        owner_of(cluster.api(node), &agent, &names).await;
        agents.push(agent);
    }
    let identities: Vec<_> = agents.iter().map(|agent| agent.identity().clone()).collect();
    let [kept, reinstalled, gone] = &identities[..] else { panic!("three agents enrolled") };
    cluster.any().post("/groups", json!({ "group_id": "web" })).await.expect("the node responds").success();
    let assign = format!("/agents/{}/group/web", reinstalled.id);
    cluster.any().put(&assign).await.expect("the node responds").success();
    for (agent, identity) in agents.drain(1..).zip([reinstalled, gone]) {
        agent.stop().await;
        disconnected(&cluster, &identity.id).await;
    }

    // The new installation has no key. The cluster needs some time until it knows that all nodes support the approval.
    let approve = format!("/v1/agents/reenrollment?agents_list={}", reinstalled.id);
    until("the agent may enroll again", DEADLINE, async || {
        let response = cluster.any().put(&approve).await.map_err(|error| format!("{error:?}"))?;
        if response.is_success() { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    let servers = cluster.layouts().map(|layout| layout.enrollment.to_string()).collect();
    let identity = Enroller::new(servers).enroll(reinstalled.name.as_str(), 2).await.expect("the agent is approved");
    assert_eq!(identity.id, reinstalled.id);
    assert_ne!(identity.key, reinstalled.key);
    let agent = agent_at(&cluster, 2, identity, Transport::Tcp);
    owner_of(cluster.any(), &agent, &names).await;
    let groups = cluster.any().all(&format!("/agents?agents_list={}&select=group", reinstalled.id)).await;
    assert_eq!(groups[0]["group"], json!(["default", "web"]));

    // On a busy machine, the other agents can also lose their connection for a moment.
    let policy = json!({ "disconnected_for": "5s" });
    let set = cluster.any().put_json("/v1/agents/retention/all", policy).await;
    set.expect("the node responds").success();
    let left = BTreeSet::from(["000", &kept.id, &reinstalled.id].map(str::to_owned));
    until("the agent that is gone is removed", DEADLINE, async || {
        let known = cluster.any().texts("/agents?select=id", "id").await;
        if known == left { Ok(()) } else { Err(format!("{known:?}")) }
    })
    .await;
    let removals = cluster.any().get("/v1/audit?user=retention@all").await.expect("the node responds").success();
    assert_eq!(removals["deeds"][0]["target"], gone.id.as_str(), "{removals}");
    cluster.agree().await;
}
