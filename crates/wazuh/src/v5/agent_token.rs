//! Tokens with which agents prove their identity (`docs/internals/agent-protocol-5.md`, section 1.5).

use muster_control::{AgentId, ClientKey};
use serde::{Deserialize, Serialize};

use super::auth_error::AuthError;
use super::jws;
use super::jws::{ALGORITHM, Jws, Validity};

const TYPE: &str = "wazuh-agent+jwt";
const ISSUER: &str = "wazuh-agent/";

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Header {
    alg: String,
    kid: String,
    typ: String,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Claims {
    exp: u64,
    iat: u64,
    iss: String,
    jti: String,
    nbf: u64,
    sub: String,
}

/// Token of one request. [`AgentToken::verify`] checks it.
///
/// It covers neither the path nor the body, and can be used again until it expires. TLS protects it.
pub struct AgentToken<'a> {
    agent: AgentId,
    jws: Jws<'a, Header>,
}

impl<'a> AgentToken<'a> {
    /// Reads whose token this is.
    ///
    /// # Errors
    /// [`AuthError::InvalidSignature`] if the token has another format.
    pub fn parse(token: &'a str) -> Result<Self, AuthError> {
        let jws = Jws::<Header>::parse(token).ok_or(AuthError::InvalidSignature)?;
        let is_agent_token = jws.header.alg == ALGORITHM && jws.header.typ == TYPE;
        let agent = parse_agent_id(&jws.header.kid).filter(|_| is_agent_token).ok_or(AuthError::InvalidSignature)?;
        Ok(Self { agent, jws })
    }

    /// Returns the agent that the token names.
    pub fn agent(&self) -> AgentId {
        self.agent
    }

    /// Checks the token with the key of the agent, at the time `now` in Unix seconds.
    ///
    /// # Errors
    /// [`AuthError::StaleToken`] if only the time is wrong. [`AuthError::InvalidSignature`] in all other cases, also if
    /// the key does not have 64 lower-case hex digits.
    pub fn verify(&self, key: &ClientKey, now: u64) -> Result<(), AuthError> {
        let claims =
            key.as_binary().and_then(|key| self.jws.claims::<Claims>(key)).ok_or(AuthError::InvalidSignature)?;
        let id = self.jws.header.kid.as_str();
        if claims.sub != id || claims.iss.strip_prefix(ISSUER) != Some(id) || jws::decode_id(&claims.jti).is_none() {
            return Err(AuthError::InvalidSignature);
        }
        Validity { iat: claims.iat, nbf: claims.nbf, exp: claims.exp }.check(now)
    }

    /// Creates the token of an agent for one request at the time `now`. `random` distinguishes it from others. Returns
    /// `None` if the key does not have 64 lower-case hex digits.
    pub fn create(agent: AgentId, key: &ClientKey, now: u64, random: [u8; 16]) -> Option<String> {
        let id = agent.to_string();
        let Validity { iat, nbf, exp } = Validity::starting_at(now);
        let claims = Claims { exp, iat, iss: format!("{ISSUER}{id}"), jti: jws::encode(random), nbf, sub: id.clone() };
        let header = Header { alg: ALGORITHM.to_owned(), kid: id, typ: TYPE.to_owned() };
        Some(jws::sign(&header, &claims, key.as_binary()?))
    }
}

/// Parses an agent id in its only valid form: `001` is an id, `1` is not.
pub(super) fn parse_agent_id(text: &str) -> Option<AgentId> {
    text.parse().ok().filter(|id: &AgentId| *id != AgentId::MANAGER && id.to_string() == text)
}
