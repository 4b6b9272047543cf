//! Results of changes of users, roles, policies and rules.

use minicbor::{Decode, Encode};

use crate::base::{ObjectName, PolicyId, Refusal, RoleId, RuleId, RuleText, UserId, UserName};
use crate::security::{PolicyBody, RuleSource};

/// Results by user, role, policy or rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PerObject {
    /// Changed objects with their new content. A removed object has its last content. For a change of links, it is the
    /// object that has the links.
    #[n(0)]
    pub done: Vec<SecurityObject>,
    /// Number of named objects for which the change was applied.
    #[n(1)]
    pub count: u32,
    /// Objects for which the change was refused.
    #[n(2)]
    pub refused: Vec<RefusedObject>,
}

/// Refusal for one user, role, policy or rule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusedObject {
    /// Type and id of the object.
    #[n(0)]
    pub object: ObjectId,
    /// Reason for the refusal.
    #[n(1)]
    pub refusal: Refusal,
}

/// Type and id of a user, role, policy or rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum ObjectId {
    /// A user.
    #[n(0)]
    User(#[n(0)] UserId),
    /// A role.
    #[n(1)]
    Role(#[n(0)] RoleId),
    /// A policy.
    #[n(2)]
    Policy(#[n(0)] PolicyId),
    /// A rule.
    #[n(3)]
    Rule(#[n(0)] RuleId),
}

impl SecurityObject {
    /// Returns the type and id of the object.
    pub fn id(&self) -> ObjectId {
        match self {
            Self::User { id, .. } => ObjectId::User(*id),
            Self::Role { id, .. } => ObjectId::Role(*id),
            Self::Policy { id, .. } => ObjectId::Policy(*id),
            Self::Rule { id, .. } => ObjectId::Rule(*id),
        }
    }
}

/// A user, role, policy or rule with its links, as the API returns it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SecurityObject {
    /// A user.
    #[n(0)]
    User {
        /// Id of the user.
        #[n(0)]
        id: UserId,
        /// Name for the login.
        #[n(1)]
        name: UserName,
        /// Whether the user may log in with `run_as`.
        #[n(2)]
        allow_run_as: bool,
        /// Roles, in order.
        #[n(3)]
        roles: Vec<RoleId>,
    },
    /// A role.
    #[n(1)]
    Role {
        /// Id of the role.
        #[n(0)]
        id: RoleId,
        /// Name of the role.
        #[n(1)]
        name: ObjectName,
        /// Policies, in order.
        #[n(2)]
        policies: Vec<PolicyId>,
        /// Users that have the role.
        #[n(3)]
        users: Vec<UserId>,
        /// Rules that grant the role.
        #[n(4)]
        rules: Vec<RuleId>,
    },
    /// A policy.
    #[n(2)]
    Policy {
        /// Id of the policy.
        #[n(0)]
        id: PolicyId,
        /// Name of the policy.
        #[n(1)]
        name: ObjectName,
        /// Actions, resources and effect.
        #[n(2)]
        body: PolicyBody,
        /// Roles that have the policy.
        #[n(3)]
        roles: Vec<RoleId>,
    },
    /// A rule.
    #[n(3)]
    Rule {
        /// Id of the rule.
        #[n(0)]
        id: RuleId,
        /// Name of the rule.
        #[n(1)]
        name: ObjectName,
        /// Condition of the rule.
        #[n(2)]
        body: RuleText,
        /// Roles that the rule grants.
        #[n(3)]
        roles: Vec<RoleId>,
        /// Logins to which the rule applies. `None` stands for both kinds.
        #[n(4)]
        source: Option<RuleSource>,
    },
}
