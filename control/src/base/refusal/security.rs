//! Refusals about users, roles, policies and rules.

use minicbor::{Decode, Encode};

use crate::base::levels;

/// Reason for a refusal about users, roles, policies or rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum SecurityRefusal {
    /// No role has this id.
    #[n(0)]
    #[error("unknown role")]
    UnknownRole,
    /// No policy has this id.
    #[n(1)]
    #[error("unknown policy")]
    UnknownPolicy,
    /// No rule has this id.
    #[n(2)]
    #[error("unknown rule")]
    UnknownRule,
    /// Another role has this name.
    #[n(3)]
    #[error("another role has this name")]
    RoleExists,
    /// Another policy has this name or this body.
    #[n(4)]
    #[error("another policy has this name or says the same")]
    PolicyExists,
    /// Another rule has this name or this body.
    #[n(5)]
    #[error("another rule has this name or demands the same")]
    RuleExists,
    /// The object is reserved: every cluster has it, and it cannot be changed or removed.
    #[n(6)]
    #[error("reserved: neither changed nor removed")]
    Reserved,
    /// The first users of a cluster cannot be removed.
    #[n(7)]
    #[error("the first users of a cluster are not removed")]
    ReservedUser,
    /// A user cannot remove itself.
    #[n(8)]
    #[error("nobody removes its own account")]
    OwnAccount,
    /// Only the first users can change each other's passwords.
    #[n(9)]
    #[error("the passwords of the first users are changed by one of them only")]
    ReservedPassword,
    /// The user has the role.
    #[n(10)]
    #[error("the user has this role")]
    HasRole,
    /// The user does not have the role.
    #[n(11)]
    #[error("the user does not have this role")]
    LacksRole,
    /// The role has the policy.
    #[n(12)]
    #[error("the role has this policy")]
    HasPolicy,
    /// The role does not have the policy.
    #[n(13)]
    #[error("the role does not have this policy")]
    LacksPolicy,
    /// The rule already grants the role.
    #[n(14)]
    #[error("the rule gives this role")]
    HasRule,
    /// The rule does not grant the role.
    #[n(15)]
    #[error("the rule does not give this role")]
    LacksRule,
    /// The number of these objects has reached its limit.
    #[n(16)]
    #[error("there are too many of them")]
    TooMany,
    /// The password of the user has changed since.
    #[n(17)]
    #[error("the password changed meanwhile")]
    PasswordChanged,
    /// Another object has this id, or an object with this id was removed.
    #[n(18)]
    #[error("the id is that of another one, or of one that was removed")]
    IdTaken,
    /// An object with this id and name exists, but has another content.
    #[n(19)]
    #[error("it is there already, and is not the same")]
    Differs,
    /// The object has a link to an object that cannot be imported.
    #[n(20)]
    #[error("it is linked to something that is not taken over")]
    DanglingLink,
    /// The author would gain permissions, or change an object that has permissions which the author lacks.
    #[n(22)]
    #[error("it has permissions that the caller does not have, or would get them")]
    MorePermissions,
    /// The user is that of a person who logs in with single sign-on.
    #[n(29)]
    #[error("a user of single sign-on has no password, and gets its roles from the role mappings")]
    SsoUser,
}
levels! { enum SecurityRefusal {
    LIMITS_AND_AUDIT: UnknownRole, UnknownPolicy, UnknownRule, RoleExists, PolicyExists, RuleExists, Reserved,
        ReservedUser, OwnAccount, ReservedPassword, HasRole, LacksRole, HasPolicy, LacksPolicy, HasRule, LacksRule,
        TooMany, PasswordChanged, IdTaken, Differs, DanglingLink, MorePermissions;
    V0_3: SsoUser
} }
