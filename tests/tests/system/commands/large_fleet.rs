//! A restart of 100,000 connected agents, while the leader is killed. `MUSTER_FLEET_AGENTS` sets another number.
//!
//! The agents run in several processes of `muster simulate`. No process needs more than 20,000 open files.

use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

use muster_tests::{Api, Cluster, Nodes, Settings, memory_bytes, report_duration, until};
use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::time::sleep;

use crate::PROGRAM;
use crate::manager::import::{expect_exit, muster};

/// Environment variable with the number of agents.
const AGENTS_VARIABLE: &str = "MUSTER_FLEET_AGENTS";

/// Largest number of agents of one simulator, and of one node after the leader's end.
const AGENTS_PER_PROCESS: usize = 17_000;

/// Source addresses of one simulator. Each has about 28,000 ports, which closed connections block for a minute.
const SOURCES: usize = 4;

/// Number of agents that connect per second at the start.
const CONNECTS_PER_SECOND: usize = 3_000;

/// Number of the node that leads, and is killed.
const LEADER: usize = 0;

/// Longest time from the request for the restart to the last byte of its response.
const RESPONSE_WITHIN: Duration = Duration::from_millis(200);

/// Timeout for each phase. A restart that the leader has not sent before its end is repeated after 120 s at the latest.
const DEADLINE: Duration = Duration::from_secs(330);

/// Delay between two polls of the progress. More polls would take CPU time from the nodes.
const POLL_DELAY: Duration = Duration::from_secs(1);

/// Returns the lines of `client.keys` for these ids.
fn client_keys(ids: impl Iterator<Item = usize>) -> String {
    ids.map(|id| format!("{id:03} agent-{id} any {id:064x}\n")).collect()
}

/// Starts the simulator for one part of the agents. They are spread over all nodes. In the list of each part, another node
/// follows the leader, so all nodes get the same share of its agents.
fn simulate(cluster: &Cluster, part: usize, agents: usize) -> Child {
    let parts = cluster.size() - 1;
    let ids = (1..=agents).skip(part).step_by(parts);
    let keys = cluster.directory().join(format!("part-{part}.keys"));
    fs::write(&keys, client_keys(ids.clone())).expect("the directory is writable");
    let order = [LEADER].into_iter().chain((0..parts).map(|place| 1 + (part + place) % parts));
    let nodes: Vec<String> = order.map(|number| cluster.node(number).layout().channel.to_string()).collect();
    let sources: Vec<String> = (1..=SOURCES).map(|last| format!("127.0.{}.{last}", part + 1)).collect();
    let mut command = Command::new(PROGRAM);
    command.args(["simulate", "--no-renewal", "--retry", "1s", "--duration", "15m", "--keys"]).arg(keys);
    command.args(["--agents", &ids.count().to_string(), "--nodes", &nodes.join(","), "--source", &sources.join(",")]);
    command.args(["--ramp", &format!("{}s", agents / CONNECTS_PER_SECOND)]);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("the program starts")
}

/// Ends a simulator, and returns its totals.
async fn totals(simulator: Child) -> Value {
    let command = format!("kill -TERM {}", simulator.id().expect("the simulator runs"));
    assert!(Command::new("sh").args(["-c", &command]).status().await.expect("the shell starts").success());
    let output = simulator.wait_with_output().await.expect("the simulator ends");
    serde_json::from_slice(&output.stdout).expect("the totals are JSON")
}

async fn import(cluster: &Cluster, agents: usize) {
    let (keys, began) = (cluster.directory().join("client.keys"), Instant::now());
    fs::write(&keys, client_keys(1..=agents)).expect("the directory is writable");
    expect_exit(&muster(cluster, LEADER, "import", &keys).output().await.expect("the program starts"), 0);
    report_duration(&format!("import of {agents} agents on {} nodes", cluster.size()), began.elapsed());
}

/// Polls a part of a response until it meets a condition, and prints it. Returns its last value.
async fn follow(what: &str, api: &Api, (path, pointer): (&str, &str), is_done: impl Fn(&Value) -> bool) -> Value {
    let began = Instant::now();
    until(what, DEADLINE, async || {
        sleep(POLL_DELAY).await;
        let response = api.get(path).await.map_err(|error| format!("{error:?}"))?;
        let found = response.body.pointer(pointer).ok_or_else(|| format!("{response:?}"))?;
        eprintln!("{:>4} s: {}", began.elapsed().as_secs(), found.get("stages").unwrap_or(found));
        if is_done(found) { Ok(found.clone()) } else { Err(found.to_string()) }
    })
    .await
}

async fn all_active(api: &Api, agents: usize) {
    let counts = ("/agents/summary/status", "/data/connection");
    follow("all agents are active", api, counts, |counts| counts["active"] == agents).await;
}

mod measure {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long run: run it with make bench"]
    async fn restart_of_100_000_connected_agents_survives_the_leader() {
        let agents: usize = std::env::var(AGENTS_VARIABLE).map_or(100_000, |text| text.parse().expect("a number"));
        let parts = agents.div_ceil(AGENTS_PER_PROCESS).max(3);
        // All nodes and agents share one machine, so a node can stall for seconds.
        let settings = Settings::new().with_nodes(parts + 1).with_voters(3);
        let mut cluster = Cluster::start(PROGRAM, settings.with("node.session_lease", "30s")).await;
        cluster.at_newest_level().await;
        import(&cluster, agents).await;

        let (learner, began) = (cluster.api(parts).clone(), Instant::now());
        let simulators: Vec<Child> = (0..parts).map(|part| simulate(&cluster, part, agents)).collect();
        all_active(&learner, agents).await;
        report_duration(&format!("{agents} agents connect, {CONNECTS_PER_SECOND} per second"), began.elapsed());

        cluster.transfer_leadership(LEADER).await; // it also opens the connection for the next request
        let began = Instant::now();
        let response = cluster.api(LEADER).put("/agents/restart").await.expect("the leader responds");
        let answered = response.received_at - began;
        cluster.node_mut(LEADER).kill().await;
        report_duration(&format!("restart of {agents} connected agents: response (target: 200 ms)"), answered);
        let command = response.command.expect("the response names the command");
        assert_eq!(response.success()["data"]["total_affected_items"], agents);

        let path = format!("/v1/commands/{command}?limit=1");
        let ended = follow("all restarts end", &learner, (&path, "/command"), |head| head["finished"] == true).await;
        report_duration(&format!("restart of {agents} connected agents: all have ended"), began.elapsed());
        assert_eq!(ended["stages"]["confirmed"], agents, "{}", ended["stages"]);
        all_active(&learner, agents).await;
        let peak = (1..=parts).filter_map(|number| memory_bytes(cluster.node(number).pid(), "VmHWM")).max();
        eprintln!("measured: peak memory of a node: {} MiB", peak.unwrap_or_default() >> 20);

        let mut restarts = 0;
        for simulator in simulators {
            let totals = totals(simulator).await;
            assert_eq!(totals["restarts_doubled"], 0, "{totals}");
            restarts += totals["restarts_received"].as_u64().expect("the totals count restarts");
        }
        assert_eq!(restarts, agents as u64, "each agent restarts once");
        assert!(answered <= RESPONSE_WITHIN, "the response took {answered:?}");
    }
}
