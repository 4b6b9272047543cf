//! Changes of the versions of a group. They require [`V0_3`](muster_control::FeatureLevel::V0_3), and the purge
//! requires [`V0_4`](muster_control::FeatureLevel::V0_4).

use muster_control::{
    Change, ChangeGroupFiles, FailureThreshold, FileContent, FileEdit, Millis, NewFiles, RequireStaging, StagingPlan,
    StagingRequest, Timestamp, VersionNumber,
};

use super::{label, web};

pub(super) const GOLDEN: &str = include_str!("group_versions.txt");

pub(super) fn changes() -> Vec<Change> {
    let plan = StagingPlan {
        canaries: 2,
        max_in_flight: 50,
        stop_after: FailureThreshold::Percent(5),
        soak: Millis::from_secs(60),
        report_within: Millis::from_secs(300),
        finish_within: Millis::from_secs(86_400),
    };
    let not_before = Some(Timestamp::from_millis(1_700_000_000_000));
    let edits = vec![
        FileEdit { path: "local.txt".parse().expect("a path"), content: Some(FileContent::new(*b"a rule\n")) },
        FileEdit { path: "old.txt".parse().expect("a path"), content: None },
    ];
    let staged = ChangeGroupFiles {
        group: web(),
        files: NewFiles::Edits(edits),
        message: Some(label("a new rule")),
        staging: Some(StagingRequest { plan, not_before, ignores_windows: true }),
        based_on: Some(VersionNumber::new(3)),
    };
    let files = NewFiles::Version(VersionNumber::new(2));
    let restore = ChangeGroupFiles { group: web(), files, message: None, staging: None, based_on: None };
    vec![
        Change::ChangeGroupFiles(staged),
        Change::ChangeGroupFiles(restore),
        Change::RequireStaging(RequireStaging { group: web(), plan: Some(plan) }),
        Change::RequireStaging(RequireStaging { group: web(), plan: None }),
        Change::PurgeGroupHistory(web()),
    ]
}
