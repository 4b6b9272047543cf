//! Elections after the leader has become silent.

use std::time::Duration;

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
