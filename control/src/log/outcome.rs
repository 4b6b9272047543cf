//! Results of changes. A refusal is a normal result, and every replica computes the same one.

use minicbor::{Decode, Encode};

use crate::agent::PerAgent;
use crate::base::{EnrollmentTokenId, Refusal};
use crate::command::{Issued, IssuedUnderKey};
use crate::enrollment::{Enrolled, EnrollmentOutcome};
use crate::group::PerGroup;
use crate::group_version::NewVersion;
use crate::import::Imported;
use crate::security::PerObject;
use crate::session::SessionOutcome;

/// Result of one change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Outcome {
    /// The change was applied. There is no further information.
    #[n(0)]
    Done,
    /// The change was refused as a whole. It had no effect.
    #[n(1)]
    Refused(#[n(0)] Refusal),
    /// The agent was registered.
    #[n(2)]
    Enrolled(#[n(0)] Enrolled),
    /// Result for each session of the change, in the same order: its epoch, or the refusal.
    #[n(3)]
    Sessions(#[n(0)] Vec<SessionOutcome>),
    /// Result for each agent of the change.
    #[n(4)]
    Agents(#[n(0)] PerAgent),
    /// Result for each group of the change.
    #[n(5)]
    Groups(#[n(0)] PerGroup),
    /// The command was issued.
    #[n(6)]
    Issued(#[n(0)] Issued),
    /// Result for each enrollment of the change, in the same order: the agent, or the refusal.
    #[n(7)]
    Enrollments(#[n(0)] Vec<EnrollmentOutcome>),
    /// Result for each user, role, policy or rule of the change.
    #[n(8)]
    Security(#[n(0)] PerObject),
    /// The command was issued with an idempotency key.
    #[n(9)]
    IssuedUnderKey(#[n(0)] IssuedUnderKey),
    /// Result of an import: all of it was applied, or nothing.
    #[n(10)]
    Imported(#[n(0)] Imported),
    /// The version of a group that has the requested files.
    #[n(11)]
    Version(#[n(0)] NewVersion),
    /// Ids of the enrollment tokens that were removed.
    #[n(22)]
    RemovedEnrollmentTokens(#[n(0)] Vec<EnrollmentTokenId>),
}

impl Outcome {
    /// Returns the form of the outcome that the cluster returns and stores for an idempotency key.
    pub(crate) fn summarized(self) -> Self {
        match self {
            Self::Issued(Issued { command, targets, refused, .. }) => {
                let targets = u32::try_from(targets.len()).unwrap_or(u32::MAX);
                Self::IssuedUnderKey(IssuedUnderKey { command, targets, refused })
            }
            other => other,
        }
    }

    /// Returns the number of items that the outcome lists.
    pub(crate) fn listed(&self) -> usize {
        match self {
            Self::Done | Self::Refused(_) | Self::Version(_) => 0,
            Self::Enrolled(enrolled) => enrolled.replaced.len(),
            Self::Sessions(results) => results.len(),
            Self::Agents(result) => result.done.len() + result.refused.len() + result.fell_back.len(),
            Self::Groups(result) => result.done.len() + result.refused.len(),
            Self::Issued(issued) => issued.targets.len() + issued.refused.len(),
            Self::IssuedUnderKey(issued) => issued.refused.len(),
            Self::Enrollments(results) => results.len(),
            Self::RemovedEnrollmentTokens(ids) => ids.len(),
            Self::Security(result) => result.done.len() + result.refused.len(),
            Self::Imported(result) => result.agents.len() + result.objects.len(),
        }
    }

    /// Returns the bytes for other nodes and for snapshots.
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("encoding into memory cannot fail")
    }

    /// Decodes the bytes of [`Outcome::to_bytes`].
    ///
    /// # Errors
    /// If the bytes are damaged, or contain an outcome that this version does not know.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, minicbor::decode::Error> {
        minicbor::decode(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::AgentId;

    #[test]
    fn outcome_without_the_fell_back_field_decodes() {
        let before = [0x82, 0x04, 0x81, 0x82, 0x81, 0x07, 0x80];
        let outcome = Outcome::from_bytes(&before).expect("every version decodes it");
        assert_eq!(outcome, Outcome::Agents(PerAgent { done: vec![AgentId::new(7)], ..PerAgent::default() }));
    }
}
