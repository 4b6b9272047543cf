//! State diffs: the objects that differ between two states.
//!
//! The diff does not depend on the `apply` code, so a new kind of change cannot be missing. It compares the maps, and
//! skips the parts that they share. For one entry, the map of agents lists its own changes.

mod linked_objects;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;

use crate::agent::Agent;
use crate::base::{AgentId, BeforeAfter, CommandId, GroupName, NodeId, versions};
use crate::cluster::Node;
use crate::command::Command;
use crate::control::Control;
use crate::group::Group;
use crate::log::{Applied, Entry};
use crate::security::{ObjectId, Security, SecurityObject};
use crate::state_diff::linked_objects::linked_objects;

/// One changed object. Large contents are boxed, because one entry can change a million agents.
#[derive(Clone, Debug)]
pub enum ObjectChange {
    /// A user, role, policy or rule, or its links.
    Security {
        /// Type and id of the object.
        id: ObjectId,
        /// New content. It is `None` if the object was removed.
        after: Option<Box<SecurityObject>>,
    },
    /// A node. Renewals of its lease are not included.
    Node(Box<BeforeAfter<Node>>),
    /// A group, its files or its members.
    Group {
        /// Name of the group.
        name: GroupName,
        /// New number of members. It is `None` if the group was removed.
        members: Option<usize>,
    },
    /// An agent. Keepalives without new information are not included.
    Agent(BeforeAfter<Arc<Agent>>),
    /// The session of an agent, with or without a connection: it was opened, replaced or closed, or the groups of the
    /// connected agent changed.
    Session(BeforeAfter<Arc<Agent>>),
    /// A command, or any of its deliveries.
    Command(BeforeAfter<Arc<Command>>),
    /// A delivery. If a command was removed, its deliveries are not listed.
    Delivery {
        /// Command with the new state of the delivery.
        command: Arc<Command>,
        /// The agent.
        agent: AgentId,
    },
}

/// What one entry changed.
#[derive(Clone, Debug)]
pub struct StateDiff {
    /// The same objects as from [`Control::diff_since`].
    pub objects: Vec<ObjectChange>,
    /// Number of agents that were written, including those with only a keepalive.
    pub written_agents: usize,
}

/// The maps that a diff compares, except the agents. All other maps stay unshared, so an entry changes them in place.
struct Baseline {
    security: Security,
    nodes: OrdMap<NodeId, Node>,
    groups: OrdMap<GroupName, Group>,
    commands: OrdMap<CommandId, Arc<Command>>,
}

impl Baseline {
    fn of(control: &Control) -> Self {
        Self {
            security: control.security.clone(),
            nodes: control.nodes.clone(),
            groups: control.groups.clone(),
            commands: control.commands.by_id().clone(),
        }
    }
}

impl Control {
    /// Like [`Control::apply`], and returns what the entry changed. It needs no copy of the state.
    pub fn apply_with_diff(&mut self, entry: &Entry) -> (Applied, StateDiff) {
        let before = Baseline::of(self);
        self.agents.open_journal();
        let applied = self.apply(entry);
        let agents = self.agents.close_journal();
        let written_agents = agents.len();
        (applied, StateDiff { objects: self.objects_changed_since(&before, agents), written_agents })
    }

    /// Returns the objects that differ from the state `before`. The order is: users, roles, policies, rules, nodes,
    /// groups, agents with their sessions, commands with their deliveries. Objects of one kind are in order of their
    /// names or ids. The result is the same on every node.
    pub fn diff_since(&self, before: &Self) -> Vec<ObjectChange> {
        let agents = self.agents.versions_since(&before.agents);
        let agents = agents.map(|agent| BeforeAfter { before: agent.before.cloned(), after: agent.after.cloned() });
        self.objects_changed_since(&Baseline::of(before), agents.collect())
    }

    /// `agents` contains at least those that differ, in order of their ids.
    fn objects_changed_since(&self, before: &Baseline, mut agents: Vec<BeforeAfter<Arc<Agent>>>) -> Vec<ObjectChange> {
        let mut changed = self.security.diff_since(&before.security);
        let nodes = versions(&before.nodes, &self.nodes);
        changed.extend(
            nodes
                .filter_map(|node| changed_by(node, |node| (node.revision, node.lease_until.is_some())))
                .map(|node| ObjectChange::Node(Box::new(node))),
        );
        agents.retain(|agent| match (&agent.before, &agent.after) {
            (Some(before), Some(after)) => before.revision != after.revision,
            (before, after) => before.is_some() || after.is_some(),
        });
        changed.extend(self.groups_changed_since(before, &agents));
        changed.reserve(agents.len());
        for agent in agents {
            let epoch = |version: &Option<Arc<Agent>>| version.as_ref()?.open_epoch();
            let (before, after) = (epoch(&agent.before), epoch(&agent.after));
            let has_moved = after.is_some() && groups_of(&agent.before) != groups_of(&agent.after);
            let session = (before != after || has_moved).then(|| ObjectChange::Session(agent.clone()));
            changed.push(ObjectChange::Agent(agent));
            changed.extend(session);
        }
        for command in versions(&before.commands, self.commands.by_id()) {
            let Some(command) = changed_by(command, |command| command.head.revision) else { continue };
            changed.push(ObjectChange::Command(command.clone()));
            let Some(after) = command.after else { continue };
            let agents = match command.before {
                Some(before) => after.deliveries.changed_since(&before.deliveries),
                None => after.deliveries.keys().copied().collect(),
            };
            let delivery = |agent| ObjectChange::Delivery { command: Arc::clone(&after), agent };
            changed.extend(agents.into_iter().map(delivery));
        }
        changed
    }

    fn groups_changed_since<'a>(
        &'a self,
        before: &'a Baseline,
        agents: &'a [BeforeAfter<Arc<Agent>>],
    ) -> impl Iterator<Item = ObjectChange> {
        let mut names: BTreeSet<&GroupName> =
            versions(&before.groups, &self.groups).filter_map(|group| group.last().map(|group| &group.name)).collect();
        for BeforeAfter { before, after } in agents {
            names.extend(Agent::changed_groups(before.as_deref(), after.as_deref()).into_iter().flatten());
        }
        let members = move |name: &GroupName| self.group(name).map(|_| self.agents.group_len(name));
        names.into_iter().map(move |name| ObjectChange::Group { name: name.clone(), members: members(name) })
    }
}

impl Security {
    /// Returns whether both are the same in memory. Equal copies may return `false`.
    pub fn is_same(&self, other: &Self) -> bool {
        self.head == other.head
            && self.users.ptr_eq(&other.users)
            && self.roles.ptr_eq(&other.roles)
            && self.policies.ptr_eq(&other.policies)
            && self.rules.ptr_eq(&other.rules)
    }

    fn diff_since(&self, before: &Self) -> Vec<ObjectChange> {
        if self.is_same(before) {
            return Vec::new();
        }
        // A changed record may also change what its links show, on both sides of a link.
        let mut ids = BTreeSet::new();
        for user in records(&before.users, &self.users) {
            ids.insert(ObjectId::User(user.id));
            ids.extend(user.access.roles.iter().copied().map(ObjectId::Role));
        }
        for role in records(&before.roles, &self.roles) {
            ids.insert(ObjectId::Role(role.id));
            ids.extend(role.policies.iter().copied().map(ObjectId::Policy));
            ids.extend(role.rules.iter().copied().map(ObjectId::Rule));
        }
        ids.extend(records(&before.policies, &self.policies).map(|policy| ObjectId::Policy(policy.id)));
        ids.extend(records(&before.rules, &self.rules).map(|rule| ObjectId::Rule(rule.id)));
        let [mut before, mut after] = [before, self].map(|security| linked_objects(security, &ids));
        let versions = ids.into_iter().map(|id| (id, before.remove(&id), after.remove(&id)));
        let changed = versions.filter(|(_, before, after)| before != after);
        changed.map(|(id, _, after)| ObjectChange::Security { id, after: after.map(Box::new) }).collect()
    }
}

fn groups_of(agent: &Option<Arc<Agent>>) -> &[GroupName] {
    agent.as_ref().map_or(&[], |agent| &agent.groups)
}

/// Returns the old and new versions of the values that differ.
fn records<'a, K: Ord, V: PartialEq>(before: &'a OrdMap<K, V>, after: &'a OrdMap<K, V>) -> impl Iterator<Item = &'a V> {
    versions(before, after).flat_map(|version| version.before.into_iter().chain(version.after))
}

/// Returns copies of both versions, unless `key` returns the same for both.
fn changed_by<V: Clone, T: PartialEq>(versions: BeforeAfter<&V>, key: impl Fn(&V) -> T) -> Option<BeforeAfter<V>> {
    let is_same = versions.before.map(&key) == versions.after.map(&key);
    (!is_same).then(|| BeforeAfter { before: versions.before.cloned(), after: versions.after.cloned() })
}
