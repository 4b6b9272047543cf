//! Finds the names of the objects of a change.

use crate::audit::{AuditObject, AuditSubject, SubjectKind};
use crate::base::{AgentId, AgentName, NodeId, NodeName, UserId, UserName};
use crate::control::Control;
use crate::security::ObjectId;

/// The states before and after a change. A removed object is only in the first, a new one only in the second.
#[derive(Clone, Copy)]
pub(in crate::audit) struct Names<'a>(&'a [&'a Control]);

impl<'a> Names<'a> {
    /// No names: objects appear with their ids.
    pub(in crate::audit) const NONE: Self = Self(&[]);

    pub(super) const fn new(states: &'a [&'a Control]) -> Self {
        Self(states)
    }

    /// Returns the name of a user, role, policy or rule, or its id if it has none.
    pub(super) fn word(self, id: ObjectId) -> String {
        let object = self.object(id);
        object.name.or(object.id).map(|word| word.to_string()).unwrap_or_default()
    }

    pub(super) fn object(self, id: ObjectId) -> AuditSubject {
        let name = self.0.iter().map(|state| state.security()).find_map(|security| match id {
            ObjectId::User(id) => security.user_with_id(id).map(|user| user.name.as_str()),
            ObjectId::Role(id) => security.role(id).map(|role| role.name.as_str()),
            ObjectId::Policy(id) => security.policy(id).map(|policy| policy.name.as_str()),
            ObjectId::Rule(id) => security.rule(id).map(|rule| rule.name.as_str()),
        });
        match id {
            ObjectId::User(id) => AuditSubject::with_id(SubjectKind::User, id, name),
            ObjectId::Role(id) => AuditSubject::with_id(SubjectKind::Role, id, name),
            ObjectId::Policy(id) => AuditSubject::with_id(SubjectKind::Policy, id, name),
            ObjectId::Rule(id) => AuditSubject::with_id(SubjectKind::Rule, id, name),
        }
    }

    pub(super) fn agent(self, id: AgentId) -> AuditSubject {
        let agent = self.0.iter().find_map(|state| state.agents().get(id));
        AuditSubject::with_id(SubjectKind::Agent, id, agent.map(|agent| agent.name.as_str()))
    }

    pub(super) fn node(self, id: NodeId) -> AuditSubject {
        let node = self.0.iter().find_map(|state| state.node(id));
        AuditSubject::with_id(SubjectKind::Node, id, node.map(|node| node.name.as_str()))
    }
}

impl AuditObject {
    /// Adds the id and the name that the object has in this state. An object that was removed keeps the one of its text.
    #[must_use]
    pub fn resolved_in(self, control: &Control) -> Self {
        let Self { kind, id, name, .. } = &self;
        let known = match kind {
            SubjectKind::Agent => {
                let with_id = id.as_ref().and_then(|id| control.agents().get(id.parse::<AgentId>().ok()?));
                let named = || name.as_ref().and_then(|name| control.agents().named(&name.parse::<AgentName>().ok()?));
                with_id.or_else(named).map(|agent| (agent.id.to_string(), agent.name.to_string()))
            }
            SubjectKind::User => {
                let named = name.as_ref().and_then(|name| control.user(&name.parse::<UserName>().ok()?));
                let number = || id.as_ref().and_then(|id| id.parse::<u64>().ok()).map(UserId::new);
                let user = named.or_else(|| control.security().user_with_id(number()?));
                user.map(|user| (user.id.to_string(), user.name.to_string()))
            }
            SubjectKind::Node => {
                let node = name.as_ref().and_then(|name| control.node_named(&name.parse::<NodeName>().ok()?));
                node.map(|node| (node.id.to_string(), node.name.to_string()))
            }
            SubjectKind::Role => {
                let role = control.security().roles().find(|role| Some(role.name.as_str()) == name.as_deref());
                role.map(|role| (role.id.to_string(), role.name.to_string()))
            }
            SubjectKind::Group
            | SubjectKind::Command
            | SubjectKind::Policy
            | SubjectKind::Rule
            | SubjectKind::File
            | SubjectKind::ApiKey
            | SubjectKind::Token => None,
        };
        match known {
            Some((id, name)) => Self { id: Some(id), name: Some(name), ..self },
            None => self,
        }
    }
}
