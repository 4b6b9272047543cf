//! Results of registrations and enrollments.

use minicbor::{Decode, Encode};

use crate::agent::{Agent, KeyedAgent};
use crate::base::{AgentId, LogIndex, Refusal, ShortText};

/// Result of a registration.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Enrolled {
    /// Id of the new agent.
    #[n(0)]
    pub agent: AgentId,
    /// Agents that it replaced. They were removed.
    #[n(1)]
    pub replaced: Vec<AgentId>,
    /// Digest of the key that the agent got. Only the outcome of a change with an idempotency key has it, from
    /// [`FeatureLevel::V0_7`](crate::FeatureLevel::V0_7) on.
    #[n(2)]
    key_digest: Option<ShortText>,
}

impl Enrolled {
    pub(crate) fn new(agent: AgentId, replaced: Vec<AgentId>) -> Self {
        Self { agent, replaced, key_digest: None }
    }

    /// Records which key the new agent has.
    pub(crate) fn note_key_of(&mut self, agent: &Agent) {
        self.key_digest = Some(KeyedAgent::of(agent).digest());
    }

    /// Checks whether the agent is known to have the key that this registration gave it at `index`. The id alone does not
    /// show this: the agent may have enrolled again, or may have been removed and inserted again.
    pub fn gave_key_of(&self, agent: &Agent, index: LogIndex) -> bool {
        self.key_digest.as_ref().map_or(agent.revision <= index, |digest| *digest == KeyedAgent::of(agent).digest())
    }
}

/// Result of one enrollment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EnrollmentOutcome {
    /// The agent was registered.
    #[n(0)]
    Enrolled(#[n(0)] Enrolled),
    /// The enrollment was refused.
    #[n(1)]
    Refused(#[n(0)] Refusal),
    /// The agent was registered before. It keeps its id, its groups and its history, and gets the new key.
    #[n(2)]
    Continued(#[n(0)] Enrolled),
}
