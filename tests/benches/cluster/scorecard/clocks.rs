//! A leader with a wrong clock.

use muster_tests::WrongClocks;

use super::card::Card;
use super::plan::WRONG_CLOCK;
use super::{MANY, at_once, settings};
use crate::program::PROGRAM;

/// Offsets of the clock in seconds, and whether all nodes restart with it. A node that starts a year in the past refuses
/// the certificates of the others, so it could not lead.
const FAULTS: [(i64, bool); 6] = [
    (WrongClocks::YEAR, false),
    (WrongClocks::YEAR, true),
    (-WrongClocks::YEAR, false),
    (-36_000, true),
    (36_000, false),
    (30, false),
];

/// Moves the clock of the leader, with a new cluster for each sample.
pub(crate) async fn wrong(card: &mut Card) {
    let samples = card.samples(&WRONG_CLOCK);
    let clusters = at_once(MANY, samples, async |share| {
        let mut damaged = 0;
        for sample in share {
            let mut clocks = WrongClocks::start(PROGRAM, settings()).await;
            match FAULTS[sample % FAULTS.len()] {
                (seconds, true) => _ = clocks.cold_start(seconds).await,
                (seconds, false) => clocks.set(clocks.cluster.leader().await.0, seconds).await,
            }
            damaged += usize::from(clocks.check().await.inspect_err(|damage| eprintln!("{damage}")).is_err());
        }
        damaged
    });
    card.count(&WRONG_CLOCK, samples, clusters.await.into_iter().sum());
}
