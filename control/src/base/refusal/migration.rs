//! Refusals of upgrades to Wazuh 5.x.

use minicbor::{Decode, Encode};

use crate::base::levels;

/// Reason why an agent cannot be upgraded from 4.x to Wazuh 5.x.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum MigrationRefusal {
    /// Agents with this version cannot install the package.
    #[n(0)]
    #[error("the version of the agent is below 4.14.0: upgrade it to 4.14 first")]
    Version,
    /// Agents of Wazuh 5.x cannot use the key.
    #[n(1)]
    #[error("the key of the agent does not have 64 lower-case hex digits: enroll the agent again")]
    Key,
    /// The agent uses another address than the registered one.
    #[n(2)]
    #[error("the agent does not connect from its registered address: register it with 'any'")]
    Address,
}
levels! { enum MigrationRefusal { LIMITS_AND_AUDIT: Version, Key, Address } }
