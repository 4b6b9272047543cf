//! Changes that register or remove agents.

use minicbor::{Decode, Encode};

use crate::agent::Status;
use crate::base::{
    AgentId, AgentName, AgentSet, ClientKey, GroupName, LogIndex, Millis, RegisteredAddress, ShortText, levels,
};

/// See [`Change::EnrollAgent`](crate::Change::EnrollAgent).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollAgent {
    /// Name of the agent.
    #[n(0)]
    pub name: AgentName,
    /// Secret key that the proposer generated.
    #[n(1)]
    pub key: ClientKey,
    /// Addresses from which the agent may connect.
    #[n(2)]
    pub address: RegisteredAddress,
    /// Groups in order of priority. All of them must exist.
    #[n(3)]
    pub groups: Vec<GroupName>,
    /// Address that requested the enrollment. It is `None` if an operator registers the agent.
    #[n(4)]
    pub registered_from: Option<ShortText>,
    /// Conditions under which the new agent replaces one with the same name or address.
    #[n(5)]
    pub force: Force,
    /// Hash of the key that the agent already has, if it sent one: SHA-1 of id, name and key in lower-case hex.
    #[n(6)]
    pub key_hash: Option<ShortText>,
    /// Log index that the node had applied when it received the request. An agent that changed since then is not
    /// replaced, however late this change is committed. `None` allows the replacement after any change.
    #[n(7)]
    pub requested_at: Option<LogIndex>,
    /// Requested id, which no agent may have had. `None` selects the next one.
    #[n(8)]
    pub id: Option<AgentId>,
    /// Whether an agent that proves its key continues its registration. `None` means no.
    #[n(9)]
    pub keeps_registration: Option<bool>,
    /// Whether the machine enrolls without a password, a certificate or a token. It then joins no group with secrets.
    /// `None` means no.
    #[n(10)]
    pub is_anonymous: Option<bool>,
}
levels! { struct EnrollAgent {
    FIRST: name, key, address, groups, registered_from, force, key_hash, requested_at, id;
    FLEET_MAINTENANCE: keeps_registration;
    V0_8: is_anonymous
} }

impl EnrollAgent {
    /// Returns a registration by an operator. The agent may connect from any address, and replaces no other agent.
    pub fn new(name: AgentName, key: ClientKey) -> Self {
        Self {
            name,
            key,
            address: RegisteredAddress::any(),
            groups: Vec::new(),
            registered_from: None,
            force: Force::never(),
            key_hash: None,
            requested_at: None,
            id: None,
            keeps_registration: None,
            is_anonymous: None,
        }
    }
}

/// See [`Change::EnrollAgents`](crate::Change::EnrollAgents).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollAgents {
    /// Agents to register. The outcome has the same order.
    #[n(0)]
    pub enrollments: Vec<EnrollAgent>,
}
levels! { struct EnrollAgents { FIRST: enrollments } }

/// Conditions under which a new agent replaces a registered one with the same name or address.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Force {
    /// Whether an agent can be replaced at all.
    #[n(0)]
    pub enabled: bool,
    /// Minimum time since the agent disconnected. An agent that never connected passes as well. `None` disables the
    /// check.
    #[n(1)]
    pub disconnected_for: Option<Millis>,
    /// Minimum time since the registration. Zero disables the check.
    #[n(2)]
    pub registered_for: Millis,
    /// Whether the key hash in the request, if there is one, must differ from that of the registered key.
    #[n(3)]
    pub key_mismatch: bool,
}
levels! { struct Force { FIRST: enabled, disconnected_for, registered_for, key_mismatch } }

impl Force {
    /// Returns conditions that no agent meets.
    pub const fn never() -> Self {
        Self { enabled: false, disconnected_for: None, registered_for: Millis::new(0), key_mismatch: false }
    }

    /// Returns Wazuh's defaults for enrollment: one hour for both times, and a different key hash.
    pub const fn enrollment_default() -> Self {
        let hour = Millis::from_secs(3600);
        Self { enabled: true, disconnected_for: Some(hour), registered_for: hour, key_mismatch: true }
    }
}

/// See [`Change::RemoveAgents`](crate::Change::RemoveAgents).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemoveAgents {
    /// Agents to remove.
    #[n(0)]
    pub agents: AgentSet,
    /// Required status at the time of this entry. `None` allows any status.
    #[n(1)]
    pub statuses: Option<Vec<Status>>,
    /// Minimum time since the last keepalive, or since the registration if the agent never connected.
    #[n(2)]
    pub older_than: Millis,
    /// Agents whose withheld keepalives were old enough when the proposer looked, in order of their ids: see
    /// [`Control::idle_agents`](crate::Control::idle_agents). For them, only the times in the log count.
    #[n(3)]
    pub idle: Option<Vec<AgentId>>,
}
levels! { struct RemoveAgents { FIRST: agents, statuses, older_than; V0_3: idle } }

/// See [`Change::RenameAgent`](crate::Change::RenameAgent).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RenameAgent {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// New name.
    #[n(1)]
    pub name: AgentName,
}
levels! { struct RenameAgent { FLEET_MAINTENANCE: agent, name } }

/// See [`Change::ApproveEnrollment`](crate::Change::ApproveEnrollment).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApproveEnrollment {
    /// Agents that may enroll again.
    #[n(0)]
    pub agents: AgentSet,
    /// Time for which the approval is valid. Zero withdraws an earlier one.
    #[n(1)]
    pub valid_for: Millis,
    /// Address or network from which the agents have to enroll. `None` permits any address.
    #[n(2)]
    pub from: Option<RegisteredAddress>,
}
levels! { struct ApproveEnrollment { FLEET_MAINTENANCE: agents, valid_for, from } }
