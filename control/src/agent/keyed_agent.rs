//! One key of one agent.

use crate::agent::{Agent, key_hash};
use crate::base::{AgentId, ClientKey, ShortText};

/// An agent id together with one of its keys.
///
/// An [`AgentId`] does not identify a machine. The agent can enroll again and get a new key, and it can be removed and
/// inserted again with other groups. So each place that keeps an id means one of three things:
///
/// | place | meaning | what enforces it |
/// | --- | --- | --- |
/// | TCP connections, UDP associations | one key | They have a `KeyedAgent`, and each startup compares it with the state. |
/// | outcomes for idempotency keys | one key | They have its digest: [`Enrolled::gave_key_of`](crate::Enrolled::gave_key_of). |
/// | startups and polls that wait for the log | one key | Their log index must not be before [`key_given_in`](crate::EnrollmentState::key_given_in). |
/// | sessions, send permits, receipts, package transfers, drains | one key | They have an [`Epoch`](crate::Epoch), which no later session of the id repeats. |
/// | the lines of `client.keys` in a restore or an import | one key | The keys are compared: [`Control::recover_agents`](crate::Control::recover_agents). |
/// | open deliveries | one insertion | The removal cancels them. Held ones end at their turn, or when the id returns. |
/// | groups, history, approvals, secrets, the charge to a user | one insertion | The removal drops them. A new key keeps groups, history and charge. |
/// | policies with `agent:id:`, held deliveries of staged versions, the backlog | the id | Each use reads the present agent. |
/// | finished deliveries, audit records, notifications, spooled events, times of events | the id | They describe the past. |
/// | the manager's rows, databases, active responses and tasks | the id | Wazuh knows only the id. The mirror writes the present key. |
/// | indexes and caches of the API, rate limits, the undo of an enrollment | the id | They follow the state, or expire. The undo removes no agent that has connected. |
///
/// Enrollment tokens, API keys and login tokens name no agent, except in their policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedAgent {
    agent: AgentId,
    key: ClientKey,
}

impl KeyedAgent {
    /// Returns the agent's id with its present key.
    pub fn of(agent: &Agent) -> Self {
        Self { agent: agent.id, key: agent.key.clone() }
    }

    /// Returns the id. It may have another key by now.
    pub fn agent(&self) -> AgentId {
        self.agent
    }

    /// Checks whether the agent has this id and this key.
    pub fn is_of(&self, agent: &Agent) -> bool {
        self.agent == agent.id && self.key == agent.key
    }

    /// Returns the form that the state stores beside the id. The hash leaves out id and name, so that an enrollment
    /// cannot use it as a proof of the key.
    pub(crate) fn digest(&self) -> ShortText {
        ShortText::truncated(&key_hash("", "", &self.key.to_string()))
    }
}
