//! The response to a write agrees with its effect, also if the quorum or the login ends between the two.

use muster_tests::{EveryWrite, MachineLock};

use crate::PROGRAM;

#[tokio::test(flavor = "multi_thread")]
async fn no_applied_write_is_reported_as_not_applied() {
    let _lock = MachineLock::shared().await;
    let mut writes = EveryWrite::start(PROGRAM).await;
    writes.interrupt(false).await;
    writes.interrupt(true).await;
    writes.outcomes.check("writes", &writes.applied);
    let has_timed_out = writes.outcomes.unknown.iter().any(|write| write.contains(": 504 "));
    assert!(has_timed_out && !writes.applied.is_empty(), "the fault met no write: {:#?}", writes.outcomes);
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn every_kind_of_write_succeeds_without_a_fault() {
        let _lock = MachineLock::shared().await;
        EveryWrite::start(PROGRAM).await.confirm_kinds().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn no_change_of_members_is_reported_as_not_applied() {
        let _lock = MachineLock::shared().await;
        let mut writes = EveryWrite::start(PROGRAM).await;
        writes.interrupt_members(false).await;
        writes.interrupt_members(true).await;
        writes.outcomes.check("changes of the members", &writes.applied);
        assert!(!writes.outcomes.unknown.is_empty(), "the fault met no change: {:#?}", writes.outcomes);
    }
}
