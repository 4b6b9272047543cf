//! Changes that initialize a cluster or replace its signing key.

use minicbor::{Decode, Encode};

use crate::base::{ShortText, UserName, levels};
use crate::security::SigningKey;

/// See [`Change::InitializeCluster`](crate::Change::InitializeCluster).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct InitializeCluster {
    /// The first users, in the order of their ids.
    #[n(0)]
    pub users: Vec<NewUser>,
    /// Key that signs tokens.
    #[n(1)]
    pub signing_key: SigningKey,
}
levels! { struct InitializeCluster { FIRST: users, signing_key } }

/// See [`Change::ReplaceSigningKey`](crate::Change::ReplaceSigningKey).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReplaceSigningKey {
    /// New key.
    #[n(0)]
    pub signing_key: SigningKey,
    /// Reason for the replacement.
    #[n(1)]
    pub cause: ReplacementCause,
}
levels! { struct ReplaceSigningKey { SECURITY_HARDENING: signing_key, cause } }

/// Reason for the replacement of a signing key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum ReplacementCause {
    /// The key may be known outside the cluster. The leader proposes this. It has no effect if the key was replaced
    /// since.
    #[n(0)]
    Exposed,
    /// A user revokes all tokens.
    #[n(1)]
    Revocation,
    /// A user replaces the key.
    #[n(2)]
    Request,
}
levels! { enum ReplacementCause { SECURITY_HARDENING: Exposed, Revocation, Request } }

/// A user to create.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewUser {
    /// Name for the login.
    #[n(0)]
    pub name: UserName,
    /// Hash of the password, as a PHC string.
    #[n(1)]
    pub password_hash: ShortText,
}
levels! { struct NewUser { FIRST: name, password_hash } }
