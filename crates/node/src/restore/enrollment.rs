//! Keeps enrollment closed when a backup from before 0.8.0 is restored. Such a backup has no password, and reads as open.

use std::sync::Arc;

use muster_control::{Change, ChangeId, EnrollmentAccess, Entry, FeatureLevel, RecordEnrollmentAccess};
use muster_raft::SavedState;

use crate::config::{Config, enrollment_record};
use crate::password_generator;

/// Gives the state a generated password, unless the backup or the configuration decides. Returns a task for the operator. A
/// password in the manager's `ossec.conf` replaces this one when the node starts.
///
/// The feature level rises too, which keeps out nodes of earlier releases. They would ignore the password.
pub(crate) fn keep_enrollment_closed(saved: &mut SavedState, config: &Config) -> Option<String> {
    let view = &mut saved.view;
    let would_open =
        view.control.enrollment_access().is_some() && enrollment_record::of_backup(&view.control).is_none();
    if !would_open || !config.enrollment.uses_cluster_password {
        return None;
    }
    let access = EnrollmentAccess::Password(password_generator::generate().reveal().into());
    let record = Change::RecordEnrollmentAccess(RecordEnrollmentAccess { access, replaces: true });
    let control = Arc::make_mut(&mut view.control);
    for change in [Change::RaiseLevel(FeatureLevel::V0_8), record] {
        view.index = view.index.next();
        let (timestamp, change_id) = (control.clock(), ChangeId::new(rand::random()));
        control.apply(&Entry { index: view.index, timestamp, change_id, fingerprint: 0, change });
    }
    let task = "Check that your installers have the password in `muster agents add-command --include-password`. A backup \
                from before 0.8.0 has no enrollment password, so it is a new one unless ossec.conf sets it.";
    Some(task.to_owned())
}
