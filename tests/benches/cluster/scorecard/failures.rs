//! Killed and paused nodes.

use std::time::{Duration, Instant};

use muster_tests::ConstantLoad;
use tokio::join;
use tokio::time::sleep;

use super::card::Card;
use super::plan::{ALL_KILLED, ALL_KILLED_MANY, FOLLOWER, FOLLOWER_TERMS, KILLED, KILLED_READ, PAUSED, PAUSED_STALE};
use super::{FEW, MANY, at_once, register, start};
use crate::figures::Samples;

/// Duration of the pause of a leader.
const PAUSE_DURATION: Duration = Duration::from_secs(10);

/// Number of reads that wait for the paused leader, and the time to send them.
const WAITING: usize = 20;
const SEND_TIME: Duration = Duration::from_millis(100);

/// Duration of an outage of a follower, and the time to observe clients after its return.
const AWAY: Duration = Duration::from_secs(1);
const BACK: Duration = Duration::from_secs(2);

/// Kills the leader several times.
pub(crate) async fn killed(card: &mut Card) {
    let clusters = at_once(FEW, card.samples(&KILLED), async |share| {
        let mut cluster = start().await;
        let load = ConstantLoad::start(&cluster).await;
        let mut times = Vec::new();
        for _ in share {
            let (leader, _) = cluster.leader().await;
            let killed = Instant::now();
            cluster.node_mut(leader).kill().await;
            // The killed leader may have acknowledged writes that started earlier.
            let dead = Instant::now();
            let written = load.written_after(dead).await;
            times.push((written - killed, load.read_after(dead).await.saturating_duration_since(written)));
            cluster.node_mut(leader).start();
            cluster.ready().await;
        }
        (times, load.check().await)
    });
    let (times, checked): (Vec<_>, Vec<_>) = clusters.await.into_iter().unzip();
    let (writes, reads): (Vec<_>, Vec<_>) = times.into_iter().flatten().unzip();
    card.times(&KILLED, &writes.into());
    card.times(&KILLED_READ, &reads.into());
    card.checked(checked);
}

/// Pauses the leader. Reads wait at it and are its first work after the pause.
pub(crate) async fn paused(card: &mut Card) {
    let clusters = at_once(MANY, card.samples(&PAUSED), async |share| {
        let mut cluster = start().await;
        let load = ConstantLoad::start(&cluster).await;
        let mut gaps = Vec::new();
        for _ in share {
            let (leader, _) = cluster.leader().await;
            let began = Instant::now();
            cluster.node(leader).pause().await;
            sleep(PAUSE_DURATION).await;
            gaps.push(load.longest_gap(began));
            // These reads started after the next leader had applied changes, so a stale response would be a
            // contradiction.
            join!(load.read_at(leader, WAITING), async {
                sleep(SEND_TIME).await;
                cluster.node(leader).resume().await;
            });
            cluster.ready().await;
        }
        (gaps, load.check().await)
    });
    let (gaps, checked): (Vec<_>, Vec<_>) = clusters.await.into_iter().unzip();
    let gaps = Samples::from(gaps.concat());
    card.times(&PAUSED, &gaps);
    let is_fresh = card.checked(checked);
    card.count(&PAUSED_STALE, gaps.len(), usize::from(!is_fresh));
}

/// Kills followers and restarts them.
pub(crate) async fn follower(card: &mut Card) {
    let mut cluster = start().await;
    let load = ConstantLoad::start(&cluster).await;
    let (mut gaps, first) = (Samples::default(), cluster.leader().await.1);
    for round in 0..card.samples(&FOLLOWER).div_ceil(2) {
        let follower = (cluster.leader().await.0 + 1 + round % 2) % 3;
        let began = Instant::now();
        cluster.node_mut(follower).kill().await;
        sleep(AWAY).await;
        gaps.add(load.longest_gap(began));
        let began = Instant::now();
        cluster.node_mut(follower).start();
        cluster.ready().await;
        sleep(BACK).await;
        gaps.add(load.longest_gap(began));
    }
    let last = cluster.leader().await.1;
    card.times(&FOLLOWER, &gaps);
    card.count(&FOLLOWER_TERMS, gaps.len(), (last - first) as usize);
    card.checked([load.check().await]);
}

/// Kills all nodes at once and restarts them, with 10,000 agents and with 100,000.
pub(crate) async fn all_killed(card: &mut Card) {
    let mut cluster = start().await;
    let load = ConstantLoad::start(&cluster).await;
    for (figure, agents) in [(&ALL_KILLED, 0..10_000), (&ALL_KILLED_MANY, 10_000..100_000)] {
        register(&cluster, agents).await;
        let mut samples = Samples::default();
        for _ in 0..card.samples(figure) {
            for number in 0..cluster.size() {
                cluster.node_mut(number).kill().await;
            }
            let started = Instant::now();
            for number in 0..cluster.size() {
                cluster.node_mut(number).start();
            }
            samples.add(load.written_after(started).await - started);
            cluster.ready().await;
        }
        card.times(figure, &samples);
    }
    card.checked([load.check().await]);
}
