//! Responses to every kind of write, while the followers are stopped.

use muster_tests::EveryWrite;

use super::card::Card;
use super::plan::{ACKNOWLEDGED_MISSING, NOT_APPLIED};
use crate::program::PROGRAM;

/// Bursts of writes for one cluster. Their objects add up, and one user may have only 50 API keys.
const ROUNDS: usize = 6;

/// Compares each response with the effect of its request.
pub(crate) async fn measure(card: &mut Card) {
    // An earlier result must not remain if this run fails.
    card.forget(&NOT_APPLIED);
    card.forget(&ACKNOWLEDGED_MISSING);
    let (mut sent, mut phantoms, mut lost) = (0, 0, 0);
    while sent < card.samples(&NOT_APPLIED) {
        let mut writes = EveryWrite::start(PROGRAM).await;
        if sent == 0 {
            writes.confirm_kinds().await;
        }
        for round in 0..ROUNDS {
            writes.interrupt(round % 2 == 1).await;
        }
        writes.interrupt_members(false).await;
        writes.interrupt_members(true).await;
        let (outcomes, applied) = (&writes.outcomes, &writes.applied);
        sent += outcomes.acknowledged.len() + outcomes.not_applied.len() + outcomes.unknown.len();
        phantoms += outcomes.phantoms(applied).inspect(|write| eprintln!("  applied: {write}")).count();
        lost += outcomes.lost(applied).inspect(|write| eprintln!("  missing: {write}")).count();
    }
    card.count(&NOT_APPLIED, sent, phantoms);
    card.count(&ACKNOWLEDGED_MISSING, sent, lost);
}
