//! The restarts of an agent, as the agent itself has recorded them.

use muster_simulator::drill::judge::AgentRecord;
use serde::{Deserialize, Serialize};

/// Behaviour of an agent, apart from its moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum AgentKind {
    #[default]
    Usual,
    ReadsSlowly,
    RestartsByItself,
}

/// Restarts of one agent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AgentRestarts {
    pub(crate) kind: AgentKind,
    pub(crate) record: AgentRecord,
}
