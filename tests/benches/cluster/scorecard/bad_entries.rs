//! Log entries whose `apply` panics. Only the test build has the fail points, so this part ignores `BENCH_PROGRAM`.

use muster_tests::runbook::BadEntry;

use super::card::Card;
use super::plan::{BAD_ENTRY, BAD_ENTRY_LOST};
use crate::program::PROGRAM;

/// Makes a change and a timer panic in turn, and recovers each cluster with the commands of the runbook.
pub(crate) async fn measure(card: &mut Card) {
    // Earlier results must not remain if a recovery fails.
    card.forget(&BAD_ENTRY);
    card.forget(&BAD_ENTRY_LOST);
    let count = card.samples(&BAD_ENTRY);
    let (mut durations, mut lost) = (Vec::new(), 0);
    for fault in [BadEntry::Change, BadEntry::Timer].into_iter().cycle().take(count) {
        let recovery = fault.recover(PROGRAM).await;
        durations.push(recovery.duration);
        lost += recovery.lost.len();
    }
    card.times(&BAD_ENTRY, &durations.into());
    card.count(&BAD_ENTRY_LOST, count, lost);
}
