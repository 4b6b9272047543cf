//! Imports from a Wazuh manager: see [`Change::ImportAgents`](crate::Change::ImportAgents) and
//! [`Change::StageImport`](crate::Change::StageImport).

mod apply;
mod draft;
mod new_agents;
mod outcome;
mod staging;

use minicbor::{Decode, Encode};

use crate::agent::{AgentInfo, StatusCode};
use crate::base::{
    AgentId, AgentName, ClientKey, GroupName, IdempotencyKey, NodeName, Refusal, RegisteredAddress, Shared, Timestamp,
    encoded_len, levels,
};
use crate::group::PutGroupFile;
use crate::ruleset::RulesetEdit;
use crate::security::ImportSecurity;

pub(crate) use draft::Draft;
pub use new_agents::NewAgents;
pub use outcome::Imported;
pub(crate) use staging::Staging;
pub use staging::{STAGED_AGENTS_LIMIT, StagedPart};

/// One batch of an import.
///
/// A batch is imported completely or not at all, unless `skip_conflicts` is set. To complete an interrupted import,
/// propose all batches again: agents that are registered already, with the same data, stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportAgents {
    /// Highest id of the whole import, including removed agents. Agents that enroll from now on get higher ids, so that
    /// no later batch has a conflict with them.
    #[n(0)]
    pub through: AgentId,
    /// Groups to create if they do not exist.
    #[n(1)]
    pub groups: Vec<GroupName>,
    /// Agents to register.
    #[n(2)]
    pub agents: Vec<ImportedAgent>,
    /// Ids of agents that were removed on the Wazuh manager. They are never assigned again.
    #[n(3)]
    pub removed: Vec<AgentId>,
    /// Whether to register the other agents of the batch if some have a conflict.
    #[n(4)]
    pub skip_conflicts: bool,
}
levels! { struct ImportAgents { FIRST: through, groups, agents, removed, skip_conflicts } }

/// An agent with the data of the Wazuh manager.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportedAgent {
    /// Agent id, which stays the same.
    #[n(0)]
    pub id: AgentId,
    /// Agent name.
    #[n(1)]
    pub name: AgentName,
    /// Key of the agent.
    #[n(2)]
    pub key: ClientKey,
    /// Address from which the agent may connect.
    #[n(3)]
    pub address: RegisteredAddress,
    /// Groups in order of priority. Each must exist in the batch or in the state.
    #[n(4)]
    pub groups: Vec<GroupName>,
    /// Time of the registration. `None` means the time of the import.
    #[n(5)]
    pub registered_at: Option<Timestamp>,
    /// `None` if the agent has never connected.
    #[n(6)]
    pub past: Option<Past>,
    /// Agent info.
    #[n(7)]
    pub info: AgentInfo,
}
levels! { struct ImportedAgent { FIRST: id, name, key, address, groups, registered_at, past, info } }

/// Last connection of an agent to the Wazuh manager.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Past {
    /// Time of the last startup or keepalive.
    #[n(0)]
    pub last_keepalive: Option<Timestamp>,
    /// End of the last connection. `None` means the time of the import.
    #[n(1)]
    pub disconnected_at: Option<Timestamp>,
    /// Reason for its end.
    #[n(2)]
    pub status_code: StatusCode,
    /// Node that had the connection. It is ignored if this cluster has no node with that name.
    #[n(3)]
    pub node: Option<NodeName>,
}
levels! { struct Past { FIRST: last_keepalive, disconnected_at, status_code, node } }

/// Result for one agent of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportVerdict {
    /// The agent is new and can be registered.
    New,
    /// The agent is registered already with this id, name, key and address, and stays as it is.
    Known,
    /// The agent cannot be registered.
    Conflict(Refusal),
}

/// One part of an import that is too large for one log entry. It has no effect until the import is committed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StageImport {
    /// Id of the import. It is unique for each author.
    #[n(0)]
    pub import: IdempotencyKey,
    /// Position of the part, from 0. A part with the same number is replaced.
    #[n(1)]
    pub number: u32,
    /// Content of the part.
    #[n(2)]
    pub part: Shared<ImportPart>,
}
levels! { struct StageImport { FIRST: import, number, part } }

/// Content of a part.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ImportPart {
    /// Agents, groups and ids of removed agents.
    #[n(0)]
    Agents(#[n(0)] ImportAgents),
    /// A group file.
    #[n(1)]
    File(#[n(0)] PutGroupFile),
    /// Users, roles, policies and rules.
    #[n(2)]
    Security(#[n(0)] ImportSecurity),
    /// Edits of rules, decoders and lists. [`ProposeRuleset`](crate::ProposeRuleset) can also use such parts.
    #[n(3)]
    Ruleset(#[n(0)] Vec<RulesetEdit>),
    /// Like [`ImportPart::Agents`], for imports of any size. It needs [`V0_3`](crate::FeatureLevel::V0_3).
    #[n(4)]
    NewAgents(#[n(0)] NewAgents),
}
levels! { enum ImportPart { FIRST: Agents(a), File(a), Security(a); MANAGER_HOSTS: Ruleset(a); V0_3: NewAgents(a) } }

impl ImportPart {
    /// Returns the encoded size in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        encoded_len(self) as u64
    }
}
