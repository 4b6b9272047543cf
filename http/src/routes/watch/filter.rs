//! Selection of events by kind, agent and group.

use muster_api::watch::{EventKind, WatchQuery};
use muster_control::{Agent, AgentId, GroupName};

use crate::request::declared::each;
use crate::request::params::AgentList;
use crate::response::problem::Problem;

/// Filter of a client. Each condition applies only to objects that have the property: agents, sessions and deliveries
/// have an agent and groups, and groups have their name. All other objects pass. The default selects everything.
#[derive(Clone, Debug, Default)]
pub(super) struct EventFilter {
    kinds: Vec<EventKind>,
    agents: Option<Vec<AgentId>>,
    groups: Vec<GroupName>,
}

impl EventFilter {
    /// Parses the conditions. Agents are ids: after a reconnection, a name could mean another agent.
    ///
    /// # Errors
    /// If a condition is invalid.
    pub(super) fn new(query: WatchQuery) -> Result<Self, Problem> {
        let agents = AgentList::parse("agents", &query.agents)?.map(|list| list.ids);
        Ok(Self { kinds: query.kinds, agents, groups: each("groups", &query.groups)? })
    }

    pub(super) fn has_kind(&self, kind: &EventKind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(kind)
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
        self.groups.is_empty() || groups.iter().any(|group| self.groups.contains(group))
    }
}
