//! Reference to staged parts. Imports and large changes of the ruleset use it.

use minicbor::{Decode, Encode};

use crate::base::{IdempotencyKey, levels};

/// Applies a staged import, completely or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CommitImport {
    /// Id of the import.
    #[n(0)]
    pub import: IdempotencyKey,
    /// Number of parts.
    #[n(1)]
    pub parts: u32,
}
levels! { struct CommitImport { FIRST: import, parts } }
