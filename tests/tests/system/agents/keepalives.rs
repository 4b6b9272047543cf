//! The times of keepalives and events reach all nodes, but not the log.

use std::fs;
use std::time::Duration;

use muster_simulator::{AgentTimings, Count, Fleet, Member};
use muster_tests::{
    Api, Cluster, Cut, CutMode, QUICK, Settings, TestNetwork, enroll, fleet_config, until, until_counted,
};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

const TIMINGS: AgentTimings = AgentTimings { notify: Duration::from_millis(200), ..QUICK };

/// Returns `lastKeepAlive` of agent 001. These texts sort like their times.
async fn last_keepalive(api: &Api) -> Result<String, String> {
    let response = api.get("/agents?agents_list=001").await.map_err(|error| format!("{error:?}"))?;
    let time = response.body["data"]["affected_items"][0]["lastKeepAlive"].as_str();
    time.map(str::to_owned).ok_or_else(|| format!("{response:?}"))
}

/// Waits until a node shows a keepalive after `earlier`, and returns it.
async fn later_keepalive(api: &Api, earlier: &str) -> String {
    until("the node shows a later keepalive", DEADLINE, async || {
        let time = last_keepalive(api).await?;
        if time.as_str() > earlier { Ok(time) } else { Err(time) }
    })
    .await
}

/// Returns the number of liveness updates that a node has committed.
async fn committed(api: &Api) -> u64 {
    let response = api.probe("/metrics").await.expect("the node responds");
    let text = String::from_utf8_lossy(&response.bytes);
    let count = text.lines().find_map(|line| line.strip_prefix("muster_agent_statements_total{change=\"seen\"} "));
    count.map_or(0, |count| count.parse().expect("a counter is a number"))
}

/// Connects agent 001 to a node. Returns when it has sent its first keepalives, which enter the log.
async fn connect(cluster: &Cluster, node: usize) -> Fleet {
    cluster.at_newest_level().await;
    let config = fleet_config(cluster, TIMINGS);
    let identities = enroll(cluster, "agent", 1).await;
    let fleet = Fleet::of(identities.into_iter().map(|identity| Member::new(config.clone(), identity, node)));
    until_counted(fleet.agents()[0].stats(), Count::Keepalives, 2).await;
    fleet
}

/// Waits until a node has shown this number of different times, and returns the last one.
async fn after_times(api: &Api, times: usize) -> String {
    let mut time = String::new();
    for _ in 0..times {
        time = later_keepalive(api, &time).await;
    }
    time
}

fn settings() -> Settings {
    Settings::new().with("agents.seen_interval", "100ms")
}

#[tokio::test(flavor = "multi_thread")]
async fn keepalives_reach_all_nodes_without_the_log() {
    let mut cluster = Cluster::start(PROGRAM, settings()).await;
    let fleet = connect(&cluster, 0).await;
    let stats = fleet.agents()[0].stats();
    let second = after_times(cluster.api(1), 2).await;

    let before = committed(cluster.api(0)).await;
    until_counted(stats, Count::Keepalives, stats.get(Count::Keepalives) + 12).await;
    let third = later_keepalive(cluster.api(1), &second).await;
    let added = committed(cluster.api(0)).await - before;
    assert!(added <= 3, "{added} of 12 keepalives are in the log"); // a refresh, or news of the first keepalives

    cluster.node_mut(1).kill().await;
    cluster.node_mut(1).start();
    cluster.node_ready(1).await;
    let fourth = later_keepalive(cluster.api(1), &third).await;
    later_keepalive(cluster.api(1), &fourth).await;
    later_keepalive(cluster.api(2), &fourth).await;

    // Neither the log nor the owner has the last keepalive now, so a node that starts must get it from the third one.
    cluster.node(0).pause().await;
    drop(fleet);
    cluster.node_mut(0).kill().await;
    cluster.node_mut(0).start();
    cluster.node_ready(0).await;
    until("both nodes show the same keepalive", DEADLINE, async || {
        let (own, other) = (last_keepalive(cluster.api(0)).await?, last_keepalive(cluster.api(2)).await?);
        if own == other && own > fourth { Ok(()) } else { Err(format!("{own}, {other}")) }
    })
    .await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn keepalives_survive_a_crash_of_all_nodes() {
    let mut cluster = Cluster::start(PROGRAM, settings()).await;
    let fleet = connect(&cluster, 0).await;
    let files: Vec<_> = cluster.layouts().map(|layout| layout.data_dir.join("raft/keepalives")).collect();
    let withheld = after_times(cluster.api(2), 3).await;
    later_keepalive(cluster.api(2), &withheld).await;
    let before = fs::read(&files[2]).ok();
    until("the node stores later times", DEADLINE, async || {
        if fs::read(&files[2]).ok() == before { Err("the file is the same".to_owned()) } else { Ok(()) }
    })
    .await;
    until("the owner stores its times", DEADLINE, async || fs::metadata(&files[0]).map_err(|error| error.to_string()))
        .await;
    // The owner is last, so the agent connects to no other node.
    for node in [2, 1, 0] {
        cluster.node_mut(node).kill().await;
    }
    drop(fleet);

    // Only the node that starts last has the times.
    fs::remove_file(&files[0]).expect("the owner has stored the times");
    fs::write(&files[1], "damaged").expect("the file can be written");
    for node in [0, 1] {
        cluster.node_mut(node).start();
    }
    for node in [0, 1] {
        cluster.node_ready(node).await;
    }
    cluster.node_mut(2).start();
    cluster.node_ready(2).await;
    let stored = last_keepalive(cluster.api(2)).await.expect("the node is ready");
    assert!(stored >= withheld, "{stored} is before {withheld}");
    for node in [0, 1] {
        until("the other nodes show the stored time", DEADLINE, async || {
            let time = last_keepalive(cluster.api(node)).await?;
            if time == stored { Ok(()) } else { Err(format!("{time}, {stored}")) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn keepalives_pass_a_cut_between_two_followers() {
    let network = TestNetwork::create(3);
    let cluster = Cluster::start(PROGRAM, settings().on(&network)).await;
    let (leader, _) = cluster.leader().await;
    let [owner, other] = [1, 2].map(|step| (leader + step) % 3);
    let _fleet = connect(&cluster, owner).await;
    after_times(cluster.api(other), 2).await;

    let before = committed(cluster.api(owner)).await;
    let links = network.cut(Cut::Between(owner, other), CutMode::Lost);
    let after_cut = after_times(cluster.api(owner), 2).await;
    let relayed = later_keepalive(cluster.api(other), &after_cut).await;
    later_keepalive(cluster.api(other), &relayed).await;
    let added = committed(cluster.api(owner)).await - before;
    assert!(added <= 3, "{added} keepalives are in the log"); // a refresh, or news of the first keepalives
    links.heal();
}

#[tokio::test(flavor = "multi_thread")]
async fn last_event_survives_the_loss_of_its_node() {
    let mut cluster = Cluster::start(PROGRAM, settings()).await;
    let fleet = connect(&cluster, 0).await;
    let last_event = async |api: &Api, query: &str| {
        let response = api
            .get(&format!("/agents?select=lastEvent&q=id=001{query}"))
            .await
            .map_err(|error| format!("{error:?}"))?;
        response.body["data"]["affected_items"][0]["lastEvent"]
            .as_str()
            .map(str::to_owned)
            .ok_or(format!("{response:?}"))
    };
    after_times(cluster.api(1), 2).await;
    assert!(last_event(cluster.api(0), "").await.is_err(), "the start and the keepalives do not count");
    fleet.agents()[0].send_event("1:/var/log/syslog:first");
    let first =
        until("another node shows the event", DEADLINE, async || last_event(cluster.api(1), ";lastEvent<1h").await)
            .await;
    let moved = format!(";status=active;node_name!={}", cluster.node(0).layout().name());
    cluster.node_mut(0).kill().await;
    assert_eq!(until("the agent has moved", DEADLINE, async || last_event(cluster.api(1), &moved).await).await, first);
    later_keepalive(cluster.api(1), &first).await;
    fleet.agents()[0].send_event("1:/var/log/syslog:second");
    cluster.node_mut(0).start();
    until("the restarted node has the second event", DEADLINE, async || match last_event(cluster.api(0), "").await? {
        time if time > first => Ok(()),
        time => Err(time),
    })
    .await;
}
