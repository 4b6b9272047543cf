//! Tokens with which new agents of Wazuh 5.x enroll (`docs/internals/agent-protocol-5.md`, section 2.5).

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::{
    EnrollmentTokenId, EnrollmentTokenRefusal, LogIndex, Millis, RoleId, ShortText, Timestamp, UserName, levels,
};
use crate::security::ApiKeyId;

/// Secret part of an enrollment token. Its debug output is `[secret]`.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct EnrollmentTokenSecret(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);
levels! { value EnrollmentTokenSecret }

/// An enrollment token.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentToken {
    /// Public part.
    #[n(0)]
    pub id: EnrollmentTokenId,
    /// Secret part. Agents sign their requests with it.
    #[n(1)]
    pub secret: EnrollmentTokenSecret,
    /// Log index of the entry that created the token.
    #[n(2)]
    pub created_in: LogIndex,
    /// Time of that entry.
    #[n(3)]
    pub created_at: Timestamp,
    /// Time from which the token is not valid any more.
    #[n(4)]
    pub expires_at: Timestamp,
    /// Number of agents that may enroll with the token. `None` means no limit.
    #[n(5)]
    pub max_uses: Option<u32>,
    /// Number of agents that enrolled with the token.
    #[n(6)]
    pub uses: u32,
    /// Time when an operator revoked the token, or when its author lost the permission for it.
    #[n(7)]
    pub revoked_at: Option<Timestamp>,
    /// Creator of the token. Tokens from before [`LIMITS_AND_AUDIT`](crate::FeatureLevel::LIMITS_AND_AUDIT) have none.
    #[n(8)]
    pub author: Option<TokenAuthor>,
    /// Facts for lists. Tokens from before [`V0_3`](crate::FeatureLevel::V0_3) have none.
    #[n(9)]
    pub details: Option<TokenDetails>,
}

/// Facts about an enrollment token that only lists show. No enrollment depends on them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TokenDetails {
    /// Address in the line for installers: `host[:port][/prefix]`.
    #[n(0)]
    pub address: ShortText,
    /// Note of the author.
    #[n(1)]
    pub description: Option<ShortText>,
    /// Whether the line contains the secret. Otherwise no response has ever contained it.
    #[n(2)]
    pub has_credential: bool,
}
levels! { struct TokenDetails { V0_3: address, description, has_credential } }

/// Enrollment tokens that a removal selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum TokenSelection {
    /// Tokens that have expired, were revoked or are used up.
    #[n(0)]
    Unusable,
    /// All tokens.
    #[n(1)]
    All,
}
levels! { enum TokenSelection { V0_3: Unusable, All } }

/// Creator of an enrollment token or a join token. The token ends when its creator may not create one any more.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct TokenAuthor {
    /// Name of the user.
    #[n(0)]
    pub user: UserName,
    /// Roles of a `run_as` login. It is `None` if the user's own roles apply.
    #[n(1)]
    pub run_as: Option<Vec<RoleId>>,
    /// API key that has created the token. The token ends with it.
    #[n(2)]
    pub api_key: Option<ApiKeyId>,
}

/// Values of a new enrollment token.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewEnrollmentToken {
    /// Public part, which no other token has.
    #[n(0)]
    pub id: EnrollmentTokenId,
    /// Secret part.
    #[n(1)]
    pub secret: EnrollmentTokenSecret,
    /// Time for which the token is valid.
    #[n(2)]
    pub valid_for: Millis,
    /// Number of agents that may enroll with the token. `None` means no limit.
    #[n(3)]
    pub max_uses: Option<u32>,
}
levels! { struct NewEnrollmentToken { FLEET_MAINTENANCE: id, secret, valid_for, max_uses } }

/// See [`Change::EnrollmentToken`](crate::Change::EnrollmentToken).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EnrollmentTokenChange {
    /// Creates a token.
    #[n(0)]
    Create(#[n(0)] NewEnrollmentToken),
    /// Revokes the token with this id. Its agents stay registered.
    #[n(1)]
    Revoke(#[n(0)] EnrollmentTokenId),
    /// Creates a token with facts for lists.
    #[n(12)]
    CreateWithDetails(#[n(0)] NewEnrollmentToken, #[n(1)] TokenDetails),
    /// Removes tokens. Their agents stay registered.
    #[n(13)]
    Remove(#[n(0)] TokenSelection),
}
levels! { enum EnrollmentTokenChange {
    FLEET_MAINTENANCE: Create(a), Revoke(a);
    V0_3: CreateWithDetails(a, b), Remove(a)
} }

impl EnrollmentTokenSecret {
    /// Wraps 16 random bytes.
    pub const fn new(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Debug for EnrollmentTokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

impl EnrollmentToken {
    /// Checks whether a new agent may enroll with the token.
    ///
    /// # Errors
    /// The reason why it may not.
    pub fn check(&self, now: Timestamp) -> Result<(), EnrollmentTokenRefusal> {
        if self.expires_at <= now {
            Err(EnrollmentTokenRefusal::Expired)
        } else if self.revoked_at.is_some() {
            Err(EnrollmentTokenRefusal::Revoked)
        } else if self.max_uses.is_some_and(|max_uses| self.uses >= max_uses) {
            Err(EnrollmentTokenRefusal::UsedUp)
        } else {
            Ok(())
        }
    }

    /// Returns the time from which the token is not valid, whatever its uses.
    pub(crate) fn ends_at(&self) -> Timestamp {
        self.revoked_at.map_or(self.expires_at, |revoked_at| revoked_at.min(self.expires_at))
    }
}

/// Writes the change for the audit log. Never alter these words: they are part of the state.
impl fmt::Display for EnrollmentTokenChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create(new) => write!(f, "{new}"),
            Self::CreateWithDetails(new, details) if details.has_credential => write!(f, "{new}"),
            Self::CreateWithDetails(new, _) => write!(f, "{}: without a credential", new.id),
            Self::Revoke(id) => write!(f, "{id}: revoked"),
            Self::Remove(TokenSelection::Unusable) => f.write_str("unusable tokens"),
            Self::Remove(TokenSelection::All) => f.write_str("all tokens"),
        }
    }
}

/// Writes the token for the audit log. Never alter these words: they are part of the state.
impl fmt::Display for NewEnrollmentToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: valid for {}, ", self.id, self.valid_for.to_short_text())?;
        match self.max_uses {
            Some(max_uses) => write!(f, "{max_uses} uses"),
            None => f.write_str("any number of uses"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NotAnEnrollmentTokenId;

    #[test]
    fn token_id_round_trips() {
        let id = EnrollmentTokenId::new([0xfb; 16]);
        assert_eq!(id.to_string(), "-_v7-_v7-_v7-_v7-_v7-w");
        assert_eq!(id.to_string().parse(), Ok(id));
        for bad in ["", "-_v7-_v7-_v7-_v7-_v7-x", "-_v7-_v7-_v7-_v7-_v7", "+/v7+/v7+/v7+/v7+/v7+w"] {
            assert_eq!(bad.parse::<EnrollmentTokenId>(), Err(NotAnEnrollmentTokenId), "{bad}");
        }
    }

    #[test]
    fn a_secret_is_not_shown() {
        assert_eq!(format!("{:?}", EnrollmentTokenSecret::new([7; 16])), "[secret]");
    }
}
