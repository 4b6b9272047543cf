//! Network partitions of the leader.

use std::time::{Duration, Instant};

use muster_tests::{Cluster, ConstantLoad, Cut, CutMode, TestNetwork};
use tokio::time::sleep;

use super::card::Card;
use super::plan::{HEALED, HELD, HELD_TERMS, MINORITY, OFF, SMALL_MTU};
use super::{FEW, MANY, at_once, settings};
use crate::program::PROGRAM;

/// Duration of a complete partition.
const SHORT: Duration = Duration::from_secs(5);

/// Duration of a partial partition.
const LONG: Duration = Duration::from_secs(60);

/// Duration of a loss of large packets. The leader may be a candidate again before its end.
const NARROW: Duration = Duration::from_secs(20);

/// Time to observe clients after the links are restored.
const AFTER: Duration = Duration::from_secs(3);

/// Starts a cluster whose links can be cut.
pub(super) async fn on_test_network() -> (TestNetwork, Cluster) {
    let network = TestNetwork::create(3);
    let cluster = Cluster::start(PROGRAM, settings().on(&network)).await;
    (network, cluster)
}

/// Cuts all links of the leader, and restores them.
pub(crate) async fn off(card: &mut Card) {
    let clusters = at_once(MANY, card.samples(&OFF), async |share| {
        let (network, mut cluster) = on_test_network().await;
        let load = ConstantLoad::start(&cluster).await;
        let mut gaps = Vec::new();
        for _ in share {
            let (leader, _) = cluster.leader().await;
            let began = Instant::now();
            let links = network.cut(Cut::Off(leader), CutMode::Lost);
            sleep(SHORT).await;
            let cut = load.longest_gap(began);
            let began = Instant::now();
            links.heal();
            cluster.ready().await;
            sleep(AFTER).await;
            gaps.push((cut, load.longest_gap(began)));
        }
        (gaps, load.check().await)
    });
    let (gaps, checked): (Vec<_>, Vec<_>) = clusters.await.into_iter().unzip();
    let (cut, healed): (Vec<_>, Vec<_>) = gaps.into_iter().flatten().unzip();
    card.times(&OFF, &cut.into());
    card.times(&HEALED, &healed.into());
    card.checked(checked);
}

/// Cuts one direction of the leader's links, or its link to one follower, for 60 s.
pub(crate) async fn held(card: &mut Card) {
    let clusters = at_once(MANY, card.samples(&HELD), async |share| {
        let (network, mut cluster) = on_test_network().await;
        let load = ConstantLoad::start(&cluster).await;
        let mut found = Vec::new();
        for round in share {
            let (leader, before) = cluster.leader().await;
            let began = Instant::now();
            let cut = [Cut::Deaf(leader), Cut::Mute(leader), Cut::Between(leader, (leader + 1) % 3)][round % 3];
            let links = network.cut(cut, CutMode::Lost);
            sleep(LONG).await;
            let gap = load.longest_gap(began);
            links.heal();
            cluster.ready().await;
            sleep(AFTER).await;
            found.push((gap, cluster.leader().await.1 - before));
        }
        (found, load.check().await)
    });
    let (found, checked): (Vec<_>, Vec<_>) = clusters.await.into_iter().unzip();
    let (gaps, terms): (Vec<_>, Vec<_>) = found.into_iter().flatten().unzip();
    card.times(&HELD, &gaps.into());
    card.count(&HELD_TERMS, terms.len(), terms.into_iter().max().unwrap_or_default() as usize);
    card.checked(checked);
}

/// Drops the large packets on all links of the leader, which then gets a large write. Its heartbeats still pass.
pub(crate) async fn small_mtu(card: &mut Card) {
    let clusters = at_once(MANY, card.samples(&SMALL_MTU), async |share| {
        let (network, mut cluster) = on_test_network().await;
        let load = ConstantLoad::start(&cluster).await;
        let mut gaps = Vec::new();
        for round in share {
            let (leader, _) = cluster.leader().await;
            let block = |number| format!("<agent_config name=\"{round}-{number}\"></agent_config>\n");
            let (file, api): (String, _) = ((0..200).map(block).collect(), cluster.api(leader).without_repeats());
            let began = Instant::now();
            let links = network.cut(Cut::Off(leader), CutMode::LargeLost);
            let upload = api.put_text("/groups/default/configuration", "application/xml", &file);
            let (upload, ()) = tokio::join!(upload, sleep(NARROW));
            assert!(!upload.is_ok_and(|response| response.status < 500), "the large write has met no outage");
            gaps.push(load.longest_gap(began));
            links.heal();
            cluster.ready().await;
            sleep(AFTER).await;
        }
        (gaps, load.check().await)
    });
    let (gaps, checked): (Vec<_>, Vec<_>) = clusters.await.into_iter().unzip();
    card.times(&SMALL_MTU, &gaps.concat().into());
    card.checked(checked);
}

/// Leaves the leader of five voters one follower, while a third voter has failed. The other two voters and this follower
/// are a majority. Clients read at all nodes.
pub(crate) async fn minority(card: &mut Card) {
    const VOTERS: u8 = 5;
    let clusters = at_once(FEW, card.samples(&MINORITY), async |share| {
        let network = TestNetwork::create(VOTERS);
        let settings = settings().with_nodes(VOTERS.into()).on(&network);
        let mut cluster = Cluster::start(PROGRAM, settings).await;
        let load = ConstantLoad::start(&cluster).await;
        let mut found = Vec::new();
        for _ in share {
            let (leader, _) = cluster.leader().await;
            let other = |distance| (leader + distance) % usize::from(VOTERS);
            cluster.node_mut(other(1)).kill().await;
            let links = network.cut(Cut::AllBut(leader, other(2)), CutMode::Reset);
            let began = Instant::now();
            found.push(load.written_after(began).await - began);
            links.heal();
            cluster.node_mut(other(1)).start();
            cluster.ready().await;
            sleep(AFTER).await;
        }
        (found, load.check().await)
    });
    let (found, checked): (Vec<_>, Vec<_>) = clusters.await.into_iter().unzip();
    card.times(&MINORITY, &found.concat().into());
    card.checked(checked);
}
