//! A copy of the state that uses only the state diffs of the entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_control::{
    Agent, AgentId, Command, CommandHead, CommandId, Control, Delivery, Epoch, GroupName, LogIndex, Node, NodeId,
    ObjectChange, ObjectId, Polling, SecurityObject, Shared, Stage,
};

/// Data that clients can copy.
#[derive(Debug, PartialEq)]
pub(crate) struct Copy {
    security: BTreeMap<ObjectId, SecurityObject>,
    nodes: BTreeMap<NodeId, Node>,
    groups: BTreeMap<GroupName, usize>,
    agents: BTreeMap<AgentId, Agent>,
    /// Sessions without a connection have no node.
    sessions: BTreeMap<AgentId, (Epoch, Option<NodeId>)>,
    commands: BTreeMap<CommandId, (CommandHead, Vec<u32>)>,
    deliveries: BTreeMap<(CommandId, AgentId), Delivery>,
}

impl Copy {
    /// Returns the data of a state.
    pub(crate) fn of(control: &Control) -> Self {
        Self { security: objects(control), ..Self::without_security(control) }
    }

    fn without_security(control: &Control) -> Self {
        let deliveries = control.commands().flat_map(|command| {
            command.deliveries.iter().map(|(agent, delivery)| ((command.head.id, *agent), delivery.clone()))
        });
        let members = |name| control.agents().group_len(name);
        Self {
            security: BTreeMap::new(),
            nodes: control.nodes().map(|node| (node.id, without_renewal(node))).collect(),
            groups: control.groups().map(|group| (group.name.clone(), members(&group.name))).collect(),
            agents: control.agents().iter().map(|agent| (agent.id, without_keepalive(agent))).collect(),
            sessions: control.agents().iter().filter_map(session).collect(),
            commands: control.commands().map(counted).collect(),
            deliveries: deliveries.collect(),
        }
    }

    /// Checks the diff of an entry against a comparison of the states. Then applies it, and compares the copy with the
    /// state.
    pub(crate) fn follow(&mut self, changed: &[ObjectChange], before: &Control, control: &Control) {
        let expected = control.diff_since(before);
        let is_equal = changed.len() == expected.len() && changed.iter().zip(&expected).all(is_same_change);
        assert!(is_equal, "the diff at {:?} is {changed:?}, and not {expected:?}", control.index());
        changed.iter().for_each(|changed| self.take(changed));
        // Shared memory means equal content. Listing these objects each time would take most of the time of the test.
        let is_same = control.security().is_same(before.security());
        let security = if is_same { self.security.clone() } else { objects(control) };
        let whole = Self { security, ..Self::without_security(control) };
        let index = control.index();
        assert!(*self == whole, "the copy differs at {index:?} after {changed:?}");
    }

    fn take(&mut self, changed: &ObjectChange) {
        match changed {
            ObjectChange::Security { id, after } => set(&mut self.security, *id, after.as_deref().cloned()),
            ObjectChange::Node(node) => {
                let id = node.last().expect("a diff has an old or a new value").id;
                set(&mut self.nodes, id, node.after.as_ref().map(without_renewal));
            }
            ObjectChange::Group { name, members } => set(&mut self.groups, name.clone(), *members),
            ObjectChange::Agent(agent) => {
                let id = agent.last().expect("a diff has an old or a new value").id;
                set(&mut self.agents, id, agent.after.as_ref().map(without_keepalive));
            }
            ObjectChange::Session(agent) => {
                let id = agent.last().expect("a diff has an old or a new value").id;
                set(&mut self.sessions, id, agent.after.as_ref().and_then(session).map(|(_, session)| session));
            }
            ObjectChange::Command(command) => {
                let id = command.last().expect("a diff has an old or a new value").head.id;
                set(&mut self.commands, id, command.after.as_ref().map(counted).map(|(_, counted)| counted));
                if command.after.is_none() {
                    self.deliveries.retain(|(of, _), _| *of != id);
                }
            }
            ObjectChange::Delivery { command, agent } => {
                let delivery = command.deliveries.get(agent).cloned();
                set(&mut self.deliveries, (command.head.id, *agent), delivery);
            }
        }
    }
}

fn is_same_change(changes: (&ObjectChange, &ObjectChange)) -> bool {
    use ObjectChange::{Agent, Command, Delivery, Session};
    match changes {
        (Agent(one), Agent(other)) | (Session(one), Session(other)) => {
            one.before == other.before && one.after == other.after
        }
        (Command(one), Command(other)) => one.before == other.before && one.after == other.after,
        (Delivery { command, agent }, Delivery { command: other, agent: other_agent }) => {
            Arc::ptr_eq(command, other) && agent == other_agent
        }
        (one, other) => format!("{one:?}") == format!("{other:?}"),
    }
}

fn objects(control: &Control) -> BTreeMap<ObjectId, SecurityObject> {
    let security = control.security();
    let users = security.users().map(|user| security.user_object(user));
    let roles = security.roles().map(|role| security.role_object(role));
    let policies = security.policies().map(|policy| security.policy_object(policy));
    let rules = security.rules().map(|rule| security.rule_object(rule));
    users.chain(roles).chain(policies).chain(rules).map(|object| (object.id(), object)).collect()
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => _ = map.insert(key, value),
        None => _ = map.remove(&key),
    }
}

/// Removes the end of the lease. Diffs contain only whether there is a lease.
fn without_renewal(node: &Node) -> Node {
    Node { lease_until: node.lease_until.map(|_| Default::default()), ..node.clone() }
}

/// Removes the values that keepalives change, and those that only confirm commands.
fn without_keepalive(agent: &Arc<Agent>) -> Agent {
    let polling =
        agent.polling.as_deref().map(|polling| Polling { open_since: polling.open_since, ..Polling::default() });
    Agent {
        last_keepalive: None,
        session: None,
        startup_at: LogIndex::default(),
        polling: polling.map(Shared::new),
        ..Agent::clone(agent)
    }
}

fn session(agent: &Arc<Agent>) -> Option<(AgentId, (Epoch, Option<NodeId>))> {
    agent.open_epoch().map(|epoch| (agent.id, (epoch, agent.session_node())))
}

fn counted(command: &Arc<Command>) -> (CommandId, (CommandHead, Vec<u32>)) {
    let counts = Stage::ALL.into_iter().map(|stage| command.count(stage)).collect();
    (command.head.id, (command.head.clone(), counts))
}
