//! The restarts of an agent, as the agent itself has recorded them.

use std::time::Duration;

use muster_simulator::{Agent, Count};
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
    /// Restart commands that the agent has executed or will execute.
    pub(crate) accepted: u64,
    /// Start times of its processes after the first one, since the Unix epoch.
    pub(crate) starts: Vec<Duration>,
}

impl AgentRestarts {
    pub(super) fn of(agent: &Agent, kind: AgentKind) -> Self {
        let stats = agent.stats();
        let accepted = stats.get(Count::RestartsReceived) - stats.get(Count::RestartsRefused);
        Self { kind, accepted, starts: stats.process_starts().iter().map(|start| start.at).collect() }
    }
}
