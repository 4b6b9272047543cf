//! Refusals at the limits that keep one user from using up a resource of the cluster.

use minicbor::{Decode, Encode};

use crate::base::levels;

/// Limit that a change would exceed. `control/quota.rs` and its modules have the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum QuotaRefusal {
    /// Groups of the cluster.
    #[n(0)]
    #[error("too many groups: the limit is 20000, and 1000000 for administrators; remove some first")]
    Groups,
    /// Work of one change: see `control/cost.rs`.
    #[n(110)]
    #[error("the change would keep other writes waiting for too long: split it into smaller ones")]
    Work,
    /// Groups that the author has created.
    #[n(1)]
    #[error("one user may create 5000 groups: remove some first, or ask an administrator")]
    OwnGroups,
    /// Files of one group.
    #[n(2)]
    #[error("a group may have 2500 files of 16 MiB: delete some first, or ask a user who may configure all groups")]
    GroupFiles,
    /// Files of all groups that the author may configure.
    #[n(3)]
    #[error("the groups that you may configure may have 7500 files of 48 MiB together: delete some first")]
    OwnFiles,
    /// Parts of the author's unfinished imports.
    #[n(4)]
    #[error("unfinished imports of one user may have 12000 parts of 160 MiB: commit them, or wait ten minutes")]
    StagedParts,
    /// Deliveries of the author's unfinished commands.
    #[n(5)]
    #[error("unfinished commands of one user may have 1000000 deliveries: wait for them, or cancel some")]
    Deliveries,
    /// Enrollment tokens that the author has created.
    #[n(6)]
    #[error("one user may have 250 enrollment tokens: wait until some of them have been over for a week")]
    EnrollmentTokens,
    /// Agents that users have registered or imported.
    #[n(120)]
    #[error(
        "one user may register 250000 agents, and all users together 1000000: remove some first, let the agents \
         enroll, or ask an administrator"
    )]
    Agents,
    /// Users, roles, policies or rules that users have written.
    #[n(121)]
    #[error(
        "one user may have 5000 security objects of 16 MiB of each kind, and all users together 7500 of 64 MiB: \
         remove some first, or ask an administrator"
    )]
    SecurityObjects,
    /// Rules, decoders and lists that users have written.
    #[n(122)]
    #[error(
        "one user may have 2500 files of 64 MiB in the ruleset, and all users together 3750 of 96 MiB: delete some \
         first, or ask an administrator"
    )]
    Ruleset,
    /// Links between users, roles, policies and rules.
    #[n(123)]
    #[error(
        "too many links between users, roles, policies and rules: the limit is 200000, and 250000 for administrators; \
         remove some first"
    )]
    Links,
    /// Policies of the author.
    #[n(124)]
    #[error(
        "your policies are too large to make changes: they may have 500000 pairs of an action and a resource (fewer \
         with long resources), and 256 resources that combine agent:group with &; ask an administrator to remove \
         some, and replace API keys that were created with them"
    )]
    Policies,
    /// Active responses in unfinished commands.
    #[n(125)]
    #[error(
        "waiting active responses may have 16 MiB for one user, and 128 MiB for all users together: wait for them, or \
         cancel some"
    )]
    ResponseBytes,
}
levels! { enum QuotaRefusal {
    LIMITS_AND_AUDIT: Groups, OwnGroups, GroupFiles, OwnFiles, StagedParts, Deliveries, EnrollmentTokens;
    V0_4: Work, Agents, SecurityObjects, Ruleset, Links, Policies;
    V0_7: ResponseBytes
} }
