//! Shares of the limited resources of the cluster, from [`FeatureLevel::LIMITS_AND_AUDIT`] on.
//!
//! A share keeps one user from using up what others need. Administrators have only the limits of the cluster: they
//! import whole installations, and could remove the objects of others anyway. Data above a limit stays, but cannot
//! grow. The numbers are part of the result of `apply`, and the messages of [`QuotaRefusal`] repeat them.

use std::collections::BTreeSet;

use crate::base::{Action, FeatureLevel, GroupName, QuotaRefusal, Refusal, UserId};
use crate::control::{ApplyContext, Control};
use crate::group::{GroupFile, GroupFiles};
use crate::import::StagedPart;
use crate::security::{Permissions, Resource};

/// Number of groups up to which administrators can create more.
const MAX_GROUPS: usize = 1_000_000;

/// Number of groups up to which other users can create more.
const MAX_GROUPS_FOR_USERS: usize = 20_000;

/// Largest number of groups that one user has created.
const GROUPS_OF_USER: usize = 5_000;

/// Largest number and size of the files of one group: a quarter of the limits of the cluster.
const FILES_OF_GROUP: Usage = Usage { count: GroupFiles::COUNT_LIMIT / 4, bytes: GroupFiles::BYTES_LIMIT / 4 };

/// The same for all groups that one user may configure.
const FILES_OF_USER: Usage = Usage { count: 3 * FILES_OF_GROUP.count, bytes: 3 * FILES_OF_GROUP.bytes };

/// Largest size of the former contents of one group, in bytes.
const PREVIOUS_BYTES_OF_GROUP: usize = GroupFiles::PREVIOUS_BYTES_LIMIT / 4;

/// Largest number of staged parts of one user. It is more than the largest number of group files.
const PARTS_OF_USER: usize = 12_000;

/// Largest size of these parts, in bytes. It is more than the largest ruleset.
const STAGED_BYTES_OF_USER: u64 = 160 << 20;

/// Largest number of staged imports of one user that have [`NewAgents`](crate::NewAgents).
const DRAFTS_OF_USER: usize = 4;

/// Largest number of deliveries in the unfinished commands of one user.
const DELIVERIES_OF_USER: usize = 1_000_000;

/// Largest number of enrollment tokens of one user, including those that have ended.
const TOKENS_OF_USER: usize = 250;

/// Number and size of files.
#[derive(Clone, Copy, Default)]
struct Usage {
    count: usize,
    bytes: usize,
}

impl Usage {
    /// Adds files. Each group has an `agent.conf`, so only its size counts.
    fn with<'a>(self, files: impl Iterator<Item = &'a GroupFile>) -> Self {
        files.fold(self, |sum, file| Self {
            count: sum.count + usize::from(!file.path.is_agent_conf()),
            bytes: sum.bytes + file.content.len(),
        })
    }

    /// Returns whether all numbers that grow stay within the limit.
    fn can_grow(self, by: Self, limit: Self) -> bool {
        (by.count == 0 || self.count + by.count <= limit.count)
            && (by.bytes == 0 || self.bytes + by.bytes <= limit.bytes)
    }
}

impl Control {
    /// Returns whether the feature level has shares.
    pub(crate) fn has_shares(&self) -> bool {
        self.level >= FeatureLevel::LIMITS_AND_AUDIT
    }

    /// Returns the user for which the objects of a change count. It is `None` for changes of nodes, and at a level
    /// without shares.
    pub(crate) fn share_owner(&self, context: &ApplyContext) -> Option<UserId> {
        let name = context.permissions.user().filter(|_| self.has_shares())?;
        self.user(name).map(|user| user.id)
    }

    fn is_limited(&self, permissions: &Permissions) -> bool {
        self.has_shares() && !permissions.is_administrator()
    }

    /// Returns whether the shares of files apply. A user that may configure all groups takes nothing from others.
    fn has_limited_files(&self, permissions: &Permissions) -> bool {
        self.is_limited(permissions) && !permissions.scope(Action::GroupUpdateConfig).has_all_groups()
    }

    /// Checks whether the author may create those of the groups that do not exist.
    pub(crate) fn check_group_quota(&self, groups: &[GroupName], context: &ApplyContext) -> Result<(), Refusal> {
        let new = groups.iter().filter(|group| !self.groups.contains_key(*group)).collect::<BTreeSet<_>>().len();
        if !self.has_shares() || new == 0 {
            return Ok(());
        }
        let is_limited = self.is_limited(&context.permissions);
        let limit = if is_limited { MAX_GROUPS_FOR_USERS } else { MAX_GROUPS };
        within(self.groups.len() + new <= limit, QuotaRefusal::Groups)?;
        let user = self.share_owner(context);
        let own = || self.groups.values().filter(|group| group.created_by == user).count();
        within(!is_limited || own() + new <= GROUPS_OF_USER, QuotaRefusal::OwnGroups)
    }

    /// Checks whether the author may let the files of a group grow by this number and size. Files can always be replaced
    /// by ones that are not larger.
    pub(crate) fn check_file_quota(
        &self,
        group: &GroupName,
        count: usize,
        bytes: usize,
        permissions: &Permissions,
    ) -> Result<(), Refusal> {
        if !self.has_limited_files(permissions) {
            return Ok(());
        }
        let growth = Usage { count, bytes };
        let of_group = Usage::default().with(self.files.of(group));
        within(of_group.can_grow(growth, FILES_OF_GROUP), QuotaRefusal::GroupFiles)?;
        let scope = permissions.scope(Action::GroupUpdateConfig);
        let writable = self.groups.keys().filter(|group| scope.allows(Resource::Group(group)));
        let of_user = writable.fold(Usage::default(), |sum, group| sum.with(self.files.of(group)));
        within(of_user.can_grow(growth, FILES_OF_USER), QuotaRefusal::OwnFiles)
    }

    /// Returns whether the share of a group allows to store the content of this file as its former one.
    pub(crate) fn may_keep_previous(&self, group: &GroupName, file: &GroupFile, permissions: &Permissions) -> bool {
        let others = || self.files.of(group).map(GroupFile::previous_len).sum::<usize>() - file.previous_len();
        !self.has_limited_files(permissions) || others() + file.content.len() <= PREVIOUS_BYTES_OF_GROUP
    }

    /// Checks whether the author may stage this part. `needs_draft` tells whether it has new agents.
    pub(crate) fn check_staging_quota(
        &self,
        part: &StagedPart,
        needs_draft: bool,
        permissions: &Permissions,
    ) -> Result<(), Refusal> {
        let (count, bytes) = self.staging.of_author_with(part);
        let may_draft = !needs_draft || self.staging.other_drafts_of_author(part) < DRAFTS_OF_USER;
        let fits = count <= PARTS_OF_USER && bytes <= STAGED_BYTES_OF_USER && may_draft;
        within(fits || !self.is_limited(permissions), QuotaRefusal::StagedParts)
    }

    /// Checks whether the author may issue a command with this number of deliveries.
    pub(crate) fn check_delivery_quota(&self, deliveries: usize, permissions: &Permissions) -> Result<(), Refusal> {
        let fits = || self.commands.unsettled_of(permissions.user()) + deliveries <= DELIVERIES_OF_USER;
        within(!self.is_limited(permissions) || fits(), QuotaRefusal::Deliveries)
    }

    /// Checks whether the author may create another enrollment token.
    pub(crate) fn check_token_quota(&self, permissions: &Permissions) -> Result<(), Refusal> {
        let authors = self.enrollment_tokens.values().filter_map(|token| token.author.as_ref());
        let own = authors.filter(|author| Some(&author.user) == permissions.user()).count();
        within(!self.is_limited(permissions) || own < TOKENS_OF_USER, QuotaRefusal::EnrollmentTokens)
    }
}

fn within(fits: bool, limit: QuotaRefusal) -> Result<(), Refusal> {
    if fits { Ok(()) } else { Err(Refusal::Quota(limit)) }
}

#[cfg(test)]
mod tests;
