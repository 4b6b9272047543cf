//! Changes of users, roles, policies and rules, and of the links between them.

use minicbor::{Decode, Encode};

use crate::base::{Millis, ObjectName, PolicyId, RoleId, RuleId, RuleText, ShortText, UserId, UserName, levels};
use crate::security::{ImportSecurity, Mode, PolicyBody, RuleSource};

/// See [`Change::Security`](crate::Change::Security).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SecurityChange {
    /// Creates a user without roles.
    #[n(0)]
    CreateUser(#[n(0)] UserName, #[n(1)] ShortText),
    /// Sets the password hash of a user.
    #[n(1)]
    SetPassword(#[n(0)] UserId, #[n(1)] ShortText),
    /// Allows or forbids `run_as` logins of a user.
    #[n(2)]
    SetRunAs(#[n(0)] UserId, #[n(1)] bool),
    /// Removes users. `None` stands for all that can be removed.
    #[n(3)]
    RemoveUsers(#[n(0)] Option<Vec<UserId>>),
    /// Replaces the hash of a user's password by another hash of the same password. It has no effect if the password
    /// changed since.
    #[n(4)]
    Rehash(#[n(0)] Rehash),
    /// Creates a role without policies and rules.
    #[n(5)]
    CreateRole(#[n(0)] ObjectName),
    /// Renames a role.
    #[n(6)]
    RenameRole(#[n(0)] RoleId, #[n(1)] ObjectName),
    /// Removes roles. `None` stands for all that can be removed.
    #[n(7)]
    RemoveRoles(#[n(0)] Option<Vec<RoleId>>),
    /// Creates a policy.
    #[n(8)]
    CreatePolicy(#[n(0)] ObjectName, #[n(1)] PolicyBody),
    /// Changes the name or the body of a policy, or both.
    #[n(9)]
    ChangePolicy(#[n(0)] PolicyId, #[n(1)] Option<ObjectName>, #[n(2)] Option<PolicyBody>),
    /// Removes policies. `None` stands for all that can be removed.
    #[n(10)]
    RemovePolicies(#[n(0)] Option<Vec<PolicyId>>),
    /// Creates a rule.
    #[n(11)]
    CreateRule(#[n(0)] ObjectName, #[n(1)] RuleText, #[n(2)] Option<RuleSource>),
    /// Changes the name, the body or the source of a rule. `None` keeps a value.
    #[n(12)]
    ChangeRule(#[n(0)] RuleId, #[n(1)] Option<ObjectName>, #[n(2)] Option<RuleText>, #[n(3)] Option<RuleSource>),
    /// Removes rules. `None` stands for all that can be removed.
    #[n(13)]
    RemoveRules(#[n(0)] Option<Vec<RuleId>>),
    /// Adds roles to a user, from this position on. `None` appends them.
    #[n(14)]
    LinkRoles(#[n(0)] UserId, #[n(1)] Vec<RoleId>, #[n(2)] Option<u32>),
    /// Removes roles from a user. `None` stands for all.
    #[n(15)]
    UnlinkRoles(#[n(0)] UserId, #[n(1)] Option<Vec<RoleId>>),
    /// Adds policies to a role, from this position on. `None` appends them.
    #[n(16)]
    LinkPolicies(#[n(0)] RoleId, #[n(1)] Vec<PolicyId>, #[n(2)] Option<u32>),
    /// Removes policies from a role. `None` stands for all.
    #[n(17)]
    UnlinkPolicies(#[n(0)] RoleId, #[n(1)] Option<Vec<PolicyId>>),
    /// Adds rules to a role. A login that matches a rule gets the role.
    #[n(18)]
    LinkRules(#[n(0)] RoleId, #[n(1)] Vec<RuleId>),
    /// Removes rules from a role. `None` stands for all.
    #[n(19)]
    UnlinkRules(#[n(0)] RoleId, #[n(1)] Option<Vec<RuleId>>),
    /// Revokes all tokens that were issued before.
    #[n(20)]
    RevokeAll,
    /// Sets the default for actions that no policy mentions, and the lifetime of tokens.
    #[n(21)]
    Configure(#[n(0)] Configure),
    /// Imports users, roles, policies and rules of another manager.
    #[n(22)]
    Import(#[n(0)] ImportSecurity),
    /// Sets one or both values of [`Configure`]. The other one stays as it is.
    #[n(23)]
    Reconfigure(#[n(0)] Reconfigure),
    /// Turns [strict permissions](crate::Security::has_strict_permissions) on or off.
    #[n(25)]
    SetStrictPermissions(#[n(0)] bool),
    /// Adds the user of a person with this [subject](crate::User::sso_subject), at the first single sign-on.
    #[n(32)]
    AddSsoUser(#[n(0)] UserName, #[n(1)] ShortText),
    /// Sets the password hash of the author, which needs no permission. With `true`, its API keys and join tokens stay
    /// valid. The proposer has checked the current password: a newer one would have revoked the author's token.
    #[n(33)]
    SetOwnPassword(#[n(0)] UserId, #[n(1)] ShortText, #[n(2)] bool),
}
levels! { enum SecurityChange {
    FIRST: CreateUser(a, b), SetPassword(a, b), SetRunAs(a, b), RemoveUsers(a), Rehash(a), CreateRole(a),
        RenameRole(a, b), RemoveRoles(a), CreatePolicy(a, b), ChangePolicy(a, b, c), RemovePolicies(a),
        CreateRule(a, b, c), ChangeRule(a, b, c, d), RemoveRules(a), LinkRoles(a, b, c), UnlinkRoles(a, b),
        LinkPolicies(a, b, c), UnlinkPolicies(a, b), LinkRules(a, b), UnlinkRules(a, b), RevokeAll, Configure(a),
        Import(a), Reconfigure(a);
    SECURITY_HARDENING: SetStrictPermissions(a);
    V0_3: AddSsoUser(a, b);
    V0_8: SetOwnPassword(a, b, c)
} }

/// See [`SecurityChange::Rehash`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Rehash {
    /// The user.
    #[n(0)]
    pub user: UserName,
    /// Hash that matched the password at a login.
    #[n(1)]
    pub from: ShortText,
    /// New hash of the same password.
    #[n(2)]
    pub to: ShortText,
}
levels! { struct Rehash { FIRST: user, from, to } }

/// See [`SecurityChange::Configure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Configure {
    /// Default for actions that no policy mentions.
    #[n(0)]
    pub mode: Mode,
    /// Lifetime of tokens. `None` selects the value in the configuration of the nodes.
    #[n(1)]
    pub token_lifetime: Option<Millis>,
}
levels! { struct Configure { FIRST: mode, token_lifetime } }

/// See [`SecurityChange::Reconfigure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reconfigure {
    /// Default for actions that no policy mentions.
    #[n(0)]
    pub mode: Option<Mode>,
    /// Lifetime of tokens.
    #[n(1)]
    pub token_lifetime: Option<Millis>,
}
levels! { struct Reconfigure { FIRST: mode, token_lifetime } }
