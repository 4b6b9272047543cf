//! Resources of actions, and their patterns in policies.

use std::borrow::Cow;

use minicbor::{Decode, Encode};

use crate::base::{AgentId, GroupName, NodeName, PolicyId, RoleId, RuleId, UserId, levels};
use crate::security::ObjectId;

/// Resource of an action.
#[derive(Clone, Copy, Debug)]
pub enum Resource<'a> {
    /// No specific resource.
    Nothing,
    /// An agent with its groups. It need not exist.
    Agent(AgentId, &'a [GroupName]),
    /// A group. It need not exist.
    Group(&'a GroupName),
    /// A node. It need not exist.
    Node(&'a NodeName),
    /// A user. It need not exist.
    User(UserId),
    /// A role. It need not exist.
    Role(RoleId),
    /// A policy. It need not exist.
    Policy(PolicyId),
    /// A rule. It need not exist.
    Rule(RuleId),
    /// A file of the analysis daemon, by its name without folders. It need not exist.
    File(FileKind, &'a str),
}

/// Kinds of files of the analysis daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum FileKind {
    /// Decoders, which parse log lines.
    #[n(0)]
    Decoders,
    /// Lists, in which rules look up values.
    #[n(1)]
    Lists,
    /// Rules, which create alerts.
    #[n(2)]
    Rules,
}
levels! { enum FileKind { MANAGER_HOSTS: Decoders, Lists, Rules } }

/// Kinds of resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ResourceKind {
    Nothing,
    Agent,
    Group,
    Node,
    User,
    Role,
    Policy,
    Rule,
    File(FileKind),
}

impl From<ObjectId> for Resource<'_> {
    fn from(object: ObjectId) -> Self {
        match object {
            ObjectId::User(id) => Self::User(id),
            ObjectId::Role(id) => Self::Role(id),
            ObjectId::Policy(id) => Self::Policy(id),
            ObjectId::Rule(id) => Self::Rule(id),
        }
    }
}

impl Resource<'_> {
    /// Returns the name in policies. They compare the text, as Wazuh does: `user:id:01` matches no user.
    pub(super) fn name(&self) -> Cow<'_, str> {
        match self {
            Self::Nothing => "*".into(),
            Self::Agent(id, _) => id.to_string().into(),
            Self::Group(group) => group.as_str().into(),
            Self::Node(node) => node.as_str().into(),
            Self::User(id) => id.get().to_string().into(),
            Self::Role(id) => id.get().to_string().into(),
            Self::Policy(id) => id.get().to_string().into(),
            Self::Rule(id) => id.get().to_string().into(),
            Self::File(_, name) => (*name).into(),
        }
    }

    pub(crate) const fn kind(&self) -> ResourceKind {
        match self {
            Self::Nothing => ResourceKind::Nothing,
            Self::Agent(..) => ResourceKind::Agent,
            Self::Group(_) => ResourceKind::Group,
            Self::Node(_) => ResourceKind::Node,
            Self::User(_) => ResourceKind::User,
            Self::Role(_) => ResourceKind::Role,
            Self::Policy(_) => ResourceKind::Policy,
            Self::Rule(_) => ResourceKind::Rule,
            Self::File(kind, _) => ResourceKind::File(*kind),
        }
    }
}

/// One part of a resource in a policy. `None` stands for all resources of the kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pattern {
    /// Resource of actions without a specific resource.
    Nothing,
    /// Resources of a kind, by their name in the API.
    Named(ResourceKind, Option<Box<str>>),
    /// Members of a group, or of any group for `None`.
    Members(Option<Box<str>>),
}

impl Pattern {
    /// Parses one part, for example `agent:id:001`. Returns `None` if no operation uses the pattern.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text == "*:*:*" {
            return Some(Self::Nothing);
        }
        let (kind, value) = text.match_indices(':').nth(1).map(|(at, _)| (&text[..at], &text[at + 1..]))?;
        let value = (value != "*").then(|| value.into());
        let kind = match kind {
            "agent:id" => ResourceKind::Agent,
            "agent:group" => return Some(Self::Members(value)),
            "group:id" => ResourceKind::Group,
            "node:id" => ResourceKind::Node,
            "user:id" => ResourceKind::User,
            "role:id" => ResourceKind::Role,
            "policy:id" => ResourceKind::Policy,
            "rule:id" => ResourceKind::Rule,
            "decoder:file" => ResourceKind::File(FileKind::Decoders),
            "list:file" => ResourceKind::File(FileKind::Lists),
            "rule:file" => ResourceKind::File(FileKind::Rules),
            _ => return None,
        };
        Some(Self::Named(kind, value))
    }

    pub(crate) fn kind(&self) -> ResourceKind {
        match self {
            Self::Nothing => ResourceKind::Nothing,
            Self::Named(kind, _) => *kind,
            Self::Members(_) => ResourceKind::Agent,
        }
    }
}

/// Returns the agent with exactly this text as its id.
pub(crate) fn agent_called(name: &str) -> Option<AgentId> {
    let id: AgentId = name.parse().ok()?;
    let is_padded = if id.get() < 100 { name.len() == 3 } else { !name.starts_with('0') };
    is_padded.then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_resource_pattern_is_ignored() {
        for text in ["", "*", "*:*", "agent", "agent:id", "decoder:id:*", "AGENT:id:001", "agent:name:web"] {
            assert_eq!(Pattern::parse(text), None, "{text}");
        }
        assert_eq!(Pattern::parse("*:*:*"), Some(Pattern::Nothing));
        assert_eq!(Pattern::parse("node:id:a:b"), Some(Pattern::Named(ResourceKind::Node, Some("a:b".into()))));
    }

    #[test]
    fn agents_are_named_as_clients_write_their_ids() {
        assert_eq!(agent_called("001"), Some(AgentId::new(1)));
        assert_eq!(agent_called("1234"), Some(AgentId::new(1234)));
        for name in ["1", "0001", "01234", "0100", "x", ""] {
            assert_eq!(agent_called(name), None, "{name}");
        }
    }
}
