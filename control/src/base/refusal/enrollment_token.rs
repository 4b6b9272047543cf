//! Refusals about enrollment tokens.

use minicbor::{Decode, Encode};

use crate::base::levels;

/// Reason for a refusal about an enrollment token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum EnrollmentTokenRefusal {
    /// No token has this id.
    #[n(0)]
    #[error("no enrollment token has this id")]
    Unknown,
    /// The token has expired.
    #[n(1)]
    #[error("the enrollment token has expired")]
    Expired,
    /// The token was revoked.
    #[n(2)]
    #[error("the enrollment token was revoked")]
    Revoked,
    /// As many agents as allowed have enrolled with the token.
    #[n(3)]
    #[error("the enrollment token is used up")]
    UsedUp,
    /// The number of tokens has reached its limit.
    #[n(4)]
    #[error("there are 1000 enrollment tokens: wait until some of them have been over for a week")]
    TooMany,
}
levels! { enum EnrollmentTokenRefusal { LIMITS_AND_AUDIT: Unknown, Expired, Revoked, UsedUp, TooMany } }
