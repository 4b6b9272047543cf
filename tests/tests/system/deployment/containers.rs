//! The nodes of `compose.yaml`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use muster_simulator::{Agent, AgentConfig, Count, Enroller};
use muster_test_support::timings;
use muster_tests::{Api, ConsistencyChecker, Containers, Fault, Nodes, QUICK, require_root, until, until_counted};
use serde_json::json;

use crate::PROGRAM;
use crate::cluster::drill::Drill;

const DEADLINE: Duration = Duration::from_secs(60);

/// Number of random faults.
const FAULTS: usize = 6;

/// Waits until all agents are active. Then restarts them, and waits until all restarts are confirmed.
pub(crate) async fn restart_all(api: &Api, agents: &[Agent]) {
    until("all agents are active", DEADLINE, async || {
        let query = "/agents?status=active&select=id,node_name&q=id!=000";
        let response = api.get(query).await.map_err(|error| format!("{error:?}"))?;
        let is_complete = response.body["data"]["total_affected_items"] == agents.len();
        if is_complete { Ok(()) } else { Err(format!("{response:?}")) }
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

/// Enrolls and starts six agents, and restarts them once.
async fn start_agents(containers: &Containers) -> Vec<Agent> {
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
    restart_all(containers.api(0), &agents).await;
    agents
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs docker"]
async fn containers_pass_drills_that_kill_and_pause_them() {
    let containers = Containers::start(PROGRAM, timings::DEADLINE).await;
    let agents = start_agents(&containers).await;

    // A new agent refuses a restart while it loads its group files, so it may have received more than one.
    let received = || Vec::from_iter(agents.iter().map(|agent| agent.stats().get(Count::RestartsReceived)));
    let refused = agents.iter().map(|agent| 1 + agent.stats().get(Count::RestartsRefused));
    let before = received();
    assert_eq!(before, Vec::from_iter(refused));
    let (api, compose) = (containers.port(0, 55_000).to_string(), containers.compose_command());
    let login = ["--api", &api, "--ca=secrets/server.pem", "--enrollment-password-file=secrets/enrollment-password"];
    for (nodes, faults, fail, recover) in [("--each", 3, "kill", "start"), ("--node=node-1", 1, "pause", "unpause")] {
        let [fail, recover] = [fail, recover].map(|verb| format!("{compose} {verb} {{node}}"));
        let arguments = [&login[..], &[nodes, "--fail", &fail, "--recover", &recover]].concat();
        Drill::of(containers.command(PROGRAM).into(), &arguments).end().await.assert_passed(faults);
    }
    assert_eq!(received(), before, "a drill restarted other agents");
    restart_all(containers.api(0), &agents).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs docker"]
async fn containers_serve_during_a_kill_upgrades_and_replacement() {
    let mut containers = Containers::start(PROGRAM, timings::DEADLINE).await;
    let agents = start_agents(&containers).await;

    containers.kill(2).await;
    let group = json!({ "group_id": "without-3" });
    until("a write works without node 3", DEADLINE, async || {
        let response = containers.api(0).post("/groups", group.clone()).await.map_err(|error| format!("{error:?}"))?;
        let exists = response.body["error"] == 0 || response.body["error"] == 1711;
        if exists { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    containers.start_again(2).await;
    containers.node_ready(2).await;

    containers.release();
    for number in 0..3 {
        containers.upgrade(number);
        containers.node_ready(number).await;
    }
    restart_all(containers.api(0), &agents).await;

    for number in 0..3 {
        containers.replace(number);
        containers.node_ready(number).await;
    }
    restart_all(containers.api(0), &agents).await;
    for number in 0..3 {
        let groups = containers.api(number).texts("/groups", "name").await;
        assert!(groups.contains("without-3"), "{groups:?}");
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
