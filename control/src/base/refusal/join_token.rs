//! Reasons why a join token was not created or accepted.

use minicbor::{Decode, Encode};

use crate::base::levels;

/// Reason for a refusal about a [`JoinToken`](crate::JoinToken).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum JoinTokenRefusal {
    /// No token has this secret.
    #[n(0)]
    #[error("the join token is not valid for this cluster")]
    Unknown,
    /// The token has expired.
    #[n(1)]
    #[error("the join token has expired")]
    Expired,
    /// The token has the claim of another host.
    #[n(2)]
    #[error("another host has already used the join token")]
    Used,
    /// The node id is no longer available.
    #[n(3)]
    #[error("the node id of the join token was removed or belongs to another node")]
    Revoked,
    /// The cluster stores as many tokens as it can, and none has expired.
    #[n(4)]
    #[error("there are too many open join tokens")]
    TooMany,
    /// The creator is gone or has lost the permission, or its credentials were revoked.
    #[n(5)]
    #[error("the join token has ended with the user or API key that created it")]
    Orphaned,
}
levels! { enum JoinTokenRefusal { V0_4: Unknown, Expired, Used, Revoked, TooMany; V0_5: Orphaned } }
