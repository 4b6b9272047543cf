//! Roles, and the rules that assign them to `run_as` logins and to single sign-on.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, ObjectName, PolicyId, RoleId, RuleId, RuleText, Timestamp, levels};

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
    /// Condition on the authorization context, unique among the rules with the same source.
    #[n(2)]
    pub body: RuleText,
    /// Log index of the last change.
    #[n(3)]
    pub revision: LogIndex,
    /// Logins to which the rule applies. `None` stands for both kinds.
    #[n(4)]
    pub source: Option<RuleSource>,
}

/// Origin of the claims that a rule compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RuleSource {
    /// A `run_as` login. The client states the claims.
    #[n(0)]
    RunAs,
    /// Single sign-on. The identity provider signs the claims.
    #[n(1)]
    Sso,
}
levels! { enum RuleSource { V0_4: RunAs, Sso } }

impl RuleSource {
    /// Returns the name in the API and in audit records.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::RunAs => "run_as",
            Self::Sso => "sso",
        }
    }
}

impl Rule {
    /// Returns whether the rule applies to logins of this kind. Reserved rules are those of the dashboard.
    pub fn applies_to(&self, source: RuleSource) -> bool {
        if self.id.is_reserved() { source == RuleSource::RunAs } else { self.source.is_none_or(|own| own == source) }
    }
}
