//! Single sign-on: the authorization code flow of OpenID Connect Core 1.0, section 3.1, with PKCE (RFC 7636).
//!
//! A node stores nothing between the start and the end of a login, so both can go to different nodes. The client keeps
//! the code verifier and compares `state`. The nonce is a hash of the code challenge and the redirect URI. Therefore an
//! ID token is valid only for the client that has the verifier, even if the provider ignores PKCE.
//!
//! A renewal of the login sends the refresh token to the provider (section 12), which refuses it for a disabled person.

mod discovery;
mod id_token;
mod person;
mod token_endpoint;
mod transport;

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_net::settings::Secret;
use openidconnect::core::{CoreAuthenticationFlow, CoreClient, CoreProviderMetadata};
use openidconnect::{ClientId, CsrfToken, IssuerUrl, Nonce, RedirectUrl, Scope};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::config::{OidcConfig, OidcSettings};
use crate::response::problem::Problem;
use discovery::Discovery;
use id_token::{Expected, InvalidToken};
pub(crate) use person::Person;
use token_endpoint::TokenEndpoint;
use transport::{Transport, describe, proxy};

/// Scope for which most providers issue a refresh token. Others refuse a login that requests it.
const OFFLINE_ACCESS: &str = "offline_access";

/// Google issues a refresh token only with parameters of its own.
const GOOGLE: (&str, [(&str, &str); 2]) =
    ("https://accounts.google.com", [("access_type", "offline"), ("prompt", "consent")]);

/// Reason why a login at the provider has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SsoError {
    /// The provider is down or has a wrong configuration.
    #[error("the identity provider cannot be used: {0}. Emergency users can log in with a password")]
    Unavailable(String),
    /// The provider refused the authorization code.
    #[error("the identity provider refused the login: {0}. Log in again")]
    Refused(String),
    /// The ID token failed a check.
    #[error("the ID token is invalid: {0}")]
    InvalidToken(String),
}

impl From<SsoError> for Problem {
    fn from(error: SsoError) -> Self {
        match error {
            SsoError::Unavailable(_) => Self::unavailable(error.to_string()),
            SsoError::Refused(_) | SsoError::InvalidToken(_) => Self::sso_failed(error.to_string()),
        }
    }
}

/// The identity provider, as one node uses it.
pub(crate) struct Provider {
    config: OidcConfig,
    transport: Transport,
    discovery: Discovery,
    token_endpoint: TokenEndpoint,
}

impl Provider {
    /// Creates the client. It does not connect yet, so the node starts while the provider is down.
    ///
    /// # Errors
    /// With the reason, if the issuer, the certificates or the proxy are invalid.
    pub(crate) fn new(config: &OidcConfig) -> Result<Self, String> {
        let issuer = IssuerUrl::new(config.settings.issuer.clone()).map_err(|error| describe(&error))?;
        let proxy = config.settings.proxy.as_deref().map(|url| proxy(url, config.proxy_login.as_ref())).transpose()?;
        let transport = Transport::new(issuer.url(), config.certificates_pem.as_deref(), proxy)?;
        Ok(Self {
            config: config.clone(),
            discovery: Discovery::new(issuer, transport.clone()),
            transport,
            token_endpoint: TokenEndpoint::default(),
        })
    }

    /// Returns the address at which the person logs in, and the random `state` in it.
    ///
    /// # Errors
    /// If the provider cannot be used.
    pub(crate) async fn start(&self, redirect: &RedirectUrl, challenge: &str) -> Result<(String, String), SsoError> {
        let metadata = self.discovery.metadata(None).await?;
        let client = CoreClient::from_provider_metadata(
            (*metadata).clone(),
            ClientId::new(self.config.settings.client_id.clone()),
            None,
        );
        let nonce = nonce(challenge, redirect);
        let mut listed = metadata.scopes_supported().into_iter().flatten();
        let has_offline_access = listed.any(|scope| scope.as_str() == OFFLINE_ACCESS);
        let scopes = self.config.settings.scopes.iter().filter(|scope| *scope != OFFLINE_ACCESS || has_offline_access);
        let (mut url, state, _) = client
            .authorize_url(CoreAuthenticationFlow::AuthorizationCode, CsrfToken::new_random, || nonce)
            .set_redirect_uri(Cow::Borrowed(redirect))
            .add_scopes(scopes.cloned().map(Scope::new))
            .add_extra_param("code_challenge", challenge)
            .add_extra_param("code_challenge_method", "S256")
            .url();
        if self.config.settings.issuer == GOOGLE.0 {
            url.query_pairs_mut().extend_pairs(GOOGLE.1);
        }
        Ok((url.into(), state.into_secret()))
    }

    /// Exchanges an authorization code for an ID token, verifies the token, and returns its person and the refresh token.
    ///
    /// # Errors
    /// If the provider cannot be used or refuses the code, or if the token is invalid.
    pub(crate) async fn finish(
        &self,
        redirect: &RedirectUrl,
        code: &str,
        verifier: &str,
    ) -> Result<(Person, Option<String>), SsoError> {
        let metadata = self.discovery.metadata(None).await?;
        let grant = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("code_verifier", verifier),
            ("redirect_uri", redirect.as_str()),
        ];
        let granted = self.token_endpoint.exchange(&self.transport, &self.config, &metadata, &grant).await?;
        let token = granted.id_token.ok_or_else(|| SsoError::InvalidToken("the provider sent none".to_owned()))?;
        let nonce = nonce(&URL_SAFE_NO_PAD.encode(Sha256::digest(verifier)), redirect);
        Ok((self.person(&token, Some(&nonce), &metadata).await?, granted.refresh_token))
    }

    /// Asks whether a person may still log in. Returns the person if the provider describes it again, and the refresh
    /// token for the next time.
    ///
    /// # Errors
    /// If the provider cannot be used or refuses the refresh token, or if its ID token is invalid.
    pub(crate) async fn refresh(&self, refresh_token: String) -> Result<(Option<Person>, String), SsoError> {
        let metadata = self.discovery.metadata(None).await?;
        let grant = [("grant_type", "refresh_token"), ("refresh_token", refresh_token.as_str())];
        let granted = self.token_endpoint.exchange(&self.transport, &self.config, &metadata, &grant).await?;
        let person = match &granted.id_token {
            Some(token) => Some(self.person(token, None, &metadata).await?),
            None => None,
        };
        Ok((person, granted.refresh_token.unwrap_or(refresh_token)))
    }

    /// Verifies an ID token that has just arrived, and returns its person.
    async fn person(
        &self,
        token: &str,
        nonce: Option<&Nonce>,
        metadata: &CoreProviderMetadata,
    ) -> Result<Person, SsoError> {
        let received_at = Instant::now();
        let client_secret = self.config.client_secret.as_ref().map(Secret::reveal);
        let expected = Expected { client_id: &self.config.settings.client_id, client_secret, nonce };
        let mut verified = expected.verify(token, metadata);
        if matches!(verified, Err(InvalidToken::Signature(_))) {
            // The provider may have a new key. Only a grant that it has accepted leads to this request.
            let renewed = self.discovery.metadata(Some(received_at)).await?;
            verified = expected.verify(token, &renewed);
        }
        let claims = verified.map_err(|error| SsoError::InvalidToken(error.to_string()))?;
        let OidcSettings { issuer, user_claim, allow_unverified_email, .. } = &self.config.settings;
        Person::of(claims, issuer, user_claim, *allow_unverified_email).map_err(SsoError::InvalidToken)
    }
}

fn nonce(challenge: &str, redirect: &RedirectUrl) -> Nonce {
    Nonce::new(URL_SAFE_NO_PAD.encode(Sha256::digest(format!("muster nonce {challenge} {}", redirect.as_str()))))
}
