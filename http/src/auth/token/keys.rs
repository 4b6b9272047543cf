//! The key that signs tokens.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use muster_control::{LogIndex, SigningKey};
use rcgen::KeyPair;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};

use super::claims::{AUDIENCE, Claims, ISSUER};
use super::es256;
use crate::response::problem::Problem;

/// Curve P-256. Wazuh uses P-521, but clients cannot verify its tokens, because the public key does not leave the
/// server.
const ALGORITHM: Algorithm = Algorithm::ES256;

/// Largest number of verified tokens in the cache.
pub(super) const REMEMBERED: usize = 8192;

/// Signing key, with a cache of tokens that it signed.
pub(super) struct Keys {
    pub(super) source: SigningKey,
    /// See [`muster_control::Control::signing_key_set_at`].
    pub(super) set_at: Option<LogIndex>,
    encoding: EncodingKey,
    decoding: DecodingKey,
    /// Encrypts the claims that clients must not read.
    sealing: LessSafeKey,
    /// Tokens with a valid signature. The signature stays valid, but the other conditions depend on the state and are
    /// checked for each request.
    pub(super) verified: Mutex<HashMap<Box<str>, Arc<Claims>>>,
}

impl Keys {
    /// Reads a signing key.
    ///
    /// # Errors
    /// If the key is invalid.
    pub(super) fn new(key: &SigningKey, set_at: Option<LogIndex>) -> Result<Self, Problem> {
        es256::install();
        let unusable =
            |error: rcgen::Error| Problem::internal(&format_args!("invalid signing key of the cluster: {error}"));
        let pair = KeyPair::try_from(key.pkcs8.as_slice()).map_err(unusable)?;
        let secret = Salt::new(HKDF_SHA256, b"muster sealed claims").extract(&key.pkcs8);
        let sealing = UnboundKey::from(secret.expand(&[], &AES_256_GCM).map_err(|error| Problem::internal(&error))?);
        Ok(Self {
            sealing: LessSafeKey::new(sealing),
            source: key.clone(),
            set_at,
            encoding: EncodingKey::from_ec_der(&key.pkcs8),
            decoding: DecodingKey::from_ec_der(pair.public_key_raw()),
            verified: Mutex::default(),
        })
    }

    /// Signs a token.
    ///
    /// # Errors
    /// If the signature fails.
    pub(super) fn sign(&self, claims: &Claims) -> Result<String, Problem> {
        let key_id = claims.key_set_at.map(|set_at| set_at.to_string());
        jsonwebtoken::encode(&Header { kid: key_id, ..Header::new(ALGORITHM) }, claims, &self.encoding)
            .map_err(|error| Problem::internal(&error))
    }

    /// Encrypts the value of a claim.
    ///
    /// # Errors
    /// If the text is too long for the cipher.
    pub(super) fn seal(&self, text: &str) -> Result<String, Problem> {
        let (nonce, mut bytes) = (rand::random::<[u8; NONCE_LEN]>(), text.as_bytes().to_vec());
        let sealed =
            self.sealing.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes);
        sealed.map_err(|error| Problem::internal(&error))?;
        Ok(URL_SAFE_NO_PAD.encode([&nonce[..], &bytes[..]].concat()))
    }

    /// Decrypts a result of [`Keys::seal`].
    pub(super) fn open(&self, sealed: &str) -> Option<String> {
        let mut bytes = URL_SAFE_NO_PAD.decode(sealed).ok()?;
        let (nonce, rest) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let text = self.sealing.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), rest).ok()?;
        String::from_utf8(text.to_vec()).ok()
    }

    /// Returns the claims of a token, and stores them in the cache. Does not check when the token expires.
    ///
    /// # Errors
    /// If this key did not sign the token.
    pub(super) fn verify(&self, token: &str, now: u64) -> Result<Arc<Claims>, Problem> {
        let mut rules = Validation::new(ALGORITHM);
        rules.set_issuer(&[ISSUER]);
        rules.set_audience(&[AUDIENCE]);
        rules.validate_exp = false; // checked in `Tokens::verify`, with the cluster clock
        rules.set_required_spec_claims(&["exp", "nbf", "iss", "aud", "sub"]);
        let decoded =
            jsonwebtoken::decode::<Claims>(token, &self.decoding, &rules).map_err(|_| Problem::invalid_token())?;
        let claims = Arc::new(Claims { key_set_at: self.set_at, ..decoded.claims });
        let mut verified = self.verified.lock().expect("no code panics while it holds this lock");
        if verified.len() >= REMEMBERED {
            verified.retain(|_, claims| claims.exp > now);
        }
        if verified.len() >= REMEMBERED {
            verified.clear();
        }
        verified.insert(token.into(), claims.clone());
        Ok(claims)
    }
}
