//! The response to a write agrees with its effect, also if the quorum or the login ends between the two.

use muster_tests::EveryWrite;

use crate::PROGRAM;

/// Largest number of bursts. One user may have only 50 API keys, and each burst creates some.
const BURSTS: usize = 6;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_applied_write_is_reported_as_not_applied() {
    let mut writes = EveryWrite::start(PROGRAM).await;
    for burst in 1..=BURSTS {
        writes.interrupt(burst == 2).await;
        writes.outcomes.check("writes", &writes.applied);
        // The leader commits in batches. After a stall, the whole burst may be done before the followers stop.
        let has_timed_out = writes.outcomes.unknown.iter().any(|write| write.contains(": 504 "));
        if burst >= 2 && has_timed_out && !writes.applied.is_empty() {
            return;
        }
    }
    panic!("the fault met no write: {:#?}", writes.outcomes);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn every_kind_of_write_succeeds_without_a_fault() {
    EveryWrite::start(PROGRAM).await.confirm_kinds().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_change_of_members_is_reported_as_not_applied() {
    let mut writes = EveryWrite::start(PROGRAM).await;
    writes.interrupt_members(false).await;
    writes.interrupt_members(true).await;
    writes.outcomes.check("changes of the members", &writes.applied);
    assert!(!writes.outcomes.unknown.is_empty(), "the fault met no change: {:#?}", writes.outcomes);
}
