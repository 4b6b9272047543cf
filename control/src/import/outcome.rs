//! Result of an import in parts.

use minicbor::{Decode, Encode};

use crate::agent::RefusedAgent;
use crate::base::Refusal;
use crate::security::RefusedObject;

/// Result of an import in parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Imported {
    /// Number of the first part that cannot be imported. In this case nothing was imported. `None` if the import was
    /// applied.
    #[n(0)]
    pub stopped_by: Option<u32>,
    /// Agents that cannot be registered. If the import was applied, these are the skipped ones.
    #[n(1)]
    pub agents: Vec<RefusedAgent>,
    /// Reason for the refusal, if the part in `stopped_by` is a file.
    #[n(2)]
    pub file: Option<Refusal>,
    /// Users, roles, policies and rules that cannot be imported. If the import was applied, these are the skipped ones.
    #[n(3)]
    pub objects: Vec<RefusedObject>,
}
