//! Changes about the credentials of an enrollment, which require [`FeatureLevel::V0_8`].

use muster_control::{Change, EnrollAgent, EnrollAgents, EnrollmentAccess, FeatureLevel, RecordEnrollmentAccess};

pub(super) const GOLDEN: &str = include_str!("enrollment_access.txt");

pub(super) fn changes() -> Vec<Change> {
    let record = |access, replaces| Change::RecordEnrollmentAccess(RecordEnrollmentAccess { access, replaces });
    let enrollments = vec![EnrollAgent { is_anonymous: Some(true), ..super::enrollment() }];
    let changes = vec![
        record(EnrollmentAccess::Open, true),
        record(EnrollmentAccess::Password("abc".into()), false),
        Change::EnrollAgents(EnrollAgents { enrollments }),
    ];
    changes.iter().for_each(|change| assert_eq!(change.needs(), FeatureLevel::V0_8));
    changes
}
