//! Single sign-on: the authorization code flow of OpenID Connect Core 1.0, section 3.1, with PKCE (RFC 7636).
//!
//! A node stores nothing between the start and the end of a login, so both can go to different nodes. The client keeps
//! the code verifier and compares `state`. The nonce is a hash of the code challenge and the redirect URI. Therefore an
//! ID token is valid only for the client that has the verifier, even if the provider ignores PKCE.

mod discovery;
mod person;
mod transport;

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::{
    CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreErrorResponseType, CoreIdToken, CoreProviderMetadata,
};
use openidconnect::{
    AuthType, AuthorizationCode, ClaimsVerificationError, ClientId, ClientSecret, CsrfToken, EndpointMaybeSet,
    EndpointNotSet, EndpointSet, IssuerUrl, Nonce, PkceCodeVerifier, RedirectUrl, RequestTokenError, Scope,
    TokenResponse as _,
};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::config::OidcConfig;
use crate::response::problem::Problem;
use discovery::Discovery;
pub(crate) use person::Person;
use transport::{Transport, describe, proxy};

/// A client with the endpoints that discovery has returned.
type Client =
    CoreClient<EndpointSet, EndpointNotSet, EndpointNotSet, EndpointNotSet, EndpointMaybeSet, EndpointMaybeSet>;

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
}

impl Provider {
    /// Creates the client. It does not connect yet, so the node starts while the provider is down.
    ///
    /// # Errors
    /// With the reason, if the issuer, the certificates or the proxy are invalid.
    pub(crate) fn new(config: &OidcConfig) -> Result<Self, String> {
        let issuer = IssuerUrl::new(config.issuer.clone()).map_err(|error| describe(&error))?;
        let proxy = config.proxy.as_deref().map(|url| proxy(url, config.proxy_login.as_ref())).transpose()?;
        let transport = Transport::new(issuer.url(), config.certificates_pem.as_deref(), proxy)?;
        Ok(Self { config: config.clone(), discovery: Discovery::new(issuer, transport.clone()), transport })
    }

    /// Returns the address at which the person logs in, and the random `state` in it.
    ///
    /// # Errors
    /// If the provider cannot be used.
    pub(crate) async fn start(&self, redirect: &RedirectUrl, challenge: &str) -> Result<(String, String), SsoError> {
        let metadata = self.discovery.metadata(None).await?;
        let client = self.client(&metadata);
        let nonce = nonce(challenge, redirect);
        let (url, state, _) = client
            .authorize_url(CoreAuthenticationFlow::AuthorizationCode, CsrfToken::new_random, || nonce)
            .set_redirect_uri(Cow::Borrowed(redirect))
            .add_scopes(self.config.scopes.iter().cloned().map(Scope::new))
            .add_extra_param("code_challenge", challenge)
            .add_extra_param("code_challenge_method", "S256")
            .url();
        Ok((url.into(), state.into_secret()))
    }

    /// Exchanges an authorization code for an ID token, verifies the token, and returns its person.
    ///
    /// # Errors
    /// If the provider cannot be used or refuses the code, or if the token is invalid.
    pub(crate) async fn finish(&self, redirect: &RedirectUrl, code: &str, verifier: &str) -> Result<Person, SsoError> {
        let metadata = self.discovery.metadata(None).await?;
        let token = self.exchange(&metadata, redirect, code, verifier).await?;
        let received_at = Instant::now();
        let nonce = nonce(&URL_SAFE_NO_PAD.encode(Sha256::digest(verifier)), redirect);
        let mut verified = self.verify(&metadata, &token, &nonce);
        if matches!(verified, Err(ClaimsVerificationError::SignatureVerification(_))) {
            // The provider may have a new key. Only a code that it has accepted leads to this request.
            let renewed = self.discovery.metadata(Some(received_at)).await?;
            verified = self.verify(&renewed, &token, &nonce);
        }
        verified.map_err(|error| SsoError::InvalidToken(describe(&error)))?;
        Person::of(&token.to_string(), &self.config).map_err(SsoError::InvalidToken)
    }

    async fn exchange(
        &self,
        metadata: &CoreProviderMetadata,
        redirect: &RedirectUrl,
        code: &str,
        verifier: &str,
    ) -> Result<CoreIdToken, SsoError> {
        let client = self.client(metadata);
        let request = client
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .map_err(|error| SsoError::Unavailable(describe(&error)))?
            .set_redirect_uri(Cow::Borrowed(redirect))
            .set_pkce_verifier(PkceCodeVerifier::new(verifier.to_owned()));
        let response = request.request_async(&self.transport).await.map_err(|error| match &error {
            RequestTokenError::ServerResponse(response) => match response.error() {
                CoreErrorResponseType::InvalidClient | CoreErrorResponseType::UnauthorizedClient => {
                    let keys = "api.oidc.client_id and api.oidc.client_secret_file";
                    SsoError::Refused(format!("{} (check {keys})", describe(&error)))
                }
                _ => SsoError::Refused(describe(&error)),
            },
            _ => SsoError::Unavailable(describe(&error)),
        })?;
        response.id_token().cloned().ok_or_else(|| SsoError::InvalidToken("the provider sent none".to_owned()))
    }

    /// Checks signature, issuer, audience, expiry and nonce (OpenID Connect Core 1.0, section 3.1.3.7).
    fn verify(
        &self,
        metadata: &CoreProviderMetadata,
        token: &CoreIdToken,
        nonce: &Nonce,
    ) -> Result<(), ClaimsVerificationError> {
        let client = self.client(metadata);
        let claims = token.claims(&client.id_token_verifier().set_other_audience_verifier_fn(|_| true), nonce)?;
        // A token may have further audiences if it was issued to this client. The library does not check `azp`.
        let is_own = match claims.authorized_party() {
            Some(party) => party.as_str() == self.config.client_id,
            None => claims.audiences().len() == 1,
        };
        let of_another = || ClaimsVerificationError::InvalidAudience("`azp` does not name this client".to_owned());
        if is_own { Ok(()) } else { Err(of_another()) }
    }

    fn client(&self, metadata: &CoreProviderMetadata) -> Client {
        let secret = self.config.client_secret.as_ref().map(|secret| ClientSecret::new(secret.reveal().to_owned()));
        let methods = metadata.token_endpoint_auth_methods_supported();
        let has_basic = methods.is_none_or(|methods| methods.contains(&CoreClientAuthMethod::ClientSecretBasic));
        Client::from_provider_metadata(metadata.clone(), ClientId::new(self.config.client_id.clone()), secret)
            .set_auth_type(if has_basic { AuthType::BasicAuth } else { AuthType::RequestBody })
    }
}

fn nonce(challenge: &str, redirect: &RedirectUrl) -> Nonce {
    Nonce::new(URL_SAFE_NO_PAD.encode(Sha256::digest(format!("muster nonce {challenge} {}", redirect.as_str()))))
}
