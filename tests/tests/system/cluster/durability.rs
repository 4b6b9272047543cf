//! Acknowledged changes survive the end of all nodes.

use std::time::Duration;

use muster_tests::{Cluster, Settings, until};
use rand::RngExt;

use crate::PROGRAM;
use crate::load::{AllOutcomes, Writers};

/// Number of times that all nodes are killed.
const ROUNDS: usize = 2;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn acknowledged_changes_survive_a_kill_of_all_nodes() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let mut outcomes = AllOutcomes::default();
    for round in 0..ROUNDS {
        let writers = Writers::start(&cluster, &format!("round-{round}"));
        // The random number makes the kill hit different points between two syncs.
        let enough = rand::rng().random_range(60..200);
        until("changes are acknowledged", Duration::from_secs(60), async || {
            let count = writers.acknowledged();
            if count >= enough { Ok(()) } else { Err(format!("{count} of {enough} changes are acknowledged")) }
        })
        .await;
        for number in 0..cluster.size() {
            cluster.node_mut(number).kill().await;
        }
        outcomes.merge(writers.stop().await);
        assert!(outcomes.acknowledged() >= enough, "{}", outcomes.acknowledged());

        for number in 0..cluster.size() {
            cluster.node_mut(number).start();
        }
        cluster.ready().await;
        for number in 0..cluster.size() {
            outcomes.check(cluster.api(number)).await;
        }
        cluster.agree().await;
        eprintln!("round {round}: {} changes acknowledged, none lost", outcomes.acknowledged());
    }
}
