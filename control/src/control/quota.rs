//! Shares of the limited resources of the cluster, from [`FeatureLevel::LIMITS_AND_AUDIT`] on.
//!
//! A share keeps one user from using up what others need. Administrators have only the limits of the cluster: they
//! import whole installations, and could remove the objects of others anyway. Data above a limit stays, but cannot
//! grow. The numbers are part of the result of `apply`, and the messages of [`QuotaRefusal`] repeat them.

mod charges;
mod files;
mod ledger;
mod responses;

use std::collections::BTreeSet;

use crate::base::{FeatureLevel, GroupName, QuotaRefusal, Refusal, UserId};
use crate::command::IssueCommand;
use crate::control::{ApplyContext, Control};
use crate::group::Group;
use crate::import::StagedPart;
use crate::security::Permissions;

pub(crate) use files::WritableFiles;
pub use ledger::ChargeRecord;
pub(crate) use ledger::Ledger;

/// Number of groups up to which administrators can create more.
const MAX_GROUPS: usize = 1_000_000;

/// Number of groups up to which other users can create more.
const MAX_GROUPS_FOR_USERS: usize = 20_000;

/// Largest number of groups that one user has created.
const GROUPS_OF_USER: usize = 5_000;

/// Largest number of staged parts of one user. It is more than the largest number of group files.
const PARTS_OF_USER: usize = 12_000;

/// Largest size of these parts, in bytes. It is more than the largest ruleset.
const STAGED_BYTES_OF_USER: u64 = 160 << 20;

/// Largest number of staged imports of one user that have [`NewAgents`](crate::NewAgents).
const DRAFTS_OF_USER: usize = 4;

/// Largest number of deliveries in the unfinished commands of one user.
const DELIVERIES_OF_USER: usize = 1_000_000;

/// Largest size of the active responses in the unfinished commands of one user, in bytes.
const RESPONSE_BYTES_OF_USER: usize = 16 << 20;

/// Largest size of the active responses in all unfinished commands, in bytes. Triggered responses have their own limit.
const MAX_RESPONSE_BYTES: usize = 128 << 20;

/// Largest number of enrollment tokens of one user, including those that have ended.
const TOKENS_OF_USER: usize = 250;

/// Number and size of objects.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    count: usize,
    bytes: usize,
}

impl Usage {
    /// Returns by how much each number is larger than that of `other`.
    fn minus(self, other: Self) -> Self {
        Self { count: self.count.saturating_sub(other.count), bytes: self.bytes.saturating_sub(other.bytes) }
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

    /// Adds a group that does not exist, and counts it for its creator.
    pub(crate) fn insert_group(&mut self, group: Group) {
        if let Some(user) = group.created_by {
            *self.created_groups.entry(user).or_default() += 1;
        }
        self.groups.insert(group.name.clone(), group);
    }

    /// Removes the record of a group, and returns it.
    pub(crate) fn take_group(&mut self, name: &GroupName) -> Option<Group> {
        let group = self.groups.remove(name)?;
        if let Some(user) = group.created_by
            && let Some(count @ 2..) = self.created_groups.remove(&user)
        {
            self.created_groups.insert(user, count - 1);
        }
        Some(group)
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
        let own = || self.share_owner(context).and_then(|user| self.created_groups.get(&user).copied()).unwrap_or(0);
        within(!is_limited || own() + new <= GROUPS_OF_USER, QuotaRefusal::OwnGroups)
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

    /// Returns the size with which the active response of a new command counts, if it does.
    pub(crate) fn response_bytes(&self, issue: &IssueCommand) -> Option<usize> {
        let is_counted = self.level >= FeatureLevel::V0_7 && issue.triggered.is_none();
        issue.active_response.as_ref().filter(|_| is_counted).map(|response| response.stored_bytes())
    }

    /// Checks whether there is room for the active response of a new command, if it has one.
    pub(crate) fn check_response_quota(&self, issue: &IssueCommand, permissions: &Permissions) -> Result<(), Refusal> {
        let Some(bytes) = self.response_bytes(issue) else { return Ok(()) };
        let (all, own) = self.commands.response_bytes(issue.issuer.as_ref());
        let fits_share = own + bytes <= RESPONSE_BYTES_OF_USER || !self.is_limited(permissions);
        within(fits_share && all + bytes <= MAX_RESPONSE_BYTES, QuotaRefusal::ResponseBytes)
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
