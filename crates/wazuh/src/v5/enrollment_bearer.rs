//! Tokens with which agents ask for an identity (`docs/internals/agent-protocol-5.md`, section 2.2).

use std::fmt;

use muster_control::{AgentId, EnrollmentTokenId};
use ring::hkdf::{HKDF_SHA256, Salt};
use serde::{Deserialize, Serialize};

use super::agent_token::parse_agent_id;
use super::auth_error::AuthError;
use super::jws;
use super::jws::{ALGORITHM, Jws, Validity};

const TYPE: &str = "wazuh-enroll+jwt";

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Header {
    alg: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    kid: Option<String>,
    typ: String,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Claims {
    exp: u64,
    iat: u64,
    jti: String,
    nbf: u64,
}

/// What an agent enrolls with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credential {
    /// The password that all agents share.
    Password,
    /// An enrollment token that an operator created.
    Token(EnrollmentTokenId),
    /// The secret that a registered agent got together with its key.
    ReEnrollment(AgentId),
}

impl Credential {
    fn parse(kid: Option<&str>) -> Option<Self> {
        let Some(kid) = kid else { return Some(Self::Password) };
        kid.parse().map(Self::Token).ok().or_else(|| parse_agent_id(kid).map(Self::ReEnrollment))
    }

    fn kid(self) -> Option<String> {
        match self {
            Self::Password => None,
            Self::Token(id) => Some(id.to_string()),
            Self::ReEnrollment(agent) => Some(agent.to_string()),
        }
    }
}

/// Key that signs an [`EnrollmentBearer`]. It is derived from a secret.
#[derive(Clone)]
pub struct EnrollmentKey(pub(super) [u8; 32]);

impl EnrollmentKey {
    /// Derives the key from the enrollment password.
    pub fn of_password(password: &str) -> Self {
        Self::derive(password.as_bytes(), "WAZUH-ENROLL-JWT-KEY")
    }

    /// Derives the key from the secret of an enrollment token.
    pub fn of_token(secret: &[u8; 16]) -> Self {
        Self::derive(secret, "WAZUH-ENROLL-TOKEN-KEY")
    }

    /// Derives the key from the re-enrollment secret of an agent.
    pub fn of_reenrollment(secret: &[u8; 32]) -> Self {
        Self::derive(secret, "WAZUH-REENROLL-KEY")
    }

    fn derive(secret: &[u8], label: &str) -> Self {
        let info: [&[u8]; 2] = [label.as_bytes(), &[1]];
        let mut key = [0; 32];
        let extracted = Salt::new(HKDF_SHA256, &[0; 32]).extract(secret);
        let expanded = extracted.expand(&info, HKDF_SHA256).and_then(|output| output.fill(&mut key));
        expanded.expect("HKDF-SHA256 can return 32 bytes");
        Self(key)
    }
}

impl fmt::Debug for EnrollmentKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

/// Token of an enrollment request. [`EnrollmentBearer::verify`] checks it.
pub struct EnrollmentBearer<'a> {
    credential: Credential,
    jws: Jws<'a, Header>,
}

impl<'a> EnrollmentBearer<'a> {
    /// Reads which credential the agent used.
    ///
    /// # Errors
    /// [`AuthError::InvalidSignature`] if the token has another format.
    pub fn parse(token: &'a str) -> Result<Self, AuthError> {
        let jws = Jws::<Header>::parse(token).ok_or(AuthError::InvalidSignature)?;
        let is_enrollment = jws.header.alg == ALGORITHM && jws.header.typ == TYPE;
        let credential = Credential::parse(jws.header.kid.as_deref()).filter(|_| is_enrollment);
        Ok(Self { credential: credential.ok_or(AuthError::InvalidSignature)?, jws })
    }

    /// Returns the credential whose key must be passed to [`EnrollmentBearer::verify`].
    pub fn credential(&self) -> Credential {
        self.credential
    }

    /// Checks the token with the key of its credential, at the time `now` in Unix seconds.
    ///
    /// # Errors
    /// [`AuthError::StaleToken`] if only the time is wrong. Otherwise [`AuthError::InvalidSignature`]. The agent then
    /// stops until its next start.
    pub fn verify(&self, key: &EnrollmentKey, now: u64) -> Result<(), AuthError> {
        let claims = self.jws.claims::<Claims>(&key.0).ok_or(AuthError::InvalidSignature)?;
        jws::decode_id(&claims.jti).ok_or(AuthError::InvalidSignature)?;
        Validity { iat: claims.iat, nbf: claims.nbf, exp: claims.exp }.check(now)
    }

    /// Creates the token for one enrollment request at the time `now`. `random` distinguishes it from others.
    pub fn create(credential: Credential, key: &EnrollmentKey, now: u64, random: [u8; 16]) -> String {
        let Validity { iat, nbf, exp } = Validity::starting_at(now);
        let header = Header { alg: ALGORITHM.to_owned(), kid: credential.kid(), typ: TYPE.to_owned() };
        jws::sign(&header, &Claims { exp, iat, jti: jws::encode(random), nbf }, &key.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_credential_has_a_token_of_its_own() {
        let key = EnrollmentKey::of_password("open sesame");
        for credential in [
            Credential::Password,
            Credential::Token(EnrollmentTokenId::new([7; 16])),
            Credential::ReEnrollment(AgentId::new(12)),
        ] {
            let token = EnrollmentBearer::create(credential, &key, 1000, [1; 16]);
            let bearer = EnrollmentBearer::parse(&token).unwrap();
            assert_eq!(bearer.credential(), credential);
            assert_eq!(bearer.verify(&key, 1000), Ok(()));
            assert_eq!(bearer.verify(&key, 1091), Err(AuthError::StaleToken));
            let other = EnrollmentKey::of_password("open Sesame");
            assert_eq!(bearer.verify(&other, 1000), Err(AuthError::InvalidSignature));
        }
    }

    #[test]
    fn debug_output_hides_the_key() {
        assert_eq!(format!("{:?}", EnrollmentKey::of_password("hunter2")), "[secret]");
    }
}
