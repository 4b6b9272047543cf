//! Bearer tokens (`docs/internals/wazuh-api.md`, section 1.2). They are JWTs that the key of the cluster signs, so every node
//! accepts the tokens of all others.

mod claims;
mod es256;
mod keys;
mod renewal;
#[cfg(test)]
mod tests;

use std::sync::{Arc, RwLock};
use std::time::Duration;

use muster_control::{Control, LogIndex, Permissions, Security, SigningKey, User, UserName};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};

use crate::auth::api_key::ApiKeyToken;
use crate::response::problem::Problem;
use claims::{AUDIENCE, ISSUER};
pub(crate) use claims::{Claims, RunAs};
use keys::Keys;

/// Generates a key that signs tokens, for a new cluster or to replace the former key.
///
/// # Errors
/// If the system provides no random numbers.
pub fn generate_signing_key() -> Result<SigningKey, SigningKeyError> {
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(SigningKeyError)?;
    Ok(SigningKey { pkcs8: pair.serialize_der() })
}

/// The signing key could not be generated.
#[derive(Debug, thiserror::Error)]
#[error("cannot generate a signing key")]
pub struct SigningKeyError(#[source] rcgen::Error);

/// Issues and verifies tokens.
pub(crate) struct Tokens {
    lifetime: Duration,
    keys: RwLock<Option<Arc<Keys>>>,
}

impl Tokens {
    /// Creates an issuer of tokens with this lifetime. Tokens with another lifetime are rejected.
    pub(crate) fn new(lifetime: Duration) -> Self {
        Self { lifetime, keys: RwLock::new(None) }
    }

    /// Issues a token that is valid from `now`, in seconds since the Unix epoch.
    ///
    /// # Errors
    /// If the cluster has no signing key, or an invalid one.
    pub(crate) fn issue(
        &self,
        control: &Control,
        user: &User,
        on_behalf: Option<RunAs>,
        now: u64,
    ) -> Result<String, Problem> {
        let security = control.security();
        let roles = on_behalf.as_ref().map_or(&user.access.roles, |run_as| &run_as.roles);
        let refresh_token = on_behalf.as_ref().and_then(|run_as| run_as.refresh_token.as_deref());
        let sso_refresh = refresh_token.map(|token| self.keys(control)?.seal(token)).transpose()?;
        let claims = Claims {
            iss: ISSUER.to_owned(),
            aud: AUDIENCE.to_owned(),
            nbf: now,
            exp: now.saturating_add(self.lifetime(security)),
            sub: user.name.to_string(),
            run_as: on_behalf.is_some(),
            rbac_roles: roles.iter().map(|role| role.get()).collect(),
            rbac_mode: security.mode().as_str().to_owned(),
            hash_auth_context: on_behalf.map(|run_as| run_as.context),
            auth_time: None,
            login_id: Some(rand::random::<u64>() >> 11), // 53 bits, so that every JSON parser reads it exactly
            sso_refresh,
            key_set_at: control.signing_key_set_at(),
            api_key: None,
        };
        self.sign(control, &claims)
    }

    fn sign(&self, control: &Control, claims: &Claims) -> Result<String, Problem> {
        self.keys(control)?.sign(claims)
    }

    /// Returns the claims of a token. Checks its signature, and that it has not expired at `now`.
    ///
    /// # Errors
    /// If the token is invalid or expired, or if the cluster has no signing key yet.
    pub(crate) fn verify(&self, control: &Control, token: &str, now: u64) -> Result<Arc<Claims>, Problem> {
        let keys = self.keys(control)?;
        let known = keys.verified.lock().expect("no code panics while it holds this lock").get(token).cloned();
        let claims = match known {
            Some(claims) => claims,
            None => keys.verify(token, now)?,
        };
        if now >= claims.exp { Err(invalid()) } else { Ok(claims) }
    }

    /// Returns the user of a token that is valid in this state at `now`.
    pub(crate) fn user(&self, token: &str, control: &Control, now: u64) -> Option<UserName> {
        if let Some(token) = ApiKeyToken::parse(token) {
            let key = token.find(control.security()).filter(|key| now < key.expires_at.as_secs());
            return key.map(|key| key.owner.clone());
        }
        let claims = self.verify(control, token, now).ok()?;
        self.admit(&claims, control).ok()?;
        claims.user().ok()
    }

    /// Returns the permissions of a token with a valid signature. Checks that the token is not revoked, that its login
    /// has not ended, and that a new token would have the same mode and lifetime.
    ///
    /// # Errors
    /// If the token is not valid any more.
    pub(crate) fn admit(&self, claims: &Claims, control: &Control) -> Result<Permissions, Problem> {
        if claims.api_key.is_some() {
            return control.security().permissions_of(&claims.author()?).map_err(|_| invalid());
        }
        if claims.key_set_at != control.signing_key_set_at() {
            return Err(invalid()); // A former key signed the token.
        }
        let (author, security) = (claims.author()?, control.security());
        if control.has_ended(&author.user, claims.login()) {
            return Err(invalid());
        }
        let permissions = security.permissions_of(&author).map_err(|_| invalid())?;
        let own = security.user(&author.user).map(|user| &user.access.roles);
        let has_own_roles = claims.run_as || own.is_some_and(|own| *own == claims.roles());
        if has_own_roles && self.is_of_now(claims, security) { Ok(permissions) } else { Err(expired()) }
    }

    /// Returns whether a new token would have the same mode and lifetime.
    pub(crate) fn is_of_now(&self, claims: &Claims, security: &Security) -> bool {
        let lifetime = claims.exp.saturating_sub(claims.nbf);
        lifetime == self.lifetime(security) && claims.rbac_mode == security.mode().as_str()
    }

    /// Returns the lifetime of new tokens, in seconds.
    pub(crate) fn lifetime(&self, security: &Security) -> u64 {
        security.token_lifetime().map_or(self.lifetime, Duration::from).as_secs()
    }

    fn keys(&self, control: &Control) -> Result<Arc<Keys>, Problem> {
        let (key, set_at) = (control.signing_key().ok_or_else(Problem::not_initialized)?, control.signing_key_set_at());
        let known = self.keys.read().expect("no code panics while it holds this lock").clone();
        if let Some(keys) = known.filter(|keys| keys.set_at == set_at && keys.source == *key) {
            return Ok(keys);
        }
        let keys = Arc::new(Keys::new(key, set_at)?);
        *self.keys.write().expect("no code panics while it holds this lock") = Some(keys.clone());
        Ok(keys)
    }
}

/// Returns whether a key that this state does not have yet may have signed the token: the first key of the cluster, or
/// a later one.
///
/// Any client can write the id of a later key into a token. This only causes a read of the state.
pub(crate) fn may_have_later_key(token: &str, control: &Control) -> bool {
    let key_id = || jsonwebtoken::decode_header(token).ok()?.kid?.parse().ok().map(LogIndex::new);
    control.signing_key().is_none() || key_id() > control.signing_key_set_at()
}

fn invalid() -> Problem {
    Problem::invalid_token()
}

fn expired() -> Problem {
    Problem::bad_token("Token expired")
}
