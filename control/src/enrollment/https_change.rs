//! Enrollment of agents of Wazuh 5.x.

use minicbor::{Decode, Encode};

use crate::agent::ReenrollmentSecret;
use crate::base::{AgentId, EnrollmentTokenId, levels};
use crate::enrollment::EnrollAgent;

/// See [`Change::EnrollHttpsAgent`](crate::Change::EnrollHttpsAgent).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollHttpsAgent {
    /// The registration.
    #[n(0)]
    pub enroll: EnrollAgent,
    /// Secret that the agent gets with its key.
    #[n(1)]
    pub secret: ReenrollmentSecret,
    /// What the agent proved. The node has checked it with the state at `enroll.asked_at`.
    #[n(2)]
    pub credential: EnrollmentCredential,
}
levels! { struct EnrollHttpsAgent { FLEET_MAINTENANCE: enroll, secret, credential } }

/// What permits an agent to enroll.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EnrollmentCredential {
    /// The password for enrollment, or nothing if none is needed.
    #[n(0)]
    Password,
    /// This re-enrollment secret of this agent. The agent keeps its id, name, address and groups, and the secret stays
    /// valid until the agent uses its new key. The first entries of this kind do not contain the secret.
    #[n(1)]
    Secret(#[n(0)] AgentId, #[n(1)] Option<ReenrollmentSecret>),
    /// This enrollment token.
    #[n(2)]
    Token(#[n(0)] EnrollmentTokenId),
}
levels! { enum EnrollmentCredential { FLEET_MAINTENANCE: Password, Secret(a, b), Token(a) } }
