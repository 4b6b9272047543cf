//! Rolling restarts of the nodes, by the API or by an operator, and the distribution of the agents after restarts.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_simulator::{AgentConfig, AgentTimings, Count, Fleet, Member};
use muster_tests::{
    Cluster, PASSWORD, QUICK, Settings, enroll, fleet_config, light_logging_config, logging_config, until,
    until_counted,
};
use muster_wazuh::v4::ClientKeyLine;

use crate::PROGRAM;
use crate::cluster::membership::done;
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(90);

const AGENTS: usize = 30;

/// Returns when the process of a node ended and when its successor was ready, from the log. `None` if there was no
/// restart yet.
fn away(cluster: &Cluster, number: usize) -> Option<[String; 2]> {
    let log = cluster.node(number).log();
    let mut lines = log.lines().skip_while(|line| !line.contains("restarting the process"));
    let (ended, back) = (lines.next()?, lines.find(|line| line.contains(" serving "))?);
    // Each line starts with its timestamp.
    Some([ended, back].map(|line| line.split(' ').next().expect("the line has a timestamp").to_owned()))
}

/// Returns a field of all members.
async fn members(cluster: &Cluster, field: &str) -> Result<Vec<u64>, String> {
    let response = cluster.any().get("/v1/cluster/members").await.map_err(|error| format!("{error:?}"))?;
    let members: Option<Vec<u64>> = response.body["members"]
        .as_array()
        .and_then(|members| members.iter().map(|member| member[field].as_u64()).collect());
    members.filter(|members| members.len() == cluster.size()).ok_or_else(|| format!("{response:?}"))
}

/// Waits until all agents are connected, and no node has too many of them.
async fn distributed(cluster: &Cluster) {
    until("all agents are connected, and no node has too many", DEADLINE, async || {
        let connected = members(cluster, "connected_agents").await?;
        let surplus = members(cluster, "surplus_agents").await?;
        let is_even = connected.iter().sum::<u64>() == AGENTS as u64 && surplus.iter().all(|surplus| *surplus == 0);
        if is_even { Ok(()) } else { Err(format!("{connected:?}, too many: {surplus:?}")) }
    })
    .await;
}

/// Starts agents that all connect to the first node, as if the others had just restarted.
fn on_the_first_node(config: Arc<AgentConfig>, identities: Vec<ClientKeyLine>) -> Fleet {
    Fleet::of(identities.into_iter().map(|identity| Member::new(Arc::clone(&config), identity, 0)))
}

fn password_file(cluster: &Cluster) -> String {
    let file = cluster.server_certificate().with_file_name("password");
    fs::write(&file, PASSWORD).expect("the directory is writable");
    file.to_str().expect("the path is UTF-8").to_owned()
}

/// Runs `muster cluster wait` with the options of `docs/operations/compose.md`, and checks that all agents are connected.
async fn wait_for_agents(cluster: &Cluster) {
    done(cluster, 0, &["wait", "--password-file", &password_file(cluster)]).await;
    let connected = members(cluster, "connected_agents").await.expect("the nodes respond");
    assert_eq!(connected.iter().sum::<u64>(), AGENTS as u64, "{connected:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn rolling_restart_keeps_writes_and_ends_with_the_leader() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with_analysis_daemons()).await;
    cluster.at_newest_level().await;
    let identities = enroll(&cluster, "agent", AGENTS).await;
    let names: Vec<_> = identities.iter().map(|identity| identity.name.to_string()).collect();
    let fleet = Fleet::launch(light_logging_config(&cluster, QUICK), identities);
    distributed(&cluster).await;
    let processes: Vec<u32> = (0..3).map(|number| cluster.node(number).pid()).collect();
    let (leader, _) = cluster.leader().await;
    let writers = Writers::start(&cluster, "while-nodes-restart");
    let response = cluster.api((leader + 1) % 3).put("/cluster/restart").await.expect("a response");
    assert_eq!(response.status, 202, "{response:?}");
    let items = response.body["data"]["affected_items"].as_array().map(Vec::len);
    assert_eq!(items, Some(3), "{response:?}");

    let mut times = until("all nodes have restarted", DEADLINE, async || {
        let times: Vec<_> = (0..3).map(|number| Some((away(&cluster, number)?, number))).collect();
        times.iter().cloned().collect::<Option<Vec<_>>>().ok_or(format!("{times:?}"))
    })
    .await;
    times.sort();
    for pair in times.windows(2) {
        let [([_, back], _), ([ended, _], _)] = pair else { panic!("expected a pair") };
        assert!(back < ended, "two nodes were stopped at the same time: {times:?}");
    }
    assert_eq!(times[2].1, leader, "{times:?}");
    cluster.ready().await;
    assert_eq!((0..3).map(|number| cluster.node(number).pid()).collect::<Vec<_>>(), processes);

    let before = writers.acknowledged();
    until("writes succeed", DEADLINE, async || {
        let now = writers.acknowledged();
        if now > before + 20 { Ok(()) } else { Err(format!("{now} acknowledged writes, {before} before")) }
    })
    .await;
    writers.stop().await.with_agents(names).check(cluster.api(0)).await;

    wait_for_agents(&cluster).await;
    cluster.agree().await;
    cluster.check_events(&fleet).await;
}

/// Runs the loop in `docs/operations/upgrade.md`, section "Upgrade muster".
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn manual_rolling_restart_brings_all_agents_back() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with_analysis_daemons()).await;
    cluster.at_newest_level().await;
    let identities = enroll(&cluster, "agent", AGENTS).await;
    let fleet = Fleet::launch(light_logging_config(&cluster, AgentTimings::tuned()), identities);
    distributed(&cluster).await;
    // Agents with tuned settings move to the next node in their list. So the last node has all agents when it stops.
    for number in 0..cluster.size() {
        cluster.node_mut(number).terminate().await;
        cluster.node_mut(number).start();
        wait_for_agents(&cluster).await;
    }
    cluster.check_events(&fleet).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_continues_a_rolling_restart() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with_analysis_daemons()).await;
    cluster.at_newest_level().await;
    let fleet = Fleet::launch(logging_config(&cluster, QUICK), enroll(&cluster, "agent", 3).await);
    fleet.all_online().await;
    let before = until("all nodes have a generation", DEADLINE, async || members(&cluster, "generation").await).await;
    let response = cluster.any().put("/cluster/restart").await.expect("a response");
    assert_eq!(response.status, 202, "{response:?}");
    until("the first node restarts", DEADLINE, async || {
        let restarts = (0..3).any(|number| cluster.node(number).log().contains("restarting the process"));
        if restarts { Ok(()) } else { Err("no process has ended".to_owned()) }
    })
    .await;
    let killed = cluster.kill_leader().await;
    cluster.node_mut(killed).start();
    until("all nodes have restarted", DEADLINE, async || {
        let now = members(&cluster, "generation").await?;
        if now.iter().zip(&before).all(|(now, before)| now > before) { Ok(()) } else { Err(format!("{now:?}")) }
    })
    .await;
    cluster.ready().await;
    cluster.check_events(&fleet).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn agents_return_to_their_nodes_after_a_rolling_restart() {
    let settings = Settings::new().with_analysis_daemons().with("agents.return_after", "2s");
    let cluster = Cluster::start(PROGRAM, settings.with("agents.rebalance_per_second", 100)).await;
    cluster.at_newest_level().await;
    let fleet = Fleet::launch(light_logging_config(&cluster, QUICK), enroll(&cluster, "agent", AGENTS).await);
    distributed(&cluster).await;
    let places = async || {
        let response = cluster.any().get("/agents?select=node_name&status=active&q=id!=000").await;
        let agents = response.map_err(|error| format!("{error:?}"))?.body["data"]["affected_items"].take();
        Some(agents.clone()).filter(|agents| agents.as_array().map(Vec::len) == Some(AGENTS)).ok_or(agents.to_string())
    };
    let before = until("all agents are active", DEADLINE, async || places().await).await;
    done(&cluster, 0, &["restart", "--password-file", &password_file(&cluster)]).await;
    until("each agent is on its first node", DEADLINE, async || {
        places().await.and_then(|now| if now == before { Ok(()) } else { Err(format!("{now}, before: {before}")) })
    })
    .await;
    until("a node has moved agents back", DEADLINE, async || {
        let has_moved = (0..3).any(|number| cluster.node(number).log().contains("agents moved to other nodes"));
        if has_moved { Ok(()) } else { Err("no log says so".to_owned()) }
    })
    .await;
    cluster.check_events(&fleet).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn automatic_rebalance_moves_agents_off_a_loaded_node() {
    let settings = Settings::new().with("agents.rebalance", true).with("agents.rebalance_per_second", 100);
    let cluster = Cluster::start(PROGRAM, settings.with_analysis_daemons()).await;
    let fleet = on_the_first_node(light_logging_config(&cluster, QUICK), enroll(&cluster, "agent", AGENTS).await);
    distributed(&cluster).await;
    cluster.check_events(&fleet).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rebalance_continues_if_agents_choose_a_node_that_has_its_share() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with("agents.rebalance_per_second", 100)).await;
    cluster.at_newest_level().await;
    // As after a drain of the third node: its agents are on the first node, and their next server is the second one.
    let config = fleet_config(&cluster, QUICK);
    let identities = enroll(&cluster, "agent", AGENTS).await.into_iter().zip([0, 0, 1].into_iter().cycle());
    let fleet = Fleet::of(identities.map(|(identity, server)| Member::new(Arc::clone(&config), identity, server)));
    until("the third node has no agents", DEADLINE, async || {
        let connected = members(&cluster, "connected_agents").await?;
        if connected == [20, 10, 0] { Ok(()) } else { Err(format!("{connected:?}")) }
    })
    .await;

    done(&cluster, 0, &["rebalance"]).await;
    distributed(&cluster).await;
    fleet.stop(Duration::from_secs(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rebalance_respects_its_rate_limit() {
    const PER_SECOND: u32 = 2;
    const MOVES: u32 = 8;
    // With two nodes, only the first one has too many agents: it moves at least nine of twenty.
    let settings = Settings::new().with_nodes(2);
    let settings = settings.with("agents.rebalance", true).with("agents.rebalance_per_second", PER_SECOND);
    let cluster = Cluster::start(PROGRAM, settings).await;
    let identities = enroll(&cluster, "agent", 20).await;
    let began = Instant::now();
    let fleet = on_the_first_node(fleet_config(&cluster, QUICK), identities);
    until_counted(fleet.stats(), Count::ReconnectsReceived, MOVES.into()).await;
    // The node may move the agents of one second together, and then waits for as long as they count. So the last ones do
    // not add to the time. A slow machine only needs longer.
    let (elapsed, least) = (began.elapsed(), Duration::from_secs(1) * (MOVES - PER_SECOND) / PER_SECOND);
    assert!(elapsed >= least, "{MOVES} agents had to leave within {elapsed:?}, expected at least {least:?}");
    fleet.stop(Duration::from_secs(1)).await;
}
