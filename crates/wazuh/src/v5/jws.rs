//! Signed tokens in the compact format of JWS (RFC 7515), with the only algorithm that agents use.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::auth_error::AuthError;
use super::json_text;

/// Value of the header member `alg`: HMAC-SHA256.
pub(super) const ALGORITHM: &str = "HS256";

/// Longest token, in bytes.
const MAX_TOKEN: usize = 4096;

/// Longest time for which a token may be valid, in seconds.
const MAX_LIFETIME: u64 = 60;

/// Largest accepted difference between the clocks of an agent and a node, in seconds.
const CLOCK_SKEW: u64 = 30;

/// A token with a readable header. Its signature has not been checked yet.
pub(super) struct Jws<'a, H> {
    pub(super) header: H,
    claims: Vec<u8>,
    /// Part of the token that the signature covers.
    signed: &'a str,
    signature: Vec<u8>,
}

impl<'a, H: DeserializeOwned> Jws<'a, H> {
    /// Parses a token. Returns `None` if it is too long, if a part is not canonical base64url without padding, or if
    /// the header is not a valid `H`.
    pub(super) fn parse(token: &'a str) -> Option<Self> {
        if token.len() > MAX_TOKEN {
            return None;
        }
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header = json_text::parse(&decode(header)?).ok()?;
        Some(Self { header, claims: decode(claims)?, signed, signature: decode(signature)? })
    }

    /// Returns the claims if the token is signed with this key and they are a valid `C`.
    pub(super) fn claims<C: DeserializeOwned>(&self, key: &[u8; 32]) -> Option<C> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        hmac::verify(&key, self.signed.as_bytes(), &self.signature).ok()?;
        json_text::parse(&self.claims).ok()
    }
}

/// Returns a signed token. The members of `header` and `claims` must be in alphabetical order, as agents write them.
pub(super) fn sign(header: &impl Serialize, claims: &impl Serialize, key: &[u8; 32]) -> String {
    let mut token = format!("{}.{}", encode(json_text::write(header)), encode(json_text::write(claims)));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), token.as_bytes());
    token.push('.');
    token.push_str(&encode(signature));
    token
}

/// Returns base64url without padding.
pub(super) fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes canonical base64url without padding.
pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}

/// Decodes a random id of 16 bytes: 22 characters.
pub(super) fn decode_id(text: &str) -> Option<[u8; 16]> {
    decode(text)?.try_into().ok()
}

/// Period in which a token says that it is valid, in Unix seconds.
#[derive(Clone, Copy)]
pub(super) struct Validity {
    pub(super) iat: u64,
    pub(super) nbf: u64,
    pub(super) exp: u64,
}

impl Validity {
    /// Returns the period of a token that is created at `now`.
    pub(super) fn starting_at(now: u64) -> Self {
        Self { iat: now, nbf: now, exp: now + MAX_LIFETIME }
    }

    /// Checks the period at the time `now`.
    pub(super) fn check(self, now: u64) -> Result<(), AuthError> {
        let lifetime = self.exp.checked_sub(self.iat);
        if self.nbf != self.iat || !lifetime.is_some_and(|seconds| (1..=MAX_LIFETIME).contains(&seconds)) {
            return Err(AuthError::InvalidSignature);
        }
        let is_current = self.iat <= now.saturating_add(CLOCK_SKEW) && now <= self.exp.saturating_add(CLOCK_SKEW);
        if is_current { Ok(()) } else { Err(AuthError::StaleToken) }
    }
}
