//! One user without roles and one enrolled agent flood every route and port of a node.

mod agent;
mod flood;
mod port;
mod user;

use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_tests::{Api, Cluster, PASSWORD, Settings, enroll, limit_memory_growth, memory_bytes, raise_open_files};
use serde_json::json;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use self::agent::Agent;
use self::flood::Flood;
use self::port::{Port, Request};
use self::user::User;
use crate::PROGRAM;

const DURATION: Duration = Duration::from_secs(60);

/// Time in which the node must serve each step of the administrator and of the other agents.
const SERVED_WITHIN: Duration = Duration::from_secs(10);

/// Interval of these steps. An agent that connects more often reaches its own limit of startups.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);

const MIB: u64 = 1 << 20;

/// Limit for the growth of the node's memory.
const MAX_GROWTH: u64 = 150 * MIB;

/// Above this growth of its address space, the node cannot allocate and ends.
const MEMORY_CAP: u64 = 512 * MIB;

/// Limit for the log entries in each second, with those of the administrator and of the other agents.
const MAX_ENTRIES_PER_SECOND: u64 = 50;

/// Starts a node with default limits. Its analysis daemon is absent, so all events wait in the spool. Only the
/// spool has a lower limit, so that the flood can fill it. By default it takes half of the free disk space.
async fn start() -> Cluster {
    let settings = Settings::new()
        .single()
        .with_group_files()
        .with_https_agents()
        .with("https_agents.certificate", "../server.pem")
        .with("https_agents.key", "../server.key")
        .with("enrollment.certificate", "../server.pem")
        .with("enrollment.key", "../server.key")
        .with("events.socket", "queue")
        .with("events.spool_size", "1GiB");
    let cluster = Cluster::start(PROGRAM, settings).await;
    cluster.at_newest_level().await;
    cluster
}

/// Runs one step of a client that the node must serve, and returns its duration.
async fn served(what: &str, step: impl Future<Output = anyhow::Result<()>>) -> Duration {
    let began = Instant::now();
    let result = timeout(SERVED_WITHIN, step).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    result.unwrap_or_else(|error| panic!("not served: {what}: {error:#}"));
    began.elapsed()
}

/// Uses what the floods compete for: a login, new connections, a watch slot, a body and the log.
async fn administer(api: &Port, round: usize) -> anyhow::Result<()> {
    let administrator = User::log_in(api, "wazuh").await?;
    let file = format!("/v1/groups/default/files/round-{}.txt", round % 4);
    for request in [
        Request::new("GET", "/healthz"),
        administrator.request("GET", "/agents"),
        administrator.request("GET", "/v1/watch"),
        administrator.request("PUT", &file).with_body("application/octet-stream", round.to_string().repeat(20_000)),
    ] {
        let (status, _) = api.send(&request).await?;
        anyhow::ensure!(status == 200, "{}: status {status}", request.line());
    }
    Ok(())
}

/// Returns the largest growth of the memory of a process until `stop`. Pages of the program file do not count, because
/// the kernel loads and drops them at any time.
fn largest_growth(pid: u32, stop: CancellationToken) -> impl Future<Output = u64> {
    let memory = move || memory_bytes(pid, "RssAnon").expect("the node runs");
    let before = memory();
    async move {
        let (mut peak, mut ticks) = (before, tokio::time::interval(Duration::from_millis(20)));
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            peak = peak.max(memory());
        }
        peak - before
    }
}

async fn applied(api: &Api) -> u64 {
    api.get("/agents?limit=1").await.expect("the node responds").index.expect("the response has a log index")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check"]
async fn one_user_and_one_agent_cannot_exhaust_a_node() {
    raise_open_files();
    let mut cluster = start().await;
    let identities = enroll(&cluster, "agent", 3).await;
    // An enrolled agent must not be able to get further identities.
    cluster.node_mut(0).stop().await;
    cluster.configure(0, None, |settings| settings.with("enrollment.password", "unknown-to-the-flood"));
    cluster.node_mut(0).start();
    cluster.node_ready(0).await;

    let (node, administrator) = (cluster.node(0), cluster.api(0));
    let account = json!({ "username": "no-roles", "password": PASSWORD });
    administrator.post("/security/users", account).await.expect("the node responds").success();
    administrator.post("/groups", json!({ "group_id": "earlier" })).await.expect("the node responds").success();
    let api = Port::new(node.layout().api, &cluster.server_certificate());
    let [loud, second, third] =
        [0, 1, 2].map(|number| Agent::new(&identities[number], node.layout(), &cluster.server_certificate()));
    let user = User::log_in(&api, "no-roles").await.expect("the user logs in");

    let stop = CancellationToken::new();
    let growth = tokio::spawn(largest_growth(node.pid(), stop.clone()));
    limit_memory_growth(node.pid(), MEMORY_CAP);
    let (first_entry, first_line) = (applied(administrator).await, node.log().lines().count());
    user.try_operations(false).await;
    let (mut flood, began) = (Flood::default(), Instant::now());
    user.flood_operations(&mut flood);
    Arc::new(loud).flood(&mut flood);

    let (mut rounds, mut slowest) = (0, Duration::ZERO);
    let mut ticks = tokio::time::interval(ROUND_INTERVAL);
    let mut holds_connections = false;
    while began.elapsed() < DURATION {
        ticks.tick().await;
        if !holds_connections && began.elapsed() > DURATION / 3 {
            user.flood_connections(&mut flood);
            holds_connections = true;
        }
        let (administered, connected, polled) = tokio::join!(
            served("administrator", administer(&api, rounds)),
            served("agent on port 1514", second.connect_and_report()),
            served("agent on port 1517", third.poll_and_report()),
        );
        slowest = slowest.max(administered).max(connected).max(polled);
        rounds += 1;
    }
    let results = flood.stop().await;
    user.try_operations(true).await;

    stop.cancel();
    let growth = growth.await.expect("the node runs");
    let (entries, lines) = (applied(administrator).await - first_entry, node.log().lines().count() - first_line);
    println!("{results}");
    println!("{rounds} rounds, the slowest {slowest:?}; +{} MiB, {entries} entries, {lines} log lines", growth / MIB);
    results.assert_all_arrived();
    assert!(growth < MAX_GROWTH, "the node grew by {} MiB", growth / MIB);
    assert!(entries < MAX_ENTRIES_PER_SECOND * began.elapsed().as_secs(), "{entries} log entries");
    assert!(lines < 500, "{lines} log lines");
    let records = administrator.get("/v1/audit?object=group%20earlier").await.expect("the node responds").success();
    assert!(records.to_string().contains("earlier"), "the flood evicted an audit record: {records}");
}
