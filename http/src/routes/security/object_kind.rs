//! Kinds of security objects: users, roles, policies and rules (`docs/internals/wazuh-api.md`, sections 2.20 and 2.21).

use muster_control::{ObjectId, PolicyId, RoleId, RuleId, Security, UserId};

use crate::response::envelope::ResultMessages;
use crate::response::error_code::ErrorCode;

/// Kind of a security object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    User,
    Role,
    Policy,
    Rule,
}

/// Operation on security objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectOperation {
    List,
    Create,
    Change,
    Remove,
}

/// Builds the messages for a request that succeeded for all, some or none of the objects.
macro_rules! messages {
    ($objects:literal, $done:literal) => {
        $crate::response::envelope::ResultMessages {
            all: concat!("All specified ", $objects, " were ", $done),
            some: concat!("Some ", $objects, " were not ", $done),
            none: concat!("No ", $objects, " were ", $done),
        }
    };
}

pub(crate) use messages;

macro_rules! messages_of {
    ($operation:expr, $objects:literal) => {
        match $operation {
            ObjectOperation::List => messages!($objects, "returned"),
            ObjectOperation::Create => messages!($objects, "created"),
            ObjectOperation::Change => messages!($objects, "updated"),
            ObjectOperation::Remove => messages!($objects, "deleted"),
        }
    };
}

impl ObjectKind {
    /// Returns the query parameter that lists objects of this kind.
    pub(crate) const fn parameter(self) -> &'static str {
        match self {
            Self::User => "user_ids",
            Self::Role => "role_ids",
            Self::Policy => "policy_ids",
            Self::Rule => "rule_ids",
        }
    }

    /// Returns the fields by which lists of this kind can be sorted.
    pub(crate) const fn sortable(self) -> &'static [&'static str] {
        match self {
            Self::User => &["id", "username"],
            Self::Role | Self::Policy | Self::Rule => &["id", "name"],
        }
    }

    /// Returns the id of the object with this number.
    pub(crate) const fn id(self, number: u64) -> ObjectId {
        match self {
            Self::User => ObjectId::User(UserId::new(number)),
            Self::Role => ObjectId::Role(RoleId::new(number)),
            Self::Policy => ObjectId::Policy(PolicyId::new(number)),
            Self::Rule => ObjectId::Rule(RuleId::new(number)),
        }
    }

    /// Returns the error code for an unknown id.
    pub(crate) const fn unknown(self) -> ErrorCode {
        match self {
            Self::User => ErrorCode::UnknownUser,
            Self::Role => ErrorCode::UnknownRole,
            Self::Policy => ErrorCode::UnknownPolicy,
            Self::Rule => ErrorCode::UnknownRule,
        }
    }

    /// Returns the errors that are left out if a request removes all objects of this kind.
    pub(crate) const fn suppressed(self) -> &'static [ErrorCode] {
        match self {
            Self::User => &[ErrorCode::UnknownUser, ErrorCode::ReservedUser, ErrorCode::OwnAccount],
            Self::Role => &[ErrorCode::UnknownRole, ErrorCode::Reserved],
            Self::Policy => &[ErrorCode::UnknownPolicy, ErrorCode::Reserved],
            Self::Rule => &[ErrorCode::UnknownRule, ErrorCode::Reserved],
        }
    }

    /// Returns the result messages for an operation.
    pub(crate) const fn messages(self, operation: ObjectOperation) -> ResultMessages {
        match self {
            Self::User => messages_of!(operation, "users"),
            Self::Role => messages_of!(operation, "roles"),
            Self::Policy => messages_of!(operation, "policies"),
            Self::Rule => messages_of!(operation, "rules"),
        }
    }

    /// Returns all objects of this kind, sorted by id.
    pub(crate) fn all(self, security: &Security) -> Vec<ObjectId> {
        let mut all: Vec<ObjectId> = match self {
            Self::User => security.users().map(|user| ObjectId::User(user.id)).collect(),
            Self::Role => security.roles().map(|role| ObjectId::Role(role.id)).collect(),
            Self::Policy => security.policies().map(|policy| ObjectId::Policy(policy.id)).collect(),
            Self::Rule => security.rules().map(|rule| ObjectId::Rule(rule.id)).collect(),
        };
        all.sort_unstable();
        all
    }
}
