//! Users of the API, and the key that signs their tokens.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, RoleId, ShortText, Timestamp, UserId, UserName, levels};

/// The record of one user of the API.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct User {
    /// Id of the user.
    #[n(0)]
    pub id: UserId,
    /// Name for the login.
    #[n(1)]
    pub name: UserName,
    /// Hash of the password: a PHC string, or the format of another manager.
    #[n(2)]
    pub password_hash: ShortText,
    /// Tokens that were issued up to this time are revoked.
    #[n(3)]
    pub revoked_at: Option<Timestamp>,
    /// Log index of the last change.
    #[n(4)]
    pub revision: LogIndex,
    /// Roles and login settings.
    #[cbor(n(5), default)]
    pub access: UserAccess,
    /// Time when an import replaced the password of this user. Imports do this at most once, so they never overwrite a
    /// later change of the password.
    #[n(6)]
    pub password_imported_at: Option<Timestamp>,
    /// Issuer and subject of a person who logs in with single sign-on. Such a user has no password.
    #[n(7)]
    pub sso_subject: Option<ShortText>,
}

/// Roles and login settings of a user. The default is that of an administrator: it applies to the first users, and to
/// users of versions without roles.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UserAccess {
    /// Roles, in order. A later role overrides an earlier one.
    #[n(0)]
    pub roles: Vec<RoleId>,
    /// Whether the user may log in with `run_as`. Rules then select the roles.
    #[n(1)]
    pub allow_run_as: bool,
}
levels! { struct UserAccess { FIRST: roles, allow_run_as } }

impl UserAccess {
    /// Returns the user's own roles or those of a `run_as` login, or `None` if the user may not log in that way.
    pub(super) fn roles_of_login<'a>(&'a self, run_as: Option<&'a [RoleId]>) -> Option<&'a [RoleId]> {
        (run_as.is_none() || self.allow_run_as).then_some(run_as.unwrap_or(&self.roles))
    }
}

impl Default for UserAccess {
    fn default() -> Self {
        Self { roles: vec![RoleId::ADMINISTRATOR], allow_run_as: true }
    }
}

/// Private key that signs tokens. Every node has it, so any node accepts any token.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct SigningKey {
    /// Key in PKCS #8 format, DER-encoded.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub pkcs8: Vec<u8>,
}
levels! { struct SigningKey { FIRST: pkcs8 } }

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SigningKey(secret)")
    }
}
