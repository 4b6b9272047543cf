//! Results of registrations and enrollments.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, Refusal};

/// Result of a registration.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Enrolled {
    /// Id of the new agent.
    #[n(0)]
    pub agent: AgentId,
    /// Agents that it replaced. They were removed.
    #[n(1)]
    pub replaced: Vec<AgentId>,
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
