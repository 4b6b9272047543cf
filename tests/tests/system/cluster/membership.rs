//! Membership changes while agents and clients use the cluster.

use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, Count, Fleet};
use muster_tests::{Cluster, PASSWORD, QUICK, Settings, enroll, light_logging_config, until};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use crate::PROGRAM;
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(60);

const AGENTS: usize = 20;

/// Number of agents that know only one node.
const FIXED: usize = 16;

/// Exit code of a node that was removed from its cluster.
const REMOVED: i32 = 77;

/// Runs `muster cluster` against one node.
pub(super) async fn muster_cluster(cluster: &Cluster, via: usize, arguments: &[&str]) -> Output {
    let mut command = Command::new(PROGRAM);
    command.arg("cluster").args(arguments).stdin(Stdio::null());
    command.args(["--api", &format!("https://{}", cluster.node(via).layout().api)]);
    command.arg("--ca").arg(cluster.server_certificate()).env("MUSTER_PASSWORD", PASSWORD).kill_on_drop(true);
    timeout(DEADLINE, command.output()).await.expect("the program ends within the timeout").expect("the program starts")
}

/// Runs `muster cluster` successfully, and returns its output. The command is repeated while a new node does not listen
/// yet, or while events wait in the spool of a node that is to be removed.
pub(crate) async fn done(cluster: &Cluster, via: usize, arguments: &[&str]) -> String {
    let output = until("the node is ready for the change", DEADLINE, async || {
        let output = muster_cluster(cluster, via, arguments).await;
        let message = String::from_utf8_lossy(&output.stderr).into_owned();
        let reasons_to_wait = ["is not reachable at", "has events that no manager has received yet"];
        if reasons_to_wait.iter().any(|reason| message.contains(reason)) { Err(message) } else { Ok(output) }
    })
    .await;
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Waits until a removed node has ended, and checks that it ends again after a restart.
async fn stays_out(cluster: &mut Cluster, removed: usize) {
    for _ in 0..2 {
        if !cluster.node(removed).runs() {
            cluster.node_mut(removed).start();
        }
        let status = cluster.node_mut(removed).ended(DEADLINE).await;
        assert_eq!(status.code(), Some(REMOVED), "{status}");
        let log = cluster.node(removed).log();
        let message = log.lines().last().expect("the log is not empty");
        assert!(message.contains("was removed from the cluster") && message.contains("a new id"), "{message}");
    }
}

async fn all_active(cluster: &Cluster, via: usize) {
    until("all agents are active", DEADLINE, async || {
        let response = cluster.api(via).get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["connection"]["active"].as_u64();
        if active == Some(AGENTS as u64) { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn new_nodes_replace_the_leader_and_a_wiped_node() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with_analysis_daemons()).await;
    cluster.at_newest_level().await; // until then, `muster cluster` can print another line
    let identities = enroll(&cluster, "agent", AGENTS).await;
    let names: Vec<_> = identities.iter().map(|identity| identity.name.to_string()).collect();
    let fourth = cluster.join();
    let fleet = Fleet::launch(light_logging_config(&cluster, QUICK), identities);
    let (old, _) = cluster.leader().await;
    let (old_id, via) = ((old + 1).to_string(), (old + 1) % 3);
    let writers = Writers::start_at(&cluster, [via], "while-nodes-change");

    let address = cluster.node(fourth).layout().peers.to_string();
    let table = done(&cluster, via, &["add", "--node", "4", "--peer-address", &address]).await;
    // A node on a busy machine is "degraded".
    let has_caught_up =
        |line: &str| line.contains("learner") && ["running", "degraded"].iter().any(|it| line.contains(it));
    assert!(table.lines().any(|line| line.starts_with("4 ") && has_caught_up(line)), "{table}");
    let table = done(&cluster, via, &["promote", "--node", "4"]).await;
    assert!(table.lines().any(|line| line.starts_with("4 ") && line.contains("follower")), "{table}");
    cluster.node_ready(fourth).await;
    let table = done(&cluster, via, &["remove", "--node", &old_id]).await;
    assert!(!table.lines().any(|line| line.starts_with(&format!("{old_id} "))), "{table}");
    let again = done(&cluster, via, &["remove", "--node", &old_id]).await;
    assert_eq!(again.lines().count(), table.lines().count(), "the repeated removal changed something: {again}");
    stays_out(&mut cluster, old).await;
    let before = writers.acknowledged();
    until("writes succeed", DEADLINE, async || {
        let now = writers.acknowledged();
        if now > before + 20 { Ok(()) } else { Err(format!("{now} acknowledged writes, {before} before")) }
    })
    .await;
    all_active(&cluster, fourth).await;

    // A node with a lost disk is replaced by a node with another id, in one command.
    let wiped = (0..3).find(|number| *number != old && *number != via).expect("there is a third node");
    cluster.node_mut(wiped).kill().await;
    cluster.node(wiped).wipe();
    let fifth = cluster.join();
    let address = cluster.node(fifth).layout().peers.to_string();
    let wiped_id = (wiped + 1).to_string();
    let replace = ["replace", "--old", &wiped_id, "--new", "5", "--peer-address", &address, "--discard-events"];
    let table = done(&cluster, via, &replace).await;
    assert!(table.lines().any(|line| line.starts_with("5 ") && line.contains("follower")), "{table}");
    assert_eq!(table.lines().count(), 5, "expected the header, three members and the summary: {table}");
    done(&cluster, via, &replace).await;
    stays_out(&mut cluster, wiped).await;
    cluster.node_ready(fifth).await;

    all_active(&cluster, fifth).await;
    writers.stop().await.with_agents(names).check(cluster.api(via)).await;
    cluster.check_events(&fleet).await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn unsafe_membership_changes_are_refused_with_advice() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    let second = cluster.join();
    let address = cluster.node(second).layout().peers.to_string();
    let changed_at = async |cluster: &Cluster| {
        let members = cluster.api(0).get("/v1/cluster/members").await.expect("the node responds").success();
        members["set_at"].as_u64().expect("the members have a log index")
    };
    let before = changed_at(&cluster).await;
    for (arguments, why) in [
        (&["remove", "--node", "1"][..], "add and promote another node first"),
        (&["promote", "--node", "7"], "node 7 is not a member of the cluster"),
        (&["add", "--node", "1", "--peer-address", &address], "an id that was never used"),
        (&["add", "--node", "3", "--peer-address", &address], "is not reachable at"),
        (&["add", "--node", "2", "--peer-address", "nowhere"], "expected HOST:PORT"),
        (&["transfer-leader"], "no other voter is available"),
    ] {
        let output = muster_cluster(&cluster, 0, arguments).await;
        let message = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && message.contains(why), "{arguments:?}: {message}");
    }
    assert_eq!(changed_at(&cluster).await, before, "the members have changed");

    // The cluster refuses a node with the name of a member. The node can then start with another name.
    cluster.node_mut(second).kill().await;
    let join = |settings: Settings| settings.with("cluster.join", true);
    cluster.configure(second, None, |settings| join(settings).with("node.name", "node-1"));
    cluster.node_mut(second).start();
    let add = ["add", "--node", "2", "--peer-address", &address];
    until("the cluster refuses the name of the node", DEADLINE, async || {
        let output = muster_cluster(&cluster, 0, &add).await;
        let message = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success(), "{output:?}");
        if message.contains("the name node-1 already belongs") { Ok(()) } else { Err(message) }
    })
    .await;
    cluster.node_mut(second).kill().await;
    cluster.configure(second, None, join);
    cluster.node_mut(second).start();
    until("the node is added", DEADLINE, async || {
        let output = muster_cluster(&cluster, 0, &add).await;
        if output.status.success() { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
    cluster.node_ready(second).await;
}

/// Waits until both agent ports of a node accept connections, or until both refuse them.
async fn agent_ports(cluster: &Cluster, number: usize, are_open: bool) {
    let layout = cluster.node(number).layout();
    until("both agent ports have the expected state", DEADLINE, async || {
        let found =
            [TcpStream::connect(layout.channel).await.is_ok(), TcpStream::connect(layout.enrollment).await.is_ok()];
        if found == [are_open; 2] { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drained_node_moves_its_agents_and_accepts_no_new_ones() {
    let settings =
        Settings::new().with_analysis_daemons().with("agents.drain_at_once", 3).with("agents.drain_pause", "100ms");
    let settings = settings.with("agents.rebalance_per_second", 100);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let fleet = Fleet::launch(light_logging_config(&cluster, QUICK), enroll(&cluster, "agent", AGENTS).await);
    all_active(&cluster, 0).await;
    let row = |table: String, node: &str| {
        let row = table.lines().find(|line| line.starts_with(node)).expect("the node is a member").to_owned();
        row.split_whitespace().map(str::to_owned).collect::<Vec<_>>()
    };
    let before = row(done(&cluster, 0, &["status"]).await, "2 ");
    let had: usize = before[5].parse().expect("the column is a number");
    assert!(had > 3, "not enough agents for two steps: {before:?}");

    let drained = row(done(&cluster, 0, &["drain", "--node", "2"]).await, "2 ");
    assert_eq!((&*drained[5], &*drained[7]), ("0", "drained"), "{drained:?}");
    agent_ports(&cluster, 1, false).await;
    all_active(&cluster, 0).await;
    let commands = cluster.api(0).commands().await;
    let mut via = 0;
    for command in &commands {
        let deliveries = cluster.api(0).deliveries(*command).await.len();
        assert!(deliveries <= 3, "too many agents in one step: {deliveries}");
        via += deliveries;
    }
    assert!(via >= had && commands.len() > 1, "{via} of {had} agents in {} steps", commands.len());

    // A restart does not end the drain mode.
    cluster.node_mut(1).stop().await;
    cluster.node_mut(1).start();
    cluster.node_ready(1).await;
    agent_ports(&cluster, 1, false).await;
    done(&cluster, 0, &["drain", "--node", "2", "--undo"]).await;
    agent_ports(&cluster, 1, true).await;
    get_back(&cluster).await;
    cluster.check_events(&fleet).await;
}

/// Moves agents back to the second node, which has none. Agents that know only the third node stay there.
async fn get_back(cluster: &Cluster) {
    let third = cluster.node(2).layout().channel.to_string();
    let config = AgentConfig { timings: QUICK, ..AgentConfig::new(vec![third]) };
    let fixed = Fleet::launch(Arc::new(config), enroll(cluster, "fixed", FIXED).await);
    let agents = async |arguments: &[&str]| -> Vec<usize> {
        let table = done(cluster, 0, arguments).await;
        let rows = table.lines().filter(|line| line.starts_with(|first: char| first.is_ascii_digit()));
        rows.map(|row| row.split_whitespace().nth(5).expect("a column").parse().expect("a number")).collect()
    };
    until("all agents are connected", DEADLINE, async || {
        let agents = agents(&["status"]).await;
        if agents.iter().sum::<usize>() == AGENTS + FIXED { Ok(()) } else { Err(format!("{agents:?}")) }
    })
    .await;
    assert_eq!(agents(&["rebalance", "--dry-run"]).await[1], 0, "a dry run moves no agent");
    let after = agents(&["rebalance"]).await;
    assert!(after[1] >= AGENTS / 3 && after[2] == FIXED, "{after:?}");
    assert_eq!(after.iter().sum::<usize>(), AGENTS + FIXED, "{after:?}");
    assert!(fixed.stats().get(Count::ReconnectsReceived) <= FIXED as u64, "an agent that cannot move was moved again");
    fixed.stop(DEADLINE).await;
}
