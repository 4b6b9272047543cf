//! Problems of an agent that an operator should know. Wazuh has no fields for them, so only muster's own API has them.

use muster_api::ApiTimestamp;
use muster_control::{Agent, RefusedFiles};
use serde::Serialize;

/// Problems of one agent. Fields without a problem are left out.
#[derive(Serialize)]
pub(crate) struct AgentWarnings<'a> {
    /// Another machine that uses the agent's key. Its connections are refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_conflict: Option<ShownConflict<'a>>,
    /// Group files that the agent has and refused. It keeps its former settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_files: Option<ShownFiles<'a>>,
}

#[derive(Serialize)]
struct ShownConflict<'a> {
    /// Time of the first refused connection.
    since: ApiTimestamp,
    /// Time of the last refused connection.
    last_refused_at: ApiTimestamp,
    /// Address and port of the refused machine.
    refused_peer: &'a str,
}

#[derive(Serialize)]
struct ShownFiles<'a> {
    /// Part of the configuration that the agent refused.
    part: &'a str,
    /// Checksum of the files.
    sum: &'a str,
}

impl<'a> AgentWarnings<'a> {
    /// Returns the problems of an agent.
    pub(crate) fn of(agent: &'a Agent) -> Self {
        let key_conflict = agent.key_conflict.as_deref().map(|conflict| ShownConflict {
            since: ApiTimestamp::millis(conflict.since),
            last_refused_at: ApiTimestamp::millis(conflict.last_at),
            refused_peer: conflict.peer.as_str(),
        });
        let shown = |refused: &'a RefusedFiles| ShownFiles { part: refused.part.as_str(), sum: refused.sum.as_str() };
        Self { key_conflict, refused_files: agent.report.refused().map(shown) }
    }
}
