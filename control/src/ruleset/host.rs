//! What a host reports about its ruleset.

use minicbor::{Decode, Encode};

use crate::base::{Generation, LogIndex, NodeId, ShortText, levels};

/// Report of a node that runs beside a manager.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RulesetHost {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// Its generation.
    #[n(1)]
    pub generation: Generation,
    /// Revision of the ruleset that the report is about.
    #[n(2)]
    pub revision: LogIndex,
    /// What became of this revision.
    #[n(3)]
    pub state: HostState,
    /// Warnings of the analysis daemon, or the reason why it has not loaded the revision.
    #[n(4)]
    pub messages: Vec<ShortText>,
}
levels! { struct RulesetHost { MANAGER_HOSTS: node, generation, revision, state, messages } }

/// What became of a revision on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum HostState {
    /// The analysis daemon uses it.
    #[n(0)]
    Loaded,
    /// The analysis daemon does not respond.
    #[n(1)]
    Stopped,
    /// The analysis daemon has refused it. The host keeps its former files.
    #[n(2)]
    Refused,
    /// The node cannot read or write the files.
    #[n(3)]
    Failed,
}
levels! { enum HostState { MANAGER_HOSTS: Loaded, Stopped, Refused, Failed } }
