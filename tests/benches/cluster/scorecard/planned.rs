//! Planned maintenance: leadership transfer, rolling restart and new members.

use std::time::{Duration, Instant};

use muster_tests::ConstantLoad;
use tokio::time::sleep;

use super::card::Card;
use super::plan::{Figure, IDLE_JOIN_WRITES, JOIN, JOIN_WRITES, ROLLING, ROLLING_FAILED, TRANSFER, TRANSFER_FAILED};
use super::{FEW, at_once, start};
use crate::figures::Samples;
use crate::program::Program;
use crate::targets::join::{Joins, Measurement};

/// Time to observe clients afterwards.
const AFTER: Duration = Duration::from_secs(2);

/// Number of agents in the state that a new node receives.
const AGENTS: usize = 100_000;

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
    let (nodes, writes) = (card.samples(&JOIN), card.samples(&JOIN_WRITES));
    let is_enough = |joins: &Joins| joins.durations.len() >= nodes && joins.during.len() >= writes;
    let measured = Measurement::take(&Program::current(), AGENTS, is_enough).await;
    let percent = |slowdown: f64| (100.0 * slowdown).ceil() as usize;
    card.times(&JOIN, &measured.normal.durations);
    card.count(&JOIN_WRITES, measured.normal.during.len(), percent(measured.slowdown()));
    if let Some(slowdown) = measured.idle_slowdown() {
        card.count(&IDLE_JOIN_WRITES, measured.idle.during.len(), percent(slowdown));
    } else {
        eprintln!("  the nodes at idle priority got too little CPU time, so their figure is left out");
        card.forget(&IDLE_JOIN_WRITES);
    }
    card.checked(measured.checked);
}
