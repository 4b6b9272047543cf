//! API keys: credentials for scripts, with an expiry and a part of their owner's permissions.

use std::fmt;
use std::str::FromStr;

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use crate::base::{LogIndex, Millis, ObjectName, Refusal, Shared, Timestamp, UserId, UserName, levels};
use crate::security::{KeyCeiling, KeyGrants, Permissions, Security};

/// Public part of an API key: a random number. Its text has 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct ApiKeyId(#[n(0)] u64);
levels! { value ApiKeyId }

/// Error for text that is not the id of an API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not the id of an API key: it has 16 of 0-9 a-f")]
pub struct NotAnApiKeyId;

impl ApiKeyId {
    /// Wraps a random number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }
}

impl fmt::Display for ApiKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for ApiKeyId {
    type Err = NotAnApiKeyId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let id = u64::from_str_radix(text, 16).map(Self).ok();
        id.filter(|id| id.to_string() == text).ok_or(NotAnApiKeyId)
    }
}

/// SHA-256 of the secret of an API key. The secret has 256 random bits, so the hash needs no salt and need not be slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct ApiKeyHash(#[cbor(n(0), with = "minicbor::bytes")] [u8; 32]);
levels! { value ApiKeyHash }

impl ApiKeyHash {
    /// Returns the hash of a secret.
    pub fn of(secret: &[u8; 32]) -> Self {
        Self(Sha256::digest(secret).into())
    }
}

/// Id and name of an API key. Audit records keep both after the key is gone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ApiKeyLabel {
    /// Id of the key.
    #[n(0)]
    pub id: ApiKeyId,
    /// Name, unique among the keys of the owner.
    #[n(1)]
    pub name: ObjectName,
}
levels! { struct ApiKeyLabel { V0_3: id, name } }

/// An API key. A revocation removes it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApiKey {
    /// Id and name.
    #[n(0)]
    pub label: ApiKeyLabel,
    /// User that the key acts for.
    #[n(1)]
    pub owner: UserName,
    /// Id of this user. A later user with the same name has another id.
    #[n(2)]
    pub owner_id: UserId,
    /// Hash of the secret.
    #[n(3)]
    pub hash: ApiKeyHash,
    /// What the key may do, as far as its owner may.
    #[n(4)]
    pub grants: KeyGrants,
    /// Log index of the creation.
    #[n(5)]
    pub created_in: LogIndex,
    /// Time of the creation.
    #[n(6)]
    pub created_at: Timestamp,
    /// End of the validity, a whole second.
    #[n(7)]
    pub expires_at: Timestamp,
    /// Time of the last [`ApiKeyChange::Used`].
    #[n(8)]
    pub last_used_at: Option<Timestamp>,
    /// What the owner could do at the creation. `None` if it was an administrator, and below
    /// [`FeatureLevel::V0_4`](crate::FeatureLevel::V0_4).
    #[n(9)]
    pub(crate) ceiling: Option<KeyCeiling>,
}

impl ApiKey {
    /// Returns whether the key has expired at this time.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        now >= self.expires_at
    }
}

/// See [`Change::ApiKey`](crate::Change::ApiKey).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ApiKeyChange {
    /// Creates a key of the author.
    #[n(0)]
    Create(#[n(0)] NewApiKey),
    /// Removes a key.
    #[n(1)]
    Revoke(#[n(0)] ApiKeyId),
    /// A node reports that a request has used a key.
    #[n(2)]
    Used(#[n(0)] ApiKeyId),
}
levels! { enum ApiKeyChange { V0_3: Create(a), Revoke(a), Used(a) } }

/// See [`ApiKeyChange::Create`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewApiKey {
    /// Id and name.
    #[n(0)]
    pub label: ApiKeyLabel,
    /// Hash of the secret.
    #[n(1)]
    pub hash: ApiKeyHash,
    /// See [`ApiKey::grants`].
    #[n(2)]
    pub grants: KeyGrants,
    /// Time until the key expires.
    #[n(3)]
    pub lifetime: Millis,
}
levels! { struct NewApiKey { V0_3: label, hash, grants, lifetime } }

impl Security {
    /// Returns the API keys by id, including expired ones.
    pub fn api_keys(&self) -> impl Iterator<Item = &ApiKey> {
        self.api_keys.values().map(|key| &**key)
    }

    /// Returns an API key. It may have expired.
    pub fn api_key(&self, id: ApiKeyId) -> Option<&ApiKey> {
        self.api_keys.get(&id).map(|key| &**key)
    }

    /// Returns an API key if its owner still exists.
    pub(super) fn key_with_owner(&self, id: ApiKeyId) -> Option<&Shared<ApiKey>> {
        self.api_keys.get(&id).filter(|key| self.user(&key.owner).is_some_and(|user| user.id == key.owner_id))
    }

    /// Returns what the grants of an API key, its ceiling and the present roles of its owner all allow.
    /// The caller checks the expiry.
    pub(crate) fn permissions_of_key(&self, id: ApiKeyId) -> Result<Permissions, Refusal> {
        let key = self.key_with_owner(id).ok_or(Refusal::InvalidToken)?;
        let ceiling =
            key.ceiling.as_ref().map(|ceiling| self.key_policies.permissions(ceiling).ok_or(Refusal::InvalidToken));
        Ok(self.permissions_with(&key.owner, None)?.limited_to(key.clone(), ceiling.transpose()?))
    }

    /// Like [`Security::permissions_of_key`], but refuses a key that has expired at `now`.
    pub(crate) fn permissions_of_key_at(&self, id: ApiKeyId, now: Timestamp) -> Result<Permissions, Refusal> {
        self.api_key(id).filter(|key| !key.is_expired(now)).ok_or(Refusal::InvalidToken)?;
        self.permissions_of_key(id)
    }

    /// Adds a key with a new id.
    pub(crate) fn insert_api_key(&mut self, key: Shared<ApiKey>) {
        self.key_policies.hold(&key);
        self.api_keys.insert(key.label.id, key);
    }

    /// Removes the keys that match.
    pub(crate) fn remove_api_keys(&mut self, matches: impl Fn(&ApiKey) -> bool) {
        let ids: Vec<_> = self.api_keys().filter(|key| matches(key)).map(|key| key.label.id).collect();
        for key in ids.iter().filter_map(|id| self.api_keys.remove(id)) {
            self.key_policies.release(&key);
        }
    }
}
