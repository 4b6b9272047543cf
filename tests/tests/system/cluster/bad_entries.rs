//! Log entries whose `apply` panics.

use muster_tests::runbook::BadEntry;

use crate::PROGRAM;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn runbook_returns_to_the_state_before_a_bad_entry() {
    let recovery = BadEntry::Change.recover(PROGRAM).await;
    assert!(recovery.lost.is_empty(), "{recovery:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn runbook_leaves_out_a_timer_that_panics() {
    let recovery = BadEntry::Timer.recover(PROGRAM).await;
    assert!(recovery.lost.is_empty(), "{recovery:?}");
}
