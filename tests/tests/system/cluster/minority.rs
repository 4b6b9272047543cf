//! A node without a quorum.

use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_simulator::{Agent, AgentConfig, AgentTimings, Count};
use muster_tests::{Api, ApiResponse, Cluster, PASSWORD, QUICK, RequestError, Settings, enroll, until};
use serde_json::json;
use tokio::process::Command;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Limit of log lines for a node that cannot reach the others for about 30 s.
const MAX_LOG_LINES: usize = 1_000;

/// Configured `api.request_timeout`, and the upper limit for the response time. The limit is below the default timeout.
const REQUEST_TIMEOUT: &str = "2s";
const LATEST: Duration = Duration::from_secs(8);

/// Returns the status of an agent and the name of its node.
async fn seen(api: &Api, agent: &Agent) -> Result<(String, String), String> {
    let path = format!("/agents?agents_list={}&select=status,node_name", agent.identity().id);
    let response = api.get(&path).await.map_err(|error| format!("{error:?}"))?;
    let item = &response.body["data"]["affected_items"][0];
    match (item["status"].as_str(), item["node_name"].as_str()) {
        (Some(status), Some(node)) => Ok((status.to_owned(), node.to_owned())),
        _ => Err(format!("{response:?}")),
    }
}

async fn active(api: &Api, agent: &Agent, node: &str) {
    until("the agent is active on its node", DEADLINE, async || {
        let seen = seen(api, agent).await?;
        if seen == ("active".to_owned(), node.to_owned()) { Ok(()) } else { Err(format!("{seen:?}")) }
    })
    .await;
}

/// Waits until a node reports that there is no leader.
async fn leaderless(api: &Api) {
    until("the node reports that there is no leader", DEADLINE, async || {
        let response = api.probe("/readyz").await.map_err(|error| format!("{error:?}"))?;
        let detail = response.body["detail"].as_str().unwrap_or_default();
        if response.status == 503 && detail.contains("no leader") { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

/// Checks that the response is a problem of this type, reports that nothing was done, and arrives in time.
async fn refused(kind: &str, request: impl Future<Output = Result<ApiResponse, RequestError>>) {
    let began = Instant::now();
    let response = request.await.expect("the node responds");
    let elapsed = began.elapsed();
    assert!(response.is_problem(503, kind), "{response:?}");
    assert_eq!(response.body["retry"], "later", "the response must report that nothing was done: {response:?}");
    assert!(elapsed < LATEST, "the response took {elapsed:?}: {response:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn minority_node_refuses_quorum_requests_and_keeps_agents() {
    let settings = Settings::new().with_production_timings().with("api.request_timeout", REQUEST_TIMEOUT);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let mut identities = enroll(&cluster, "island", 5).await;
    // The remaining node is the leader, so it has to notice that it has lost its quorum.
    let (alone, _) = cluster.leader().await;
    let layout = cluster.node(alone).layout().clone();
    let timings = AgentTimings { notify: Duration::from_millis(500), ..QUICK };
    let config = Arc::new(AgentConfig { timings, ..AgentConfig::new(vec![layout.channel.to_string()]) });
    let newcomer = identities.pop().expect("there are five agents");
    let agents: Vec<Agent> =
        identities.into_iter().map(|identity| Agent::start(config.clone(), identity, 0, None)).collect();
    for agent in &agents {
        active(cluster.api(alone), agent, &layout.name()).await;
    }
    for other in (0..3).filter(|number| *number != alone) {
        cluster.node_mut(other).kill().await;
    }
    let api = cluster.api(alone).clone();
    leaderless(&api).await;

    // Without a quorum the node refuses writes, commands and linearizable reads before the timeout. Stale reads
    // succeed.
    refused("/problems/unavailable", api.get("/agents")).await;
    refused("/problems/unavailable", api.get("/v1/commands")).await;
    refused("/problems/not-applied", api.post("/groups", json!({ "group_id": "refused" }))).await;
    refused("/problems/not-applied", api.put("/agents/restart")).await;
    let stale = api.stale().get("/agents?select=id").await.expect("the node responds");
    let index = stale.index.expect("the response has a log index");
    assert_eq!(stale.items().len(), 6, "expected five agents and the manager");

    // The node still sends acks to connected agents and to a new one. It opens no sessions.
    let newcomer = Agent::start(config.clone(), newcomer, 0, None);
    let mut watched: Vec<(&Agent, u64)> = agents.iter().map(|agent| (agent, 0)).collect();
    watched.push((&newcomer, 0));
    watched.iter_mut().for_each(|(agent, acks)| *acks = agent.stats().get(Count::Acks));
    for (agent, before) in &watched {
        let enough = agent.stats().until(|stats| stats.get(Count::Acks) >= before + 4);
        let acked = tokio::time::timeout(DEADLINE, enough).await;
        assert!(acked.is_ok(), "{} receives no more acks: {:?}", agent.identity().id, agent.stats());
    }
    assert!(agents.iter().all(|agent| agent.stats().get(Count::Ended) == 0), "an agent lost its connection");
    let still = seen(&api.stale(), &newcomer).await.expect("the node responds");
    assert_eq!(still.0, "never_connected", "a session was opened without a quorum");
    let after = api.stale().get("/agents?select=id").await.expect("the node responds").index;
    assert_eq!(after, Some(index), "a change was applied without a quorum");
    let log_lines = cluster.node(alone).log().lines().count();
    assert!(log_lines < MAX_LOG_LINES, "{log_lines} log lines of a node without a quorum");

    for other in (0..3).filter(|number| *number != alone) {
        cluster.node_mut(other).start();
    }
    cluster.ready().await;
    for agent in agents.iter().chain([&newcomer]) {
        for number in 0..3 {
            active(cluster.api(number), agent, &layout.name()).await;
        }
        assert_eq!(agent.stats().get(Count::Ended), 0, "{} lost its connection", agent.identity().id);
    }
    let groups = cluster.api(alone).texts("/groups", "name").await;
    assert!(!groups.contains("refused"), "a refused change was applied: {groups:?}");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn restarted_node_reports_that_it_is_catching_up() {
    let settings = Settings::new().with_production_timings().with("api.request_timeout", REQUEST_TIMEOUT);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let (leader, _) = cluster.leader().await;
    let others = || (0..3).filter(move |number| *number != leader);
    // The last write reaches the log and is not committed. The leader has not noticed the loss of its quorum yet.
    let api = cluster.api(leader).clone();
    let writing = tokio::spawn(async move {
        let mut number = 0;
        loop {
            number += 1;
            let response = api.post("/groups", json!({ "group_id": format!("undecided-{number}") })).await;
            let response = response.expect("the node responds");
            if !response.is_success() {
                break response;
            }
        }
    });
    for other in others() {
        cluster.node_mut(other).kill().await;
    }
    let response = writing.await.expect("the client does not panic");
    assert!(
        response.is_problem(504, "/problems/outcome-unknown"),
        "the outcome must be unknown, otherwise the run proves nothing: {response:?}"
    );
    cluster.node_mut(leader).kill().await;

    cluster.node_mut(leader).start();
    until("the node reports that it is catching up", DEADLINE, async || {
        let response = cluster.api(leader).probe("/readyz").await.map_err(|error| format!("{error:?}"))?;
        let detail = response.body["detail"].as_str().unwrap_or_default();
        if response.status == 503 && detail.contains("catching up") { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    for other in others() {
        cluster.node_mut(other).start();
    }
    cluster.ready().await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_without_a_quorum_shows_the_local_view() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    let settings = Settings::new().with_production_timings().with("api.request_timeout", REQUEST_TIMEOUT);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let muster = async |line: &str| {
        let mut command = Command::new(PROGRAM);
        command.args(line.split(' ')).env("XDG_CONFIG_HOME", home.path()).env("MUSTER_PASSWORD", PASSWORD);
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
        tokio::time::timeout(DEADLINE, output).await.expect("the program ends in time").expect("the program starts")
    };
    let urls: Vec<String> = cluster.layouts().map(|layout| format!("https://{}", layout.api)).collect();
    let ca = format!("--ca {}", cluster.server_certificate().display());
    let login = muster(&format!("login {} {ca}", urls.join(" "))).await;
    assert!(login.status.success(), "{login:?}");
    for other in [1, 2] {
        cluster.node_mut(other).kill().await;
    }
    leaderless(cluster.api(0)).await;

    let status = muster("cluster status").await;
    let shown = String::from_utf8_lossy(&status.stderr);
    assert_eq!(status.status.code(), Some(1), "{shown}");
    assert!(status.stdout.is_empty(), "a script could take old data for the current state: {status:?}");
    assert!(shown.starts_with("last known state on node-1, as of 20"), "{shown}");
    assert!(shown.contains("muster: node-1 cannot read the current state: no leader"), "{shown}");
    assert!(cluster.layouts().all(|layout| shown.contains(&layout.peers.to_string())), "{shown}");

    // No node accepts a password now, so there is no token for this request.
    let status = muster(&format!("cluster status --api {} {ca}", urls[0])).await;
    let shown = String::from_utf8_lossy(&status.stderr);
    assert!(status.status.code() == Some(1) && shown.contains("only with a stored login"), "{shown}");
}
