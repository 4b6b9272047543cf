//! Data of the events: the changed object in the format of lists, or a note that it was removed.

use muster_api::ApiTimestamp;
use muster_control::{
    Action, Agent, AgentId, BeforeAfter, Command, Control, Delivery, Epoch, GroupName, ObjectChange, ObjectId,
    Permissions, Resource, Scope, SecurityObject,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::filter::{EventKind, Wanted};
use crate::response::envelope::Id;
use crate::routes::agents;
use crate::routes::agents::warnings::AgentWarnings;
use crate::routes::cluster::raft_status::Registered;
use crate::routes::commands::representation::{Head, Life, Sight, is_readable};
use crate::routes::groups;
use crate::routes::groups::files;
use crate::routes::security::object_json::{Shown, number};

/// Objects that a caller may read.
#[derive(Clone)]
pub(super) struct Scopes {
    sight: Sight,
    security: Scope,
}

impl Scopes {
    pub(super) fn of(rights: &Permissions) -> Self {
        Self { sight: Sight::of(rights), security: rights.scope(Action::SecurityRead) }
    }
}

/// Builds events for one client. Names and permissions come from the state after the change, or from a later one.
pub(super) struct EventBuilder<'a> {
    pub(super) control: &'a Control,
    pub(super) wanted: &'a Wanted,
    pub(super) scopes: &'a Scopes,
}

/// Event for a changed object.
pub(super) struct EventData {
    pub(super) kind: EventKind,
    /// One line of JSON.
    pub(super) data: String,
}

/// Returns the cost of building these events, as a number of agents to scan.
pub(super) fn cost(control: &Control, scopes: &Scopes, objects: &[ObjectChange]) -> usize {
    let cost = |changed: &ObjectChange| match changed {
        ObjectChange::Group { name, members: Some(_) } => files::cost(control, name).saturating_mul(2),
        ObjectChange::Command(command) if !scopes.sight.agents.has_all_agents() => {
            command.last().map_or(0, |command| command.deliveries.len())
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
    pub(super) fn tell(&self, changed: &ObjectChange) -> Result<Option<EventData>, serde_json::Error> {
        let kind = kind_of(changed);
        if !self.wanted.has_kind(kind) {
            return Ok(None);
        }
        let data = match changed {
            ObjectChange::Security { id, after } => self.security(*id, after.as_ref()),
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
        #[derive(Serialize)]
        struct Object<'a> {
            kind: &'static str,
            #[serde(flatten)]
            object: Shown<'a>,
        }
        let kind = match id {
            ObjectId::User(_) => "user",
            ObjectId::Role(_) => "role",
            ObjectId::Policy(_) => "policy",
            ObjectId::Rule(_) => "rule",
        };
        self.scopes.security.allows(id.into()).then(|| match after {
            Some(object) => line(&Object { kind, object: Shown(object) }),
            None => line(&json!({"kind": kind, "id": number(id), "removed": true})),
        })
    }

    fn node(&self, node: &BeforeAfter<muster_control::Node>) -> Option<serde_json::Result<String>> {
        #[derive(Serialize)]
        struct Object<'a> {
            node_id: u64,
            #[serde(flatten)]
            node: Registered<'a>,
        }
        let known = node.last().filter(|node| self.scopes.sight.nodes.allows(Resource::Node(&node.name)))?;
        let node_id = known.id.get();
        Some(match &node.after {
            Some(node) => line(&Object { node_id, node: Registered::from(node) }),
            None => line(&json!({"node_id": node_id, "removed": true})),
        })
    }

    fn group(&self, name: &GroupName, members: Option<usize>) -> Option<serde_json::Result<String>> {
        let is_told = self.wanted.has_group(name) && self.scopes.sight.groups.allows(Resource::Group(name));
        is_told.then(|| match members {
            Some(members) => line(&groups::object(self.control, name, members)),
            None => line(&json!({"name": name.as_str(), "removed": true})),
        })
    }

    fn agent(&self, agent: &BeforeAfter<impl AsRef<Agent>>) -> Option<serde_json::Result<String>> {
        #[derive(Serialize)]
        struct Object<'a, T> {
            #[serde(flatten)]
            agent: T,
            #[serde(flatten)]
            warnings: AgentWarnings<'a>,
        }
        Some(match self.seen(agent)? {
            Seen::Agent(agent) => {
                line(&Object { agent: agents::list::one(self.control, agent), warnings: AgentWarnings::of(agent) })
            }
            Seen::Gone(agent) => line(&json!({"id": Id(agent.id), "removed": true})),
        })
    }

    fn session(&self, agent: &BeforeAfter<impl AsRef<Agent>>) -> Option<serde_json::Result<String>> {
        let (id, session) = match self.seen(agent)? {
            Seen::Agent(after) => (after.id, after.open_epoch().map(|epoch| (epoch, after))),
            Seen::Gone(before) => (before.id, None),
        };
        // The change may concern the agent's groups only. They determine whether the client sees the agent.
        let before = agent.before.as_ref().map(AsRef::as_ref).filter(|agent| self.sees(agent));
        if before.and_then(Agent::open_epoch) == session.map(|(epoch, _)| epoch) {
            return None;
        }
        Some(match session {
            Some((epoch, agent)) => line(&self.open(epoch, agent)),
            None => line(&json!({"agent": Id(id), "removed": true})),
        })
    }

    /// Returns the open session of an agent. Without a connection, it has no node and no address.
    fn open(&self, epoch: Epoch, agent: &Agent) -> Value {
        let session = agent.session.as_deref();
        let polling_since = agent.polling.as_ref().and_then(|polling| polling.open_since);
        json!({
            "agent": Id(agent.id),
            "epoch": epoch.get(),
            "node": session.and_then(|session| self.control.node(session.node)).map(|node| node.name.as_str()),
            "opened_at": session.map(|session| session.opened_at).or(polling_since).map(ApiTimestamp::millis),
            "peer": session.map(|session| session.peer.as_str()),
        })
    }

    fn command(&self, command: &BeforeAfter<impl AsRef<Command>>) -> Option<serde_json::Result<String>> {
        let known = command.last()?.as_ref();
        let head = Head::of(known, self.control, &self.scopes.sight)?;
        Some(match &command.after {
            Some(_) => line(&head),
            None => line(&json!({"id": known.head.id.get(), "removed": true})),
        })
    }

    fn delivery(&self, command: &Command, agent: AgentId, delivery: &Delivery) -> Option<serde_json::Result<String>> {
        #[derive(Serialize)]
        struct Object<'a> {
            command: u64,
            #[serde(flatten)]
            delivery: Life<'a>,
        }
        let groups = self.control.agents().get(agent).map_or(&[][..], |agent| &agent.groups[..]);
        let is_told =
            self.wanted.has_id_in(agent, groups) && is_readable(self.control, &self.scopes.sight.agents, agent);
        is_told.then(|| line(&Object { command: command.head.id.get(), delivery: Life(agent, delivery) }))
    }

    /// Returns the agent as the client sees it. A change of groups can add the agent to the visible ones, or remove it.
    fn seen<'a>(&self, agent: &'a BeforeAfter<impl AsRef<Agent>>) -> Option<Seen<'a>> {
        let version = |version: &'a Option<_>| version.as_ref().map(AsRef::as_ref).filter(|agent| self.sees(agent));
        version(&agent.after).map(Seen::Agent).or_else(|| version(&agent.before).map(Seen::Gone))
    }

    fn sees(&self, agent: &Agent) -> bool {
        self.wanted.has_agent(agent) && self.scopes.sight.agents.allows(agent.as_resource())
    }
}

enum Seen<'a> {
    Agent(&'a Agent),
    Gone(&'a Agent),
}

const fn kind_of(changed: &ObjectChange) -> EventKind {
    match changed {
        ObjectChange::Security { .. } => EventKind::Security,
        ObjectChange::Node(_) => EventKind::Node,
        ObjectChange::Group { .. } => EventKind::Group,
        ObjectChange::Agent(_) => EventKind::Agent,
        ObjectChange::Session(_) => EventKind::Session,
        ObjectChange::Command(_) => EventKind::Command,
        ObjectChange::Delivery { .. } => EventKind::Delivery,
    }
}

fn line(object: &impl Serialize) -> serde_json::Result<String> {
    serde_json::to_string(object)
}
