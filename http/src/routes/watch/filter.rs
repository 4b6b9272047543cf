//! Selection of events by kind, agent and group.

use muster_control::{Agent, AgentId, GroupName};

use crate::request::format;
use crate::request::params::{AgentList, group_name};
use crate::request::query::Query;
use crate::response::problem::Problem;

/// Kinds of objects. They are also the names of the events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EventKind {
    Agent,
    Session,
    Delivery,
    Command,
    Group,
    Node,
    Security,
}

impl EventKind {
    const ALL: [Self; 7] =
        [Self::Agent, Self::Session, Self::Delivery, Self::Command, Self::Group, Self::Node, Self::Security];

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Session => "session",
            Self::Delivery => "delivery",
            Self::Command => "command",
            Self::Group => "group",
            Self::Node => "node",
            Self::Security => "security",
        }
    }
}

/// Filter of a client. Each condition applies only to objects that have the property: agents, sessions and deliveries
/// have an agent and groups, and groups have their name. All other objects pass.
#[derive(Clone, Debug)]
pub(super) struct EventFilter {
    kinds: Vec<EventKind>,
    agents: Option<Vec<AgentId>>,
    groups: Option<Vec<GroupName>>,
}

impl EventFilter {
    /// Returns the filter that selects everything.
    pub(super) fn all() -> Self {
        Self { kinds: EventKind::ALL.to_vec(), agents: None, groups: None }
    }

    /// Parses the conditions.
    ///
    /// # Errors
    /// If a condition is invalid.
    pub(super) fn take(query: &mut Query) -> Result<Self, Problem> {
        let kinds = query.words("kinds", &EventKind::ALL.map(|kind| (kind.as_str(), kind)))?;
        let groups = query.list("groups", format::GROUP_NAME)?;
        let groups = groups.map(|names| names.iter().map(|name| group_name(name)).collect::<Result<_, _>>());
        Ok(Self {
            kinds: kinds.unwrap_or_else(|| EventKind::ALL.to_vec()),
            agents: AgentList::take(query, "agents")?.map(|list| list.ids),
            groups: groups.transpose()?,
        })
    }

    pub(super) fn has_kind(&self, kind: EventKind) -> bool {
        self.kinds.contains(&kind)
    }

    pub(super) fn has_agent(&self, agent: &Agent) -> bool {
        self.has_id(agent.id) && self.has_any(&agent.groups)
    }

    /// Checks the conditions for an agent id with these groups. The agent may have been removed.
    pub(super) fn has_id_in(&self, agent: AgentId, groups: &[GroupName]) -> bool {
        self.has_id(agent) && self.has_any(groups)
    }

    pub(super) fn has_group(&self, name: &GroupName) -> bool {
        self.has_any(std::slice::from_ref(name))
    }

    fn has_id(&self, agent: AgentId) -> bool {
        self.agents.as_ref().is_none_or(|agents| agents.binary_search(&agent).is_ok())
    }

    fn has_any(&self, groups: &[GroupName]) -> bool {
        self.groups.as_ref().is_none_or(|selected| groups.iter().any(|group| selected.contains(group)))
    }
}
