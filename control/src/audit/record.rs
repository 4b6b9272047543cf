//! An audit record and its typed fields.

use minicbor::{Decode, Encode};

use crate::audit::{AuditHash, AuditOrder, AuditParameters, AuditVersion};
use crate::base::{AgentId, LogIndex, Refusal, ShortText, Timestamp, UserName, levels};
use crate::security::ApiKeyLabel;

/// One request of a user of the API or of an analysis daemon, or the count of several ones.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditRecord {
    /// Log index of the change.
    #[n(0)]
    pub index: LogIndex,
    /// Time when the change was applied.
    #[n(1)]
    pub at: Timestamp,
    /// Author of the change. For an analysis daemon, it is [`UserName::of_analysis_daemon`].
    #[n(2)]
    pub user: UserName,
    /// Whether the author used a token of a `run_as` login.
    #[n(3)]
    pub is_run_as: bool,
    /// Name of the change, for example `remove_agents`.
    #[n(4)]
    pub change: ShortText,
    /// Description of the changed objects, for operators. It contains no secrets.
    #[n(5)]
    pub target: ShortText,
    /// Refusal of the state machine, if it changed nothing for this reason.
    #[n(6)]
    pub refusal: Option<Refusal>,
    /// Typed fields and hash. Records of entries below
    /// [`FeatureLevel::LIMITS_AND_AUDIT`](crate::FeatureLevel::LIMITS_AND_AUDIT) have none.
    #[n(7)]
    pub details: Option<Box<AuditDetails>>,
}

/// Typed fields of a record, and its place in the chain.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditDetails {
    /// Number of the record, from 1.
    #[n(0)]
    pub sequence: u64,
    /// Hash of the record before it. It is zero in the first record.
    #[n(1)]
    pub previous: AuditHash,
    /// Hash of this record.
    #[n(2)]
    pub hash: AuditHash,
    /// Share that stores the record.
    #[n(3)]
    pub(super) share: ShareKey,
    /// The typed fields.
    #[n(4)]
    pub facts: AuditFacts,
}

/// A share of the size of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(super) struct ShareKey {
    #[n(0)]
    pub(super) kind: AuditKind,
    /// `None` is the reserve of this kind.
    #[n(1)]
    pub(super) owner: Option<UserName>,
}

/// Kind of a record. Each user has one share for each kind, so its logins cannot displace its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum AuditKind {
    /// A change that had an effect.
    #[n(0)]
    Change,
    /// A request that was refused, or changed nothing.
    #[n(1)]
    Attempt,
    /// A read of keys, or a snapshot.
    #[n(2)]
    Read,
    /// A login or a logout.
    #[n(3)]
    Login,
    /// A failed login.
    #[n(4)]
    FailedLogin,
    /// An active response that a rule triggered.
    #[n(5)]
    Response,
}
levels! { enum AuditKind { LIMITS_AND_AUDIT: Change, Attempt, Read, Login, FailedLogin, Response } }

/// The typed fields of a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditFacts {
    /// What was requested, for example `restart` or `link_roles`.
    #[n(0)]
    pub action: ShortText,
    /// Result of the request.
    #[n(1)]
    pub result: AuditResult,
    /// Why the request had no effect. It is a text, so the hash stays valid in every later version.
    #[n(2)]
    pub reason: Option<ShortText>,
    /// Address of the client.
    #[n(3)]
    pub address: Option<ShortText>,
    /// The first objects of the request.
    #[n(4)]
    pub objects: Vec<AuditSubject>,
    /// Number of further objects.
    #[n(5)]
    pub more_objects: u64,
    /// First and last ids of the agents among the further objects.
    #[n(6)]
    pub more_agents: Vec<(AgentId, AgentId)>,
    /// How the request selected its objects.
    #[n(7)]
    pub selector: Option<AuditSelector>,
    /// Number of requests that the record stands for.
    #[n(8)]
    pub count: u64,
    /// Time of the first of these requests, if it was before the entry of the record.
    #[n(9)]
    pub since: Option<Timestamp>,
    /// API key that the request used.
    #[n(10)]
    pub api_key: Option<ApiKeyLabel>,
    /// Version of the group that the request created, or that `order` rolls out.
    #[n(11)]
    pub version: Option<Box<AuditVersion>>,
    /// Earlier request that has ended, or that this one controls.
    #[n(12)]
    pub order: Option<Box<AuditOrder>>,
    /// Values of the request that are not objects. Exactly the records from
    /// [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8) on have this field.
    #[n(13)]
    pub parameters: Option<AuditParameters>,
}
levels! { struct AuditFacts {
    LIMITS_AND_AUDIT: action, result, reason, address, objects, more_objects, more_agents, selector, count, since;
    V0_3: api_key;
    V0_4: version, order;
    V0_8: parameters
} }

/// An object that a record names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditSubject {
    /// Kind of the object.
    #[n(0)]
    pub kind: SubjectKind,
    /// Its id, if it has one.
    #[n(1)]
    pub id: Option<ShortText>,
    /// Its name at the time of the request, if it had one.
    #[n(2)]
    pub name: Option<ShortText>,
    /// Whether the change was refused for this object, although it was applied to others.
    #[n(3)]
    pub is_skipped: bool,
}
levels! { struct AuditSubject { LIMITS_AND_AUDIT: kind, id, name, is_skipped } }

/// How a request selected its objects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditSelector {
    /// Kind of the selector. Its groups or nodes are objects of the record.
    #[n(0)]
    pub kind: SelectorKind,
    /// See [`RequestOrigin::query`](crate::RequestOrigin::query).
    #[n(1)]
    pub query: Option<ShortText>,
}
levels! { struct AuditSelector { LIMITS_AND_AUDIT: kind, query } }

/// Defines an enum with one word for each variant. Never alter these words: the hashes of records contain them.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $number:literal $variant:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
        #[cbor(index_only)]
        pub enum $name {
            $($(#[$variant_doc])* #[n($number)] $variant,)*
        }

        impl $name {
            /// All values, each with its word in the API.
            pub const WORDS: &'static [(&'static str, Self)] = &[$(($word, Self::$variant),)*];

            /// Returns the word in the API.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }
        }
    };
}

words! {
    /// Result of a request.
    AuditResult {
        /// It succeeded.
        0 Done = "done",
        /// It succeeded for some of the objects that it listed.
        1 Partial = "partial",
        /// It was refused.
        2 Refused = "refused",
        /// It was not refused, but changed nothing.
        3 Unchanged = "unchanged",
        /// The node did not learn the result.
        4 Unknown = "unknown",
        /// An order ended without success. Only the record of its end has this result.
        5 Failed = "failed",
        /// An order was cancelled. Only the record of its end has this result.
        6 Cancelled = "cancelled",
    }
}
levels! { enum AuditResult { LIMITS_AND_AUDIT: Done, Partial, Refused, Unchanged, Unknown; V0_4: Failed, Cancelled } }

words! {
    /// Kind of an object that a record names.
    SubjectKind {
        /// An agent.
        0 Agent = "agent",
        /// A group.
        1 Group = "group",
        /// A user of the API.
        2 User = "user",
        /// A command.
        3 Command = "command",
        /// A node.
        4 Node = "node",
        /// A role.
        5 Role = "role",
        /// A policy.
        6 Policy = "policy",
        /// A rule that grants roles.
        7 Rule = "rule",
        /// A file of a group or of the ruleset.
        8 File = "file",
        /// An enrollment token.
        9 Token = "token",
        /// An API key.
        10 ApiKey = "api_key",
    }
}
levels! { enum SubjectKind {
    LIMITS_AND_AUDIT: Agent, Group, User, Command, Node, Role, Policy, Rule, File, Token;
    V0_3: ApiKey
} }

words! {
    /// Kind of a selector.
    SelectorKind {
        /// All objects for which the caller has the permission.
        0 All = "all",
        /// A list of objects.
        1 List = "list",
        /// The members of groups.
        2 Group = "group",
        /// The agents of nodes.
        3 Node = "node",
        /// The agents that match a query.
        4 Filter = "filter",
    }
}
levels! { enum SelectorKind { LIMITS_AND_AUDIT: All, List, Group, Node, Filter } }

impl AuditRecord {
    /// Returns the typed fields, if the record has them.
    pub fn facts(&self) -> Option<&AuditFacts> {
        self.details.as_ref().map(|details| &details.facts)
    }

    /// Returns the action. For a record without typed fields, it is the kind of its command or the name of its change.
    pub fn action(&self) -> &str {
        match self.facts() {
            Some(facts) => facts.action.as_str(),
            None if ["issue_command", "roll_out"].contains(&self.change.as_str()) => {
                self.target.as_str().split([' ', ':']).next().unwrap_or_default()
            }
            None => self.change.as_str(),
        }
    }

    /// Returns the result. For a record without typed fields, it is `done` or `refused`.
    pub fn result(&self) -> AuditResult {
        self.facts().map_or(AuditResult::of(self.refusal), |facts| facts.result)
    }

    /// Returns whether the entry of this record is a change of its user. The other records of an entry are those of
    /// policies and machines, counts, ends of orders, and notices about removed records.
    pub fn is_change_of_user(&self) -> bool {
        let is_own_entry = |facts: &AuditFacts| facts.since.is_none();
        !self.user.is_reserved() && self.facts().is_none_or(is_own_entry)
    }
}

impl AuditResult {
    pub(super) const fn of(refusal: Option<Refusal>) -> Self {
        if refusal.is_some() { Self::Refused } else { Self::Done }
    }

    /// Returns whether it is certain that the request had no effect.
    pub const fn is_without_effect(self) -> bool {
        matches!(self, Self::Refused | Self::Unchanged)
    }
}

impl AuditSubject {
    /// Returns an object with a name and without an id.
    pub fn named(kind: SubjectKind, name: &str) -> Self {
        Self { kind, id: None, name: Some(ShortText::truncated(name)), is_skipped: false }
    }

    /// Returns an object with an id. It has no name if it does not exist.
    pub fn with_id(kind: SubjectKind, id: impl ToString, name: Option<&str>) -> Self {
        let id = Some(ShortText::truncated(&id.to_string()));
        Self { kind, id, name: name.map(ShortText::truncated), is_skipped: false }
    }
}
