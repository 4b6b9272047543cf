//! Elections after the leader has become silent, or cannot commit.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep};

use super::scripted_cluster::ScriptedCluster;
use crate::config::Tuning;

#[tokio::test(start_paused = true)]
async fn simultaneous_candidates_elect_a_leader_in_one_term() {
    // The timeout of openraft is not random here, so all followers always start within two milliseconds.
    let election_max = Tuning::default().election_max;
    let tuning = Tuning { election_min: election_max - Duration::from_millis(1), election_max, ..Tuning::default() };
    for size in [3, 5] {
        let cluster = ScriptedCluster::with(size, tuning.clone()).await;
        let (_, term) = cluster.vote(2).await;
        cluster.cut(1, 2..=size);
        cluster.write_among(2..=size).await;
        assert_eq!(cluster.vote(2).await.1, term + 1, "{size} nodes");
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_leader_is_replaced_after_the_shortest_election_timeout() {
    // With these values, the random timeout of openraft is rarely within a heartbeat of its minimum.
    let tuning = Tuning { election_max: Duration::from_secs(10), ..Tuning::default() };
    let shortest = tuning.election_max + tuning.election_min;
    for size in [3, 5] {
        let cluster = ScriptedCluster::with(size, tuning.clone()).await;
        let (_, term) = cluster.vote(2).await;
        let began = Instant::now();
        cluster.cut(1, 2..=size);
        cluster.write_among(2..=size).await;
        let outage = began.elapsed();
        assert!(outage.abs_diff(shortest) < tuning.heartbeat, "{size} nodes: {outage:?}");
        assert_eq!(cluster.vote(2).await.1, term + 1, "{size} nodes");
    }
}

#[tokio::test(start_paused = true)]
async fn follower_cut_off_from_the_leader_starts_no_term() {
    let cluster = ScriptedCluster::start(3).await;
    let (_, term) = cluster.vote(2).await;
    cluster.cut(1, [2]);
    sleep(Tuning::default().election_max * 10).await;
    assert!(cluster.write(1).await.is_some(), "the leader has a majority");
    assert_eq!(cluster.vote(2).await.1, term);
}

#[tokio::test(start_paused = true)]
async fn leader_that_loses_large_requests_gives_way_once() {
    // With five nodes, the leader still reaches one follower, which then has the longest log of them.
    for (size, lost) in [(3, 2..=3), (5, 3..=5)] {
        let cluster = ScriptedCluster::start(size).await;
        let (_, term) = cluster.vote(2).await;
        let began = Instant::now();
        cluster.narrow(1, lost);
        assert!(cluster.write(1).await.is_none());
        cluster.write_among(2..=size).await;
        assert!(began.elapsed() < Duration::from_secs(10), "{size} nodes: {:?}", began.elapsed());
        sleep(Duration::from_secs(20)).await;
        assert_eq!(cluster.vote(2).await.1, term + 1, "{size} nodes");
    }
}

#[tokio::test(start_paused = true)]
async fn leader_that_waits_for_slow_followers_stays() {
    let cluster = ScriptedCluster::start(3).await;
    let (_, term) = cluster.vote(2).await;
    (2..=3).for_each(|node| cluster.hold_responses(node, 1));
    assert!(cluster.write(1).await.is_none());
    sleep(Duration::from_secs(20)).await;
    (2..=3).for_each(|node| cluster.deliver_responses(node, 1));
    cluster.write_among([1]).await;
    assert_eq!(cluster.vote(2).await.1, term);
}

#[tokio::test(start_paused = true)]
async fn stalled_leader_stays_if_no_other_node_could_win() {
    let cluster = ScriptedCluster::start(3).await;
    let (_, term) = cluster.vote(2).await;
    cluster.cut(3, [1, 2]);
    cluster.narrow(1, [2]);
    assert!(cluster.write(1).await.is_none());
    sleep(Duration::from_secs(20)).await;
    assert_eq!(cluster.vote(2).await.1, term);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_disks_elect_a_leader_and_keep_it() {
    for election_max in [Duration::from_millis(600), Tuning::default().election_max] {
        for syncs in [[1_200, 1_200], [4_000, 4_000], [0, 3_000], [3_000, 0]] {
            let cluster = ScriptedCluster::with(3, Tuning { election_max, ..Tuning::default() }).await;
            let case = format!("a lease of {election_max:?}, syncs of {syncs:?} ms");
            (2..).zip(syncs).for_each(|(node, sync)| cluster.slow_down(node, Duration::from_millis(sync)));
            let (before, (_, first_term)) = (cluster.last_log(2).get(), cluster.vote(2).await);
            cluster.cut(1, [2, 3]);
            let applied = |node| cluster.node(node).metrics().borrow_watched().last_applied.map_or(0, |id| id.index);
            cluster.until(&case, || applied(2).min(applied(3)) > before).await;
            sleep(Duration::from_secs(30)).await;
            let elections = cluster.vote(2).await.1 - first_term;
            assert!(elections <= 2, "{case}: {elections} elections");
        }
    }
}
