//! `GET /v1/watch`: changes of the state as server-sent events. The streams of a node write the same data.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::agents::AgentWarnings;
use crate::cluster::RegisteredNode;
use crate::commands::{Command, Delivery};
use crate::query::{AGENT_ID, GROUP_NAME};
use crate::security::ObjectKind;
use crate::wazuh::agents::Agent;
use crate::wazuh::groups::Group;
use crate::wazuh::security::{Policy, Role, Rule, User};
use crate::{ApiTimestamp, Raw};

operations! {
    /// Streams changes of the state as server-sent events. The schema `WatchEvent` describes them.
    Watch: GET "/v1/watch" query WatchQuery -> Raw { media_types: &["text/event-stream"] };
}

/// Parameters of [`Watch`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct WatchQuery {
    /// First log index to return. Default: the next change.
    pub from: Option<u64>,
    /// Return only changes of these kinds of objects.
    #[serde(default)]
    pub kinds: Vec<EventKind>,
    /// Return only these groups, and only the agents, sessions and deliveries of their members.
    #[serde(default)]
    #[schemars(inner(pattern(GROUP_NAME)))]
    pub groups: Vec<String>,
    /// Return only the agents with these ids, and only their sessions and deliveries.
    #[serde(default)]
    #[schemars(inner(pattern(AGENT_ID)))]
    pub agents: Vec<String>,
}

keywords! {
    /// Kind of a changed object, and the name of its event.
    EventKind {
        /// An agent.
        Agent = "agent",
        /// The connection of an agent.
        Session = "session",
        /// A command to one agent.
        Delivery = "delivery",
        /// A command.
        Command = "command",
        /// A group.
        Group = "group",
        /// A node.
        Node = "node",
        /// A user, role, policy or rule.
        Security = "security",
    }
}

/// An event of `/v1/watch`: the values of its lines `event` and `data`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "event", content = "data", rename_all = "snake_case")]
pub enum WatchEvent {
    /// The stream starts with the changes of this log index.
    Start(WatchRevision),
    /// Events up to this log index are missing. The client has to read the state again.
    Gap(WatchRevision),
    /// The node ends the stream.
    End(WatchEnd),
    /// An agent changed.
    Agent(Box<Update<AgentEvent, AgentRemoved>>),
    /// A session started or ended.
    Session(Update<SessionEvent, SessionRemoved>),
    /// A delivery changed.
    Delivery(DeliveryEvent),
    /// A command changed.
    Command(Box<Update<Command, CommandRemoved>>),
    /// A group changed.
    Group(Update<Group, GroupRemoved>),
    /// A node changed.
    Node(Update<NodeEvent, NodeRemoved>),
    /// A user, role, policy or rule changed.
    Security(Update<SecurityEvent, SecurityRemoved>),
}

/// An object after a change, or its removal. An object that the client may no longer read counts as removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum Update<T, R> {
    /// The object was removed.
    Removed(R),
    /// The object was created or changed.
    Changed(T),
}

/// Position in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WatchRevision {
    /// Log index.
    pub revision: u64,
}

/// End of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WatchEnd {
    /// Why the node ends the stream.
    pub reason: EndReason,
}

keywords! {
    /// Reason for the end of a stream.
    EndReason {
        /// The token has expired.
        TokenExpired = "token_expired",
        /// The token was revoked.
        TokenRevoked = "token_revoked",
        /// The node stops.
        NodeStops = "node_stops",
        /// The node cannot build the events.
        Unavailable = "unavailable",
    }
}

/// An agent as in `GET /agents`, with its problems.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AgentEvent")]
pub struct AgentEvent<A = Agent> {
    /// The agent. A node writes it with the serializer of its lists.
    #[serde(flatten)]
    pub agent: A,
    /// Problems of the agent.
    #[serde(flatten)]
    pub warnings: AgentWarnings,
}

/// A removed agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentRemoved {
    /// Id of the agent.
    pub id: String,
    /// Always `true`.
    pub removed: bool,
}

/// The open session of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SessionEvent {
    /// Id of the agent.
    pub agent: String,
    /// Epoch of the session.
    pub epoch: u64,
    /// Name of the node that owns the session. `null` for an agent without a connection.
    pub node: Option<String>,
    /// Start of the session.
    pub opened_at: Option<ApiTimestamp>,
    /// Address and port of the agent. `null` for an agent without a connection.
    pub peer: Option<String>,
}

/// A session that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SessionRemoved {
    /// Id of the agent.
    pub agent: String,
    /// Always `true`.
    pub removed: bool,
}

/// A delivery, with the id of its command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryEvent {
    /// Id of the command.
    pub command: u64,
    /// State of the delivery.
    #[serde(flatten)]
    pub delivery: Delivery,
}

/// A removed command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandRemoved {
    /// Id of the command.
    pub id: u64,
    /// Always `true`.
    pub removed: bool,
}

/// A removed group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupRemoved {
    /// Name of the group.
    pub name: String,
    /// Always `true`.
    pub removed: bool,
}

/// A registered node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeEvent {
    /// Id of the node.
    pub node_id: u64,
    /// Data from the state.
    #[serde(flatten)]
    pub node: RegisteredNode,
}

/// A removed node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeRemoved {
    /// Id of the node.
    pub node_id: u64,
    /// Always `true`.
    pub removed: bool,
}

/// A user, role, policy or rule as in its list, with its kind.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum SecurityEvent {
    /// A user.
    User {
        /// The user.
        #[serde(flatten)]
        user: User,
    },
    /// A role.
    Role {
        /// The role.
        #[serde(flatten)]
        role: Role,
    },
    /// A policy.
    Policy {
        /// The policy.
        #[serde(flatten)]
        policy: Policy,
    },
    /// A rule.
    Rule {
        /// The rule.
        #[serde(flatten)]
        rule: Rule,
    },
}

/// A removed user, role, policy or rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecurityRemoved {
    /// Id of the object.
    pub id: u64,
    /// Kind of the object.
    pub kind: ObjectKind,
    /// Always `true`.
    pub removed: bool,
}
