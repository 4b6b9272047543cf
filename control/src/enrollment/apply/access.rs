//! Stores and reads the cluster's record of what a machine needs to enroll.

use crate::base::{FeatureLevel, Shared};
use crate::control::Control;
use crate::enrollment::{EnrollmentAccess, RecordEnrollmentAccess};
use crate::log::Outcome;

impl Control {
    /// Returns what a machine needs at a node whose configuration does not decide it. It is `None` until a new cluster
    /// has stored its password. Nobody can enroll at such a node until then.
    pub fn enrollment_access(&self) -> Option<&EnrollmentAccess> {
        // Earlier releases needed no password by default. A new cluster skips their levels before it gets its users.
        let is_new = self.level == FeatureLevel::FIRST && self.users().next().is_none();
        let is_of_earlier_release = !is_new && self.level < FeatureLevel::V0_8;
        if is_of_earlier_release { Some(&EnrollmentAccess::Open) } else { self.enrollment_access.as_deref() }
    }

    pub(crate) fn record_enrollment_access(&mut self, record: &RecordEnrollmentAccess) -> Outcome {
        if record.replaces || self.enrollment_access.is_none() {
            self.enrollment_access = Some(Shared::new(record.access.clone()));
        }
        Outcome::Done
    }

    /// Records the default of an earlier release, before the cluster leaves its level.
    pub(crate) fn keep_enrollment_access(&mut self) {
        self.enrollment_access = self.enrollment_access().cloned().map(Shared::new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Change;
    use crate::testing::Script;

    fn record(script: &mut Script, password: &str, replaces: bool) {
        let access = EnrollmentAccess::Password(password.into());
        script.apply(Change::RecordEnrollmentAccess(RecordEnrollmentAccess { access, replaces }));
    }

    #[test]
    fn new_cluster_keeps_its_first_generated_password() {
        let mut script = Script::at_level(FeatureLevel::FIRST);
        assert_eq!(script.control.enrollment_access(), None);
        script.upgrade(FeatureLevel::NEWEST);
        assert_eq!(script.control.enrollment_access(), None);
        record(&mut script, "first", false);
        record(&mut script, "second", false);
        assert_eq!(script.control.restored().enrollment_access().unwrap().password(), Some("first"));
    }

    #[test]
    fn upgraded_cluster_stays_open_until_a_node_has_a_password() {
        let mut script = Script::at_level(FeatureLevel::V0_7);
        assert_eq!(script.control.enrollment_access(), Some(&EnrollmentAccess::Open));
        script.upgrade(FeatureLevel::NEWEST);
        record(&mut script, "generated", false);
        assert_eq!(script.control.restored().enrollment_access(), Some(&EnrollmentAccess::Open));
        record(&mut script, "configured", true);
        assert_eq!(script.control.enrollment_access().unwrap().password(), Some("configured"));
    }

    #[test]
    fn initialized_cluster_at_the_first_level_stays_open() {
        for levels in [&[FeatureLevel::NEWEST][..], &[FeatureLevel::V0_7, FeatureLevel::NEWEST]] {
            let mut script = Script::at_level(FeatureLevel::FIRST).with_first_user();
            for level in levels {
                script.upgrade(*level);
            }
            record(&mut script, "generated", false);
            assert_eq!(script.control.restored().enrollment_access(), Some(&EnrollmentAccess::Open));
        }
    }
}
