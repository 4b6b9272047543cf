//! A client's name for a request that it may repeat.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use crate::base::{ChangeId, LogIndex, RoleId, UserId};

/// Name that a client gives to a request: 16 bytes of a hash of the client's text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct IdempotencyKey(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);

impl IdempotencyKey {
    /// Returns the key for this text.
    pub fn of(text: &str) -> Self {
        Self(head(Sha256::digest(text.as_bytes()).as_slice()))
    }

    /// Returns the key in the scope of the API key that this entry has created. It gets no outcome of its owner or of
    /// another API key.
    pub(crate) fn of_api_key(self, created_in: LogIndex) -> Self {
        // No text contains the byte 0xff, so no client can name the result.
        let hash = Sha256::new().chain_update([0xff]).chain_update(self.0).chain_update(created_in.get().to_be_bytes());
        Self(head(hash.finalize().as_slice()))
    }

    /// Returns the key in the scope of one user, and of the roles in the token of a `run_as` login. Different users
    /// never share a key. User ids are not reused, so this includes removed users.
    pub(crate) fn within(self, user: Option<UserId>, run_as: Option<&[RoleId]>) -> ChangeId {
        let mut hash = Sha256::new();
        hash.update(user.map_or(0, UserId::get).to_be_bytes());
        hash.update(self.0);
        if let Some(roles) = run_as {
            hash.update([1]);
            let roles: BTreeSet<RoleId> = roles.iter().copied().collect();
            roles.iter().for_each(|role| hash.update(role.get().to_be_bytes()));
        }
        ChangeId::new(head(hash.finalize().as_slice()))
    }
}

fn head(hash: &[u8]) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes.iter_mut().zip(hash).for_each(|(byte, hashed)| *byte = *hashed);
    bytes
}
