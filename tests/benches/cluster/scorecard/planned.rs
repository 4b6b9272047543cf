//! Planned maintenance: leadership transfer, rolling restart and new members.

use std::time::{Duration, Instant};

use muster_tests::{Cluster, ConstantLoad, until};
use tokio::time::sleep;

use super::card::Card;
use super::plan::{Figure, JOIN, JOIN_WRITES, ROLLING, ROLLING_FAILED, TRANSFER, TRANSFER_FAILED};
use super::{FEW, at_once, register, start};
use crate::figures::Samples;

const DEADLINE: Duration = Duration::from_secs(60);

/// Time to observe clients afterwards.
const AFTER: Duration = Duration::from_secs(2);

/// Time to observe clients before a node joins.
const BEFORE: Duration = Duration::from_secs(5);

/// Number of agents in the state that a new node receives.
const AGENTS: usize = 100_000;

/// Nodes that join one cluster. Each node id is used once, and a test cluster has ports for eight nodes.
const JOINERS: usize = 5;

/// Transfers the leadership from node to node.
pub(crate) async fn transfer(card: &mut Card) {
    let clusters = at_once(FEW, card.samples(&TRANSFER), async |share| {
        let cluster = start().await;
        let load = ConstantLoad::start(&cluster).await;
        let (mut gaps, before) = (Vec::new(), load.failed());
        for _ in share {
            let (leader, _) = cluster.leader().await;
            let began = Instant::now();
            cluster.transfer_leadership((leader + 1) % 3).await;
            sleep(AFTER).await;
            gaps.push(load.longest_gap(began));
        }
        ((gaps, load.failed() - before), load.check().await)
    });
    report_gaps(card, [&TRANSFER, &TRANSFER_FAILED], clusters.await);
}

/// Stops and restarts the nodes one after the other.
pub(crate) async fn rolling_restart(card: &mut Card) {
    let clusters = at_once(FEW, card.samples(&ROLLING), async |share| {
        let mut cluster = start().await;
        let load = ConstantLoad::start(&cluster).await;
        let (mut gaps, before) = (Vec::new(), load.failed());
        for (node, _) in (0..3).cycle().zip(share) {
            let began = Instant::now();
            cluster.node_mut(node).stop().await;
            cluster.node_mut(node).start();
            cluster.ready().await;
            sleep(AFTER).await;
            gaps.push(load.longest_gap(began));
        }
        ((gaps, load.failed() - before), load.check().await)
    });
    report_gaps(card, [&ROLLING, &ROLLING_FAILED], clusters.await);
}

/// Result of each cluster: the longest times without an acknowledged write, the number of writes that failed twice, and
/// the result of the linearizability check.
type Found = ((Vec<Duration>, usize), Result<usize, String>);

fn report_gaps(card: &mut Card, [gaps, failed]: [&Figure; 2], clusters: Vec<Found>) {
    let (found, checked): (Vec<_>, Vec<_>) = clusters.into_iter().unzip();
    let (times, failures): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let times = Samples::from(times.concat());
    card.times(gaps, &times);
    card.count(failed, times.len(), failures.into_iter().sum());
    card.checked(checked);
}

/// Adds empty nodes to a cluster with many agents, and removes them again.
pub(crate) async fn join(card: &mut Card) {
    let (mut samples, mut slower, mut checked) = (Samples::default(), 0, Vec::new());
    while samples.len() < card.samples(&JOIN) {
        let mut cluster = start().await;
        register(&cluster, 0..AGENTS).await;
        let load = ConstantLoad::start(&cluster).await;
        for _ in 0..JOINERS.min(card.samples(&JOIN) - samples.len()) {
            let watched = Instant::now();
            sleep(BEFORE).await;
            let began = Instant::now();
            let usual = load.written_within(watched, began);
            let number = cluster.join();
            let (member, address) = (
                format!("/v1/cluster/members/{}", cluster.node(number).layout().id()),
                cluster.node(number).layout().peers,
            );
            succeed(&cluster, &format!("{member}?peer_address={address}")).await;
            succeed(&cluster, &format!("{member}/vote")).await;
            let joined = Instant::now();
            samples.add(joined - began);
            sleep(AFTER).await;
            let meanwhile = load.written_within(began, joined);
            eprintln!("  joined after {:?}; p99 of writes: {usual:?} before, {meanwhile:?} meanwhile", joined - began);
            slower = slower.max((100.0 * meanwhile.as_secs_f64() / usual.as_secs_f64()).round() as usize);
            until("the node is removed", DEADLINE, async || match cluster.api(0).delete(&member).await {
                Ok(response) if response.is_success() => Ok(()),
                other => Err(format!("{other:?}")),
            })
            .await;
            cluster.node_mut(number).ended(DEADLINE).await;
        }
        checked.push(load.check().await);
    }
    card.times(&JOIN, &samples);
    card.count(&JOIN_WRITES, samples.len(), slower);
    card.checked(checked);
}

async fn succeed(cluster: &Cluster, path: &str) {
    until("the membership is changed", DEADLINE, async || match cluster.api(0).put(path).await {
        Ok(response) if response.is_success() => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}
