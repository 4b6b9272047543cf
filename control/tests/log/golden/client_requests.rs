//! Requests of Wazuh's clients that require [`FeatureLevel::V0_6`].

use muster_control::{
    ActiveResponse, Change, CommandKind, FeatureLevel, IssueCommand, Millis, PackageKind, Release, Selector, Shared,
    ShortText, Upgrade,
};

use super::label;

pub(super) const GOLDEN: &str = include_str!("client_requests.txt");

pub(super) fn changes() -> Vec<Change> {
    let issue = |kind| IssueCommand::new(kind, Selector::All, None, Millis::from_secs(120));
    let arguments = vec!["a".repeat(ShortText::LIMIT + 1).parse().expect("valid")];
    let response = ActiveResponse { command: "!block".parse().expect("valid"), arguments, alert: None };
    let release =
        Release { version: label("v4.14.9"), force: false, kind: None, fallback_kind: Some(PackageKind::Rpm) };
    let changes = [
        IssueCommand { active_response: Some(Shared::new(response)), ..issue(CommandKind::ActiveResponse) },
        IssueCommand { upgrade: Some(Shared::new(Upgrade::Release(release))), ..issue(CommandKind::Upgrade) },
    ]
    .map(Change::IssueCommand);
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_6));
    changes.into()
}
