//! Agent restarts during faults, and agents that report little.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_simulator::{Agent, AgentConfig, AgentTimings, Count, InjectedFaults, RestartFault};
use muster_tests::{Api, Cluster, Delivery, QUICK, Settings, enroll, fleet_config, until, until_counted};
use muster_wazuh::v4::ClientKeyLine;
use tokio::time::timeout;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Starts an agent that knows one node only, and waits until it is active there.
async fn agent_of(
    cluster: &Cluster,
    node: usize,
    identity: ClientKeyLine,
    change: impl FnOnce(&mut AgentConfig),
) -> Agent {
    let servers = vec![cluster.node(node).layout().channel.to_string()];
    let mut config = AgentConfig { timings: QUICK, ..AgentConfig::new(servers) };
    change(&mut config);
    let agent = Agent::start(Arc::new(config), identity, 0, None);
    active(cluster.api(node), &agent).await;
    agent
}

/// Waits until commands reach the agent. It may not have reported its system yet.
async fn active(api: &Api, agent: &Agent) {
    until("the agent is active", DEADLINE, async || {
        let path = format!("/v1/agents/{}/history", agent.identity().id);
        let response = api.get(&path).await.map_err(|error| format!("{error:?}"))?;
        let last = response.body["history"].as_array().and_then(|history| history.last());
        if last.is_some_and(|last| last["status"] == "active") { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

/// Waits until the only delivery of a command has ended, and returns it.
async fn end_of(api: &Api, command: u64) -> Delivery {
    until("the delivery has ended", Duration::from_secs(180), async || {
        let mut deliveries = api.deliveries(command).await;
        assert_eq!(deliveries.len(), 1, "{deliveries:?}");
        let delivery = deliveries.remove(0);
        if delivery.is_final() { Ok(delivery) } else { Err(format!("{delivery:?}")) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_delivers_an_accepted_restart() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let identity = enroll(&cluster, "heir", 1).await.remove(0);
    let (leader, term) = cluster.leader().await;
    let (owner, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let agent = agent_of(&cluster, owner, identity, |_| ()).await;

    // The owner is paused, so the command can have no effect before the leader is killed.
    cluster.node(owner).pause().await;
    let response = cluster.api(leader).put(&format!("/agents/{}/restart", agent.identity().id)).await;
    cluster.node_mut(leader).kill().await;
    cluster.node(owner).resume().await;
    let response = response.expect("the leader responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    response.success();
    let (next, later) = cluster.leader().await;
    assert!(next != leader && later > term, "the new leader needs a later term: {next} in {later}, {leader} in {term}");

    let delivery = end_of(cluster.api(other), command).await;
    assert_eq!((&*delivery.stage, delivery.attempts), ("confirmed", 1), "{delivery:?}");
    let stats = agent.stats();
    until_counted(stats, Count::RestartsDone, 1).await;
    assert_eq!((stats.get(Count::RestartsReceived), stats.get(Count::RestartsDone)), (1, 1));

    cluster.node_mut(leader).start();
    cluster.ready().await;
    cluster.agree().await;
}

/// Half of the agents never read their restart. The others read it, lose their `ok`, and stop slowly. Only the message numbers
/// distinguish them, because the slow proof needs longer than the deadline.
#[tokio::test(flavor = "multi_thread")]
async fn lost_restart_is_repeated_in_seconds_and_a_read_one_never() {
    const AGENTS: usize = 200;
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let hour = Duration::from_secs(3_600);
    let quiet = AgentTimings { notify: hour, time_reconnect: 2 * hour, ..QUICK };
    let halves =
        [(quiet, RestartFault::Ignore), (AgentTimings { reaction: hour, ..quiet }, RestartFault::ObeySilently)];
    let configs = halves.map(|(timings, on_restart)| (fleet_config(&cluster, timings), on_restart));
    let mut agents = Vec::new();
    for (index, identity) in enroll(&cluster, "mover", AGENTS).await.into_iter().enumerate() {
        let (config, on_restart) = configs[index * 2 / AGENTS].clone();
        let agent = Agent::start(config, identity, 0, None);
        agent.set_faults(InjectedFaults { on_restart, ..InjectedFaults::default() });
        agents.push(agent);
    }
    for agent in &agents {
        active(cluster.api(0), agent).await;
    }
    let response = cluster.api(0).put("/agents/restart").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));

    // Each agent moves at once. After 10 s, its first node would request the state, and that reply would be unseen too.
    async fn move_after_restart(agent: &Agent) {
        until_counted(agent.stats(), Count::RestartsReceived, 1).await;
        let requests = agent.stats().get(Count::Requests);
        agent.set_faults(InjectedFaults::default());
        agent.move_to(1);
        until_counted(agent.stats(), Count::Requests, requests + 1).await;
    }
    join_all(agents.iter().map(move_after_restart)).await;
    agents[AGENTS / 2..].iter().for_each(|agent| agent.restart_at(2));
    let deliveries = until("all deliveries have ended", DEADLINE, async || {
        let deliveries = cluster.api(1).deliveries(command).await;
        let open = deliveries.iter().find(|delivery| !delivery.is_final()).map(|delivery| format!("{delivery:?}"));
        open.map_or(Ok(deliveries), Err)
    })
    .await;
    for (index, agent) in agents.iter().enumerate() {
        let delivery = deliveries.iter().find(|delivery| delivery.agent == agent.identity().id).expect("it has one");
        let attempts = if index < AGENTS / 2 { 2 } else { 1 };
        assert_eq!((&*delivery.stage, delivery.attempts), ("confirmed", attempts), "{delivery:?}");
        assert_eq!((agent.stats().accepted_restarts().len(), agent.stats().process_starts().len()), (1, 1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn active_agent_without_a_version_is_restarted() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let identity = enroll(&cluster, "silent", 1).await.remove(0);
    let agent = agent_of(&cluster, 0, identity, |config| {
        config.reports_version = false;
        config.timings =
            AgentTimings { notify: Duration::from_secs(3_600), time_reconnect: Duration::from_secs(7_200), ..QUICK };
    })
    .await;
    let listed = cluster.any().get(&format!("/agents?agents_list={}", agent.identity().id)).await;
    let listed = listed.expect("the node responds").items().remove(0);
    assert!(listed["version"].is_null(), "the agent reported a version, so the run proves nothing: {listed}");
    assert_eq!(agent.stats().get(Count::Keepalives), 0);

    // The restart selects all agents, including the one without a version.
    let response = cluster.any().put("/agents/restart").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    assert_eq!(response.items(), [agent.identity().id.as_str()]);
    let delivery = end_of(cluster.any(), command).await;
    assert_eq!((&*delivery.stage, delivery.attempts), ("confirmed", 1), "{delivery:?}");
    assert_eq!(agent.stats().get(Count::RestartsReceived), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn restart_falls_back_to_an_active_response() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let identity = enroll(&cluster, "deaf", 1).await.remove(0);
    let agent = agent_of(&cluster, 0, identity, |config| config.has_ar_conf = true).await;
    agent.set_faults(InjectedFaults { refuse_restarts: u32::MAX, ..InjectedFaults::default() });
    let response = cluster.any().put(&format!("/agents/{}/restart", agent.identity().id)).await;
    let response = response.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));

    let delivery = end_of(cluster.any(), command).await;
    assert_eq!((&*delivery.stage, delivery.form.as_deref()), ("confirmed", Some("execd_json")), "{delivery:?}");
    let why = delivery.fell_back.unwrap_or_default();
    assert_eq!((&why["reason"], &why["answer"]), (&"refused".into(), &"Connection refused".into()));
    let stats = agent.stats();
    assert!(stats.get(Count::RestartsRefused) > 5, "the agent refused too few restarts, so the run proves nothing");
    assert_eq!(u64::from(delivery.attempts), stats.get(Count::RestartsRefused) + 1);
    let done = stats.until(|stats| stats.get(Count::RestartsDone) > 0);
    timeout(DEADLINE, done).await.expect("the agent restarts");
    assert_eq!(stats.get(Count::RestartsDone), 1);
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn active_response_reaches_its_agent_once_from_any_node() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let identity = enroll(&cluster, "responder", 1).await.remove(0);
    let agent = agent_of(&cluster, 0, identity, |config| config.has_ar_conf = true).await;
    // The effect is visible, because the agent restarts. The restart is no evidence for this command, and the delivery
    // must not use it.
    let path = format!("/active-response?agents_list={}", agent.identity().id);
    let body = serde_json::json!({ "command": "restart-wazuh0" });
    let api = cluster.any();
    let version = format!("/agents?agents_list={}&select=version", agent.identity().id);
    until("the agent has reported its version", DEADLINE, async || {
        let response = api.get(&version).await.map_err(|error| format!("{error:?}"))?;
        let version = &response.body["data"]["affected_items"][0]["version"];
        if version.is_string() { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    let response = api.put_json(&path, body).await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    assert_eq!(response.items(), [agent.identity().id.as_str()]);
    let delivery = end_of(cluster.any(), command).await;
    assert_eq!((&*delivery.stage, delivery.attempts), ("written", 1), "{delivery:?}");
    let done = agent.stats().until(|stats| stats.get(Count::RestartsDone) > 0);
    timeout(DEADLINE, done).await.expect("the agent executes the command");
    assert_eq!(agent.stats().get(Count::RestartsDone), 1);
}
