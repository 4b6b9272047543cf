//! Random sequences of faults, with clients that check the consistency of all responses.

use std::time::Duration;

use muster_tests::{ConsistencyChecker, Fault};

use super::card::Card;
use super::cuts::on_test_network;
use super::plan::{LOST, RANDOM};
use super::{MANY, Share, at_once};

/// Limit of faults for one cluster. The consistency check supports runs of some minutes.
const MOST: usize = 10;

/// Injects random faults. Checks that all responses are consistent and that all nodes have the same state.
///
/// # Panics
/// If a change was lost, duplicated, stale or out of order. Then the history is saved.
pub(crate) async fn measure(card: &mut Card) {
    // An earlier result must not remain if this run finds a loss.
    card.forget(&LOST);
    let count = card.samples(&LOST);
    let (gaps, operations): (Vec<_>, Vec<_>) = at_once(MANY, count, inject_random).await.into_iter().unzip();
    let operations = operations.into_iter().sum();
    eprintln!("  {count} faults, {operations} consistent operations");
    card.count(&LOST, count, 0);
    card.times(&RANDOM, &gaps.concat().into());
    card.checked([Ok(operations)]); // a contradiction ends this part with a panic
}

/// Injects `share` faults, in one cluster after the other. Returns the longest times without an acknowledged
/// write, and the number of checked operations.
async fn inject_random(share: Share) -> (Vec<Duration>, usize) {
    let (count, mut gaps, mut done, mut operations) = (share.len(), Vec::new(), 0, 0);
    while done < count {
        let (_ground, mut cluster) = on_test_network().await;
        let checker = ConsistencyChecker::start(&cluster).await;
        let faults = MOST.min(count - done);
        gaps.extend(Fault::inject_random(faults, &mut cluster, &checker).await);
        cluster.ready().await;
        operations += checker.check(&cluster).await;
        cluster.agree().await;
        done += faults;
        eprintln!("  {done} of {count} faults");
    }
    (gaps, operations)
}
