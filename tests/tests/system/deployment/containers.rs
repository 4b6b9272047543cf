//! The container deployment in `deploy/`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use muster_simulator::{Agent, AgentConfig, Count, Enroller};
use muster_test_support::timings;
use muster_tests::{Api, ConsistencyChecker, Containers, Fault, Nodes, QUICK, require_root, until, until_counted};
use serde_json::json;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Number of random faults.
const FAULTS: usize = 6;

/// Waits until all agents are active on running nodes. Then restarts them, and waits until all restarts are confirmed.
pub(crate) async fn restart_all(api: &Api, agents: &[Agent], dead: Option<&str>) {
    until("all agents are active on running nodes", DEADLINE, async || {
        let query = "/agents?status=active&select=id,node_name&q=id!=000";
        let response = api.get(query).await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["affected_items"].as_array().into_iter().flatten();
        let there = active.filter(|agent| dead.is_none() || agent["node_name"].as_str() != dead).count();
        if there == agents.len() { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    let done = |agent: &Agent| agent.stats().get(Count::RestartsDone);
    let before: Vec<u64> = agents.iter().map(done).collect();
    let response = api.put("/agents/restart").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    until("all restarts are confirmed", DEADLINE, async || {
        let deliveries = api.deliveries(command).await;
        let is_done =
            deliveries.len() == agents.len() && deliveries.iter().all(|delivery| delivery.stage == "confirmed");
        if is_done { Ok(()) } else { Err(format!("{deliveries:?}")) }
    })
    .await;
    for (agent, before) in agents.iter().zip(before) {
        until_counted(agent.stats(), Count::RestartsDone, before + 1).await;
        assert_eq!(done(agent), before + 1, "{}", agent.identity().id);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs docker"]
async fn containers_serve_during_kills_upgrades_and_replacement() {
    let mut containers = Containers::start(PROGRAM, timings::DEADLINE).await;
    let of_all = |port: u16| (0..3).map(|number| containers.port(number, port).to_string()).collect::<Vec<_>>();
    let names = (1..=6).map(|number| format!("contained-{number}"));
    let open = Enroller::new(of_all(1515)).with_attempts(1, Duration::ZERO).enroll("without-password", 0).await;
    assert!(open.as_ref().is_err_and(|error| error.to_string().contains("Invalid password")), "{open:?}");
    let enroller = Enroller::new(of_all(1515)).with_password(Some(containers.enrollment_password()));
    let identities: Vec<_> = enroller.enroll_all(names, 6).collect().await;
    let agents: Vec<Agent> = identities
        .into_iter()
        .enumerate()
        .map(|(number, identity)| {
            // Each agent starts at another node and knows all nodes.
            let mut servers = of_all(1514);
            servers.rotate_left(number % 3);
            let config = AgentConfig { timings: QUICK, ..AgentConfig::new(servers) };
            Agent::start(Arc::new(config), identity.expect("the enrollment succeeds"), 0, None)
        })
        .collect();
    restart_all(containers.api(0), &agents, None).await;

    let mut made = BTreeSet::new();
    for number in 0..3 {
        containers.kill(number).await;
        assert!(containers.api(number).probe("/healthz").await.is_err(), "the killed node responds");
        let other = containers.api((number + 1) % 3);
        restart_all(other, &agents, Some(&format!("node-{}", number + 1))).await;
        let group = format!("without-{number}");
        other.post("/groups", json!({ "group_id": group })).await.expect("the node responds").success();
        made.insert(group);
        containers.start_again(number).await;
        containers.node_ready(number).await;
    }

    containers.release();
    for number in 0..3 {
        containers.upgrade(number);
        containers.node_ready(number).await;
    }
    restart_all(containers.api(0), &agents, None).await;

    for (number, (old, new)) in (1..=3).zip(4..).enumerate() {
        containers.replace(number, old, new).await;
        containers.node_ready(number).await;
    }
    restart_all(containers.api(0), &agents, None).await;
    for number in 0..3 {
        let groups = containers.api(number).texts("/groups", "name").await;
        assert!(groups.is_superset(&made), "{groups:?}");
    }
    until("all containers are healthy", DEADLINE, async || {
        let health: Vec<String> = (0..3).map(|number| containers.health(number)).collect();
        if health.iter().all(|health| health == "healthy") { Ok(()) } else { Err(format!("{health:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs docker and root"]
async fn history_is_linearizable_under_container_faults() {
    require_root("cut the links of containers");
    // A node without quorum responds sooner with this timeout. Anything shorter would also shorten the leader lease.
    let mut containers = Containers::start(PROGRAM, Duration::from_millis(4500)).await;
    let checker = ConsistencyChecker::start(&containers).await;
    Fault::inject_random(FAULTS, &mut containers, &checker).await;
    containers.ready().await;
    let operations = checker.check(&containers).await;
    containers.agree().await;
    eprintln!("{operations} consistent operations");
}
