//! Changes with an idempotency key. A repeated request has no further effect.

use minicbor::decode::{Decoder, Error};
use minicbor::{Decode, Encode};

use crate::base::{IdempotencyKey, levels};
use crate::log::{AUTHORED, Change};

/// Number of the variant [`Change::Idempotent`].
const IDEMPOTENT: u32 = 26;

/// A change and its idempotency key. The inner change has neither a key nor an author.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IdempotentChange {
    /// Idempotency key.
    #[n(0)]
    pub(crate) key: IdempotencyKey,
    /// Checksum of the request as the client sent it. The change itself may contain the current time.
    #[n(1)]
    pub(crate) fingerprint: u32,
    #[cbor(n(2), decode_with = "decode_plain")]
    pub(crate) change: Box<Change>,
}
levels! { struct IdempotentChange { FIRST: key, fingerprint, change } }

impl Change {
    /// Returns the [`Change::name`] of the change without its author and its idempotency key.
    pub fn inner_name(&self) -> &'static str {
        match self {
            Self::Authored(authored) => authored.change.inner_name(),
            Self::Idempotent(idempotent) => idempotent.change.inner_name(),
            plain => plain.name(),
        }
    }

    /// Adds an idempotency key to the change, and the checksum of its request. A change that has a key or an author
    /// stays as it is: add the key first, then the author.
    #[must_use]
    pub fn with_idempotency_key(self, key: IdempotencyKey, fingerprint: u32) -> Self {
        match self {
            Self::Authored(_) | Self::Idempotent(_) => self,
            plain => Self::Idempotent(IdempotentChange { key, fingerprint, change: Box::new(plain) }),
        }
    }
}

/// Decodes a change without a key. It checks the variant first, so nested keys cannot overflow the stack.
fn decode_plain<'b, Ctx>(decoder: &mut Decoder<'b>, context: &mut Ctx) -> Result<Box<Change>, Error> {
    let mut ahead = decoder.probe();
    ahead.array()?;
    if [AUTHORED, IDEMPOTENT].contains(&ahead.u32()?) {
        return Err(Error::message("a change with an idempotency key cannot contain another key or an author"));
    }
    Change::decode(decoder, context).map(Box::new)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::{RoleId, Timestamp, UserId};
    use crate::security::Author;

    #[test]
    fn idempotency_keys_differ_between_users() {
        let key = IdempotencyKey::of("deploy-7");
        let within = |user: u64, run_as: Option<&[u64]>| {
            let roles: Option<Vec<_>> = run_as.map(|roles| roles.iter().copied().map(RoleId::new).collect());
            key.within(Some(UserId::new(user)), roles.as_deref())
        };
        assert_eq!(within(1, None), IdempotencyKey::of("deploy-7").within(Some(UserId::new(1)), None));
        assert_ne!(within(1, None), within(2, None));
        assert_ne!(key.within(None, None), IdempotencyKey::of("deploy-8").within(None, None));
        assert_eq!(within(1, Some(&[4, 5])), within(1, Some(&[5, 4])));
        let unlike = [within(1, None), within(1, Some(&[])), within(1, Some(&[4])), within(1, Some(&[4, 5]))];
        assert_eq!(BTreeSet::from(unlike).len(), 4);
    }

    #[test]
    fn nested_idempotency_keys_do_not_decode() {
        let idempotent = Change::Tick.with_idempotency_key(IdempotencyKey::of("x"), 7);
        let once = idempotent.to_bytes();
        assert_eq!(Change::from_bytes(&once).expect("it decodes"), idempotent);
        let inner = Change::Tick.to_bytes();
        let (head, tail) = once.split_at(once.len() - inner.len());
        assert_eq!(tail, inner, "the inner change is at the end");
        for depth in [2, 100_000] {
            let nested = [head.repeat(depth), inner.clone()].concat();
            assert!(Change::from_bytes(&nested).is_err(), "{depth} keys");
        }
        let user = "wazuh".parse().expect("a user name");
        let author =
            Author { user, token_issued_at: Timestamp::from_millis(1), run_as: None, key_set_at: None, api_key: None };
        let authored = idempotent.with_author(author).to_bytes();
        assert!(Change::from_bytes(&authored).is_ok(), "a change with an author can contain a key");
        assert!(Change::from_bytes(&[head, &authored[..]].concat()).is_err());
    }
}
