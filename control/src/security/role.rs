//! Roles, and the rules that assign them to `run_as` logins.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, ObjectName, PolicyId, RoleId, RuleId, RuleText, Timestamp};

/// A role.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Role {
    /// Role id.
    #[n(0)]
    pub id: RoleId,
    /// Unique name.
    #[n(1)]
    pub name: ObjectName,
    /// Policies in order. A later policy takes precedence.
    #[n(2)]
    pub policies: Vec<PolicyId>,
    /// Rules that assign the role, by id.
    #[n(3)]
    pub rules: Vec<RuleId>,
    /// Tokens with this role that were issued up to this time are revoked.
    #[n(4)]
    pub revoked_at: Option<Timestamp>,
    /// Log index of the last change.
    #[n(5)]
    pub revision: LogIndex,
}

/// A rule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Rule {
    /// Rule id.
    #[n(0)]
    pub id: RuleId,
    /// Unique name.
    #[n(1)]
    pub name: ObjectName,
    /// Unique condition on the authorization context.
    #[n(2)]
    pub body: RuleText,
    /// Log index of the last change.
    #[n(3)]
    pub revision: LogIndex,
}
