//! Data of the events: the changed object in the format of lists, or a note that it was removed.

use muster_api::ApiTimestamp;
use muster_api::watch::{
    AgentEvent, AgentRemoved, CommandRemoved, DeliveryEvent, EventKind, GroupRemoved, NodeEvent, NodeRemoved,
    SecurityEvent, SecurityRemoved, SessionEvent, SessionRemoved,
};
use muster_control::{
    Action, Agent, AgentId, BeforeAfter, Command, Control, Delivery, Epoch, GroupName, ObjectChange, ObjectId,
    Permissions, Resource, Scope, SecurityObject,
};
use serde::Serialize;

use super::filter::EventFilter;
use crate::routes::agents;
use crate::routes::agents::history::warnings;
use crate::routes::cluster::raft_status::registered_node;
use crate::routes::commands::representation::{ReadableCommand, delivery_state, is_readable};
use crate::routes::commands::wait::{is_idle, scan_cost};
use crate::routes::groups;
use crate::routes::groups::files;
use crate::routes::import::security_change::kind_and_id;
use crate::routes::read_scopes::ReadScopes;
use crate::routes::security::object_json::ObjectType;

/// Objects that a caller may read.
#[derive(Clone)]
pub(super) struct Scopes {
    read: ReadScopes,
    security: Scope,
}

impl Scopes {
    pub(super) fn of(permissions: &Permissions) -> Self {
        Self { read: ReadScopes::of(permissions), security: permissions.scope(Action::SecurityRead) }
    }
}

/// Builds events for one client. Names and permissions come from the state after the change, or from a later one.
pub(super) struct EventBuilder<'a> {
    pub(super) control: &'a Control,
    pub(super) filter: &'a EventFilter,
    pub(super) scopes: &'a Scopes,
}

/// Event for a changed object.
pub(super) struct EventData {
    pub(super) kind: &'static EventKind,
    /// One line of JSON.
    pub(super) data: String,
}

/// Returns the cost of building these events, as a number of agents to scan.
pub(super) fn cost(control: &Control, scopes: &Scopes, objects: &[ObjectChange]) -> usize {
    let cost = |changed: &ObjectChange| match changed {
        ObjectChange::Group { name, members: Some(_) } => files::cost(control, name).saturating_mul(2),
        ObjectChange::Command(command) => {
            let scanned = command.last().filter(|command| !scopes.read.agents.has_all_agents() || is_idle(command));
            scanned.map_or(1, |command| scan_cost(command))
        }
        _ => 1,
    };
    objects.iter().map(cost).fold(0, usize::saturating_add)
}

impl EventBuilder<'_> {
    /// Returns the event for a change. `None` if the client may not read the object or did not select it.
    ///
    /// # Errors
    /// If the object cannot be serialized.
    pub(super) fn build(&self, changed: &ObjectChange) -> Result<Option<EventData>, serde_json::Error> {
        let kind = kind_of(changed);
        if !self.filter.has_kind(kind) {
            return Ok(None);
        }
        let data = match changed {
            ObjectChange::Security { id, after } => self.security(*id, after.as_deref()),
            ObjectChange::Node(node) => self.node(node),
            ObjectChange::Group { name, members } => self.group(name, *members),
            ObjectChange::Agent(agent) => self.agent(agent),
            ObjectChange::Session(agent) => self.session(agent),
            ObjectChange::Command(command) => self.command(command),
            ObjectChange::Delivery { command, agent } => {
                command.deliveries.get(agent).and_then(|delivery| self.delivery(command, *agent, delivery))
            }
        };
        Ok(data.transpose()?.map(|data| EventData { kind, data }))
    }

    fn security(&self, id: ObjectId, after: Option<&SecurityObject>) -> Option<serde_json::Result<String>> {
        let (kind, number) = kind_and_id(id);
        self.scopes.security.allows(id.into()).then(|| match after {
            Some(object) => line(&security_event(object)),
            None => line(&SecurityRemoved { id: number, kind, removed: true }),
        })
    }

    fn node(&self, node: &BeforeAfter<muster_control::Node>) -> Option<serde_json::Result<String>> {
        let known = node.last().filter(|node| self.scopes.read.nodes.allows(Resource::Node(&node.name)))?;
        let node_id = known.id.get();
        Some(match &node.after {
            Some(node) => line(&NodeEvent { node_id, node: registered_node(self.control, node) }),
            None => line(&NodeRemoved { node_id, removed: true }),
        })
    }

    fn group(&self, name: &GroupName, members: Option<usize>) -> Option<serde_json::Result<String>> {
        let is_selected = self.filter.has_group(name) && self.scopes.read.groups.allows(Resource::Group(name));
        is_selected.then(|| match members {
            Some(members) => line(&groups::object(self.control, name, members)),
            None => line(&GroupRemoved { name: name.to_string(), removed: true }),
        })
    }

    fn agent(&self, agent: &BeforeAfter<impl AsRef<Agent>>) -> Option<serde_json::Result<String>> {
        Some(match self.visible_version(agent)? {
            VisibleAgent::Current(agent) => line(&AgentEvent {
                agent: agents::list::one(self.control, agent),
                warnings: warnings(agent, self.control),
            }),
            VisibleAgent::Removed(agent) => line(&AgentRemoved { id: agent.id.to_string(), removed: true }),
        })
    }

    fn session(&self, agent: &BeforeAfter<impl AsRef<Agent>>) -> Option<serde_json::Result<String>> {
        let (id, session) = match self.visible_version(agent)? {
            VisibleAgent::Current(after) => (after.id, after.open_epoch().map(|epoch| (epoch, after))),
            VisibleAgent::Removed(before) => (before.id, None),
        };
        // The change may concern the agent's groups only. They determine whether the client sees the agent.
        let before = agent.before.as_ref().map(AsRef::as_ref).filter(|agent| self.is_visible(agent));
        if before.and_then(Agent::open_epoch) == session.map(|(epoch, _)| epoch) {
            return None;
        }
        Some(match session {
            Some((epoch, agent)) => line(&self.open(epoch, agent)),
            None => line(&SessionRemoved { agent: id.to_string(), removed: true }),
        })
    }

    /// Returns the open session of an agent. Without a connection, it has no node and no address.
    fn open(&self, epoch: Epoch, agent: &Agent) -> SessionEvent {
        let session = agent.session.as_deref();
        let polling_since = agent.polling.as_ref().and_then(|polling| polling.open_since);
        SessionEvent {
            agent: agent.id.to_string(),
            epoch: epoch.get(),
            node: session.and_then(|session| self.control.node(session.node)).map(|node| node.name.to_string()),
            opened_at: session.map(|session| session.opened_at).or(polling_since).map(ApiTimestamp::millis),
            peer: session.map(|session| session.peer.to_string()),
        }
    }

    fn command(&self, command: &BeforeAfter<impl AsRef<Command>>) -> Option<serde_json::Result<String>> {
        let known = command.last()?.as_ref();
        let head = ReadableCommand::of(known, self.control, &self.scopes.read)?;
        Some(match &command.after {
            Some(_) => line(&head.to_api()),
            None => line(&CommandRemoved { id: known.head.id.get(), removed: true }),
        })
    }

    fn delivery(&self, command: &Command, agent: AgentId, delivery: &Delivery) -> Option<serde_json::Result<String>> {
        let groups = self.control.agents().get(agent).map_or(&[][..], |agent| &agent.groups[..]);
        let is_selected =
            self.filter.has_id_in(agent, groups) && is_readable(self.control, &self.scopes.read.agents, agent);
        is_selected
            .then(|| line(&DeliveryEvent { command: command.head.id.get(), delivery: delivery_state(agent, delivery) }))
    }

    /// Returns the agent as the client sees it. A change of groups can add the agent to the visible ones, or remove it.
    fn visible_version<'a>(&self, agent: &'a BeforeAfter<impl AsRef<Agent>>) -> Option<VisibleAgent<'a>> {
        let version =
            |version: &'a Option<_>| version.as_ref().map(AsRef::as_ref).filter(|agent| self.is_visible(agent));
        version(&agent.after).map(VisibleAgent::Current).or_else(|| version(&agent.before).map(VisibleAgent::Removed))
    }

    fn is_visible(&self, agent: &Agent) -> bool {
        self.filter.has_agent(agent) && self.scopes.read.agents.allows(agent.as_resource())
    }
}

enum VisibleAgent<'a> {
    Current(&'a Agent),
    Removed(&'a Agent),
}

fn security_event(object: &SecurityObject) -> Option<SecurityEvent> {
    match object {
        SecurityObject::User { .. } => ObjectType::from_object(object).map(|user| SecurityEvent::User { user }),
        SecurityObject::Role { .. } => ObjectType::from_object(object).map(|role| SecurityEvent::Role { role }),
        SecurityObject::Policy { .. } => ObjectType::from_object(object).map(|policy| SecurityEvent::Policy { policy }),
        SecurityObject::Rule { .. } => ObjectType::from_object(object).map(|rule| SecurityEvent::Rule { rule }),
    }
}

const fn kind_of(changed: &ObjectChange) -> &'static EventKind {
    match changed {
        ObjectChange::Security { .. } => &EventKind::Security,
        ObjectChange::Node(_) => &EventKind::Node,
        ObjectChange::Group { .. } => &EventKind::Group,
        ObjectChange::Agent(_) => &EventKind::Agent,
        ObjectChange::Session(_) => &EventKind::Session,
        ObjectChange::Command(_) => &EventKind::Command,
        ObjectChange::Delivery { .. } => &EventKind::Delivery,
    }
}

fn line(object: &impl Serialize) -> serde_json::Result<String> {
    serde_json::to_string(object)
}
