//! Changes about outages, which require [`FeatureLevel::V0_5`].

use muster_control::{Change, DirectDelivery, DirectResult, FeatureLevel, IssueCommand, Timestamp};

pub(super) const GOLDEN: &str = include_str!("outages.txt");

pub(super) fn changes() -> Vec<Change> {
    let Change::IssueCommand(issue) = super::triggered_response() else { panic!("expected a command") };
    let record = |result| {
        let direct = Some(DirectDelivery { result, at: Timestamp::from_millis(5) });
        Change::IssueCommand(IssueCommand { direct, ..issue.clone() })
    };
    let changes = [DirectResult::Written, DirectResult::Unproven, DirectResult::Expired].map(record).to_vec();
    changes.iter().for_each(|change| assert_eq!(change.needs(), FeatureLevel::V0_5));
    changes
}
