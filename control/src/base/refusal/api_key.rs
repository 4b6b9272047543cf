//! Refusals about API keys.

use minicbor::{Decode, Encode};

use crate::base::{Refusal, levels};

/// Reason for a refusal about an API key. Never alter the messages: audit records contain them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum ApiKeyRefusal {
    /// No key has this id.
    #[n(0)]
    #[error("no API key has this id")]
    Unknown,
    /// Another key of the user has this name, or any key has this id.
    #[n(1)]
    #[error("the user has an API key with this name: revoke it, or choose another name")]
    Exists,
    /// The user has reached its limit.
    #[n(2)]
    #[error("a user can have 50 API keys, including expired ones: revoke some")]
    TooManyOfUser,
    /// The cluster has reached its limit.
    #[n(3)]
    #[error("a cluster can have 10000 API keys, including expired ones: revoke some")]
    TooMany,
    /// The author is an API key, or its roles do not come from its own user.
    #[n(4)]
    #[error("only a login with a password can create API keys, not an API key, run_as or single sign-on")]
    NeedsPassword,
    /// An API key has requested a logout.
    #[n(5)]
    #[error("an API key has no login that it could end: revoke the key instead")]
    NoLogin,
    /// The policies of the user are too large to be kept for a key.
    #[n(6)]
    #[error("the owner of a new API key can have 500 policies with 1 MiB in all: use a user with fewer")]
    TooManyPolicies,
    /// The policies that limit existing keys take too much memory.
    #[n(7)]
    #[error("the API keys already keep 256 MiB of policies: revoke keys that are no longer needed")]
    TooManyVersions,
}
levels! { enum ApiKeyRefusal {
    V0_3: Unknown, Exists, TooManyOfUser, TooMany, NeedsPassword, NoLogin;
    V0_4: TooManyPolicies, TooManyVersions
} }

impl From<ApiKeyRefusal> for Refusal {
    fn from(refusal: ApiKeyRefusal) -> Self {
        Self::ApiKey(refusal)
    }
}
