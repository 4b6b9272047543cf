//! Shares in the files of groups. They apply to users that may configure only some groups: a user that may configure all
//! of them takes nothing from others.

use std::cell::RefCell;

use super::{Usage, within};
use crate::base::{Action, GroupName, QuotaRefusal, Refusal};
use crate::control::{ApplyContext, Control};
use crate::group::{FileUsage, GroupFile, GroupFiles};
use crate::security::{Resource, Scope};

/// Largest number and size of the files of one group: a quarter of the limits of the cluster.
const FILES_OF_GROUP: Usage = Usage { count: GroupFiles::COUNT_LIMIT / 4, bytes: GroupFiles::BYTES_LIMIT / 4 };

/// The same for all groups that one user may configure.
const FILES_OF_USER: Usage = Usage { count: 3 * FILES_OF_GROUP.count, bytes: 3 * FILES_OF_GROUP.bytes };

/// Largest size of the former contents of one group, in bytes.
const PREVIOUS_BYTES_OF_GROUP: usize = GroupFiles::PREVIOUS_BYTES_LIMIT / 4;

/// The files that the author of an entry may change. A plan or an import checks the share thousands of times, so each
/// check counts only the groups that have changed since the last one.
pub(crate) struct WritableFiles {
    scope: Scope,
    /// All files at the last check, and the sums over the writable ones.
    counted: RefCell<(GroupFiles, FileUsage)>,
}

impl WritableFiles {
    fn usage(&self, files: &GroupFiles) -> FileUsage {
        let (before, mut sum) = self.counted.take();
        for (_, old, new) in files.usage_since(&before).filter(|(group, ..)| self.scope.allows(Resource::Group(group)))
        {
            sum.subtract(old);
            sum.add(new);
        }
        self.counted.replace((files.clone(), sum));
        sum
    }
}

impl Control {
    /// Returns the files of the author, if the shares apply to them.
    fn limited_files<'a>(&self, context: &'a ApplyContext) -> Option<&'a WritableFiles> {
        if !self.is_limited(&context.permissions) {
            return None;
        }
        let writable = context.writable_files.get_or_init(|| {
            let scope = context.permissions.scope(Action::GroupUpdateConfig);
            WritableFiles { scope, counted: RefCell::default() }
        });
        (!writable.scope.has_all_groups()).then_some(writable)
    }

    /// Checks whether the author may let the files of a group grow by this number and size. Files can always be replaced
    /// by ones that are not larger.
    pub(crate) fn check_file_quota(
        &self,
        group: &GroupName,
        count: usize,
        bytes: usize,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        let Some(writable) = self.limited_files(context) else { return Ok(()) };
        let growth = Usage { count, bytes };
        let fits = |FileUsage { count, bytes, .. }, limit| Usage { count, bytes }.can_grow(growth, limit);
        within(fits(self.files.usage_of(group), FILES_OF_GROUP), QuotaRefusal::GroupFiles)?;
        // In most clusters, all files together fit into one share.
        let has_room = fits(self.files.usage(), FILES_OF_USER) || fits(writable.usage(&self.files), FILES_OF_USER);
        within(has_room, QuotaRefusal::OwnFiles)
    }

    /// Returns whether the share of a group allows to store the content of this file as its former one.
    pub(crate) fn may_keep_previous(&self, group: &GroupName, file: &GroupFile, context: &ApplyContext) -> bool {
        let others = self.files.usage_of(group).previous_bytes - file.previous_len();
        self.limited_files(context).is_none() || others + file.content.len() <= PREVIOUS_BYTES_OF_GROUP
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::LogIndex;
    use crate::group::{FileContent, FilePath};

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        /// Replicas have trees of different shapes, and must get the same sums.
        #[test]
        fn sums_follow_any_changes_of_a_large_tree(
            steps in prop::collection::vec((0..800, 0..4_usize, any::<bool>()), 2_000),
        ) {
            let scope = Scope::everything(Action::GroupUpdateConfig);
            let (writable, mut files) = (WritableFiles { scope, counted: RefCell::default() }, GroupFiles::default());
            for (group, bytes, is_checked) in steps {
                let (group, path) = (format!("g{group}").parse().unwrap(), FilePath::agent_conf());
                let (content, revision) = (FileContent::new(vec![b'x'; bytes]), LogIndex::default());
                match bytes {
                    0 => files.remove_group(&group),
                    _ => files.insert(&group, GroupFile { path, content, revision, previous: None }),
                }
                prop_assert!(!is_checked || writable.usage(&files) == files.usage());
            }
        }
    }
}
